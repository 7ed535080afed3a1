#include "replica/in_flight.h"

#include <algorithm>

namespace rq::replica {
namespace {

constexpr auto kRoundTripMax = std::chrono::milliseconds(500);  // an earlier response may be to an earlier Append

}  // namespace

void InFlight::send(std::vector<raft::Message>& messages, SteadyTime now) {
  for (raft::Message& message : messages) {
    if (message.type != raft::MessageType::Append && message.type != raft::MessageType::Heartbeat) continue;
    Follower& follower = followers_[message.to];
    if (!message.entries.empty()) send_entries(follower, message, now);
    message.congested = follower.bytes >= kBulkBytes;
  }
}

void InFlight::send_entries(Follower& follower, raft::Message& append, SteadyTime now) {
  std::size_t bytes = 0;
  for (const raft::Entry& entry : append.entries) bytes += entry.payload->size();
  if (bytes >= kBulkBytes) {
    if (follower.awaited_bulk == append.index) return append.entries.clear();
    follower.awaited_bulk = append.index;
    follower.bulk_sent = now;
  }
  const Index last = append.entries.back().index;
  follower.bytes += bytes;
  // Repeated entries follow all others on the link.
  if (!follower.appends.empty() && follower.appends.back().last >= last)
    follower.appends.back().bytes += bytes;
  else
    follower.appends.push_back({last, bytes, now});
}

void InFlight::responded(const raft::Message& append_response, SteadyTime now) {
  const auto found = followers_.find(append_response.from);
  if (found == followers_.end()) return;
  Follower& follower = found->second;
  if (now - follower.bulk_sent >= kRoundTripMax) follower.awaited_bulk.reset();
  if (append_response.reject) return;
  while (!follower.appends.empty() && follower.appends.front().last <= append_response.index) {
    const Append& append = follower.appends.front();
    const std::chrono::nanoseconds took = now - append.sent;
    follower.round_trip = std::min(took, (3 * follower.round_trip + took) / 4);
    follower.bytes -= append.bytes;
    follower.appends.pop_front();
  }
}

std::chrono::nanoseconds InFlight::round_trip(RaftId follower) const {
  const auto found = followers_.find(follower);
  return found == followers_.end() ? std::chrono::nanoseconds(0) : found->second.round_trip;
}

}  // namespace rq::replica
