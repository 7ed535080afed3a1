#include "hosting/log_space.h"

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace rq::hosting {
namespace {

struct SpacePoll {
  void add(std::optional<std::int64_t> space) {
    std::unique_lock lock(mutex);
    --outstanding;
    if (space) spaces.insert(std::ranges::upper_bound(spaces, *space, std::greater()), *space);
    const bool has_quorum = spaces.size() >= followers_needed;
    const std::int64_t of_followers = has_quorum ? spaces[followers_needed - 1] : store::AdmissionQueue::kUnlimited;
    if (outstanding != 0 && (!has_quorum || of_followers < wanted)) return;
    const store::AdmissionQueue::Measured report = std::exchange(done, nullptr);
    lock.unlock();
    if (report) report(of_followers);
  }

  std::int64_t wanted = 0;
  std::size_t followers_needed = 0;
  std::mutex mutex;  // guards the rest
  std::size_t outstanding = 0;
  std::vector<std::int64_t> spaces;  // in descending order
  store::AdmissionQueue::Measured done;
};

// nullopt: the node is unreachable. One that does not know its space, or runs a release without statuses, is no limit.
std::optional<std::int64_t> log_space_in(const Result<std::string>& status) {
  if (!status && status.error().code != Errc::Unsupported) return std::nullopt;
  health::Node node;
  if (!status || !node.ParseFromString(*status) || node.disk().capacity() == 0)
    return store::AdmissionQueue::kUnlimited;
  return store::log_space(node.disk().room(), node.disk().reserve());
}

}  // namespace

void measure_followers(Monitor& monitor, const replica::View& view, RaftId self, std::int64_t wanted,
                       store::AdmissionQueue::Measured done) {
  std::vector<const replica::Member*> followers;
  for (const RaftId voter : view.conf.voters)
    if (const replica::Member* const member = view.record.members.find(voter); member != nullptr && voter != self)
      followers.push_back(member);
  if (followers.empty()) return done(store::AdmissionQueue::kUnlimited);
  const auto poll = std::make_shared<SpacePoll>();
  poll->wanted = wanted;
  poll->followers_needed = (followers.size() + 1) / 2;
  poll->outstanding = followers.size();
  poll->done = std::move(done);
  for (const replica::Member* const follower : followers)
    monitor.request_status(*follower, [poll](const Result<std::string>& status) { poll->add(log_space_in(status)); });
}

}  // namespace rq::hosting
