// Invariants
//   1. steps_ is what the unit would do; past_ is all that was run since begin(), until drop_transcript().
//   2. The writer's schema and statistics in memory are those of the snapshot, as the writer of the database has them:
//      with others SQLite may find other rows first.
#include "executor/private_view.h"

#include <engine.h>
#include <xxhash.h>

#include <algorithm>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "command/render.h"
#include "executor/request_run.h"
#include "executor/settings.h"
#include "executor/unit_steps.h"
#include "executor/writer.h"
#include "sql/heap_meter.h"
#include "sql/read_restriction.h"
#include "sql/short_reads.h"
#include "sql/table_use.h"
#include "sql/view_vfs.h"

namespace rq::executor {
namespace {

constexpr std::size_t kShortPages = 128;
constexpr std::size_t kLongTextsMax = 1024;

class Vfs final : public ledger::WriterVfs {
 public:
  explicit Vfs(sql::ViewFile& file) : file_(file) {}
  const char* name() const override { return sql::ViewFile::vfs(); }
  void set_time(std::int64_t unix_ms) override { sql::ViewFile::set_time(unix_ms); }
  std::optional<Error> take_error() override { return file_.take_error(); }
  Result<> hold_locks() override { return {}; }

 private:
  sql::ViewFile& file_;
};

// The times that an answer shows are the same when it is made again.
class AnswerClock final : public Clock {
 public:
  AnswerClock(const Clock& clock, std::vector<SteadyTime>& instants) : clock_(clock), instants_(instants) {}
  SteadyTime now() const override {
    if (next_ == instants_.size()) instants_.push_back(clock_.now());
    return instants_[next_++];
  }
  WallTime wall() const override { return clock_.wall(); }

 private:
  const Clock& clock_;
  std::vector<SteadyTime>& instants_;
  mutable std::size_t next_ = 0;
};

using Digest = PrivateView::Transcript::Digest;

// None if the results cannot be read. The blocks are the same however the bytes are stored.
std::optional<Digest> digest_of(const command::Outcome& outcome) {
  Digest digest;
  const auto add = [&digest](std::string_view block) {
    const XXH128_hash_t hash = XXH3_128bits_withSeed(block.data(), block.size(), digest.low);
    digest = {hash.low64, hash.high64 ^ digest.high};
  };
  if (outcome.spilled.empty() && outcome.results.size() <= Rope::kPieceBytes) return add(outcome.results), digest;
  Rope all = outcome.spilled;
  all.append(outcome.results);
  for (std::size_t at = 0; at < all.size(); at += Rope::kPieceBytes) {
    const Result<std::string> block = all.read(at, std::min(Rope::kPieceBytes, all.size() - at));
    if (!block) return std::nullopt;
    add(*block);
  }
  return digest;
}

// By what SQLite has in memory of a database.
struct Fingerprint {
  std::int64_t schema = 0;
  std::uint64_t file_generation = 0;  // a loaded database may have the same schema version
  std::uint64_t statistics = 0;
  std::uint32_t extensions = 0;
  unsigned page_bytes = 0;
  bool operator==(const Fingerprint&) const = default;
};

Result<std::uint64_t> hash_of_schema(Writer& writer) {
  const Guard::Trusted trusted(writer.guard());
  sql::Connection& connection = writer.connection();
  RQ_TRY(sql::Statement objects,
         connection.prepare("SELECT sql FROM main.sqlite_schema WHERE substr(name, 1, 7) <> 'sqlite_'",
                            sql::Connection::Reuse::Fresh));
  std::uint64_t hash = 0;  // a sum, because VACUUM reorders them
  int code = objects.step();
  for (; code == SQLITE_ROW; code = objects.step()) hash += XXH3_64bits(objects.text(0).data(), objects.text(0).size());
  if (code != SQLITE_DONE) return fail(writer.classify(code, connection.error(code)));
  return hash;
}

class SqlPrivateView final : public PrivateView {
 public:
  explicit SqlPrivateView(const Options& options) : options_(options), file_(options.changed_bytes_max), vfs_(file_) {}
  ~SqlPrivateView() override { end(); }

  Result<> begin(sql::Reader& reader, const Setting& setting) override;
  void end() override;
  Result<Ran> run(pb::Request request, const Context& context, const Limits& limits, bool setting) override;
  Result<std::optional<Ran>> run_if_short(pb::Request& request, const Context& context, bool setting) override;
  Result<bool> repeat(const PrivateView& earlier, const Limits& limits) override;
  Transcript take_transcript() override;
  Result<Validation> validate(Transcript transcript, const Limits& limits) override;
  std::string_view last_sql() const override {
    return past_.empty() ? std::string_view() : past_.back().request.statements(0).sql();
  }

