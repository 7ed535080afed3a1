#include "base/contain.h"
#include "base/go_text.h"
#include "ops/status.h"
#include "ops/viewer.h"

namespace rq::ops {
namespace {

std::string text_of(const JsonTree& tree, const http::Parameters& parameters) {
  const JsonTree* part = tree.find(parameters.key);
  if (part == nullptr) return "{}";
  std::string text;
  part->write(text);
  return parameters.pretty ? pretty_json(text) : text;
}

// For a caller whose permission is limited to some databases. The blocks stay, for clients that expect them.
void conceal(JsonTree& tree, bool is_main) {
  const auto clear = [&tree](const char* name) {
    const bool present = tree.find(name) != nullptr;
    if (present) tree[name] = JsonTree();
    return present;
  };
  if (clear("databases")) tree["databases"]["hidden"] = true;
  if (tree.find("findings") != nullptr) tree["findings"].set_raw("null");
  if (is_main) return;
  for (const char* name : {"memory", "network", "os", "runtime"}) clear(name);
  if (const JsonTree* const enabled = tree.find("http.tls.enabled")) {
    JsonTree tls;
    tls["enabled"] = JsonTree(*enabled);
    tree["http"]["tls"] = std::move(tls);
  }
}

}  // namespace

void add_status_page(http::Api& api, Workers& workers, Metrics& metrics, std::function<void(JsonTree&)> write) {
  const auto answer = [&api, &workers, &metrics, write = std::move(write)](http::Call& call) {
    metrics.counter("http", "num_status").add();
    const auto make = [&api, &write, exchange = call.exchange, parameters = call.target.parameters](bool sees_cluster) {
      if (exchange->client_gone()) return api.respond_error(*exchange, 503, "the client disconnected");
      std::string text;
      const auto fill = [&] {
        JsonTree tree;
        write(tree);
        if (!sees_cluster) conceal(tree, api.database() == kMainDatabase);
        text = text_of(tree, parameters);
      };
      if (!contained("ops", fill))
        return api.respond_error(*exchange, 500, "failed to build the status report; see the node's log");
      api.respond(*exchange, 200, http::kJson, std::move(text));
    };
    identify_viewer(api, call, [&api, &workers, make, exchange = call.exchange](const Viewer& viewer) {
      if (!workers.post([make, all = viewer.sees_cluster()] { make(all); }))
        api.respond_error(*exchange, 503, kTooMany);
    });
  };
  api.add({"/status", http::Match::Prefix, {"GET"}, {"status"}, answer});
}

}  // namespace rq::ops
