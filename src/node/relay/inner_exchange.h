// InnerExchange: an http::Exchange without a connection, whose response goes to a callback.
//
// It keeps the contract of Exchange::bind(), except that its owner must hold the service until the response has come.
// Threads: as http::Exchange.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "http/server.h"
#include "relay/net_threads.h"

namespace rq::relay {

class InnerExchange final : public http::Exchange {
 public:
  // Called once, on the net thread, and never from within respond(). The status is 500 if the service dropped the
  // request. `service`: the one that the exchange is bound to, or null.
  using Done = std::function<void(http::Response&& response, const std::shared_ptr<http::Service>& service)>;

  InnerExchange(NetThread thread, http::Request head, Done done);
  ~InnerExchange() override;
  InnerExchange(const InnerExchange&) = delete;
  InnerExchange& operator=(const InnerExchange&) = delete;

  void respond(http::Response&& response) override;
  [[nodiscard]] bool client_gone() const override { return gone_; }
  void after(std::chrono::nanoseconds time, std::function<void()> work) override;
  void on_net_thread(std::function<void()> work) override;

  void set_client_gone() { gone_ = true; }
  [[nodiscard]] bool responded() const { return responded_; }

 private:
  [[nodiscard]] Work holding_service(Work work) const;  // null: the service is gone

  const NetThread thread_;
  Done done_;
  std::atomic<bool> responded_{false}, gone_{false};
};

}  // namespace rq::relay
