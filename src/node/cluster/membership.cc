#include "cluster/membership.h"

#include <algorithm>

namespace rq::cluster {
namespace {

constexpr auto kLookAgain = std::chrono::milliseconds(50);  // at conditions that no change of membership announces

std::optional<replica::Member> copy(const replica::Member* member) {
  return member == nullptr ? std::nullopt : std::optional(*member);
}

}  // namespace

bool Membership::set(const replica::MembershipRecord& record, const raft::ConfState& conf) {
  const std::lock_guard lock(mutex_);
  const bool was_member = record_.members.find(self_.raft_id) != nullptr;
  const bool member = record.members.find(self_.raft_id) != nullptr;
  record_ = record;
  conf_ = conf;
  if (member) removed_at_.reset();
  if (was_member && !member) removed_at_ = clock_.now();
  changed_.notify_all();
  return member || !was_member;
}

std::optional<Membership::LeaderChange> Membership::set_leader(RaftId leader) {
  const std::lock_guard lock(mutex_);
  if (leader_ == leader) return std::nullopt;
  LeaderChange change{.before = copy(record_.members.find(leader_)), .now = copy(record_.members.find(leader))};
  leader_ = leader;
  changed_.notify_all();
  return change;
}

bool Membership::has_leader() const {
  const std::lock_guard lock(mutex_);
  return static_cast<bool>(leader_);
}

std::optional<SteadyTime> Membership::removed_at() const {
  const std::lock_guard lock(mutex_);
  return removed_at_;
}

std::optional<replica::Member> Membership::find_node(std::string_view node_id) const {
  const std::lock_guard lock(mutex_);
  return copy(record_.members.find_node(node_id));
}

replica::MembershipRecord Membership::record() const {
  const std::lock_guard lock(mutex_);
  return record_;
}

std::optional<View::Leader> Membership::leader() const {
  const std::lock_guard lock(mutex_);
  if (!leader_) return std::nullopt;
  const replica::Member* member = record_.members.find(leader_);
  if (member == nullptr) return std::nullopt;
  return Leader{*member, leader_ == self_.raft_id};
}

bool Membership::leads() const {
  const std::lock_guard lock(mutex_);
  return leader_ == self_.raft_id;
}

std::vector<replica::Member> Membership::members() const {
  const std::lock_guard lock(mutex_);
  return record_.members.all();
}

raft::ConfState Membership::conf() const {
  const std::lock_guard lock(mutex_);
  return conf_;
}

std::uint32_t Membership::history() const {
  const std::lock_guard lock(mutex_);
  return replica::history(record_);
}

std::uint64_t Membership::cluster_id() const {
  const std::lock_guard lock(mutex_);
  return record_.cluster_id;
}

bool Membership::is_called(std::uint64_t cluster_id) const {
  const std::lock_guard lock(mutex_);
  return cluster_id != 0 &&
         (cluster_id == record_.cluster_id || std::ranges::find(record_.earlier, cluster_id) != record_.earlier.end());
}

replica::ClusterSecret Membership::keys() const {
  const std::lock_guard lock(mutex_);
  return replica::keys_of(record_);
}

bool Membership::is_member(std::uint64_t peer_key, RaftId id) const {
  const std::lock_guard lock(mutex_);
  return peer_key != 0 && peer_key == replica::keys_of(record_).peer_key && record_.members.find(id) != nullptr;
}

bool Membership::wait_until(SteadyTime deadline, const std::function<bool()>& condition) {
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    lock.unlock();
    const bool holds = condition();
    lock.lock();
    if (holds) return true;
    if (clock_.now() >= deadline) return false;
    changed_.wait_until(lock, std::min(deadline, clock_.now() + kLookAgain));
  }
  return false;
}

void Membership::stop_waits() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  changed_.notify_all();
}

bool Membership::stopping() const {
  const std::lock_guard lock(mutex_);
  return stopping_;
}

void Membership::pause(std::chrono::nanoseconds time) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, clock_.now() + time, [this] { return closed_; });
}

void Membership::close() {
  const std::lock_guard lock(mutex_);
  stopping_ = closed_ = true;
  changed_.notify_all();
}

}  // namespace rq::cluster
