// The one place that decides what is wrong with a cluster, and what to do about it. /findings, /status, the metrics,
// the log, doctor, the shell and the console only show its result. codes.h lists the codes. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "health/cluster.h"

namespace rq::health {

struct Finding {
  enum class Level : std::uint8_t { Ok, Warning, Bad } level = Level::Ok;
  std::string area = {};                 // for people: "disk", "cluster", "database NAME"
  std::string text = {};                 // the cause
  std::string advice = {};               // the remedy; empty when all is well
  bool skipped = false;                  // a check of doctor could not run; `advice` says how to enable it
  std::string code = {};                 // for programs
  std::string node = {}, database = {};  // that it is about; each may be empty
};
using Findings = std::vector<Finding>;

// Includes some of Level::Ok, which say what was checked.
Findings diagnose(const Cluster& cluster);

// The part that needs no running node: its certificates and its users.
Findings diagnose_files(const Node& node, WallTime now);
Finding unlisted_directory(const std::string& node, const std::string& path);

std::string_view severity_of(Finding::Level level);   // "ok", "warning" or "critical"
std::string findings_json(const Findings& findings);  // an array

}  // namespace rq::health
