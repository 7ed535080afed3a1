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
constexpr RowLock kSearchingTriggers{.key = 1, .modes = RowLock::kUpdate};

command::ParameterView parameter_at(sqlite3_value* values, std::size_t index) {
  return parameter_of(rq_value_at(values, static_cast<int>(index)));
}

template <class KeyAt>
std::uint64_t row_hash(const RowSchema::Table& table, KeyAt key_at) {
  std::uint64_t hash = table.id;
  for (std::size_t i = 0; i < table.key.size(); ++i) hash = RowSchema::hash(hash, key_at(i));
  return hash;
}

RowLock rowid_lock(std::string_view table, const command::ParameterView& rowid, RowLock::Modes modes) {
  return {RowSchema::hash(RowSchema::id_of(table), rowid), modes};
}

// False: the query has returned NULL instead of a key.
Result<bool> lock_found_row(Writer& writer, const std::string& text, const pb::Statement& values,
                            const RowSchema::Table& table, std::vector<RowLock>& locks) {
  sql::ParameterFeed feed(values, sql::Missing::Error);
  RQ_TRY(sql::Statement query, writer.prepare(text));
  RQ_CHECK(feed.bind(query));
  const int code = query.step();
  if (code == SQLITE_DONE) return true;
  if (code != SQLITE_ROW) return fail(writer.classify(code, writer.connection().error(code)));
  if (sqlite3_column_type(query.handle(), 0) == SQLITE_NULL) return false;
  const auto key_at = [&](std::size_t i) {
    return parameter_of(sqlite3_column_value(query.handle(), static_cast<int>(i)));
  };
  locks.push_back({row_hash(table, key_at), RowLock::kKeyShare});
  return true;
}

}  // namespace

