// What operators look at (ops): /metrics, /debug, and the blocks of /status about the process and the databases.
#include <unistd.h>

#include <optional>

#include "app/rqlited/inspect/summaries.h"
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

class OpsPages final : public Part, public CopyProbe {
 public:
  [[nodiscard]] std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    return std::make_unique<OpsPages>();
  }
  void start(const Surroundings& around) override {
    around_.emplace(around);
    attach(around);
    const BuildInfo& build = build_info();
    facts_ = {.version = kVersion,
              .commit = std::string(build.commit),
              .build_time = std::string(build.date),
              .compiler = std::string(build.toolchain),
              .executable = executable(),
              .started = around.started};
    std::function<ops::ClusterSummary()> summary;
    if (around.database.is_main()) summary = [this] { return summarize_cluster(*around_, *this); };
    ops::add_metrics_page({around.node, around.api, around.server, around.workers, around.metrics, facts_.commit,
                           around.started, around.options.http_cert, around.options.node_cert, around.module_status,
                           summary});
    ops::add_debug_vars(around.api, around.metrics, around.node, around.command_line);
    // Profiles show the threads of all databases.
    if (around.database.is_main()) profiles_.emplace(around.command_line).add_to(around.api);
  }
  void process_status(JsonTree& tree) const override {
    ops::put_process(tree, facts_, around_->clock.wall());
    if (!around_->database.is_main()) return ops::put_summary(tree["database"], summarize_database(*around_, *this));
    const ops::ClusterSummary cluster = summarize_cluster(*around_, *this);
    if (!cluster.databases.empty() || !cluster.unlisted.empty()) ops::put_summary(tree["databases"], cluster);
  }
  void stop() override {
    detach();
    if (profiles_) profiles_->stop();
  }

 private:
  std::optional<Surroundings> around_;  // from start() on
  ops::ProcessFacts facts_;
  std::optional<ops::Profiles> profiles_;
};

}  // namespace

std::unique_ptr<Part> make_ops_pages() { return std::make_unique<OpsPages>(); }

}  // namespace rq::app
