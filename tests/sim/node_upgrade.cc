// What store/integrity and cluster/image_exchange do in the server when the leader closes a gap after an upgrade of
// SQLite: a node checks its database, or replaces it by a copy of the baseline.
#include "sim/node.h"
#include "store/integrity_check.h"

namespace rq::sim {
namespace {

using Check = store::CheckReport::State;

constexpr Instant kPatience = milliseconds(1000);

}  // namespace

std::string Node::corruption() {
  const auto open = [this](sql::Purpose purpose) {
    return sql::Connection::open(purpose, {.path = "/data/db.sqlite", .vfs = vfs_->name(), .clock = &clock_});
  };
  const Result<std::string> found = store::find_corruption(open, {});
  shared_.check_unreadable |= disk_may_fail() || !found;
  return found ? *found : found.error().text();
}

void Node::begin_check(Index number) {
  if (check_.state == Check::Running || number <= check_.number) return;
  check_ = {.number = number, .state = Check::Running, .error = {}};
  const std::string error = shared_.is(Mutant::SkipIntegrityCheck) ? std::string() : corruption();
  guard(world_.around(shared_.settings.check_delay), [this, number, error, images = images_taken] {
    if (check_.number != number || images != images_taken) return;
    world_.note(node_id_ + (error.empty() ? " passes its integrity check" : " fails its integrity check: " + error));
    check_ = {.number = number, .state = error.empty() ? Check::Passed : Check::Failed, .error = error};
  });
}

void Node::begin_copy(const store::CopyOrder& order) {
  if (quarantined_ || apply_error_ || !copy_->begin(order, scrubbed_, clock_.now())) return;
  ++copies_begun_;
  copy_asked_ = false;
  wait_for_state(applied());
}

// Repeated while the copy lasts.
void Node::ask_baseline() {
  if (leads()) return abandon_copy("it became the leader");
  if (std::exchange(copy_asked_, true)) {
    if (!asking_state_ && !state_ && !adoption_) abandon_copy("the transfer failed");
    return;
  }
  const store::CopyOrder order = copy_->active().value_or(store::CopyOrder{});
  Node* source = shared_.at_address(address_of(order.source));
  if (source == nullptr || source == this) return;
  asking_state_ = true;
  const auto current = [this, life = life_, copy = copies_begun_] {
    return life == life_ && copy == copies_begun_ && copying();
  };
  guard(kPatience, [this, current] {
    if (current()) asking_state_ = false;
  });
  const auto held = [this, current, order](const raft::MachineSnapshot& image) {
    if (!current() || !std::exchange(asking_state_, false)) return;
    world_.note(node_id_ + " copies the baseline at " + std::to_string(image.index.value));
    begin_fetch(&Node::state_, {.message = {},
                                .source = order.source,
                                .image = image,
                                .path = "/data/staging/state-" + std::to_string(image.index.value)});
  };
  shared_.network.send(slot_, source->slot(), [this, source, order, held, min_index = applied()] {
    if (!source->up() || source->raft_id() != order.source) return;
    source->hold_for_copy(min_index, !order.trusted, [this, source, held](const raft::MachineSnapshot& image) {
      shared_.network.send(source->slot(), slot_, [held, image] { held(image); });
    });
  });
}

void Node::hold_for_copy(Index min_index, bool checked, const std::function<void(const raft::MachineSnapshot&)>& done) {
  if (applied() < min_index)
    return guard(milliseconds(50), [this, min_index, checked, done] { hold_for_copy(min_index, checked, done); });
  begin_hold([this, checked, done](const raft::MachineSnapshot& image) {
    if (checked && check_.state != Check::Passed) return;
    if (checked && rotten_database() && !disk_may_fail() &&
        column("PRAGMA quick_check") != std::vector<std::string>{"ok"})
      world_.violated(node_id_ + "'s file is malformed and is copied as the baseline");
    done(image);
  });
}

void Node::abandon_copy(const std::string& why) {
  if (!copying()) return;
  world_.note(node_id_ + " abandons its copy: " + why);
  copy_->abandon(why, clock_.now());
  asking_state_ = wants_state_ = false;
  apply_error_.reset();
  input([this] { driver_->apply_stalled(false); });
}

}  // namespace rq::sim
