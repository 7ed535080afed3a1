// Log entries for the tests of the history archive, and a Log that is a vector of them.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "command/command.pb.h"
#include "history/writer.h"
#include "replica/group.h"
#include "support/memory_disk.h"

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

// The log of a leader that has applied all its entries.
class VectorLog final : public Log {
 public:
  using Apply = std::function<std::uint64_t(const raft::Entry&)>;  // returns the effect chain

  // The first entry has index 2, as in a cluster.
  explicit VectorLog(std::uint64_t seed, Apply apply = nullptr) : rng_(seed), apply_(std::move(apply)) {}

  Index append_payload(std::string payload) {
    entries_.push_back(entry_of(last().next(), term, std::move(payload)));
    chains[last()] = apply_ ? apply_(entries_.back()) : chain_of_all;
    return last();
  }
  Index append(const std::vector<pb::Proposal>& proposals) {
    return append_payload(group_of(proposals, time_ms += 1000, rng_));
  }
  Index last() const { return Index{entries_.size() + 1}; }
  const raft::Entry& at(Index index) const { return entries_.at(index.value - 2); }
  void reseed(std::uint64_t seed) { rng_ = rq::test::SeededRng(seed); }

  Result<Position> position() override { return Position{last(), last(), leads}; }
  Index first() override { return first_index; }
  Result<std::vector<raft::Entry>> read(Index from, Index /*to*/, std::size_t /*bytes_max*/) override {
    if (from < first_index || from > last()) return fail(Errc::NotFound);
    return std::vector{at(from)};
  }
  std::uint64_t chain(Index index) override { return chains[index]; }
  Result<Index> append_marker() override { return append({marker_proposal()}); }

  Term term{1};
  bool leads = true;
  Index first_index{2};
  std::int64_t time_ms = kStartMs;
  std::uint64_t chain_of_all = 1;  // of the next entries, without `apply`
  std::map<Index, std::uint64_t> chains;

 private:
  rq::test::SeededRng rng_;
  Apply apply_;
  std::vector<raft::Entry> entries_;
};

}  // namespace rq::history::fixture
