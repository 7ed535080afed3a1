// The linearizable reads of the Driver: who confirms them, and what they wait for afterward.
#include "replica/driver.h"

#include "replica/holds.h"
#include "replica/unapplied_writes.h"

namespace rq::replica {

void Driver::read_index(ReadDone done, SteadyTime deadline) {
  add_read({.done = std::move(done), .deadline = deadline});
}

void Driver::confirm_query(ReadDone done, SteadyTime deadline, RaftId follower, Confirmation confirmation) {
  TimedRead read{.done = std::move(done), .deadline = deadline, .is_query = true};
  const bool is_confirmed = is_quorum_with(follower) || (confirmation == Confirmation::LeaseOrQuorum && use_lease());
  if (!is_confirmed) return add_read(std::move(read));
  std::vector<TimedRead> reads;
  reads.push_back(std::move(read));
  serve_reads(engine_->commit(), std::move(reads));
}

void Driver::add_read(TimedRead&& read) {
  if (broken_) return read.done(fail(*broken_));
  if (!leads()) return read.done(fail(leader() ? Errc::NotLeader : Errc::LeaderNotFound));
  reads_.add(std::move(read));
}

// The follower's own check of its term takes the place of its response to a heartbeat.
bool Driver::is_quorum_with(RaftId follower) const {
  return follower && follower != self_ && !broken_ && leads() && term_start_ && engine_->commit() >= *term_start_ &&
         !conf_.joint() && conf_.voters.size() <= 3 && conf_.is_voter(self_) && conf_.is_voter(follower);
}

// It reads the clock, because now_ may be from before a pause. A membership change can leave another member as the only
// voter, which does not wait for leases.
bool Driver::use_lease() {
  if (broken_ || !leads() || changes_membership() || !conf_.is_voter(self_)) return false;
  const LeaseTime now{clock_.now(), clock_.wall()};
  const std::chrono::nanoseconds left = lease_.left(now);
  if (left.count() <= 0) return false;
  if (left < kReadLease / 2 && reads_.is_idle())  // a read that nobody waits for renews it
    reads_.add({.done = [](const Result<Index>&) {}, .deadline = now.steady + kReadLease, .is_query = true});
  stats_.lease_reads.add();
  return true;
}

void Driver::reset_leases(bool won) {
  lease_ = {};
  delayed_.clear();
  commits_from_.reset();
  if (won && (conf_.voters.size() > 1 || conf_.joint())) commits_from_ = clock_.now() + timing_.lease_wait;
}

// Only these messages let a leader commit.
bool Driver::delays(const raft::Message& message) const {
  return commits_from_ && message.type == raft::MessageType::AppendResponse && !message.reject &&
         message.term == last_term_;
}

void Driver::end_lease_wait() {
  commits_from_.reset();
  for (raft::Message& message : std::exchange(delayed_, {})) check(engine_->step(std::move(message)));
}

void Driver::on_confirmed(const raft::ReadState& read) {
  const SteadyTime now = clock_.now();
  while (std::optional<ReadRounds::Round> round = reads_.answered(read, now)) {
    lease_.extend(round->issued);
    const auto waited = now - round->issued.steady;
    stats_.read_index.record(waited);
    stats_.last_read_index_us.set(std::chrono::duration_cast<std::chrono::microseconds>(waited).count());
    serve_reads(read.index, std::move(round->reads));
  }
}

// Writes of earlier terms precede term_start_, and those of this term are acknowledged after they are applied here.
// Nothing was acknowledged from an inherited entry on that is still held.
void Driver::serve_reads(Index index, std::vector<TimedRead>&& reads) {
  if (term_start_ && applied_ < index) {
    if (!lag_ || lag_->applied != applied_) lag_ = {applied_, clock_.now()};
    const Index sufficient = std::min(*term_start_, holds_->before_held().value_or(*term_start_));
    for (TimedRead& read : reads) {
      if (!read.is_query) continue;
      read.patient_until = lag_->since + kQueryWaitsForCommit;
      read.sufficient = sufficient;
    }
  }
  outputs_.reads(index, std::move(reads));
}

}  // namespace rq::replica
