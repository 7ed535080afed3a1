// Decides from a run's input whether its setting PRAGMAs were meant for the cluster (docs/reference/shell.md). Pure.
//
// They were if the run has nothing else. Before Release 3 it was enough that one part of the input (an argument, a file
// or a piped line) had nothing else. Scripts of both kinds exist, so such a setting ends with the run, and the shell
// says so.
#pragma once

#include <set>
#include <string>

#include "base/letters.h"
#include "session/script.h"
#include "shell/connection.h"
#include "sql/tuning.h"

namespace rq::shell {

class SettingScope {
 public:
  void add(const session::Statement& statement) {
    if (!is_cluster_setting(statement)) return add_other();
    const std::string name = lower_case(statement.facts.pragma_name);
    // Dumps and migrations begin with this, and mean only themselves.
    if (name != "foreign_keys" || sql::pragma_truth(statement.facts.pragma_value)) in_part_.insert(name);
  }
  void add_other() { run_has_other_ = part_has_other_ = true; }  // a statement or command that is not a setting
  void end_part() {
    if (!part_has_other_) possibly_for_cluster_.merge(in_part_);
    in_part_.clear();
    part_has_other_ = false;
  }

  [[nodiscard]] bool only_settings() const { return !run_has_other_; }
  [[nodiscard]] const std::set<std::string>& possibly_for_cluster() const { return possibly_for_cluster_; }

 private:
  bool run_has_other_ = false, part_has_other_ = false;
  std::set<std::string> in_part_, possibly_for_cluster_;  // names of PRAGMAs
};

}  // namespace rq::shell
