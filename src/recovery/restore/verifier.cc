#include "restore/verifier.h"

#include <sstream>

#include "base/contain.h"
#include "base/go_text.h"
#include "base/log.h"
#include "history/rules.h"

namespace rq::restore {
namespace {

using std::chrono::milliseconds;
using std::chrono::nanoseconds;

constexpr nanoseconds kVerifyPoll = milliseconds(200);
constexpr nanoseconds kFirstVerifyRetry = std::chrono::seconds(10), kLongestVerifyRetry = std::chrono::hours(1);
constexpr auto kArchiveTime = std::chrono::minutes(1);
constexpr std::uint64_t kSpareBytes = 128U << 20;  // for the WAL of the replay

}  // namespace

Verifier::Verifier(const Context& context, Restorer restorer, nanoseconds interval)
    : context_(context), restorer_(std::move(restorer)), interval_(interval),
      retry_(kFirstVerifyRetry, std::min<nanoseconds>(interval, kLongestVerifyRetry)) {
  std::istringstream record(io::read_file(context_.store.disk(), record_path(), 1024).value_or(""));
  if (Success read; record >> read.time_ms >> read.duration_ms >> read.index) last_ = read;
  loop_.wake_within(kVerifyPoll);
}

void Verifier::join() { loop_.stop(); }

void Verifier::describe(pb::health::Copy& copy) const {
  if (!context_.archiver.has_content()) return;
  const std::lock_guard lock(mutex_);
  pb::health::Job& job = *copy.mutable_test_restore();
  job.set_error(error_);
  job.set_last_success_unix(last_.time_ms / 1000);
  job.set_last_duration_ms(last_.duration_ms);
}

void Verifier::status(JsonTree& tree) const {
  if (!context_.archiver.has_content()) return;
  const std::lock_guard lock(mutex_);
  JsonTree& out = tree["verify"];
  out["interval"] = go_duration_text(interval_);
  out["error"] = error_;
  out["last_success_unix"] = last_.time_ms / 1000;
  if (last_.time_ms == 0) return;
  out["last_success_time"] = history::time_text(last_.time_ms);
  out["last_duration_ms"] = last_.duration_ms;
  out["last_index"] = last_.index;
}

// A success from the future, after a jump of the clock, must not delay the next one.
bool Verifier::is_due() const {
  const std::int64_t now_ms = unix_ms(context_.node.clock().wall());
  const std::lock_guard lock(mutex_);
  return !error_.empty() || std::abs(now_ms - last_.time_ms) >= std::chrono::ceil<milliseconds>(interval_).count();
}

Pause Verifier::pass() {
  if (context_.stopping || context_.node.view().stopping()) return Loop::kUntilWoken;
  if (!context_.store.is_leader()) {
    const std::lock_guard lock(mutex_);
    error_.clear();
    return kVerifyPoll;
  }
  if (!is_due()) return kVerifyPoll;
  // Until there is a base, the status of the archive says what is missing.
  const std::optional<history::Timeline> timeline = context_.archiver.status().timeline;
  if (!timeline || timeline->bases.empty() || !context_.turn.try_acquire()) return kVerifyPoll;
  Result<Success> outcome = fail(Errc::Internal, "an exception ended the verification");
  contained("history-verify", [&] { outcome = verify(); });
  context_.turn.release();
  if (!outcome && (outcome.error().code == Errc::Busy || history::is_interruption(outcome.error()))) return kVerifyPoll;
  note(outcome);
  if (!outcome) return retry_.next();
  retry_.reset();
  return kVerifyPoll;
}

Result<Verifier::Success> Verifier::verify() {
  store::Store& store = context_.store;
  history::Archiver& archiver = context_.archiver;
  const Clock& clock = context_.node.clock();
  // The copy must leave as much space as the database has, for the writes that continue meanwhile.
  const std::uint64_t needed = 2 * store.database_bytes() + kSpareBytes;
  RQ_TRY(const std::uint64_t free, store.disk().free_bytes(store.data_dir()));
  if (free < needed)
    return fail(Errc::NoSpace, "it was skipped, because it requires " + friendly_size(needed) + " of free space in " +
                                   store.data_dir() + ", and " + friendly_size(free) + " are available");
  RQ_TRY(const history::AgreedScrub agreed, archiver.agree_on_hash());
  RQ_CHECK(archiver.sync(history::Archiver::Goal::Restorable, clock.now() + kArchiveTime));
  const std::optional<history::Timeline> timeline = archiver.status().timeline;
  if (!timeline || history::bases_for(*timeline, agreed.index).empty())
    return fail(Errc::Busy, "a new base was taken meanwhile");
  const SteadyTime began = clock.now();
  RQ_TRY(history::Verified verified, restorer_.verify({timeline->id, agreed.index}, [](const history::Progress&) {}));
  if (verified.verdict == history::Verified::Verdict::Unproven) return fail(Errc::Unproven, verified.detail);
  if (verified.verdict == history::Verified::Verdict::Ok && verified.digest == agreed.digest)
    return Success{unix_ms(clock.wall()), std::chrono::ceil<milliseconds>(clock.now() - began).count(),
                   agreed.index.value};
  if (verified.detail.empty()) verified.detail = "the restored database differs from that of the cluster";
  archiver.note_damage(timeline->id, agreed.index, verified.detail);
  return fail(Errc::Corrupt, verified.detail);
}

void Verifier::note(const Result<Success>& outcome) {
  {
    const std::lock_guard lock(mutex_);
    error_ = outcome ? "" : outcome.error().text();
    if (outcome) last_ = *outcome;
  }
  if (!outcome) return log::error("history", "the test restore has failed, retrying: " + outcome.error().text());
  log::info("history", "a test restore of index " + std::to_string(outcome->index) + " succeeded in " +
                           go_duration_text(milliseconds(outcome->duration_ms)));
  const std::string record = std::to_string(outcome->time_ms) + " " + std::to_string(outcome->duration_ms) + " " +
                             std::to_string(outcome->index) + "\n";
  if (const Result<> written = io::write_file_atomically(context_.store.disk(), record_path(), record); !written)
    log::warn("history", "cannot record the test restore: " + written.error().text());
}

}  // namespace rq::restore
