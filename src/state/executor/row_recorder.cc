#include "executor/row_recorder.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/assert.h"
#include "base/letters.h"
#include "executor/row_statement.h"
#include "executor/writer.h"
#include "sql/parameters.h"

namespace rq::executor {
namespace {

constexpr std::size_t kBytesPerLock = 150, kBytesPerStatement = 300;

// sqlite3_value_text() could allocate memory for a value that SQLite never releases.
command::ParameterView parameter_of(sqlite3_value* value) {
  const int type = sqlite3_value_type(value);
  if (type == SQLITE_NULL) return {};
  if (type == SQLITE_INTEGER) return {.kind = pb::Value::kInteger, .integer = sqlite3_value_int64(value)};
  if (type == SQLITE_FLOAT) return {.kind = pb::Value::kReal, .real = sqlite3_value_double(value)};
  const auto* const bytes = static_cast<const char*>(sqlite3_value_blob(value));
  const auto size = static_cast<std::size_t>(sqlite3_value_bytes(value));
  RQ_ASSERT(bytes != nullptr || size == 0);
  return {.kind = type == SQLITE_TEXT ? pb::Value::kText : pb::Value::kBlob, .bytes = {bytes, size}};
}

command::ParameterView parameter_at(sqlite3_value* values, std::size_t index) {
  return parameter_of(rq_value_at(values, static_cast<int>(index)));
}

template <class KeyAt>
std::uint64_t row_hash(const RowSchema::Table& table, KeyAt key_at) {
  std::uint64_t hash = table.id;
  for (std::size_t i = 0; i < table.key.size(); ++i) hash = RowSchema::hash(hash, key_at(i));
  return hash;
}

}  // namespace

Result<bool> KeyCheck::lock_other_row(Writer& writer, std::vector<RowLock>& locks) const {
  sql::ParameterFeed feed(values, sql::Missing::Error);
  RQ_TRY(sql::Statement query, writer.prepare(finds == Finds::Parent ? key->parent_query : key->child_query));
  RQ_CHECK(feed.bind(query));
  const int code = query.step();
  if (code == SQLITE_DONE) return true;
  if (code != SQLITE_ROW) return fail(writer.classify(code, writer.connection().error(code)));
  if (sqlite3_column_type(query.handle(), 0) == SQLITE_NULL) return false;
  const auto key_at = [&](std::size_t i) {
    return parameter_of(sqlite3_column_value(query.handle(), static_cast<int>(i)));
  };
  locks.push_back({row_hash(finds == Finds::Parent ? *key->parent : *key->child, key_at), RowLock::kKeyShare});
  return true;
}

template <auto Method, class... Arguments>
auto RowRecorder::call(void* self, Arguments... arguments) {
  return (static_cast<RowRecorder*>(self)->*Method)(arguments...);
}

RowRecorder::RowRecorder(Writer& writer, const RowSchema& schema, RowidCounters& rowids, Options options,
                         Recording& recording)
    : writer_(writer), schema_(schema), rowids_(rowids), options_(std::move(options)), recording_(recording),
      hooks_(writer.connection(), hooks()) {}

bool RowRecorder::skips_locked() const { return options_.locking->wait() == pb::Statement::Locking::SKIP_LOCKED; }

rq_row_hooks RowRecorder::hooks() {
  return {.mode = options_.locking == nullptr ? RQ_ROWS_WRITE
                  : options_.claim != 0       ? RQ_ROWS_CLAIM
                  : skips_locked()            ? RQ_ROWS_SKIP
                                              : RQ_ROWS_LOCK,
          .context = this,
          .rowid = call<&RowRecorder::rowid>,
          .changing = call<&RowRecorder::changing>,
          .found = call<&RowRecorder::found>,
          .absent = call<&RowRecorder::absent>,
          .returned = call<&RowRecorder::returned>,
          .is_available = call<&RowRecorder::is_available>,
          .unsupported = call<&RowRecorder::unsupported>};
}

const RowSchema::Tree* RowRecorder::tree_of(unsigned root) {
  const RowSchema::Tree* const tree = schema_.tree(root);
  if (tree == nullptr) unsupported();
  return recording_.status == Recording::Status::Complete ? tree : nullptr;
}

void RowRecorder::add_lock(RowLock lock) {
  recording_.locks.push_back(lock);
  charge(kBytesPerLock);
}

void RowRecorder::note_parent(const RowSchema::Table& table, RowLock::Modes modes) {
  if ((modes & RowLock::kUpdate) != 0 && !table.children.empty()) recording_.locked_parents.insert(&table);
}

void RowRecorder::charge(std::size_t bytes) {
  recording_.bytes += bytes;
  if (recording_.bytes > options_.bytes_max) stop(Recording::Status::TooLarge);
}

void RowRecorder::unsupported() { stop(Recording::Status::Unsupported); }

void RowRecorder::stop(Recording::Status why) {
  recording_.status = std::max(recording_.status, why);
  writer_.connection().interrupt();
}

// ---- writes

RowRecorder::Row RowRecorder::read_row(const RowSchema::Table& table, int (*read)(sqlite3*, int, sqlite3_value**),
                                       std::int64_t rowid) {
  Row row(table.columns.size());
  for (std::size_t i = 0; i < row.size(); ++i) {
    if (table.columns[i].kind != RowSchema::Column::Kind::Plain) continue;
    sqlite3_value* value = nullptr;
    if (read(writer_.connection().handle(), static_cast<int>(i), &value) == SQLITE_OK && value != nullptr)
      row[i] = parameter_of(value);
    else
      unsupported();
  }
  if (table.has_rowid) row[table.key[0]] = {.kind = pb::Value::kInteger, .integer = rowid};
  return row;
}

void RowRecorder::changing(sqlite3* db, int operation, const char* /*schema*/, const char* /*name*/,
                           sqlite3_int64 old_rowid, sqlite3_int64 new_rowid) {
  const RowSchema::Tree* const tree = tree_of(rq_changed_root(db));
  if (tree == nullptr) return;
  const RowSchema::Table& table = *tree->table;
  const Row before = operation == SQLITE_INSERT ? Row() : read_row(table, sqlite3_preupdate_old, old_rowid);
  const Row after = operation == SQLITE_DELETE ? Row() : read_row(table, sqlite3_preupdate_new, new_rowid);
  const RowDifference difference{table, before, after};
  RowLock::Modes modes = RowLock::kChange | RowLock::kNoKeyUpdate;
  for (std::size_t i = 0; i < table.columns.size(); ++i)
    if (table.columns[i].is_unique && difference.may_change(i)) modes |= RowLock::kUpdate;
  const auto hash_of = [&](const Row& row) {
    return row_hash(table, [&](std::size_t i) { return row[table.key[i]]; });
  };
  if (operation == options_.claim && sqlite3_preupdate_depth(db) == 0)  // not by REPLACE or a foreign key
    add_selected({hash_of(before), RowLock::kUpdate});
  if (!before.empty()) note_parent(table, modes);
  if (!after.empty()) add_lock({hash_of(after), modes});
  if (!before.empty() && difference.may_change_any(table.key)) {
    add_lock({hash_of(before), modes});
    // An open transaction can have a deferred reference to this row, which must not find another.
    if (table.has_rowid && !table.children.empty()) rowids_.never_issue(table.id, old_rowid);
  }
  add_checks(table, before, after);  // also without foreign_keys: whoever is deleting the parent may enforce them
  const pb::Statement& change = recording_.changes.emplace_back(difference.statement());
  charge(kBytesPerStatement + change.sql().size() + change.packed_parameters().size());
}

void RowRecorder::add_checks(const RowSchema::Table& table, const Row& before, const Row& after) {
  const RowDifference difference{table, before, after};
  const auto add = [this](KeyCheck check, const Row& row, const RowSchema::Positions& columns) {
    for (const std::size_t column : columns)
      command::append_packed(*check.values.mutable_packed_parameters(), row[column]);
    charge(kBytesPerStatement + check.values.packed_parameters().size());
    recording_.checks.push_back(std::move(check));
  };
  for (const RowSchema::ForeignKey* key : table.parents)
    if (!after.empty() && (difference.may_change_any(key->from) || difference.may_change_any(table.key)))
      add({.key = key, .finds = KeyCheck::Finds::Parent}, after, table.key);
  for (const RowSchema::ForeignKey* key : table.children)
    if (writer_.foreign_keys() && !before.empty() && difference.may_change_any(key->to))
      add({.key = key, .finds = KeyCheck::Finds::Child}, before, key->to);
}

sqlite3_int64 RowRecorder::rowid(unsigned root, sqlite3_int64 lowest, int was_taken) {
  const RowSchema::Tree* const tree = tree_of(root);
  if (tree == nullptr) return lowest;
  const std::uint64_t table = tree->table->id;
  std::vector<RowChoice>& choices = recording_.choices;
  if (was_taken != 0) return choices.back().value = rowids_.next(table, lowest);
  const std::span<const RowChoice> earlier = options_.earlier.value_or(std::span<const RowChoice>());
  const RowChoice* const kept = choices.size() < earlier.size() ? &earlier[choices.size()] : nullptr;
  const bool keeps = kept != nullptr && (kept->table == 0 || kept->table == table);
  if (keeps) rowids_.never_issue(table, kept->value);
  choices.push_back({table, keeps ? kept->value : rowids_.next(table, lowest)});
  return choices.back().value;
}

// An upsert locks the row even if its WHERE clause is false.
void RowRecorder::found(unsigned root, sqlite3_value* entry, int count) {
  const RowSchema::Tree* const tree = tree_of(root);
  if (tree == nullptr) return;
  if (std::cmp_greater_equal(std::ranges::max(tree->row_key), count)) return unsupported();  // a corrupt entry
  add_lock({row_hash(*tree->table, [&](std::size_t i) { return parameter_at(entry, tree->row_key[i]); }),
            options_.is_upsert ? RowLock::kNoKeyUpdate : RowLock::kProbe});
}

void RowRecorder::absent(unsigned root, sqlite3_value* key, int count) {
  const RowSchema::Tree* const tree = tree_of(root);
  if (tree == nullptr) return;
  RQ_ASSERT(count == std::ssize(tree->collations));
  std::uint64_t hash = tree->id;
  for (std::size_t i = 0; i < tree->collations.size(); ++i)
    hash = RowSchema::hash(hash, parameter_at(key, i), tree->collations[i]);
  add_lock({hash, RowLock::kUpdate});
}

// ---- FOR UPDATE

std::vector<RowLock> RowRecorder::selected_rows(sqlite3_value* keys, int count) {
  static constexpr std::array kModes = {RowLock::kUpdate, RowLock::kNoKeyUpdate, RowLock::kShare, RowLock::kKeyShare};
  const auto& names = options_.locking->tables();
  std::vector<RowLock> locks;
  for (std::size_t at = 0; std::cmp_less(at, count);) {
    const std::string_view alias = parameter_at(keys, at++).bytes;
    const RowSchema::Tree* const tree = tree_of(static_cast<unsigned>(parameter_at(keys, at++).integer));
    if (tree == nullptr) break;
    const auto key_at = [&](std::size_t i) { return parameter_at(keys, at + i); };
    const auto is_alias = [alias](const std::string& name) { return equal_but_case(name, alias); };
    const bool has_row = key_at(0).kind != pb::Value::KIND_NOT_SET;  // an outer join can lack one
    if (names.empty() || std::ranges::any_of(names, is_alias)) {
      locks.push_back(
          {row_hash(*tree->table, key_at), has_row ? kModes.at(options_.locking->strength()) : RowLock::Modes()});
      note_parent(*tree->table, locks.back().modes);
    }
    at += tree->table->key.size();
  }
  return locks;
}

void RowRecorder::returned(sqlite3_value* keys, int count) {
  const std::vector<RowLock> locks = selected_rows(keys, count);
  // A mistake in the list after OF must not leave rows unlocked.
  if (std::ssize(locks) < options_.locking->tables_size()) return unsupported();
  for (const RowLock& lock : locks) add_selected(lock);
}

void RowRecorder::add_selected(RowLock lock) {
  add_lock(lock);
  if (skips_locked()) recording_.choices.push_back({.value = static_cast<std::int64_t>(lock.key)});
}

int RowRecorder::is_available(sqlite3_value* keys, int count) {
  if (!skips_locked()) return 1;
  const auto may_claim = [this](const RowLock& lock) {
    const auto key = static_cast<std::int64_t>(lock.key);
    if (options_.earlier && std::ranges::count(*options_.earlier, key, &RowChoice::value) == 0) return false;
    return options_.is_available(lock);
  };
  const std::vector<RowLock> locks = selected_rows(keys, count);
  if (options_.claim != 0 && locks.empty()) unsupported();  // a mistake after OF
  return std::ranges::all_of(locks, may_claim) ? 1 : 0;
}

}  // namespace rq::executor
