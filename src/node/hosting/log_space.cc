#include "hosting/log_space.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "hosting/monitor.h"

namespace rq::hosting {
namespace {

struct SpacePoll {
  void add(std::optional<std::int64_t> space) {
    std::unique_lock lock(mutex);
    --outstanding;
    if (space) spaces.insert(std::ranges::upper_bound(spaces, *space, std::greater()), *space);
    const bool has_quorum = spaces.size() >= followers_needed;
    const std::int64_t of_followers = has_quorum ? spaces[followers_needed - 1] : own;
    if (outstanding != 0 && (!has_quorum || of_followers < std::min(wanted, own))) return;
    const store::AdmissionQueue::Measured report = std::exchange(done, nullptr);
    lock.unlock();
    if (report) report(std::min(own, of_followers));
  }

  std::int64_t own = 0, wanted = 0;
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

// DiskBudget::measure() could wait for a sync, so this subtracts what has been taken since the last measurement.
std::int64_t own_log_space(const Process& process) {
  const io::DiskBudget::State last = process.disk_budget.last();
  std::error_code error;
  const std::uintmax_t available = std::filesystem::space(process.options.data_dir, error).available;
  const bool has_shrunk = !error && std::cmp_less(available, last.free);
  const std::int64_t taken = has_shrunk ? last.free - static_cast<std::int64_t>(available) : 0;
  return store::log_space(last.room - taken, last.reserve);
}

}  // namespace

void measure_log_space(const Process& process, const replica::View& view, RaftId self, std::int64_t wanted,
                       store::AdmissionQueue::Measured done) {
  std::vector<const replica::Member*> followers;
  for (const RaftId voter : view.conf.voters)
    if (const replica::Member* const member = view.record.members.find(voter); member != nullptr && voter != self)
      followers.push_back(member);
  const std::int64_t own = own_log_space(process);
  if (followers.empty()) return done(own);
  const auto poll = std::make_shared<SpacePoll>();
  poll->own = own;
  poll->wanted = wanted;
  poll->followers_needed = (followers.size() + 1) / 2;
  poll->outstanding = followers.size();
  poll->done = std::move(done);
  for (const replica::Member* const follower : followers)
    process.monitor.request_status(*follower,
                                   [poll](const Result<std::string>& status) { poll->add(log_space_in(status)); });
}

}  // namespace rq::hosting
