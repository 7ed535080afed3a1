#include "transaction/trial_write.h"

#include <algorithm>
#include <utility>

#include "executor/settings.h"
#include "sql/statement_facts.h"
#include "transaction/redundant_request.h"

namespace rq::transaction {
namespace {

constexpr std::size_t kTrialRequestBytesMax = 1U << 20, kTrialBytesMax = 8U << 20;

// A statement that does not compile counts as using all tables, but a typo must not wait for all transactions.
bool is_mistaken(const pb::Request& request, executor::PrivateView& view) {
  const auto compiled = view.connection().prepare(request.statements().rbegin()->sql(), sql::Connection::Reuse::Fresh);
  return !compiled && compiled.error().code == Errc::Sql;
}

}  // namespace

// Without a session, the counters are those of whichever write precedes this one in the log.
bool TrialWrite::is_possible(const pb::Request& request, const sql::TableUse& use) {
  constexpr std::uint32_t kAllowed = sql::kTransactionControl | sql::kMany | sql::kEmpty;
  const bool is_one_statement = std::ranges::count(request.statements(), false, &pb::Statement::has_setting) == 1;
  if (request.ByteSizeLong() > kTrialRequestBytesMax) return false;
  if (may_be_redundant(request)) return true;
  return (!use.used.is_all() || is_one_statement) && (sql::examine(request) & ~kAllowed) == 0 &&
         (request.has_session() ||
          std::ranges::none_of(request.statements(), executor::reads_counters, &pb::Statement::sql));
}

TrialWrite::TrialWrite(Gate& gate, RowLocks& shared, pb::Request request, sql::TableUse use, Host host)
    : shared_(shared), request_(std::move(request)),
      use_(use.used.is_all() ? sql::TableUse{.used = {"sqlite_schema"}} : std::move(use)), host_(std::move(host)),
      owner_(shared.table().open()), turn_(gate.turn(nullptr)) {
  turn_->share(Gate::Sharer::Write, std::bind_front(&LockTable::close, &shared_.table(), owner_), host_.withdrawn);
}

void TrialWrite::start() {
  turn_->take([self = shared_from_this()](const Result<>& taken) { taken ? self->wait() : self->give_up(); });
}

// It keeps no lock meanwhile, so it is never part of a deadlock.
void TrialWrite::wait() {
  auto wake = [self = shared_from_this()](const LockTable::Wakeup& wakeup) {
    wakeup.reason == LockTable::Wakeup::Reason::Granted ? self->lock_tables() : self->give_up();
  };
  shared_.table().wait(owner_, wanted_, {.wake = std::move(wake)});
}

void TrialWrite::lock_tables() {
  shared_.table().begin_run(owner_);
  turn_->hold(use_, std::nullopt, [self = shared_from_this()](const Result<Gate::View>& held) {
    if (!held) return self->give_up();
    self->host_.with_view(
        [self](const Snapshot* snapshot) { snapshot != nullptr ? self->run(*snapshot) : self->give_up(); });
  });
}

void TrialWrite::run(const Snapshot& snapshot) {
  if (!record(snapshot).value_or(false)) return give_up();  // the write itself reports an error that persists
  if (shared_.try_lock_to_commit(owner_, wanted_, use_) != LockTable::Attempt::Granted || !turn_->begin_commit())
    return wait();
  Result<Gate::Pass> pass = turn_->commit();
  if (!pass) return give_up();
  for (const executor::RowChoice& rowid : rowids_) request_.mutable_trial()->add_rowids(rowid.value);
  host_.propose(request_, snapshot.term, *std::move(pass));
  shared_.table().end_statement(owner_, 0, wanted_);
  turn_->end();
}

// False: row locks cannot cover the write.
Result<bool> TrialWrite::record(const Snapshot& snapshot) {
  executor::PrivateView& view = snapshot.view;
  RQ_TRY(const auto schema, shared_.schema_of(view, snapshot.mark));
  RQ_TRY(const std::optional<bool> redundant, is_redundant(request_, view));
  if (schema && redundant) return *redundant;
  if (!schema || (schema->reads_counters() && !request_.has_session())) return false;
  if (!(use_.covers(view.uses_of(request_)) || (use_.written.empty() && is_mistaken(request_, view)))) return false;
  if (!request_.has_trial()) request_.mutable_trial()->set_seed(snapshot.context.seed);
  request_.mutable_trial()->set_wall_ms(snapshot.context.wall_ms);
  executor::Recording recording;
  {
    const executor::RowRecorder recorder(view.writer(), *schema, shared_.rowids(),
                                         {.earlier = rowids_, .bytes_max = kTrialBytesMax}, recording);
    RQ_TRY(const bool finished, view.run_trial(request_, snapshot.limits));
    if (!finished || recording.status != executor::Recording::Status::Complete) return false;
  }
  if (use_.written.empty() && !recording.changes.empty()) return false;
  rowids_ = std::move(recording.choices);
  wanted_ = std::move(recording.locks);
  wanted_.push_back(kSharedDatabase);
  if (executor::has_table_locks(view.settings())) {
    add_table_locks(wanted_, use_.used, RowLock::kReferToTable);
    add_table_locks(wanted_, use_.written, RowLock::kChangeTable);
  }
  for (const executor::KeyCheck& check : recording.checks)
    if (check.finds == executor::KeyCheck::Finds::Parent) RQ_CHECK(check.lock_other_rows(view.writer(), wanted_));
  return true;
}

void TrialWrite::give_up() {
  turn_->end();
  host_.give_up();
}

}  // namespace rq::transaction
