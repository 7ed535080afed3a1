#include "store/node_state.h"

#include <sys/stat.h>

namespace rq::store {

NodeState::Role NodeState::role() const {
  if (view.broken) return Role::Shutdown;
  if (view.role == raft::Role::Leader) return Role::Leader;
  return view.role == raft::Role::Follower ? Role::Follower : Role::Candidate;
}

NodeState Store::state(Detail detail, std::optional<replica::View> view) const {
  NodeState state{.raft_stats = replica_->stats(),
                  .read_times = read_times_,
                  .view = view ? *std::move(view) : replica_->view(),
                  .raft = raft_status(),
                  .apply = executor_->status(),
                  .transactions = transactions_->stats(),
                  .last_appended = last_appended_,
                  .last_applied = last_applied_,
                  .quarantine_reason = integrity_->quarantine_reason(),
                  .divergence = integrity_->writes_refused(),
                  .log_is_full = replica_->log_is_full(),
                  .slow_requests = slow_log_.count()};
  if (detail == Detail::Memory) return state;

  const auto measure = [&state](const std::string& path) -> std::uint64_t {
    struct stat info {};
    if (::stat(path.c_str(), &info) != 0) return 0;
    const WallTime modified(std::chrono::seconds(info.st_mtim.tv_sec) + std::chrono::nanoseconds(info.st_mtim.tv_nsec));
    state.modified = std::max(state.modified, modified);
    return static_cast<std::uint64_t>(info.st_size);
  };
  state.snapshot = keeper_->facts();
  state.file_bytes = measure(database_path());
  state.wal_file_bytes = measure(database_path() + "-wal");
  if (detail == Detail::Files) return state;

  state.database = database_facts();
  state.read_pool = connections_->pool().stats();
  state.scrub = integrity_->scrubber().newest();
  state.chain = integrity_->chains().newest();
  state.exclusive_locks = row_locks_->exclusive_uses().counts();
  return state;
}

}  // namespace rq::store
