#include "executor/executor.h"

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "executor/settings.h"
#include "executor/sql_executor.h"
#include "ledger/effect.h"
#include "sql/statement_facts.h"

namespace rq::executor {
namespace {

constexpr std::size_t kVacuumTextMax = 4096;  // a longer text is taken for something else

// Proposal.journal.capture
constexpr std::uint32_t kCaptureOff = 1, kCaptureOn = 2;

}  // namespace

Result<> require_known_rules(const Position& position) {
  RQ_CHECK(sql::find_extensions(position.registers.extensions));
  const std::uint32_t level = apply_rules(position.registers);
  if (level <= kNewestApplyRules) return {};
  return fail(Errc::Unsupported, "the database requires feature version " + std::to_string(level) +
                                     ", but this rqlited supports up to " + std::to_string(kNewestApplyRules) +
                                     "; upgrade rqlited");
}

// --- opening and closing

Position SqlExecutor::bootstrap() const {
  Position position{Index{1}, options_.bootstrap_term, ledger::kFirstChain, {}, engine_};
  set_foreign_keys(position.registers, options_.foreign_keys);
  position.registers.extensions = options_.extensions;
  set_apply_rules(position.registers, options_.apply_rules == 0 ? kNewestApplyRules : options_.apply_rules);
  set_captured(position.registers, options_.capture);
  return position;
}

// All of it or nothing. It may finish an exchange that failed: then the state holds entries that the caller takes for
// not applied.
Result<> SqlExecutor::attach(Index at_least) {
  const Index known = applied_index();
  Result<> attached = try_attach(at_least);
  if (!attached)
    detach();
  else if (known && position_.index > known)
    finished_late_ = position_.index;
  return attached;
}

Result<> SqlExecutor::try_attach(Index at_least) {
  RQ_TRY(auto ledger, ledger::recover(*options_.disk, paths_, bootstrap(), &journal_));
  // The disk can lose applied entries that were not synced yet. Only a restart applies them again.
  is_behind_ = ledger->position().index < at_least;
  if (is_behind_) return fail(Errc::Io, "the disk has lost recent writes to the database, which the log still has");
  RQ_CHECK(require_known_rules(ledger->position()));
  ledger->report_stop_to(stopped_);
  RQ_TRY(auto shim, ledger::ShimVfs::install(options_.base_vfs, ledger.get()));
  {
    const std::lock_guard lock(attached_mutex_);
    ledger_ = std::move(ledger);
    shim_ = std::move(shim);
  }
  position_ = ledger_->position();
  if (position_.engine != engine_) {  // what is written from now on may differ from what others wrote with theirs
    position_.engine = engine_;
    if (position_.chain != ledger::kUnknownChain || position_.gap.after == Index{})
      position_.gap = {.after = position_.index, .until = {}};
    position_.chain = ledger::kUnknownChain;
    ledger_->advance(position_);
  }
  RQ_TRY(writer_, Writer::open({paths_.database, options_.clock, options_.statements_cached, options_.cache_kib,
                                options_.spill_pages, &journal_, options_.row_observer},
                               *shim_, position_.registers));
  database_bytes_ = writer_->database_bytes();
  can_shrink_ = writer_->file_is_oversized();
  (void)measure_records();  // for private views; the next entry meets the error again
  // The name of the WAL is durable before its first frame: a missing one was removed by somebody.
  RQ_CHECK(options_.disk->sync_dir(options_.dir));
  checkpointer_ = std::make_unique<Checkpointer>(paths_.database, *shim_, options_.clock);
  if (!attempt_) {
    RQ_TRY(attempt_,
           AttemptNote::open(*options_.disk, options_.dir + "/apply.attempt", position_.index, options_.blameless));
    learn_poison();
    if (poison_index_ != 0) {
      log::error("executor",
                 "crashed 3 times while applying a log entry, not retrying, index=" + std::to_string(poison_index_) +
                     "; to skip it, stop this node, run `rqlited recover -skip " + std::to_string(poison_index_) +
                     " DIR` and start it again");
    }
  }
  applied_.store(position_.index.value, std::memory_order_release);
  listener_.settings_changed(position_.registers);
  return {};
}

void SqlExecutor::flush_ledger() {
  if (auto flushed = ledger_->flush(); !flushed) log::warn("executor", "ledger: " + flushed.error().text());
}

// There may be another one behind the one that was passed over.
void SqlExecutor::learn_poison() {
  poison_attempts_ = attempt_->attempts(attempt_->poison());
  poison_index_ = attempt_->poison().value;
}

void SqlExecutor::detach() {
  if (shim_ && shim_->stopped()) disown_snapshots();
  if (ledger_) flush_ledger();
  checkpointer_.reset();
  const std::lock_guard in_use(sync_mutex_);
  once_.reset();
  writer_.reset();
  const std::lock_guard lock(attached_mutex_);
  shim_.reset();
  ledger_.reset();
  stopped_ = false;
}

// --- entries

Result<> SqlExecutor::decode(const raft::Group& group) {
  arena_.Reset();
  proposals_.clear();
  for (const std::string_view bytes : group.proposals) {
    auto* proposal = google::protobuf::Arena::CreateMessage<pb::Proposal>(&arena_);
    if (!proposal->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return fail(Errc::Corrupt,
                  "entry " + std::to_string(group.index.value) + " is corrupt: cannot decode one of its requests");
    }
    if (proposal->kind_case() == pb::Proposal::KIND_NOT_SET || proposal->apply_rules() > kNewestApplyRules) {
      return fail(Errc::Unsupported,
                  "entry " + std::to_string(group.index.value) + " needs a newer version; upgrade rqlited");
    }
    proposals_.push_back(proposal);
  }
  outcomes_.resize(proposals_.size());
  return {};
}

SqlExecutor::Work SqlExecutor::work() const {
  if (proposals_.size() == 1 && proposals_[0]->has_load_image()) return Work::Load;
  const bool any = std::any_of(proposals_.begin(), proposals_.end(), [](const auto* p) { return runs(*p); });
  if (!any) return Work::None;
  if (proposals_.size() != 1) return Work::Transaction;
  const pb::Request& request = proposals_[0]->request();
  if (request.statements_size() != 1 || request.transaction() || request.timed_out_unit() != 0)
    return Work::Transaction;
  const std::string& text = request.statements(0).sql();
  if (request.kind() == pb::Request::QUERY || text.size() > kVacuumTextMax) return Work::Transaction;
  const std::uint32_t facts = sql::examine(text);
  const bool alone = (facts & sql::kVacuum) != 0 && (facts & (sql::kMany | sql::kExplain)) == 0;
  return alone ? Work::Vacuum : Work::Transaction;
}

raft::Run::Kind SqlExecutor::kind_of(Work work, bool passed_over) const {
  using Kind = raft::Run::Kind;
  // Proposal.skip_index takes effect without a release.
  if (passed_over || apply_rules(position_.registers) < kStoppableWrites) return Kind::OlderCluster;
  return work == Work::Transaction ? Kind::Stoppable : Kind::CommitsItself;
}

// An exchange of the file failed half-way, and readers were let in again since: it may be finished now.
Result<> SqlExecutor::attach_again() {
  return alone([this] { return attach(applied_index()); });
}

// Connections can't give them back: all begin anew behind this entry.
Result<> SqlExecutor::exchange_extensions(const Position& next) {
  RQ_CHECK(sql::find_extensions(next.registers.extensions));
  ledger_->advance(next);
  RQ_CHECK(ledger_->flush());
  const Result<> attached = alone([&] {
    detach();
    return attach(next.index);
  });
  RQ_CHECK(attached);
  log::info("executor",
            "entries after index " + std::to_string(next.index.value) + " are applied with the new SQLite extensions");
  return {};
}

// Whether the entry is among those that came with an exchange which was finished late.
Result<bool> SqlExecutor::holds(Index index) {
  if (!writer_) RQ_CHECK(attach_again());
  if (index <= finished_late_) return true;
  RQ_ASSERT(index > position_.index);
  return false;
}

namespace {

// Results are encoded only for a proposal that has a waiter.
class SilentWaiter final : public SqlWaiter {
  void applied(command::Outcome&&) override {}
  void failed(const Error&) override {}
};

}  // namespace

// Waiters for the writes that this member has forwarded, and for relayed ones; empty if the entry has none.
std::vector<std::shared_ptr<raft::Waiter>> SqlExecutor::watchers() const {
  std::vector<std::shared_ptr<raft::Waiter>> found;
  for (std::size_t i = 0; options_.forwarded != nullptr && i < proposals_.size(); ++i) {
    const pb::Request& request = proposals_[i]->request();
    if ((request.tag() == 0 && request.relay_id() == 0) || request.read_only()) continue;
    std::shared_ptr<raft::Waiter> watch = options_.forwarded->find(request.tag());
    if (!watch && request.relay_id() != 0) watch = std::make_shared<SilentWaiter>();
    if (watch) {
      found.resize(proposals_.size());
      found[i] = std::move(watch);
    }
  }
  return found;
}

Result<> SqlExecutor::apply(const raft::Group& group) {
  RQ_ASSERT(group.waiters.empty() || group.waiters.size() == group.proposals.size());
  if (interruption_.canceled()) return fail(Errc::Canceled);
  RQ_TRY(const bool there, holds(group.index));
  if (options_.forwarded != nullptr && (there || skips_.contains(group.index))) options_.forwarded->note_gap();
  if (there) {
    if (options_.relayed != nullptr) options_.relayed->note_gap(group.index);
    for (const auto& waiter : group.waiters)
      if (waiter) waiter->failed({Errc::LeadershipLost, {}});
    return {};
  }
  RQ_CHECK(decode(group));
  if (!group.waiters.empty()) return apply_decoded(group);
  const std::vector<std::shared_ptr<raft::Waiter>> waiters = watchers();
  raft::Group watched = group;
  watched.waiters = waiters;
  return apply_decoded(watched);
}

Result<> SqlExecutor::apply_decoded(const raft::Group& group) {
  bool passed_over = skips_.erase(group.index) != 0;
  const Work todo = work();
  SupervisedRun supervised(group.supervisor, proposals_, interruption_);
  const bool may_begin = todo == Work::None || supervised.begin(kind_of(todo, passed_over), group.index, group.term);
  passed_over |= supervised.skipped();
  if (todo == Work::None || passed_over) {
    for (command::Outcome& outcome : outcomes_) {
      outcome = {.error_effect = WriteEffect::None};
      if (supervised.skipped()) outcome.error = stopped_text(raft::Stop::Reason::Skip);
    }
    if (supervised.skipped())
      log::warn("executor", "skipped a log entry for recover -skip, index=" + std::to_string(group.index.value));
    const bool suspected = attempt_->suspected(group.index);
    Position next = position_;
    next.index = group.index;
    next.term = group.term;
    if (!supervised.stops().empty()) ++next.stopped_entries;
    const pb::ProofMark mark = !passed_over && proposals_.size() == 1 ? proposals_[0]->proof() : pb::ProofMark();
    const pb::JournalMark about_journal = !passed_over && proposals_.size() == 1 ? proposals_[0]->journal()
                                                                                 : pb::JournalMark();
    RQ_CHECK(apply_mark(group, about_journal, next));
    if (mark.begin_chain()) {
      const bool known = next.chain != ledger::kUnknownChain, begins = listener_.may_begin_chain(mark, known);
      if (begins && !known) next.gap.until = group.index;
      if (!begins && known) next.gap = {.after = position_.index, .until = {}};
      next.chain = begins ? ledger::chain_anew(group.index) : ledger::kUnknownChain;
    }
    if (!passed_over && proposals_.size() == 1 && proposals_[0]->apply_rules() > apply_rules(next.registers)) {
      set_apply_rules(next.registers, proposals_[0]->apply_rules());
      writer_->restore(next.registers);
      // SQLite remembers what it found out about views and functions by the rules of before
      writer_->reload_schema();
      log::info("executor", "entries after index " + std::to_string(group.index.value) +
                                " are applied with feature version " + std::to_string(proposals_[0]->apply_rules()));
    }
    if (!passed_over && proposals_.size() == 1 && proposals_[0]->kind_case() == pb::Proposal::kQuota &&
        apply_rules(next.registers) >= kDatabases) {
      set_quota(next.registers, proposals_[0]->quota());
      writer_->restore_settings(next.registers);
    }
    if (!passed_over && proposals_.size() == 1 && proposals_[0]->kind_case() == pb::Proposal::kExtensions &&
        proposals_[0]->extensions() != next.registers.extensions) {
      next.registers.extensions = proposals_[0]->extensions();
      RQ_CHECK(exchange_extensions(next));
    } else {
      advance_to(next, false);
    }
    if (about_journal.capture() == kCaptureOff) end_capture();
    if (suspected) {
      attempt_->passed(group.index);
      learn_poison();
      flush_ledger();
    }
    if (mark.begin_chain()) listener_.chain_begun_anew(group.index);
    if (mark.scrub()) listener_.scrub_wanted(group.index);
  } else {
    if (poison_index_ == group.index.value) {
      return fail(Errc::Unsupported,
                  "entry " + std::to_string(group.index.value) +
                      " crashed this node 3 times and is not retried; to skip it, use rqlited recover -skip");
    }
    if (!may_begin) return fail(Errc::Canceled);
    RQ_CHECK(await_retry(group.index, supervised));
    const Result<> done = run_attempt(group, todo, supervised);
    retry_.reset();
    RQ_CHECK(done);
    const std::uint64_t bytes = writer_->database_bytes();
    if (bytes < database_bytes_.exchange(bytes, std::memory_order_relaxed) || todo == Work::Vacuum) can_shrink_ = true;
  }
  if (proposals_.size() == 1 && proposals_[0]->request().maintenance() != 0) {
    listener_.maintained(static_cast<Maintenance>(proposals_[0]->request().maintenance()),
                         WallTime(std::chrono::milliseconds(group.wall_ms)));
  }
  (void)measure_records();  // as in attach()
  answer(group, supervised);
  // The keeper would come only after a backlog of entries. A small WAL is not worth a checkpoint for each of them.
  if (space_.room && std::cmp_greater(shim_->wal_bytes(), space_.room->reserve / 8) && wal_takes_needed_space())
    (void)shrink();
  // The WAL was restarted: the result of an earlier pass, which may not have been taken yet, says nothing about it.
  if (shim_->wal_bytes() < wal_bytes_at_pass_) wal_bytes_at_pass_ = 0;
  if (shim_->wal_bytes() > options_.wal_bytes_soft) checkpoint_if_due();
  return {};
}

// Errc::Canceled: the entry must not run now.
Result<> SqlExecutor::await_retry(Index index, const sql::Cancellation& cancellation) {
  if (options_.retry_lock == nullptr || !attempt_->suspected(index)) return {};
  retry_ = options_.retry_lock->acquire(cancellation);
  return retry_ ? Result<>() : fail(Errc::Canceled);
}

// A crash in here counts against the entry.
Result<> SqlExecutor::run_attempt(const raft::Group& group, Work todo, SupervisedRun& supervised) {
  begun_ = group.index.value;
  RQ_CHECK(attempt_->begin(group.index));
  if (auto done = run_entry_with_reserve(group, todo, supervised); !done) {
    if (request_filled_disk(done.error()) && !supervised.may_exceed_disk())
      log::warn("executor", "a write ran out of space: " + done.error().text());
    space_.in_request = false;
    if (auto withdrawn = attempt_->withdraw(group.index); !withdrawn)
      log::warn("executor", "apply.attempt: " + withdrawn.error().text());
    if (done.error().code == Errc::NoSpace) (void)shrink();  // for the retry; the keeper cannot while this fails
    // SQLite and its modules report an interrupt in many ways.
    return supervised.canceled() ? fail(Errc::Canceled) : done;
  }
  // Its success is told to the next start, however soon that comes.
  if (attempt_->suspected(group.index)) {
    flush_ledger();
    if (auto told = attempt_->survived(group.index); !told)
      log::warn("executor", "apply.attempt: " + told.error().text());
  }
  return {};
}

// The mark takes effect behind its entry.
Result<> SqlExecutor::apply_mark(const raft::Group& group, const pb::JournalMark& mark, Position& next) {
  if (journal_.on()) {
    journal_.open_record(group.index, group.wall_ms);
    const bool split = mark.split() && apply_rules(next.registers) >= kExactCapture;
    journal_.note_delivered({Index{mark.delivered()}, mark.history(), split});
    RQ_CHECK(write_record());
  }
  if (mark.capture() == kCaptureOff) set_captured(next.registers, false);
  if (mark.capture() == kCaptureOn && !is_captured(next.registers)) {
    RQ_CHECK(sync());  // as end_capture() does: files of an earlier journal may still be here
    RQ_CHECK(journal_.begin(group.index, false));
    set_captured(next.registers, true);
  }
  writer_->restore_settings(next.registers);
  return {};
}

// The journal's files mean nothing any more, unless a state comes back that needs them.
void SqlExecutor::end_capture() {
  if (!journal_.on()) return;
  Result<> done = sync();
  if (done)
    done = journal_.end();
  else
    journal_.suspend();
  if (!done) log::warn("executor", "cannot remove the change log files until the next restart: " + done.error().text());
}

// A journal that stopped is a failed disk: the process begins anew.
Result<> SqlExecutor::write_record() {
  Result<> written = journal_.write();
  if (!written && journal_.stopped()) stopped_ = true;
  return written;
}

Result<> SqlExecutor::record_nothing(Index index, std::int64_t wall_ms) {
  if (!journal_.on()) return {};
  journal_.open_record(index, wall_ms);
  return write_record();
}

void SqlExecutor::advance_to(const Position& next, bool committed) {
  const bool set = !same_settings(position_.registers, next.registers);
  position_ = next;
  if (committed) {
    ++commits_;
    ledger_->committed(next);
  } else {
    ledger_->advance(next);
  }
  journal_.publish();
  if (set) listener_.settings_changed(next.registers);
  applied_.store(next.index.value, std::memory_order_release);
}

void SqlExecutor::answer(const raft::Group& group, const SupervisedRun& supervised) {
  if (group.waiters.empty()) return;
  acknowledged_.store(group.index.value, std::memory_order_release);
  strong_reads_.clear();
  for (std::size_t i = 0; i < proposals_.size(); ++i) {
    auto waiter = std::static_pointer_cast<SqlWaiter>(group.waiters[i]);
    const pb::Request& request = proposals_[i]->request();
    const bool read = request.read_only(), postponed = supervised.is_postponed(static_cast<std::uint32_t>(i));
    if (request.relay_id() != 0 && options_.relayed != nullptr && !read && !postponed)
      options_.relayed->applied(request.relay_id(), group.index, waiter ? &outcomes_[i] : nullptr);
    if (!waiter) continue;
    if (postponed) {
      waiter->failed(without_effect(Errc::NoSpace, std::string(stopped_text(raft::Stop::Reason::Disk))));
    } else if (!read) {
      if (outcomes_[i].raft_index == 0) outcomes_[i].raft_index = group.index.value;
      waiter->applied(std::move(outcomes_[i]));
      outcomes_[i] = {};
    } else {
      const ledger::Registers& registers = position_.registers;
      strong_reads_.push_back({&proposals_[i]->request(),
                               std::move(waiter),
                               {registers.last_insert_rowid, registers.changes, registers.total_changes}});
    }
  }
  if (!strong_reads_.empty()) listener_.strong_reads(group.index, strong_reads_);
  strong_reads_.clear();
}

Result<> SqlExecutor::skip(Index index, Term term) {
  RQ_TRY(const bool there, holds(index));
  if (there) return {};
  Position next = position_;
  next.index = index;
  next.term = term;
  RQ_CHECK(record_nothing(index, 0));
  advance_to(next, false);
  return {};
}

void SqlExecutor::idle() {
  proposals_.clear();  // the newest entry may be large, and the next one long in coming
  arena_.Reset();
  if (!writer_) return;
  flush_ledger();
  if (shim_->wal_bytes() > options_.wal_bytes_soft) checkpoint_if_due();
}

void SqlExecutor::release_caches() {
  if (!writer_) return;
  writer_->connection().clear_cache();
  sqlite3_db_release_memory(writer_->connection().handle());
}

Result<std::uint32_t> SqlExecutor::dry_run(const pb::Request& request, SteadyTime deadline,
                                           raft::Supervisor* supervisor) {
  if (!writer_) return fail(Errc::NotOpen);
  if (interruption_.canceled()) return fail(Errc::Canceled);
  if (options_.clock->now() >= deadline) return fail(Errc::DeadlineExceeded);
  shim_->set_time(unix_ms(options_.clock->wall()));
  writer_->random().set_seed({});
  const Writer::Draws draws(*writer_);
  SupervisedRun supervised(supervisor, request, interruption_);
  supervised.begin(raft::Run::Kind::Trial, {}, {});
  EntryRun run = entry_run(supervised);
  run.deadline = deadline;
  run.dry = true;
  RQ_CHECK(writer_->begin());
  command::Outcome outcome;
  RequestRun request_run(run, 0, request, outcome, RequestRun::Answer::Discard);
  auto end = request_run.run();
  writer_->rollback();
  writer_->end_deferral();
  writer_->restore(position_.registers);
  if (run.statistics) writer_->reload_schema();
  auto device = shim_->take_error();
  if (supervised.out_of_memory()) return fail(Errc::TooLarge, std::string(stopped_text(raft::Stop::Reason::Memory)));
  if (supervised.canceled()) return fail(Errc::Canceled);
  if (!end) return fail(end.error());
  if (device) return fail(*device);
  return request_run.timed_out();
}

void SqlExecutor::interrupt() {
  // Polled by running statements; sqlite3_interrupt() would also hit the one after.
  interruption_.set();
  journal_.close();
}

// --- what others see

Status SqlExecutor::status() const {
  Status status;
  status.applied = applied_index();
  status.engine = engine_;
  status.knows_apply_rules = kNewestApplyRules;
  status.begun = Index{begun_};
  status.database_bytes = database_bytes_.load(std::memory_order_relaxed);
  status.record_bytes = record_bytes_.load(std::memory_order_relaxed);
  const std::lock_guard lock(attached_mutex_);
  if (!ledger_) return status;
  const Position position = ledger_->position();
  status.applied = position.index;
  status.chain = position.chain;
  status.apply_rules = apply_rules(position.registers);
  status.extensions = position.registers.extensions;
  status.gap_after = position.gap.after;
  status.gap_until = position.gap.until;
  status.durable = ledger_->durable_index();
  status.ledger_bytes = ledger_->bytes();
  status.wal_bytes = shim_->wal_bytes();
  status.checkpoints = checkpoints_;
  status.commits = commits_;
  status.units_refused = units_refused_;
  return status;
}

std::optional<Poison> SqlExecutor::poisoned() const {
  if (poison_index_ == 0) return std::nullopt;
  return Poison{Index{poison_index_}, poison_attempts_};
}

bool SqlExecutor::look_ahead(const raft::Group& later, Index stuck) {
  for (const std::string_view bytes : later.proposals) {
    pb::Proposal proposal;
    if (!proposal.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || proposal.skip_index() != stuck.value)
      continue;
    log::warn("executor", "entry " + std::to_string(stuck.value) + " is skipped, as entry " +
                              std::to_string(later.index.value) + " requests");
    allow_skip(stuck);
    return true;
  }
  return false;
}

std::string staged_load_path(const std::string& dir, std::string_view name) {
  return dir + "/staging/" + std::string(name);
}

Result<std::unique_ptr<Executor>> Executor::open(Options options) {
  RQ_ASSERT(options.disk);
  RQ_ASSERT(options.clock);
  auto executor = std::make_unique<SqlExecutor>(std::move(options));
  RQ_CHECK(executor->attach({}));
  return std::unique_ptr<Executor>(std::move(executor));
}

Result<> Executor::forget_changes(io::Disk& disk, const std::string& dir) {
  return journal::Files({.disk = &disk, .dir = journal_dir(dir)}).end();
}

Result<> Executor::wipe(io::Disk& disk, const std::string& dir) {
  RQ_CHECK(ledger::wipe(disk, ledger::paths_in(dir)));
  RQ_CHECK(forget_changes(disk, dir));
  return io::remove_if_present(disk, dir + "/apply.attempt");
}

}  // namespace rq::executor