  bool changed() const override { return steps_.changes_data(); }
  pb::Request unit(Term term, std::string_view key) const override;
  sql::Counters counters() const override { return counters_of(*writer_); }
  std::uint64_t schema() const override { return schema_; }
  const ledger::Registers& settings() const override { return begun_with_; }
  std::size_t texts() const override { return dropped_texts_ + past_.size(); }
  void drop_transcript() override;
  bool has_transcript() const override { return has_transcript_; }
  Size kept_bytes() const override {
    return has_transcript_ ? Size{text_bytes_} : Size{steps_.uncompressed_bytes(), steps_.compressed_bytes()};
  }
  std::size_t text_bytes() const override { return text_bytes_; }
  sql::TableUse uses_of(const pb::Request& request) override { return uses_->of(request); }
  sql::Connection& connection() override { return writer_->connection(); }
  Writer& writer() override { return *writer_; }
  UnitSteps& steps() override { return steps_; }
  Layout layout() const override { return {made_for_.schema, made_for_.file_generation, schema_}; }
  Result<bool> run_trial(const pb::Request& request, const Limits& limits) override;

 private:
  using Past = Transcript::Text;
  Past& add_text(pb::Request&& request, const Context& context, bool setting);
  Result<Ran> run(Past& past, const Limits& limits);
  Result<Ran> run(Past& past, EntryRun& entry);
  Result<> restore(const Limits& limits);
  Result<bool> run_again(Past then, const Limits& limits);
  void forget_texts();
  Went went(const command::Outcome& outcome) const;

