#include "base/contain.h"
#include "base/go_text.h"
#include "ops/status.h"

namespace rq::ops {
namespace {

std::string text_of(const JsonTree& tree, const http::Parameters& parameters) {
  const JsonTree* part = tree.find(parameters.key);
  if (part == nullptr) return "{}";
  std::string text;
  part->write(text);
  return parameters.pretty ? pretty_json(text) : text;
}

}  // namespace

void add_status_page(http::Api& api, Workers& workers, Metrics& metrics, std::function<void(JsonTree&)> write) {
  const auto answer = [&api, &workers, &metrics, write = std::move(write)](http::Call& call) {
    metrics.counter("http", "num_status").add();
    const auto make = [&api, &write, exchange = call.exchange, parameters = call.target.parameters] {
      if (exchange->client_gone()) return api.respond_error(*exchange, 503, "the client disconnected");
      std::string text;
      const auto fill = [&] {
        JsonTree tree;
        write(tree);
        text = text_of(tree, parameters);
      };
      if (!contained("ops", fill))
        return api.respond_error(*exchange, 500, "failed to build the status report; see the node's log");
      api.respond(*exchange, 200, http::kJson, std::move(text));
    };
    if (!workers.post(make)) api.respond_error(*call.exchange, 503, kTooMany);
  };
  api.add({"/status", http::Match::Prefix, {"GET"}, {"status"}, answer});
}

}  // namespace rq::ops
