// What the page is shown of the cluster in one second: the samples of all nodes, and for those that are silent what the
// leader knows of them. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>

#include "activity/console.pb.h"
#include "replica/membership.h"

namespace rq::console {

struct NodeNow {
  replica::Member member;
  bool voter = false;
  std::optional<pb::Sample> sample;
  std::string error;        // why there is none
  bool ask_others = false;  // what it is: that it says nothing itself means nothing
  bool hangs = false;       // its connection stands, but it hasn't answered for a moment: paused, say
  std::uint64_t had = 0;    // its newest entry when it answered last; 0: not known
  std::string version;      // empty: not known
  std::uint64_t uptime_s = 0;
  std::uint32_t rtt_us = 0;  // of the question to it; 0: this node
};

// For many states: no name is repeated. An object stands as the list of its values, with the number of its shape behind
// them; a shape is the list of the names. A list has -1 behind its elements.
class Shapes {
 public:
  std::size_t number(const std::string& names) { return numbers_.try_emplace(names, numbers_.size()).first->second; }
  void append(std::string& out) const;  // [["p50","p95","p99"],...]

 private:
  std::map<std::string, std::size_t> numbers_;  // by names as JSON: "p50","p95","p99"
};

// {"at":...,"leader":...,"term":...,"quorum":{...},"nodes":[...],"messages":[...]}
void append_state(std::string& out, std::int64_t at_ms, std::span<const NodeNow> nodes, Shapes* shapes = nullptr);

}  // namespace rq::console
