// Invariants
//   1. What is in memory is what load() would come to, so that all nodes decide the same whenever they were started.
//   2. Numbers of rows rise; the newest row is never dropped.
//   3. batches_[key].row is the newest row with a record of that queue; older ones mean nothing.
#include "executor/once.h"

#include <engine.h>

#include <algorithm>

#include "base/assert.h"
#include "command/unit.h"
#include "executor/whole_schema.h"

namespace rq::executor {
namespace {

constexpr const char* kCreate =
    "CREATE TABLE sqlite_rq_once(number INTEGER PRIMARY KEY, entry INTEGER NOT NULL, sealed_ms INTEGER NOT NULL, "
    "age_ms INTEGER NOT NULL, requests BLOB NOT NULL)";
constexpr std::int64_t kStepMaxMs = 1000;
constexpr std::int64_t kNumberMax = std::int64_t{1} << 60;  // in a table that came in: no sum of two overflows

std::string_view bytes_of(sqlite3_stmt* statement, int column) {
  const void* bytes = sqlite3_column_blob(statement, column);
  return {static_cast<const char*>(bytes), static_cast<std::size_t>(sqlite3_column_bytes(statement, column))};
}

// Rows and error messages have other strings than these.
bool has_only_counts(std::string_view results) {
  for (std::size_t quote = results.find('"'); quote != std::string_view::npos; quote = results.find('"')) {
    results.remove_prefix(quote);
    if (!results.starts_with(R"("last_insert_id":)") && !results.starts_with(R"("rows_affected":)") &&
        !results.starts_with(R"("rows":null)"))
      return false;
    results.remove_prefix(results.find(':'));
  }
  return true;
}

std::string without_values(std::string_view requests) {
  std::string row;
  while (std::optional<OnceRecord> record = take_record(requests)) {
    if (!has_only_counts(record->results))
      record = OnceRecord{.key = record->key, .digest = record->digest, .error = command::kErased};
    append(row, *record);
  }
  return row;
}

}  // namespace

// The name is one of SQLite's own, which nobody else may write to; and foreign keys that clients point at the table
// don't count.
class OnceTable::Owner {
 public:
  enum class Makes : bool { Rows, TheTable };
  explicit Owner(Writer& writer, Makes makes = Makes::Rows)
      : trusted_(writer.guard()), db_(writer.connection().handle()),
        before_(rq_enter_own_tables(db_, makes == Makes::TheTable ? 1 : 0)) {}
  ~Owner() { rq_leave_own_tables(db_, before_); }
  Owner(const Owner&) = delete;

