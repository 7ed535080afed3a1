#include "replica/read_rounds.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

namespace rq::replica {
namespace {

constexpr auto kReissue = std::chrono::milliseconds(250);

std::string context_bytes(std::uint64_t number) { return {reinterpret_cast<const char*>(&number), sizeof number}; }

std::uint64_t context_number(std::string_view bytes) {
  std::uint64_t number = 0;
  if (bytes.size() == sizeof number) std::memcpy(&number, bytes.data(), sizeof number);
  return number;
}

}  // namespace

void ReadRounds::add(TimedRead&& read) {
  if (waiting_.size() >= waiting_max_) return read.done(fail(overloaded("too many reads wait")));
  waiting_.push_back(std::move(read));
}

void ReadRounds::issue(raft::RaftEngine& engine, bool leads, SteadyTime now, WallTime wall) {
  const auto late = [now](auto& read) {
    if (now < read.deadline) return false;
    read.done(fail(Errc::Timeout, "timeout waiting for leadership confirmation"));
    return true;
  };
  // A round may have been lost, or only be slow: another one is begun, and the answer to either will do.
  for (auto& [first, round] : issued_) {
    std::erase_if(round.reads, late);
    if (now < round.reissue_at || !leads) continue;
    (void)engine.read_index(context_bytes(++context_));
    round.reissue_at = now + kReissue;
  }
  std::erase_if(issued_, [](const auto& round) { return round.second.reads.empty(); });
  std::erase_if(waiting_, late);
  if (waiting_.empty() || issued_.size() >= overlap_.rounds_max() || !leads) return;
  const std::uint64_t number = ++context_;
  if (!engine.read_index(context_bytes(number))) return;  // before the own-term commit: held, tried again
  issued_.emplace(number, Round{std::exchange(waiting_, {}), now + kReissue, {now, wall}});
}

std::optional<ReadRounds::Round> ReadRounds::answered(const raft::ReadState& answer, SteadyTime now) {
  const auto round = issued_.begin();
  if (round == issued_.end() || round->first > context_number(answer.context)) return std::nullopt;
  std::optional<Round> served = std::move(round->second);
  issued_.erase(round);
  overlap_.round_took(now - served->issued.steady);
  return served;
}

void ReadRounds::fail_all(const Error& error) {
  auto reads = std::exchange(waiting_, {});
  for (auto& [number, round] : std::exchange(issued_, {})) std::ranges::move(round.reads, std::back_inserter(reads));
  for (auto& read : reads) read.done(fail(error));
}

}  // namespace rq::replica
