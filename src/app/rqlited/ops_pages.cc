// What operators look at: /metrics, /findings, /debug, and the blocks of /status about the process and the databases.
#include <unistd.h>

#include <optional>

#include "app/rqlited/parts.h"
#include "app/rqlited/version.h"
#include "hosting/monitor.h"
#include "ops/counters.h"
#include "ops/database_summary.h"
#include "ops/findings_page.h"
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
  [[nodiscard]] std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    return std::make_unique<OpsPages>();
  }
  void start(const Surroundings& around) override {
    around_.emplace(around);
    const BuildInfo& build = build_info();
    facts_ = {.version = kVersion,
              .commit = std::string(build.commit),
              .build_time = std::string(build.date),
              .compiler = std::string(build.toolchain),
              .architecture = std::string(build.architecture),
              .executable = executable(),
              .started = around.started};
    ops::add_metrics_page({around.node, around.api, around.server, around.workers, around.metrics, facts_.commit,
                           around.started, [this] { return cluster(); }});
    ops::add_findings_page(around.api, std::bind_front(&hosting::Monitor::survey, &around.monitor));
    ops::add_debug_vars(around.api, around.metrics, around.node, around.command_line);
    // Profiles show the threads of all databases.
    if (around.database.is_main()) profiles_.emplace(around.command_line).add_to(around.api);
  }
  void process_status(JsonTree& tree) const override {
    ops::put_process(tree, facts_, around_->clock.wall());
    const health::Cluster now = cluster();
    const health::Node& node = *now.self().status;
    if (!around_->database.is_main()) {
      if (const health::Database* const own = now.self().database(around_->database.name))
        ops::put_summary(tree["database"], *own);
      return;
    }
    if (node.databases_size() > 1 || !node.unlisted().empty()) ops::put_summary(tree["databases"], node);
    tree["findings"].set_raw(health::findings_json(ops::findings_for(diagnose(now), {}, kMainDatabase)));
  }
  void stop() override {
    if (profiles_) profiles_->stop();
  }

 private:
  [[nodiscard]] health::Cluster cluster() const {
    return around_->monitor.recent(around_->database.is_main() ? "" : around_->database.name);
  }

  std::optional<Surroundings> around_;  // from start() on
  ops::ProcessFacts facts_;
  std::optional<ops::Profiles> profiles_;
};

}  // namespace

std::unique_ptr<Part> make_ops_pages() { return std::make_unique<OpsPages>(); }

}  // namespace rq::app
