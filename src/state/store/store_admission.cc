// The checks that single writes, imports and the commits of transactions pass before they enter the log.
#include <algorithm>
#include <string>
#include <utility>

#include "base/json_writer.h"
#include "base/log.h"
#include "executor/settings.h"
#include "executor/space.h"
#include "store/proposal_bytes.h"
#include "store/store.h"

namespace rq::store {
namespace {

constexpr std::size_t kFitsInASegment = 64U << 10;

// By what the node knows already. AdmissionQueue asks the other voters before it lets a larger entry pass.
bool fits_into_logs(std::int64_t bytes, const executor::Room& room) {
  return bytes <= log_space(std::min(room.here, room.quorum), room.reserve);
}

// The statements can contain data, so only `rqlited history log` shows them.
void audit(const pb::Request& request, std::uint32_t facts) {
  if (((facts & sql::kSchema) == 0 && !request.unit().parts_change_schema()) || !request.has_author()) return;
  log::info("audit", "requested a schema change, user=" + json_string(request.author().user()) +
                         " token=" + request.author().token_id());
}

}  // namespace

std::optional<replica::Proposal> Store::admit(const pb::Request& request, Write write) const {
  std::string bytes = proposal_bytes(request);
  const bool is_small = bytes.size() <= kFitsInASegment;
  if (!is_small && disk_share_ && !fits_into_logs(static_cast<std::int64_t>(bytes.size()), disk_share_->last_room())) {
    refuse_for_disk_space(write.waiter.get());
    return std::nullopt;
  }
  audit(request, write.facts);
  // The PRAGMAs of a transaction end with it, and it controls no other transaction.
  const bool alone = request.has_unit() ? !request.unit().parts().empty() || (write.facts & sql::kSchema) != 0
                                        : needs_own_entry(write.facts) && !request.read_only();
  return replica::Proposal{
      .bytes = std::move(bytes),
      .alone = alone,
      .waiter = std::move(write.waiter),
      .begun = write.begun,
      .term = write.term,
      .holdable = !is_small && !request.read_only() && has_feature_version(executor::kHeldEntries)};
}

// The voters may not have stored the uncommitted entries yet.
void Store::measure_log_space(std::int64_t wanted, AdmissionQueue::Measured done) {
  if (!disk_share_ || !options_.measure_followers) return done(AdmissionQueue::kUnlimited);
  auto measure = [this, wanted, done = std::move(done)](const replica::View& view) {
    const auto uncommitted = static_cast<std::int64_t>(view.queued_bytes);
    const io::DiskBudget::State disk = disk_share_->budget().measure();
    const std::int64_t own = log_space(disk.room, disk.reserve);
    options_.measure_followers(view, std::min(own, wanted + uncommitted),
                               [=](std::int64_t bytes) { done(std::min(own, bytes) - uncommitted); });
  };
  replica_->fresh_view([this, measure = std::move(measure)](const replica::View& view) {
    space_worker_.post(std::bind_front(measure, view));
  });
}

}  // namespace rq::store
