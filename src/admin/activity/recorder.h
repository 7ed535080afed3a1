// Recorder: keeps the activity record of one database, from which `.slow` explains a past period
// (docs/operate/monitoring.md). A leader also sends its entries to the other members, so they outlive its machine.
//
// Threads: the loop `recorder`. report() and keep_copy() on any that may block, and lock_holder() on any.
// Crash behavior: the last ten seconds are lost.
#pragma once

#include <functional>
#include <mutex>
#include <optional>
#include <string>

#include "activity/diagnosis_rules.h"
#include "activity/members.h"
#include "activity/outage_rules.h"
#include "activity/workload_files.h"
#include "activity/workload_meter.h"
#include "base/loop.h"

namespace rq::activity {

class Recorder {
 public:
  // `is_main`: findings need only the cluster's status permission, which shows the SQL of no other database.
  // `node_alive_ms`: the last mark that the previous process left in `main`, or 0. Only `main` renews its mark.
  Recorder(database::Node& node, Members& members, bool is_main, std::int64_t node_alive_ms)
      : node_(node), members_(members), is_main_(is_main), node_alive_ms_(node_alive_ms) {}
  void start(std::function<void()> in_use);  // which is called at least once a second while the database is in use
  void stop();                               // saves the last entries; may be called twice

  void report(store::Store& store, const pb::Period& period, pb::LookResponse& out);
  void keep_copy(store::Store& store, const pb::Workload& workload);
  [[nodiscard]] std::string lock_holder() const;  // for the finding; empty: there was none in the last minute

 private:
  struct Open {
    Open(store::Store& store, const Clock& clock) : meter(store, clock), files(store.disk(), store.data_dir()) {}
    WorkloadMeter meter;
    WorkloadFiles files;
    OutageWatch watch;
    pb::Workload outages;  // since the last save
    std::int64_t marked_ms = 0;
  };
  Pause pass();
  Open& open(store::Store& store);  // these three with mutex_ held
  void watch_leader(store::Store& store);
  void save(store::Store& store);
  void note_holder(store::Store& store, const pb::Expense& holder);

  database::Node& node_;
  Members& members_;
  const bool is_main_;
  const std::int64_t node_alive_ms_;
  std::function<void()> in_use_;

  std::mutex mutex_;  // guards the next five
  std::optional<Open> open_;
  std::int64_t begun_ms_ = 0;          // when the meter was last emptied
  std::optional<SteadyTime> sampled_;  // only while samples are frequent
  SteadyTime in_use_until_;
  bool has_led_ = false;  // since begun_ms_

  mutable std::mutex holder_mutex_;  // guards the next two
  std::string holder_;
  SteadyTime holder_until_;

  Loop loop_{{"recorder"}, [this] { return pass(); }};
};

}  // namespace rq::activity
