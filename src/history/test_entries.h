// Log entries for the tests of the history archive, and a Log that is a vector of them.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "command/command.pb.h"
#include "history/writer.h"
#include "replica/group.h"

namespace rq::history::fixture {

inline constexpr std::int64_t kStartMs = 1'772'323'200'000;  // 2026-03-01T00:00:00Z

class ManualClock final : public Clock {
 public:
  SteadyTime now() const override { return {}; }
  WallTime wall() const override { return WallTime(std::chrono::milliseconds(ms)); }
  std::int64_t ms = kStartMs;
};

inline pb::Proposal request_of(const std::string& sql, bool read_only = false) {
  pb::Proposal proposal;
  proposal.mutable_request()->add_statements()->set_sql(sql);
  proposal.mutable_request()->set_read_only(read_only);
  if (read_only) proposal.mutable_request()->set_kind(pb::Request::QUERY);
  return proposal;
}

inline pb::Proposal marker_proposal() {
  pb::Proposal proposal;
  proposal.mutable_proof();
  return proposal;
}

inline pb::Proposal load_proposal(const std::string& name) {
  pb::Proposal proposal;
  proposal.mutable_load_image()->set_name(name);
  return proposal;
}

inline std::string group_of(const std::vector<pb::Proposal>& proposals, std::int64_t time_ms, Rng& rng) {
  replica::GroupWriter writer;
  for (const pb::Proposal& proposal : proposals) writer.add(proposal.SerializeAsString());
  const std::uint64_t high = rng.next();
  return std::move(writer).seal(time_ms, high, rng.next());
}

inline raft::Entry entry_of(Index index, Term term, std::string payload) {
  return {raft::EntryType::Normal, term, index, std::make_shared<const std::string>(std::move(payload))};
}

}  // namespace rq::history::fixture
