// Runs the store's reads: what each level waits for, and on which connection and thread they run.
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "command/counters.h"
#include "replica/holds.h"
#include "sql/short_reads.h"
#include "store/proposal_bytes.h"
#include "store/store.h"
#include "transaction/transactions.h"

namespace rq::store {
namespace {

using Waits = sql::Statements::Waits;

// For SqlJob::read_term. On a node that is not the leader: a term that it never leads.
Term read_term_of(const replica::Replica& replica) {
  const Term term = replica.holds().leader_term();
  return term ? term : Term{UINT64_MAX};
}

class JobCancellation final : public sql::Cancellation {
 public:
  explicit JobCancellation(const SqlJob& job) : job_(job) {}
  bool canceled() const override { return job_.progress.canceled() || job_.canceled(); }

 private:
  const SqlJob& job_;
};

}  // namespace

// Whether a /db/request is all reads is judged by compiling it: on the net thread's connection where there is one.
void Store::classify_then_run(const std::shared_ptr<SqlJob>& job) {
  if (job->request.has_once()) return write(job, false);      // its answer is to be remembered
  if (needs_own_entry(job->facts)) return write(job, false);  // not to be compiled here: a PRAGMA would stay in force
  if (job->request.session().writes()) return write(job, false);
  std::optional<sql::Access> access;
  {
    const ReadConnections::Inline reader(*connections_, job->net_thread);
    if (reader.get() != nullptr && !reader.get()->known_long(job->request))
      access = sql::with_short_compiles([&] { return reader.get()->classify(job->request); });
  }
  if (access) return run_classified(job, *access == sql::Access::Reads);
  list(*job, Waits::Connection, true);  // it may be a write
  const Result<> queued = connections_->pool().submit([this, job](sql::Reader* reader, const Error* error) {
    if (error != nullptr) return not_opened(*job, *error);
    run_classified(job, reader->classify(job->request) == sql::Access::Reads);
  });
  if (!queued) job->finish(fail(queued.error()));
}

void Store::run_classified(const std::shared_ptr<SqlJob>& job, bool only_reads) {
  if (!only_reads) return write(job, false);
  read(job);
}

bool Store::is_stale(const SqlJob& job) const {
  if (job.freshness.count() <= 0 || replica_->is_leader()) return false;
  const std::optional<SteadyTime> contact = replica_->leader_contact();
  if (!contact || clock_.now() - *contact > job.freshness) return true;
  if (!job.freshness_strict || replica_->commit() <= replica_->applied()) return false;
  const auto appended = last_appended();
  const auto applied = last_applied_at();
  return appended && applied && *applied - *appended > job.freshness;
}

void Store::read_local(const std::shared_ptr<SqlJob>& job) {
  const bool checks_freshness = job->request.level() == pb::Request::NONE || job->request.level() == pb::Request::AUTO;
  if (checks_freshness && is_stale(*job)) return job->finish(fail(Errc::StaleRead));
  read_now(job);
}

void Store::read_here(const std::shared_ptr<SqlJob>& job) {
  if (std::optional<Error> refusal = serves_nothing()) return job->finish(fail(*std::move(refusal)));
  job->store = this;
  job->needs_leader = true;
  job->counters = command::counters_in(job->request.session().counters());
  read_now(job);
}

Result<> Store::check_weak_reads() {
  if (std::optional<Error> refusal = serves_nothing()) return fail(*std::move(refusal));
  return replica_->may_serve_weak() ? Result<>() : fail(Errc::NotReady);
}

void Store::read_weak(const std::shared_ptr<SqlJob>& job) {
  job->needs_leader = !replica_->is_leader();
  if (job->needs_leader) return job->finish(fail(no_leader_here()));
  if (replica_->may_serve_weak()) return read_now(job);
  // A long write of the last leader must not block reads. The caller retries after NotReady.
  const replica::Holds::Held held = replica_->holds().held();
  if (held == replica::Holds::Held::Next) return read_now(job);
  if (held == replica::Holds::Held::Other) return job->finish(fail(Errc::NotReady));
  // Just elected: what was acknowledged before is shown only when the own term's first entry is applied (ReadIndex
  // waits for it).
  read_linearizable(job);
}

void Store::read_linearizable(const std::shared_ptr<SqlJob>& job) {
  job->needs_leader = !replica_->is_leader();
  if (job->needs_leader) return job->finish(fail(no_leader_here()));
  const SteadyTime deadline = clock_.now() + job->linearizable_timeout;
  job->read_term = read_term_of(*replica_);
  list(*job, Waits::Apply);
  replica_->read_index(
      [this, job](const Result<Index>& index) {
        if (!index) {
          if (index.error().code == Errc::Timeout && index.error().cause != Cause::NotApplied)
            return job->finish(fail(Errc::LeaderNotFound));
          return job->finish(fail(index.error()));
        }
        if (!job->on_net_thread([this, job] { read_now(job); })) read_in_pool(job);
      },
      deadline);
}

// Asked behind the read: it may have met pages that were lost meanwhile.
void Store::answer_read(SqlJob& job, command::Outcome&& outcome) {
  if (const Term term = std::exchange(job.read_term, {}); term && term != replica_->holds().leader_term())
    return job.finish(fail(no_leader_here()));
  if (std::optional<Error> refusal = serves_nothing()) return job.finish(fail(*std::move(refusal)));
  job.finish(std::move(outcome));
}

void Store::not_opened(SqlJob& job, const Error& error) {
  if (error.code == Errc::Io) read_failed_ = true;
  job.finish(fail(error));
}

// Short reads run where they are; what takes longer, or has to wait for somebody, goes to the pool.
void Store::read_now(const std::shared_ptr<SqlJob>& job) {
  if (job->net_thread < 0) return read_in_pool(job);
  command::Outcome outcome;
  {
    const ReadConnections::Inline borrowed(*connections_, job->net_thread);
    sql::Reader* reader = borrowed.get();
    if (reader == nullptr || reader->known_long(job->request)) return read_in_pool(job);
    job->progress.begin(0, outcome, job->listed ? clock_.now() : job->begun);  // not listed: it has not waited
    const std::optional<sql::Reader::Ran> ran = sql::with_short_compiles([&] {
      return reader->run(job->request, outcome,
                         {.max_steps = sql::kShortSteps, .counters = job->counters, .progress = &job->progress});
    });
    const SteadyTime now = clock_.now();
    job->progress.end(outcome, now);
    if (ran != sql::Reader::Ran::Done) return read_in_pool(job);
    outcome.elapsed = now - job->begun;
  }
  note_time(*job, outcome.elapsed, &read_times_.inline_reads, "net", outcome);
  answer_read(*job, std::move(outcome));
}

// On a thread of the pool. `pinned`: the reader is in the read transaction of a strong read.
void Store::run_read(SqlJob& job, sql::Reader& reader, bool pinned, Index index) {
  const JobCancellation cancellation(job);
  command::Outcome outcome;
  job.progress.begin(0, outcome, clock_.now());
  (void)reader.run(
      job.request, outcome,
      {.cancellation = &cancellation, .keep_transaction = pinned, .counters = job.counters, .progress = &job.progress});
  const SteadyTime now = clock_.now();
  job.progress.end(outcome, now);
  outcome.raft_index = index.value;
  outcome.elapsed = now - job.begun;
  note_time(job, outcome.elapsed, pinned ? &read_times_.strong_reads : &read_times_.pool_reads, pinned ? "log" : "pool",
            outcome);
  answer_read(job, std::move(outcome));
}

void Store::read_in_pool(const std::shared_ptr<SqlJob>& job) {
  if (job->needs_leader) return job->finish(fail(no_leader_here()));
  list(*job, Waits::Connection);
  const auto submit = [this, job] {
    const Result<> queued = connections_->pool().submit([this, job](sql::Reader* reader, const Error* error) {
      if (error != nullptr) return not_opened(*job, *error);
      run_read(*job, *reader, false, job->read_index);
    });
    if (!queued) job->finish(fail(queued.error()));
  };
  transaction::WalLimit& wal_limit = transactions_->wal_limit();
  if (wal_limit.admits(transaction::WalLimit::Reader::Other)) return submit();
  wal_limit.admit(transaction::WalLimit::Reader::Other, submit);
}

// On the apply thread, right after the commit of their entry: the state that they must see is held fast, the reads
// themselves run elsewhere.
void Store::strong_reads(Index index, std::span<executor::StrongRead> reads) {
  std::vector<std::shared_ptr<SqlJob>> jobs;
  for (executor::StrongRead& read : reads) {
    jobs.push_back(std::static_pointer_cast<SqlJob>(read.waiter));
    if (!jobs.back()->request.has_session()) jobs.back()->counters = read.counters;
    list(*jobs.back(), Waits::Connection);
  }
  if (!transactions_->wal_limit().admits(transaction::WalLimit::Reader::Other)) {
    for (const auto& job : jobs) {  // they wait for the WAL's restart, and see a state at least as new
      job->read_index = index;
      read_in_pool(job);
    }
    return;
  }
  const auto fail_all = [&](const Error& error) {
    for (const auto& job : jobs) job->finish(fail(error));
  };
  Result<sql::PinnedRead> pinned = connections_->pool().pin();
  if (!pinned) return fail_all(pinned.error());
  auto shared = std::make_shared<sql::PinnedRead>(*std::move(pinned));
  const Result<> queued = connections_->pool().submit_pinned(
      std::move(shared), [this, index, jobs](sql::Reader& reader) {
        for (const auto& job : jobs) {
          // A PRAGMA or a COMMIT would be felt by those behind it: it runs alone, on a state at least as new.
          if (needs_own_entry(job->facts) || reader.classify(job->request) == sql::Access::Writes) {
            job->read_index = index;
            job->read_term = read_term_of(*replica_);
            read_in_pool(job);
            continue;
          }
          run_read(*job, reader, true, index);
        }
      });
  if (!queued) fail_all(queued.error());
}

}  // namespace rq::store