Result<bool> KeyCheck::lock_other_rows(Writer& writer, std::vector<RowLock>& locks) const {
  if (finds == Finds::Parent) return lock_found_row(writer, key->parent_query, values, *key->parent, locks);
  for (const RowSchema::ForeignKey* const other : key->parent->children)
    if (other->has_same_check(*key)) RQ_CHECK(lock_found_row(writer, other->child_query, values, *other->child, locks));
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

bool RowRecorder::skips_locked() const {
  return options_.locking != nullptr && options_.locking->wait() == pb::Statement::Locking::SKIP_LOCKED;
}

const pb::Statement::Locking& RowRecorder::clause(int number) const {
  return options_.locks_subqueries ? options_.locking->clauses(number) : *options_.locking;
}

rq_row_hooks RowRecorder::hooks() {
  const int count = options_.locking == nullptr ? 0 : options_.locks_subqueries ? options_.locking->clauses_size() : 1;
  for (int i = 0; i < count; ++i) {
    std::vector<const char*>& names = clause_tables_.emplace_back();
    for (const std::string& name : clause(i).tables()) names.push_back(name.c_str());
    clauses_.push_back({.select_at = options_.locks_subqueries ? static_cast<int>(clause(i).select_at()) : RQ_OUTERMOST,
                        .tables = names.data(),
                        .table_count = static_cast<int>(names.size())});
  }
  return {.mode = options_.locking == nullptr ? RQ_ROWS_WRITE
                  : options_.claim != 0       ? RQ_ROWS_CLAIM
                  : skips_locked()            ? RQ_ROWS_SKIP
                                              : RQ_ROWS_LOCK,
          .clauses = clauses_.data(),
          .clause_count = count,
          .context = this,
          .rowid = call<&RowRecorder::rowid>,
          .changing = call<&RowRecorder::changing>,
          .found = call<&RowRecorder::found>,
          .absent = call<&RowRecorder::absent>,
          .wanted = call<&RowRecorder::wanted>,
          .searching = call<&RowRecorder::searching>,
          .text_changing = call<&RowRecorder::text_changing>,
          .text_changed = call<&RowRecorder::text_changed>,
          .returned = call<&RowRecorder::returned>,
          .is_available = call<&RowRecorder::is_available>,
          .unlockable = call<&RowRecorder::unlockable>,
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

void RowRecorder::unlockable() { stop(Recording::Status::Unlockable); }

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
  if (table.is_shadow) return rq_is_nested(db) != 0 ? void() : unsupported();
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
  add_change(difference.statement());
}

void RowRecorder::add_change(pb::Statement change) {
  charge(kBytesPerStatement + change.sql().size() + change.packed_parameters().size());
  recording_.changes.push_back(std::move(change));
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
  for (const RowSchema::ForeignKey* key : table.referenced)
    if (writer_.foreign_keys() && !before.empty() && difference.may_change_any(key->to))
      add({.key = key, .finds = KeyCheck::Finds::Child}, before, key->to);
}

sqlite3_int64 RowRecorder::rowid(unsigned root, sqlite3_int64 lowest, int was_taken) {
  const RowSchema::Tree* const tree = tree_of(root);
  if (tree == nullptr) return lowest;
  const std::uint64_t table = tree->table->id;
  if (skips_locked()) return rowids_.next(table, lowest);  // its choices are the rows that it claims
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

// ---- triggers and FTS5

void RowRecorder::wanted(const char* table, sqlite3_value* rowid) {
  add_lock(rowid_lock(table, parameter_of(rowid), RowLock::kNoKeyUpdate));
}

void RowRecorder::searching() {
  if (!std::exchange(recording_.has_searching_trigger, true)) add_lock(kSearchingTriggers);
}

// The only command that concerns one row is `delete`.
void RowRecorder::text_changing(const rq_text_change* change) {
  if (has_command(*change) && !equal_but_case(parameter_of(change->values[2 + change->column_count]).bytes, "delete"))
    return unsupported();
  text_change_ = statement_of(*change);
}

void RowRecorder::text_changed(const rq_text_change* change, int has_succeeded, sqlite3_int64 new_rowid) {
  const auto integer = [](std::int64_t value) {
    return command::ParameterView{.kind = pb::Value::kInteger, .integer = value};
  };
  constexpr RowLock::Modes kModes = RowLock::kChange | RowLock::kUpdate;
  for (int i = 0; i < (change->deletes != 0 ? 1 : 2); ++i) {
    if (sqlite3_value_type(change->values[i]) == SQLITE_NULL) continue;
    const command::ParameterView rowid = integer(sqlite3_value_int64(change->values[i]));
    add_lock(rowid_lock(change->table, rowid, kModes));
    if (i == 0 && change->content != nullptr) add_lock(rowid_lock(change->content, rowid, RowLock::kShare));
  }
  if (has_succeeded == 0) return;
  if (sqlite3_value_type(change->values[0]) == SQLITE_NULL && !has_command(*change)) {
    command::append_packed(*text_change_.mutable_packed_parameters(), integer(new_rowid));
    add_lock(rowid_lock(change->table, integer(new_rowid), kModes));
  }
  add_change(std::exchange(text_change_, {}));
}

// ---- FOR UPDATE

std::vector<RowLock> RowRecorder::selected_rows(sqlite3_value* keys, int count) {
  static constexpr std::array kModes = {RowLock::kUpdate, RowLock::kNoKeyUpdate, RowLock::kShare, RowLock::kKeyShare};
  const RowLock::Modes modes = kModes.at(clause(static_cast<int>(parameter_at(keys, 0).integer)).strength());
  std::vector<RowLock> locks;
  for (std::size_t at = 1; std::cmp_less(at, count);) {
    const RowSchema::Tree* const tree = tree_of(static_cast<unsigned>(parameter_at(keys, at++).integer));
    if (tree == nullptr) break;
    const auto key_at = [&](std::size_t i) { return parameter_at(keys, at + i); };
    const bool has_row = key_at(0).kind != pb::Value::KIND_NOT_SET;  // an outer join can lack one
    locks.push_back({row_hash(*tree->table, key_at), has_row ? modes : RowLock::Modes()});
    note_parent(*tree->table, locks.back().modes);
    at += tree->table->key.size();
  }
  return locks;
}

void RowRecorder::returned(sqlite3_value* keys, int count) {
  for (const RowLock& lock : selected_rows(keys, count)) add_selected(lock);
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
  return std::ranges::all_of(selected_rows(keys, count), may_claim) ? 1 : 0;
}

}  // namespace rq::executor
