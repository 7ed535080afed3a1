#include "relay/inner_exchange.h"

#include "base/contain.h"
#include "http/api.h"

namespace rq::relay {

InnerExchange::InnerExchange(NetThread thread, http::Request head, Done done)
    : thread_(thread), done_(std::move(done)) {
  request = std::move(head);
  net_thread = thread.number();
}

InnerExchange::~InnerExchange() {
  if (responded_) return;
  (void)contained("relay", [this] {
    respond({.status = 500, .headers = std::string(http::kPlainText), .body = "500 Internal Server Error\n"});
  });
}

Work InnerExchange::holding_service(Work work) const {
  auto held = std::pair(service.lock(), std::move(work));  // a pair destroys its second member first
  if (bound && !held.first) return nullptr;
  return [held = std::move(held)] { held.second(); };
}

void InnerExchange::respond(http::Response&& response) {
  if (responded_.exchange(true)) return;
  on_net_thread([done = std::move(done_), weak = service, response = std::move(response)]() mutable {
    done(std::move(response), weak.lock());
  });
}

void InnerExchange::after(std::chrono::nanoseconds time, std::function<void()> work) {
  if (Work held = holding_service(std::move(work))) thread_.after(time, std::move(held));
}

void InnerExchange::on_net_thread(std::function<void()> work) {
  if (Work held = holding_service(std::move(work))) thread_.post(std::move(held));
}

}  // namespace rq::relay
