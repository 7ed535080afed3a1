#include "undo/trace.h"

#include <engine.h>
#include <xxhash.h>

#include <algorithm>

#include "base/assert.h"
#include "base/letters.h"
#include "sql/tokens.h"

namespace rq::undo {
namespace {

constexpr std::size_t kPlacesMax = 1'000'000;  // of one table in one run

using Key = std::vector<sqlite3_value*>;

// `read` is sqlite3_preupdate_old or sqlite3_preupdate_new. A value is null if there is no memory for it.
Key key_in_hook(sqlite3* db, int (*read)(sqlite3*, int, sqlite3_value**)) {
  Key key;
  for (int i = 0, count = rq_changed_table(db).columns; i < count; ++i)
    if (rq_is_in_primary_key(db, i) != 0 && read(db, i, &key.emplace_back()) != SQLITE_OK) key.back() = nullptr;
  return key;
}

std::uint64_t with_text(std::uint64_t hash, std::string_view text) {
  return XXH3_64bits_withSeed(text.data(), text.size(), hash);
}

std::uint64_t with_number(std::uint64_t hash, std::pair<sqlite3_int64, double> number) {
  return XXH3_64bits_withSeed(&number, sizeof number, hash);
}

// The hook shows a whole REAL as the integer that SQLite stores for it, so both get the same hash.
std::uint64_t hash_of(std::string_view table, std::span<sqlite3_value* const> key) {
  std::uint64_t hash = XXH3_64bits(lower_case(table).data(), table.size());
  for (sqlite3_value* const value : key) {
    if (const int type = sqlite3_value_type(value); type == SQLITE_TEXT || type == SQLITE_BLOB) {
      const void* const bytes = type == SQLITE_TEXT ? sqlite3_value_text(value) : sqlite3_value_blob(value);
      hash = XXH3_64bits_withSeed(bytes, static_cast<std::size_t>(sqlite3_value_bytes(value)), hash);
    } else {
      hash = with_number(hash, {sqlite3_value_int64(value), sqlite3_value_double(value) + 0.0});
    }
  }
  return hash;
}

// The columns in all SET clauses of the statement, in lower case.
std::set<std::string> assigned_columns(std::string_view statement) {
  std::set<std::string> columns;
  for (sql::TokenCursor tokens(statement); !tokens.at_end(); tokens.advance()) {
    sql::TokenCursor list = tokens;
    for (bool more = list.take("set"); more; more = list.take(",")) {
      sql::TokenCursor assignment(list.take_element());
      std::set<std::string> names;
      assignment.take("(");
      do names.insert(lower_case(assignment.take_name().value_or("")));
      while (assignment.take(","));
      assignment.take(")");
      if (assignment.take("=")) columns.merge(names);
    }
  }
  return columns;
}

}  // namespace

void NewKeys::add(std::uint64_t hash, std::int64_t run) {
  keys_.emplace_back(hash, run);
  if (keys_.size() > 2 * sorted_keys_) compact();
}

// Keeps only the last run of each key.
void NewKeys::compact() {
  std::ranges::sort(keys_, std::greater());
  keys_.erase(std::ranges::unique(keys_, {}, [](const auto& key) { return key.first; }).begin(), keys_.end());
  sorted_keys_ = keys_.size();
}

void NewKeys::add_rename(std::string_view table) { new_names_.insert(lower_case(table)); }

bool NewKeys::has_rename(std::string_view table) const { return new_names_.contains(lower_case(table)); }

std::int64_t NewKeys::last_run(std::string_view table, std::span<sqlite3_value* const> key) {
  if (sorted_keys_ != keys_.size()) compact();
  const std::uint64_t hash = hash_of(table, key);
  const auto found = std::ranges::lower_bound(keys_, std::pair(hash, INT64_MAX), std::greater());
  return found != keys_.end() && found->first == hash ? found->second : 0;
}

void Trace::begin_run() {
  RQ_ASSERT(!in_run_);
  in_run_ = true;
  ++runs_;
  cleared_ = false;
  touched_.clear();
}

void Trace::end_run() {
  RQ_ASSERT(in_run_);
  in_run_ = false;
  for (const auto& [table, rows] : touched_) written_.insert(table);
}

void Trace::changing(const Change& change) {
  if (runs_ == 0) return;
  const std::optional<std::uint64_t> replaced_key = std::exchange(replaced_key_, std::nullopt);
  if (std::string_view(change.schema) != "main") {
    may_have_marker_ |= change.table != nullptr && std::string_view(change.table) == kReinsertionMarker;
  } else if (change.table == nullptr) {
    cleared_ |= in_run_;
  } else if (change.operation == SQLITE_ALTER_TABLE) {
    current_keys().add_rename(change.table);
    if (in_run_) written_.insert(lower_case(change.table));
  } else {
    if (in_run_) note_touched(change);
    if (change.operation == SQLITE_DELETE) return note_deletion(change);
    if (is_reinserting(change.db)) return;
    note_key(change, replaced_key);
    if (!in_run_ && written_.contains(lower_case(change.table))) note_assignments(change);
  }
}

void Trace::note_assignments(const Change& change) {
  const Key key = key_in_hook(change.db, sqlite3_preupdate_new);
  if (std::ranges::count(key, nullptr) > 0) return note_gap();
  std::uint64_t row = hash_of(change.table, key);
  if (key.empty()) row = with_number(row, {change.new_rowid, static_cast<double>(change.new_rowid)});
  if (change.operation == SQLITE_INSERT) return later_assignments.add(with_text(row, ""), runs_);
  // A row change assigns the columns that differ, or an arbitrary one if none does.
  if (rq_repeats_row_change(change.db) != 0) return updated_rows_.push_back(row);
  for (int i = 0, count = rq_changed_table(change.db).columns; i < count; ++i)
    if (const char* const name = rq_changed_column(change.db, i); name != nullptr && rq_is_assigned(change.db, i) != 0)
      later_assignments.add(with_text(row, lower_case(name)), runs_);
}

void Trace::repeated(std::string_view original_sql) {
  if (updated_rows_.empty()) return;
  for (const std::string& column : assigned_columns(original_sql))
    for (const std::uint64_t row : updated_rows_) later_assignments.add(with_text(row, column), runs_);
  updated_rows_.clear();
}

bool Trace::is_reinserting(sqlite3* db) {
  if (!may_have_marker_) return false;
  const int code = sqlite3_table_column_metadata(db, "temp", kReinsertionMarker, nullptr, nullptr, nullptr, nullptr,
                                                 nullptr, nullptr);
  may_have_marker_ = code == SQLITE_OK;
  return may_have_marker_;
}

void Trace::note_touched(const Change& change) {
  Touched& touched = touched_[lower_case(change.table)];
  const auto add = [&](std::int64_t place, auto read) {
    if (rq_changed_table(change.db).row_ids == 0) {
      sqlite3_value* const first = key_in_hook(change.db, read).front();
      touched.all |= first == nullptr || sqlite3_value_type(first) != SQLITE_INTEGER;
      if (!touched.all) place = sqlite3_value_int64(first);
    }
    touched.all |= touched.places.size() >= kPlacesMax;
    if (!touched.all && (touched.places.empty() || touched.places.back() != place)) touched.places.push_back(place);
  };
  if (change.operation != SQLITE_INSERT) add(change.old_rowid, sqlite3_preupdate_old);
  if (change.operation != SQLITE_DELETE) add(change.new_rowid, sqlite3_preupdate_new);
}

void Trace::note_deletion(const Change& change) {
  if (in_run_ || rq_is_replacing(change.db) == 0) return;
  const Key key = key_in_hook(change.db, sqlite3_preupdate_old);
  if (std::ranges::count(key, nullptr) == 0) replaced_key_ = hash_of(change.table, key);
}

void Trace::note_key(const Change& change, std::optional<std::uint64_t> replaced_key) {
  const Key key = key_in_hook(change.db, sqlite3_preupdate_new);
  if (key.empty()) return;
  const Key old_key = change.operation == SQLITE_UPDATE ? key_in_hook(change.db, sqlite3_preupdate_old) : Key();
  if (std::ranges::count(key, nullptr) + std::ranges::count(old_key, nullptr) > 0) return note_gap();
  const std::uint64_t hash = hash_of(change.table, key);
  if (!old_key.empty() && hash == hash_of(change.table, old_key)) return;
  (hash == replaced_key && !in_run_ ? overwritten_keys : current_keys()).add(hash, runs_);
}

Trace::Touched Trace::touched(std::string_view table) const {
  const auto found = touched_.find(lower_case(table));
  return cleared_ || found == touched_.end() ? Touched{.all = cleared_} : found->second;
}

}  // namespace rq::undo