 private:
  const Guard::Trusted trusted_;
  sqlite3* const db_;
  const int before_;
};

Result<std::unique_ptr<OnceTable>> OnceTable::open(Writer& writer, const OnceLimits& limits) {
  std::unique_ptr<OnceTable> table(new OnceTable(writer, limits));
  RQ_CHECK(table->load());
  return table;
}

// --- the table

Result<OnceTable::Handle> OnceTable::prepare(const char* sql) {
  sqlite3_stmt* statement = nullptr;
  sqlite3* const db = writer_.connection().handle();
  const int code = sqlite3_prepare_v3(db, sql, -1, SQLITE_PREPARE_PERSISTENT, &statement, nullptr);
  if (code != SQLITE_OK) return fail(writer_.classify(code, writer_.connection().error(code)));
  return Handle(statement);
}

// As in Writer::prepare(): never a statement that SQLite would find stale when it runs.
Result<> OnceTable::prepare_all() {
  const std::uint64_t stamp = rq_schema_stamp(writer_.connection().handle());
  if (insert_ && stamp == schema_stamp_) return {};
  RQ_TRY(insert_, prepare("INSERT INTO main.sqlite_rq_once VALUES(?1, ?2, ?3, ?4, ?5)"));
  RQ_TRY(select_, prepare("SELECT entry, requests FROM main.sqlite_rq_once WHERE number = ?1"));
  RQ_TRY(old_, prepare("SELECT number, requests FROM main.sqlite_rq_once WHERE number <= ?1 ORDER BY number"));
  RQ_TRY(delete_, prepare("DELETE FROM main.sqlite_rq_once WHERE number <= ?1"));
  schema_stamp_ = stamp;
  return {};
}

// Whether there is a row.
Result<bool> OnceTable::step(sqlite3_stmt* statement) {
  const int code = sqlite3_step(statement);
  if (code == SQLITE_ROW) return true;
  const Error error = code == SQLITE_DONE ? Error{} : writer_.connection().error(code);
  sqlite3_reset(statement);
  if (code == SQLITE_DONE) return false;
  return fail(writer_.classify(code, error));
}

Result<> OnceTable::load() {
  const Owner owner(writer_);
  const auto other = [] { return fail(Errc::Sql, "the table sqlite_rq_once of this database is of another program"); };
  {
    const WholeSchema whole(writer_.connection().handle());
    RQ_TRY(const Handle schema, prepare("SELECT sql FROM main.sqlite_schema WHERE name = 'sqlite_rq_once'"));
    RQ_TRY(exists_, step(schema.get()));
    if (!exists_) return {};
    if (bytes_of(schema.get(), 0) != kCreate) return other();
  }
  RQ_TRY(const Handle all,
         prepare("SELECT number, sealed_ms, age_ms, requests, entry FROM main.sqlite_rq_once ORDER BY number"));
  for (;;) {
    RQ_TRY(const bool row, step(all.get()));
    if (!row) return {};
    for (int column = 0; column < 3; ++column) {
      const std::int64_t number = sqlite3_column_int64(all.get(), column);
      if (number < 0 || number > kNumberMax) return other();
    }
    last_row_ = sqlite3_column_int64(all.get(), 0);
    wall_ms_ = sqlite3_column_int64(all.get(), 1);
    age_ms_ = sqlite3_column_int64(all.get(), 2);
    std::string_view requests = bytes_of(all.get(), 3);
    const std::size_t bytes = requests.size();
    while (!requests.empty()) {
      const std::optional<OnceRecord> record = take_record(requests);
      if (!record) return other();
      know(last_row_, *record);
    }
    remember_row(Index{static_cast<std::uint64_t>(sqlite3_column_int64(all.get(), 4))}, bytes);
  }
}

// Quotas depend on this estimate, so it is part of the feature version. A row counts as its share of a page that is
// filled with rows of its size.
void OnceTable::remember_row(Index entry, std::size_t bytes) {
  const std::uint64_t page = rq_page_bytes(writer_.connection().handle()), cell = bytes + 32;
  const std::uint64_t taken = cell <= page ? page / (page / cell) : (cell + page - 1) / page * page;
  if (!rows_.empty() && rows_.back().entry >= entry) last_loaded_row_ = rows_.back().number;
  rows_.push_back({last_row_, age_ms_, total_, entry, taken});
  file_bytes_ += taken;
}

std::uint64_t OnceTable::file_bytes() const {
  const std::uint64_t page = rq_page_bytes(writer_.connection().handle());
  return exists_ ? file_bytes_ + file_bytes_ / 64 + 2 * page : 0;  // with the interior pages and the last leaf
}

void OnceTable::know(std::int64_t row, const OnceRecord& record) {
  ++total_;
  if (record.kind == OnceRecord::Kind::Batch)
    batches_[record.key] = {row, record.batch};
  else
    rows_of_.add(record.key.first, static_cast<std::uint64_t>(row));
}

// --- an entry

void OnceTable::begin(Index entry, std::int64_t wall_ms) {
  entry_ = entry;
  new_wall_ms_ = std::clamp<std::int64_t>(wall_ms, 0, kNumberMax);
  new_age_ms_ = rows_.empty() ? 0 : age_ms_ + std::clamp<std::int64_t>(new_wall_ms_ - wall_ms_, 0, kStepMaxMs);
  row_.clear();
  new_.clear();
  rows_dropped_ = 0;
  dropped_.clear();
}

command::Outcome OnceTable::answer(const OnceRecord& record, const pb::Once& once, Index entry) const {
  command::Outcome outcome{.raft_index = entry.value};
  if (record.kind == OnceRecord::Kind::Batch) return outcome;
  if (record.digest != OnceHash::of(once.digest())) {
    outcome.other_request = true;
  } else if (record.kind == OnceRecord::Kind::Done) {
    outcome.error = "done at index " + std::to_string(entry.value) + "; the answer was too long to be kept";
    outcome.error_effect = WriteEffect::Committed;
  } else if (record.kind == OnceRecord::Kind::Changes) {
    outcome.results = changes_text(record.last_insert_id, record.rows_affected);
  } else {
    outcome.results = record.results;
    outcome.error = record.error;
    if (record.kind == OnceRecord::Kind::Session) take_session_details(record.details, outcome);
    // The record does not say whether its SQL string had committed something before BEGIN.
    if (record.error != fixed_text(Errc::OpenTransaction) &&
        command::decode_rejection(record.error) != command::Rejection::Erased)
      outcome.error_effect = WriteEffect::None;
  }
  return outcome;
}

Result<std::optional<command::Outcome>> OnceTable::find(const pb::Once& once) {
  const OnceHash key = OnceHash::of(once.key());
  if (std::optional<command::Outcome> known = find_new(key, once)) return known;
  if (once.batch() != 0) {
    const auto last = batches_.find(key);
    if (last == batches_.end() || last->second.number < once.batch()) return std::nullopt;
    return command::Outcome{};
  }
  Result<std::optional<command::Outcome>> known = std::nullopt;
  rows_of_.find(key.first, [&](std::uint64_t row) {
    known = find_in(static_cast<std::int64_t>(row), key, once);
    return !known || known->has_value();
  });
  return known;
}

// Among those of the entry under way.
std::optional<command::Outcome> OnceTable::find_new(const OnceHash& key, const pb::Once& once) const {
  std::optional<command::Outcome> known;
  new_.find(key.first, [&](std::uint64_t begin) {
    std::string_view requests = std::string_view(row_).substr(begin);
    const OnceRecord record = *take_record(requests);
    if (record.key != key || (record.kind == OnceRecord::Kind::Batch && record.batch < once.batch())) return false;
    known = answer(record, once, entry_);
    return true;
  });
  return known;
}

Result<std::optional<command::Outcome>> OnceTable::find_in(std::int64_t row, const OnceHash& key,
                                                           const pb::Once& once) {
  const Owner owner(writer_);
  RQ_CHECK(prepare_all());
  sqlite3_bind_int64(select_.get(), 1, row);
  RQ_TRY(const bool there, step(select_.get()));
  if (!there) return std::nullopt;
  // What was loaded from another cluster has its indexes, which may be higher than any here.
  const Index entry = std::min(entry_, Index{static_cast<std::uint64_t>(sqlite3_column_int64(select_.get(), 0))});
  std::string_view requests = bytes_of(select_.get(), 1);
  std::optional<command::Outcome> known;
  while (const std::optional<OnceRecord> record = take_record(requests)) {
    if (record->key != key || record->kind == OnceRecord::Kind::Batch) continue;
    known = answer(*record, once, entry);
    break;
  }
  sqlite3_reset(select_.get());
  return known;
}

bool stores_session(const pb::Request& request, const ledger::Registers& registers) {
  return request.has_session() && !request.has_unit() && apply_rules(registers) >= kIdempotentSessions;
}

bool spans_load(const pb::Request& request, const ledger::Registers& registers) {
  return request.session().has_load_count() && apply_rules(registers) >= kCountedLoads &&
         request.session().load_count() != load_count(registers);
}

bool OnceTable::is_too_long(const command::Outcome& outcome) const {
  for (std::size_t i = 0; outcome.failed != 0 && i < outcome.tallies.size(); ++i)
    if (outcome.tallies[i].too_long) return true;
  return command::results_size(outcome) + outcome.error.size() > limits_.answer_bytes;
}

void OnceTable::add(const pb::Request& request, const command::Outcome& outcome) {
  const pb::Once& once = request.once();
  std::string details;
  OnceRecord record{.key = OnceHash::of(once.key()), .digest = OnceHash::of(once.digest())};
  if (once.batch() != 0) {
    record.kind = OnceRecord::Kind::Batch;
    record.batch = once.batch();
    record.age_ms = new_age_ms_;
  } else if (is_too_long(outcome)) {
    record.kind = OnceRecord::Kind::Done;
  } else {
    RQ_ASSERT(outcome.spilled.empty());
    record.results = outcome.results;
    record.error = outcome.error;
    if (stores_session(request, writer_.settings())) {
      record.kind = OnceRecord::Kind::Session;
      record.details = details = session_details(outcome);
    }
    shorten(record);
  }
  new_.add(record.key.first, row_.size());
  append(row_, record);
}

Result<> OnceTable::write() {
  if (row_.empty()) return {};
  if (quota(writer_.settings()) == 0 || apply_rules(writer_.settings()) < kRecordsBeyondQuota) return insert();
  RQ_CHECK(writer_.lift_quota());
  RQ_CHECK(insert());
  return writer_.limit_size();
}

Result<> OnceTable::insert() {
  const ledger::Registers registers = writer_.registers();
  if (!exists_) {
    const Owner owner(writer_, Owner::Makes::TheTable);
    RQ_TRY(const Handle create, prepare(kCreate));
    RQ_CHECK(step(create.get()));
  }
  const Owner owner(writer_);
  RQ_CHECK(prepare_all());
  RQ_CHECK(drop_old());
  sqlite3_stmt* const insert = insert_.get();
  sqlite3_bind_int64(insert, 1, last_row_ + 1);
  sqlite3_bind_int64(insert, 2, static_cast<std::int64_t>(entry_.value));
  sqlite3_bind_int64(insert, 3, new_wall_ms_);
  sqlite3_bind_int64(insert, 4, new_age_ms_);
  sqlite3_bind_blob64(insert, 5, row_.data(), row_.size(), SQLITE_STATIC);
  RQ_CHECK(step(insert));
  writer_.set_counters(registers.last_insert_rowid, registers.changes, registers.total_changes);
  return {};
}

Result<> OnceTable::erase_responses() {
  if (!exists_) return {};
  const ledger::Registers registers = writer_.registers();
  const Owner owner(writer_);
  RQ_CHECK(prepare_all());
  RQ_TRY(const Handle update, prepare("UPDATE main.sqlite_rq_once SET requests = ?2 WHERE number = ?1"));
  for (const Row& row : rows_) {
    sqlite3_bind_int64(select_.get(), 1, row.number);
    RQ_TRY(const bool found, step(select_.get()));
    if (!found) continue;
    const std::string erased = without_values(bytes_of(select_.get(), 1));
    const bool changed = erased != bytes_of(select_.get(), 1);
    sqlite3_reset(select_.get());
    if (!changed) continue;
    sqlite3_bind_int64(update.get(), 1, row.number);
    sqlite3_bind_blob64(update.get(), 2, erased.data(), erased.size(), SQLITE_STATIC);
    RQ_CHECK(step(update.get()));
  }
  writer_.set_counters(registers.last_insert_rowid, registers.changes, registers.total_changes);
  return {};
}

bool OnceTable::is_new(const OnceHash& key) const {
  return new_.find(key.first, [&](std::uint64_t begin) {
    std::string_view requests = std::string_view(row_).substr(begin);
    return take_record(requests)->key == key;
  });
}

// Many at a time: their pages become free as a whole, and most entries touch none of them.
Result<> OnceTable::drop_old() {
  if (rows_.size() <= limits_.rows_dropped) return {};
  const Row& last = rows_[limits_.rows_dropped - 1];
  if (total_ - last.total < limits_.requests_min || new_age_ms_ - last.age_ms <= limits_.kept_ms) return {};
  sqlite3_bind_int64(old_.get(), 1, last.number);
  for (;;) {
    RQ_TRY(const bool row, step(old_.get()));
    if (!row) break;
    const std::int64_t number = sqlite3_column_int64(old_.get(), 0);
    std::string_view requests = bytes_of(old_.get(), 1);
    while (const std::optional<OnceRecord> record = take_record(requests)) {
      if (record->kind != OnceRecord::Kind::Batch) {
        dropped_.emplace_back(record->key, number);
        continue;
      }
      const auto batch = batches_.find(record->key);
      if (batch == batches_.end() || batch->second.row != number || is_new(record->key)) continue;
      if (new_age_ms_ - record->age_ms > limits_.queues_kept_ms)
        dropped_.emplace_back(record->key, number);
      else
        append(row_, *record);  // goes on in the new row
    }
  }
  sqlite3_bind_int64(delete_.get(), 1, last.number);
  RQ_CHECK(step(delete_.get()));
  rows_dropped_ = limits_.rows_dropped;
  return {};
}

void OnceTable::committed() {
  if (row_.empty()) return;
  exists_ = true;
  for (const auto& [key, row] : dropped_) {
    if (const auto batch = batches_.find(key); batch != batches_.end() && batch->second.row == row)
      batches_.erase(batch);
    rows_of_.remove(key.first, static_cast<std::uint64_t>(row));
  }
  for (; rows_dropped_ > 0; --rows_dropped_) {
    file_bytes_ -= rows_.front().file_bytes;
    rows_.pop_front();
  }
  ++last_row_;
  wall_ms_ = new_wall_ms_;
  age_ms_ = new_age_ms_;
  for (std::string_view requests = row_; !requests.empty();) know(last_row_, *take_record(requests));
  remember_row(entry_, row_.size());
  begin({}, wall_ms_);
}

bool OnceTable::reaches_back_to(Index entry) const {
  if (rows_.empty() || rows_.front().number == 1 || rows_.front().entry <= entry) return true;
  // Within one log, indexes only rise. While a row of another cluster remains, none of this one has been deleted.
  const bool has_loaded_rows = rows_.front().number <= last_loaded_row_ || rows_.back().entry >= entry_;
  return has_loaded_rows && apply_rules(writer_.settings()) >= kRequestAges;
}

}  // namespace rq::executor