  const Options options_;
  sql::ViewFile file_;
  Vfs vfs_;
  std::unique_ptr<Writer> writer_;
  std::optional<sql::TableUses> uses_;  // of the writer's connection
  Fingerprint made_for_;
  std::uint64_t schema_ = 0;
  ledger::Registers begun_with_;
  sql::Reader* reader_ = nullptr;  // null: no transaction is in progress
  bool abandoned_ = false;         // a statement was stopped at an arbitrary point: restore()
  std::unordered_set<std::size_t> long_texts_;  // hashes of those that were not short
  bool statistics_ = false;         // the transaction has touched the tables of ANALYZE
  std::uint64_t schema_stamp_ = 0;  // when it began
  UnitSteps steps_;
  std::optional<pb::Author> author_;  // of the last request that had one
  std::vector<Past> past_;
  std::size_t text_bytes_ = 0, dropped_texts_ = 0;
  bool has_transcript_ = true;
};

Result<> SqlPrivateView::begin(sql::Reader& reader, const Setting& setting) {
  end();
  sqlite3* const db = reader.connection().handle();
  const Fingerprint now{.schema = rq_schema_version(db),
                        .file_generation = reader.file_generation(),
                        .statistics = rq_statistics_stamp(db),
                        .extensions = setting.settings.extensions,
                        .page_bytes = rq_page_bytes(db)};
  if (now != made_for_) writer_.reset();
  file_.pin(reader.connection());
  reader_ = &reader;
  ledger::Registers registers = setting.settings;
  registers.last_insert_rowid = setting.counters.last_insert_rowid;
  registers.changes = setting.counters.changes;
  registers.total_changes = setting.counters.total_changes;
  set_captured(registers, false);
  begun_with_ = registers;
  if (writer_) {
    writer_->restore(registers);
  } else {
    RQ_TRY(auto writer, Writer::open({.path = file_.path(),
                                      .clock = options_.clock,
                                      .statements_cached = 256,
                                      .cache_kib = options_.cache_kib,
                                      .spill_pages = 1},  // as soon as the cache is full
                                     vfs_, registers));
    RQ_TRY(schema_, hash_of_schema(*writer));
    writer_ = std::move(writer);
    uses_.emplace(writer_->connection());
    writer_->guard().set_private_view();
    made_for_ = now;
  }
  if (options_.record_bytes && quota(registers) != 0) writer_->extend_quota(options_.record_bytes());
  RQ_CHECK(writer_->begin());
  schema_stamp_ = rq_schema_stamp(writer_->connection().handle());
  return {};
}

void SqlPrivateView::end() {
  if (std::exchange(reader_, nullptr) == nullptr) return;
  abandoned_ = false;
  if (writer_) {
    writer_->end_deferral();  // while SQLite still knows whether statements were compiled by it
    writer_->rollback();
    // What was rolled back has left its order in SQLite's tables of the schema.
    sqlite3* const db = writer_->connection().handle();
    if (statistics_ || rq_schema_stamp(db) != schema_stamp_)
      writer_.reset();
    else
      sqlite3_db_release_memory(db);  // pages of this snapshot are of no use for the next one
  }
  statistics_ = false;
  file_.unpin();
  file_.set_bytes_max(options_.changed_bytes_max);
  forget_texts();
}

void SqlPrivateView::forget_texts() {
  steps_ = {};
  author_.reset();
  past_.clear();
  text_bytes_ = dropped_texts_ = 0;
  has_transcript_ = true;
}

void SqlPrivateView::drop_transcript() {
  RQ_ASSERT(!abandoned_);
  dropped_texts_ += std::exchange(past_, {}).size();
  has_transcript_ = false;
}

SqlPrivateView::Past& SqlPrivateView::add_text(pb::Request&& request, const Context& context, bool setting) {
  Past& past = past_.emplace_back();
  past.request = std::move(request);
  past.context = context;
  past.setting = setting;
  text_bytes_ += past.request.ByteSizeLong() + sizeof(Past);
  return past;
}

Result<PrivateView::Ran> SqlPrivateView::run(pb::Request request, const Context& context, const Limits& limits,
                                             bool setting) {
  if (abandoned_) RQ_CHECK(restore(limits));
  if (!has_transcript_) drop_transcript();
  return run(add_text(std::move(request), context, setting), limits);
}

Result<std::optional<PrivateView::Ran>> SqlPrivateView::run_if_short(pb::Request& request, const Context& context,
                                                                     bool setting) {
  const std::size_t hash = std::hash<std::string>()(request.statements(0).sql());
  if (!has_transcript_ || long_texts_.contains(hash)) return std::nullopt;
  const std::size_t bytes_before = text_bytes_;
  Past& past = add_text(std::move(request), context, setting);
  const AnswerClock clock(*options_.clock, past.instants);
  EntryRun entry{*writer_, clock, sql::kShortSteps, nullptr, options_.encoders};
  entry.result_bytes_max = sql::kShortResultBytes;
  file_.limit_pages(kShortPages);
  const sql::RefusedPages refused;
  std::optional<Result<Ran>> ran = sql::with_short_compiles([&] { return run(past, entry); });
  abandoned_ = !ran || entry.exceeded || file_.exceeded_pages();
  file_.limit_pages(sql::ViewFile::kUnlimited);
  if (!abandoned_) return *ran ? Result<std::optional<Ran>>(**std::move(ran)) : fail(ran->error());
  if (long_texts_.size() >= kLongTextsMax) long_texts_.clear();
  if (!refused.any()) long_texts_.insert(hash);
  request = std::move(past.request);
  past_.pop_back();
  text_bytes_ = bytes_before;
  return std::nullopt;
}

// On the same snapshot the writes do what they did before. What the reads return now does not matter.
Result<> SqlPrivateView::restore(const Limits& limits) {
  sql::Reader& reader = *reader_;
  const std::size_t bytes = text_bytes_;
  Transcript transcript = take_transcript();
  RQ_CHECK(begin(reader, transcript.setting));
  for (Past& past : transcript.texts) {
    Past again = past;
    RQ_TRY(const Ran ran, run(again, limits));
    if (ran.went != past.went) return fail(Errc::Canceled, "interrupted");
  }
  past_ = std::move(transcript.texts);
  text_bytes_ = bytes;
  return {};
}

Result<PrivateView::Ran> SqlPrivateView::run(Past& past, const Limits& limits) {
  const AnswerClock clock(*options_.clock, past.instants);
  EntryRun entry{*writer_, clock, options_.steps_max, limits.cancellation, options_.encoders};
  entry.deadline = limits.deadline;
  file_.set_bytes_max(std::max(options_.changed_bytes_max, limits.changed_bytes));
  return run(past, entry);
}

Result<PrivateView::Ran> SqlPrivateView::run(Past& past, EntryRun& entry) {
  RQ_ASSERT(reader_ != nullptr && !abandoned_);
  RQ_ASSERT(steps_.ended() == UnitSteps::End::None);
  RQ_ASSERT(past.request.statements_size() == 1);
  entry.open = &steps_;
  entry.omits_insert_id = past.context.concurrent && !command::needs_insert_id(past.request.render());
  const Writer::Draws draws(*writer_);
  writer_->set_time(past.context.wall_ms);
  steps_.begin_request(past.context.wall_ms, past.context.seed, past.setting);
  Ran ran;
  const sql::HeapMeter meter(past.request);
  const sql::ReadRestriction restriction(past.request);
  if (past.request.has_author()) author_ = past.request.author();
  const Result<RequestRun::End> done =
      RequestRun(entry, 0, past.request, ran.outcome, RequestRun::Answer::Render).run();
  statistics_ = statistics_ || entry.statistics;
  if (!done) return fail(done.error());
  if (auto device = file_.take_error(); device && Writer::of_device(*device)) return fail(*std::move(device));
  past.response = digest_of(ran.outcome);
  past.went = ran.went = went(ran.outcome);
  past.after = counters_of(*writer_);
  ran.more = steps_.more();
  return ran;
}

Result<bool> SqlPrivateView::run_trial(const pb::Request& request, const Limits& limits) {
  EntryRun entry{*writer_, *options_.clock, options_.steps_max, limits.cancellation, options_.encoders};
  entry.deadline = limits.deadline;
  const Writer::Draws draws(*writer_);
  writer_->set_time(request.trial().wall_ms());
  writer_->random().set_seed(request.trial().seed());
  const sql::HeapMeter meter(request);
  command::Outcome outcome;
  RequestRun trial(entry, 0, request, outcome, RequestRun::Answer::Discard);
  RQ_TRY(const RequestRun::End end, trial.run());
  return end == RequestRun::End::Done && trial.timed_out() == 0;
}

PrivateView::Went SqlPrivateView::went(const command::Outcome& outcome) const {
  switch (steps_.ended()) {
    case UnitSteps::End::Commit:
      return Went::Commit;
    case UnitSteps::End::Rollback:
      return Went::Rollback;
    case UnitSteps::End::Lost:
      return Went::Lost;
    case UnitSteps::End::None:
      return outcome.failed == 0 ? Went::Well : Went::Failed;
  }
  return Went::Failed;
}

Result<bool> SqlPrivateView::run_again(Past then, const Limits& limits) {
  const std::optional<Digest> response = then.response;
  const Went went = then.went;
  const sql::Counters after = then.after;
  Past& now = past_.emplace_back(std::move(then));
  RQ_CHECK(run(now, limits));
  return now.went == went && now.response && now.response == response && (now.context.concurrent || now.after == after);
}

Result<bool> SqlPrivateView::repeat(const PrivateView& earlier, const Limits& limits) {
  if (!earlier.has_transcript()) return false;
  text_bytes_ = earlier.text_bytes();
  for (const Past& then : static_cast<const SqlPrivateView&>(earlier).past_) {
    RQ_TRY(const bool same, run_again(then, limits));
    if (!same) return false;
  }
  return true;
}

PrivateView::Transcript SqlPrivateView::take_transcript() {
  RQ_ASSERT(has_transcript_);
  const sql::Counters counters{begun_with_.last_insert_rowid, begun_with_.changes, begun_with_.total_changes};
  Transcript transcript{.schema = schema_, .setting = {begun_with_, counters}, .texts = std::move(past_)};
  end();
  return transcript;
}

// The savepoint is the one that the unit has when it is applied: full-text tables write their buffers at each.
Result<PrivateView::Validation> SqlPrivateView::validate(Transcript transcript, const Limits& limits) {
  forget_texts();
  // Either decides which tables a statement writes, and only the former ones are locked.
  if (transcript.schema != schema_ || !same_settings(transcript.setting.settings, begun_with_))
    return Validation::SchemaChanged;
  RQ_CHECK(writer_->savepoint(0));
  const sql::Counters& before = transcript.setting.counters;
  writer_->set_counters(before.last_insert_rowid, before.changes, before.total_changes);
  bool same = true;
  for (auto then = transcript.texts.begin(); same && then != transcript.texts.end(); ++then) {
    RQ_TRY(same, run_again(std::move(*then), limits));
  }
  if (!writer_->in_transaction()) return Validation::ViewLost;
  if (!same) RQ_CHECK(writer_->rollback_to(0));
  RQ_CHECK(writer_->release(0));
  writer_->end_deferral();
  writer_->restore_settings(begun_with_);
  return same ? Validation::Same : Validation::Differs;
}

pb::Request with_key(std::string_view key) {
  pb::Request request;
  request.set_transaction(true);
  *request.mutable_once() = once_of_unit(key);
  return request;
}

pb::Request SqlPrivateView::unit(Term term, std::string_view key) const {
  pb::Request request = with_key(key);
  request.mutable_unit()->set_term(term.value);
  steps_.put_into(request);
  if (author_) *request.mutable_author() = *author_;
  return request;
}

}  // namespace

std::unique_ptr<PrivateView> PrivateView::make(const Options& options) {
  return std::make_unique<SqlPrivateView>(options);
}

pb::Request PrivateView::question(std::string_view key, Index since) {
  pb::Request request = with_key(key);
  request.mutable_unit()->set_since(since.value);
  return request;
}

}  // namespace rq::executor
