// What operators look at (ops): /metrics, /debug, and the process's own block of /status.
#include <unistd.h>

#include <optional>

#include "app/rqlited/part.h"
#include "app/rqlited/version.h"
#include "ops/counters.h"
#include "ops/metrics_page.h"
#include "ops/profiles.h"
#include "ops/status.h"

namespace rq::app {
namespace {

std::string executable() {
  char path[4096] = {};
  const ssize_t size = ::readlink("/proc/self/exe", path, sizeof path - 1);
  return size > 0 ? std::string(path, static_cast<std::size_t>(size)) : "rqlited";
}

class OpsPages final : public Part {
 public:
  void start(const Surroundings& around) override {
    clock_ = &around.clock;
    const BuildInfo& build = build_info();
    facts_ = {.version = kVersion,
              .commit = std::string(build.commit),
              .build_time = std::string(build.date),
              .compiler = std::string(build.toolchain),
              .executable = executable(),
              .started = around.started};
    ops::add_metrics_page({around.node, around.api, around.server, around.workers, around.metrics, facts_.commit,
                           around.started, around.options.http_cert, around.options.node_cert, around.module_status});
    ops::add_debug_vars(around.api, around.metrics, around.node, around.command_line);
    profiles_.emplace(around.command_line).add_to(around.api);
  }
  void process_status(JsonTree& tree) const override { ops::put_process(tree, facts_, clock_->wall()); }
  void stop() override { profiles_->stop(); }

 private:
  const Clock* clock_ = nullptr;  // from start() on
  ops::ProcessFacts facts_;
  std::optional<ops::Profiles> profiles_;
};

}  // namespace

std::unique_ptr<Part> make_ops_pages() { return std::make_unique<OpsPages>(); }

}  // namespace rq::app
