// How the store detects a failed disk and unreadable data (docs/design/0012-failed-disk.md).
#include "base/log.h"
#include "store/disk_watch.h"
#include "store/store.h"

namespace rq::store {

std::optional<std::string> Store::disk_failure() {
  if (const std::optional<Error> error = replica_->log_failure())
    return "the Raft log is not writable: " + error->text();
  if (database_failed()) return "the database could not be synced to disk";
  return std::nullopt;
}

std::optional<std::string> Store::detect_disk_failure() {
  if (std::optional<std::string> known = disk_failure()) return known;
  const std::optional<Error> error = replica_->apply_error();
  if (!error || !is_disk_failure(disk_, staging_dir(), *error)) return std::nullopt;
  return "the database is not writable: " + error->text();
}

// For good: the replica takes no writes any more, whatever takes the database's place.
bool Store::database_failed() {
  if (!executor_->stopped()) return database_failed_;
  if (!database_failed_.exchange(true)) replica_->machine_failed({Errc::Io, "the database could not be synced"});
  return true;
}

void Store::look_after_reads(const std::function<bool()>& go_on) {
  const bool failed = read_failed_.exchange(false);
  if (integrity_->quarantined()) {
    lost_.reset();
    lost_is_told_ = false;
    return;
  }
  if (!lost_ && failed) lost_ = lost_part(disk_, options_.data_dir, go_on);
  if (lost_ && !lost_is_told_) lost_is_told_ = give_up_database(*lost_);
}

// False: not yet, this node leads.
bool Store::give_up_database(const std::string& why) {
  const raft::ConfState conf = replica_->view().conf;
  if (conf.voters.size() + conf.learners.size() < 2) {
    log::error("store", "a part of the database is lost: " + why +
                            "; no other node has a copy. The readable data is still served. Save it now (.dump, one "
                            "table at a time), then load it or your newest backup into a node on another disk");
    return true;
  }
  if (replica_->is_leader() && conf.voters.size() > 1) {
    replica_->transfer(RaftId{}, clock_.now() + std::chrono::seconds(1), [](const Result<>&) {});
    return false;
  }
  integrity_->quarantine("a part of the database is lost: " + why, integrity_->state_number());
  return true;
}

}  // namespace rq::store
