// Runs the store's reads: what each level waits for, and on which connection and thread they run.
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "command/counters.h"
#include "replica/holds.h"
#include "sql/short_reads.h"
#include "store/proposal_bytes.h"
#include "store/store.h"
#include "transaction/leadership_check.h"
#include "transaction/transactions.h"

namespace rq::store {
namespace {

using Waits = sql::Statements::Waits;

// For ReadPoint::term. On a node that is not the leader: a term that it never leads.
Term read_term_of(const replica::Replica& replica) {
  const Term term = replica.holds().leader_term();
  return term ? term : Term{UINT64_MAX};
}

sql::Counters counters_of(const SqlJob& job) { return command::counters_in(job.request.session().counters()); }

class JobCancellation final : public sql::Cancellation {
 public:
  explicit JobCancellation(SqlJob& job) : job_(job) {}
  bool canceled() const override {
    if (++polls_ == kPollsPerCheck) check_ = job_.revocation();
    if (polls_ % kPollsPerCheck == 0 && check_ && check_()) {
      revoked_ = true;
      job_.reports_to()->cancel(command::Progress::kAll);
    }
    return job_.reports_to()->canceled() || job_.canceled();
  }
  bool revoked() const { return revoked_; }

 private:
  static constexpr std::uint64_t kPollsPerCheck = 128;  // about a millisecond, because the check takes a shared mutex
  SqlJob& job_;
  mutable std::function<bool()> check_;
  mutable std::uint64_t polls_ = 0;
  mutable bool revoked_ = false;
};

}  // namespace

// A PRAGMA may be disallowed, or show something of the node itself.
Store::Triage Store::triage(const pb::Request& request, int net_thread) {
  if (!another_leads() || sql::examine(request) != 0) return Triage::Undecided;
  std::optional<sql::Access> access = sql::Access::Writes;
  if (request.kind() != pb::Request::EXECUTE && !request.has_once() && !request.session().writes()) {
    if (reads_itself(request) || serves_nothing()) return Triage::Undecided;
    access = request.kind() == pb::Request::QUERY ? sql::Access::Reads : classify_inline(request, net_thread);
  }
  if (!access) return Triage::Undecided;
  count(request);
  const bool is_query = access == sql::Access::Reads && request.level() != pb::Request::STRONG;
  return is_query ? Triage::PlainQuery : Triage::ForLeader;
}

// nullopt: that takes a connection of the pool.
std::optional<sql::Access> Store::classify_inline(const pb::Request& request, int net_thread) {
  const ReadConnections::Inline reader(*connections_, net_thread);
  if (reader.get() == nullptr || reader.get()->known_long(request)) return std::nullopt;
  return sql::with_short_compiles([&] { return reader.get()->classify(request); });
}

// Whether a /db/request is all reads is judged by compiling it: on the net thread's connection where there is one.
void Store::classify_then_run(const std::shared_ptr<SqlJob>& job) {
  if (job->request.has_once()) return write(job, false);       // its answer is to be remembered
  if (needs_own_entry(job->facts_)) return write(job, false);  // a PRAGMA that is compiled here would stay in force
  if (job->request.session().writes()) return write(job, false);
  const std::optional<sql::Access> access = classify_inline(job->request, job->net_thread);
  if (access) return run_classified(job, *access == sql::Access::Reads);
  list(*job, Waits::Connection, true);  // it may be a write
  const auto classify = [this, job](sql::Reader* reader, const Error* error) {
    if (error != nullptr) return not_opened(*job, *error);
    run_classified(job, reader->classify(job->request) == sql::Access::Reads);
  };
  const Result<> queued = connections_->pool().submit(classify, job->user);
  if (!queued) job->finish(fail(queued.error()));
}

void Store::run_classified(const std::shared_ptr<SqlJob>& job, bool only_reads) {
  if (!only_reads) return write(job, false);
  read(job);
}

bool Store::is_stale(const SqlJob& job) const {
  if (job.options.freshness.count() <= 0 || replica_->is_leader()) return false;
  const std::optional<SteadyTime> contact = replica_->leader_contact();
  if (!contact || clock_.now() - *contact > job.options.freshness) return true;
  if (!job.options.freshness_strict || replica_->commit() <= replica_->applied()) return false;
  const WallTime appended = last_appended_;
  return appended != WallTime() && last_applied_.load() - appended > job.options.freshness;
}

void Store::read_local(const std::shared_ptr<SqlJob>& job) {
  const bool checks_freshness = job->request.level() == pb::Request::NONE || job->request.level() == pb::Request::AUTO;
  if (checks_freshness && is_stale(*job)) return job->finish(fail(Errc::StaleRead));
  read_now(job);
}

void Store::read_here(SqlJob& job) {
  if (serves_nothing() || !read_inline(job, {})) job.finish(fail(no_leader_here()));
}

Result<> Store::check_weak_reads() {
  if (std::optional<Error> refusal = serves_nothing()) return fail(*std::move(refusal));
  return replica_->may_serve_weak() ? Result<>() : fail(Errc::NotReady);
}

void Store::read_weak(const std::shared_ptr<SqlJob>& job) {
  if (!replica_->is_leader()) return job->finish(fail(no_leader_here()));
  if (replica_->may_serve_weak()) return read_now(job);
  // A long write of the last leader must not block reads. The caller retries after NotReady.
  const replica::Holds::Held held = replica_->holds().held();
  if (held == replica::Holds::Held::Next && !replica_->awaits_leases()) return read_now(job);
  if (held != replica::Holds::Held::Nothing) return job->finish(fail(Errc::NotReady));
  // Just elected: what was acknowledged before is shown only when the own term's first entry is applied (ReadIndex
  // waits for it).
  read_linearizable(job);
}

void Store::read_linearizable(const std::shared_ptr<SqlJob>& job) {
  if (!replica_->is_leader()) return job->finish(fail(no_leader_here()));
  const SteadyTime deadline = clock_.now() + job->options.linearizable_timeout;
  list(*job, Waits::Apply);
  const auto read = [this, job, term = read_term_of(*replica_)](const auto& waited) {
    // A driver would otherwise fail a query that the former leader would have served.
    if (!waited && job->options.numbered && !job->canceled() &&
        transactions_->abandoned_writes().is_behind_inherited_write(waited.error()))
      return read_linearizable(job);
    if (!waited) return job->finish(fail(waited.error()));
    if (!job->on_net_thread([this, job, term] { read_now(job, term); })) read_in_pool(job, {.term = term});
  };
  replica_->confirm_query(
      [this, job, read, deadline, commit = replica_->commit()](const Result<Index>& index) {
        if (!index && index.error().code == Errc::Timeout && index.error().cause != Cause::NotApplied)
          return job->finish(fail(Errc::LeaderNotFound));
        if (!index || (*index >= commit && !replica_->has_inherited_entries())) return read(index);
        transactions_->abandoned_writes().wait(job->request, deadline, read);
      },
      deadline, {}, transaction::confirmation_for(job->options, settings()));
}

// Asked behind the read: it may have met pages that were lost meanwhile.
void Store::answer_read(SqlJob& job, command::Outcome&& outcome, Term term) {
  if (term && term != replica_->holds().leader_term()) return job.finish(fail(no_leader_here()));
  if (std::optional<Error> refusal = serves_nothing()) return job.finish(fail(*std::move(refusal)));
  job.finish(std::move(outcome));
}

void Store::not_opened(SqlJob& job, const Error& error) {
  if (error.code == Errc::Io) read_failed_ = true;
  job.finish(fail(error));
}

// Short reads run where they are; what takes longer, or has to wait for somebody, goes to the pool.
void Store::read_now(const std::shared_ptr<SqlJob>& job, Term term) {
  const bool is_retry = job->needs_disk_;
  if (read_inline(*job, term)) return;
  // The kernel has begun to fetch the missing page. A fast disk has it by the time that the other requests are served.
  if (job->needs_disk_ && !is_retry && job->on_net_thread([this, job, term] { read_now(job, term); })) return;
  read_in_pool(job, {.term = term});
}

// False: the job has not ended.
bool Store::read_inline(SqlJob& job, Term term) {
  if (job.net_thread < 0) return false;
  command::Outcome outcome;
  {
    const ReadConnections::Inline borrowed(*connections_, job.net_thread);
    sql::Reader* reader = borrowed.get();
    if (reader == nullptr || reader->known_long(job.request)) return false;
    job.progress_.begin(0, outcome, job.listed_ ? clock_.now() : job.begun);  // not listed: it has not waited
    const sql::RefusedPages refused;
    const std::optional<sql::Reader::Ran> ran = sql::with_short_compiles([&] {
      return reader->run(job.request, outcome,
                         {.max_steps = sql::kShortSteps, .counters = counters_of(job), .progress = &job.progress_});
    });
    const SteadyTime now = clock_.now();
    job.progress_.end(outcome, now);
    job.needs_disk_ = refused.any();
    if (ran != sql::Reader::Ran::Done) return false;
    outcome.elapsed = now - job.begun;
  }
  note_time(job, outcome.elapsed, &read_times_.inline_reads, "net", outcome);
  answer_read(job, std::move(outcome), term);
  return true;
}

// On a thread of the pool. `pinned`: the reader is in the read transaction of a strong read.
void Store::run_read(SqlJob& job, sql::Reader& reader, bool pinned, const ReadPoint& point) {
  const JobCancellation cancellation(job);
  const sql::Counters counters = point.counters && !job.request.has_session() ? *point.counters : counters_of(job);
  command::Outcome outcome;
  job.progress_.begin(0, outcome, clock_.now());
  (void)reader.run(job.request, outcome,
                   {.cancellation = &cancellation,
                    .keep_transaction = pinned,
                    .counters = counters,
                    .progress = &job.progress_,
                    .time_limit = job.time_limit()});
  const SteadyTime now = clock_.now();
  job.progress_.end(outcome, now);
  outcome.raft_index = point.index.value;
  outcome.elapsed = now - job.begun;
  note_time(job, outcome.elapsed, pinned ? &read_times_.strong_reads : &read_times_.pool_reads, pinned ? "log" : "pool",
            outcome);
  if (cancellation.revoked()) return job.finish(fail(Errc::Unauthorized));
  answer_read(job, std::move(outcome), point.term);
}

void Store::read_in_pool(const std::shared_ptr<SqlJob>& job, const ReadPoint& point) {
  list(*job, Waits::Connection);
  const auto submit = [this, job, point] {
    const auto read = [this, job, point](sql::Reader* reader, const Error* error) {
      if (error != nullptr) return not_opened(*job, *error);
      run_read(*job, *reader, false, point);
    };
    const std::string user = job->needs_disk_ ? sql::ReadPool::disk_share_of(job->user) : job->user;
    const Result<> queued = connections_->pool().submit(read, user);
    if (!queued) job->finish(fail(queued.error()));
  };
  transaction::WalLimit& wal_limit = transactions_->wal_limit();
  if (wal_limit.admits(transaction::WalLimit::Reader::Other)) return submit();
  wal_limit.admit(transaction::WalLimit::Reader::Other, submit);
}

// On the apply thread, right after the commit of their entry: the state that they must see is held fast, the reads
// themselves run elsewhere.
void Store::strong_reads(Index index, std::span<executor::StrongRead> reads) {
  const ReadPoint point{.index = index, .counters = reads.front().counters};
  std::map<std::string, std::vector<std::shared_ptr<SqlJob>>> by_user;  // so that none waits for another's reads
  for (executor::StrongRead& read : reads) {
    const auto job = std::static_pointer_cast<SqlJob>(read.waiter);
    by_user[job->user].push_back(job);
    list(*job, Waits::Connection);
  }
  for (const auto& [user, jobs] : by_user) read_pinned(jobs, point);
}

void Store::read_pinned(const std::vector<std::shared_ptr<SqlJob>>& jobs, const ReadPoint& point) {
  if (!transactions_->wal_limit().admits(transaction::WalLimit::Reader::Other)) {
    // They wait for the WAL's restart, and see a state at least as new.
    for (const auto& job : jobs) read_in_pool(job, point);
    return;
  }
  const auto fail_all = [&](const Error& error) {
    for (const auto& job : jobs) job->finish(fail(error));
  };
  Result<sql::PinnedRead> pinned = connections_->pool().pin_for(jobs.front()->user);
  if (!pinned) return fail_all(pinned.error());
  auto shared = std::make_shared<sql::PinnedRead>(*std::move(pinned));
  const Result<> queued = connections_->pool().submit_pinned(
      std::move(shared), [this, point, jobs](sql::Reader& reader) {
        for (const auto& job : jobs) {
          // A PRAGMA or a COMMIT would be felt by those behind it: it runs alone, on a state at least as new.
          if (needs_own_entry(job->facts_) || reader.classify(job->request) == sql::Access::Writes) {
            read_in_pool(job, {point.index, point.counters, read_term_of(*replica_)});
            continue;
          }
          run_read(*job, reader, true, point);
        }
      });
  if (!queued) fail_all(queued.error());
}

}  // namespace rq::store
