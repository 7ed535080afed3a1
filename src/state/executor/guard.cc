#include "executor/guard.h"

#include "executor/settings.h"
#include "sql/additions.h"
#include "sql/captured_tables.h"
#include "sql/edition.h"
#include "sql/statement_facts.h"
#include "sql/tuning.h"

namespace rq::executor {
namespace {

constexpr std::string_view kTemporary = "temporary objects are not supported";
constexpr std::string_view kTemporaryVirtual =
    "temporary objects are not supported as virtual tables; create a permanent one, and drop it after use";
constexpr std::string_view kPages = "sqlite_dbpage";
constexpr std::string_view kOnceTable = "sqlite_rq_once";
constexpr std::string_view kOwnTable = "the table sqlite_rq_once is written by rqlited alone";
constexpr std::string_view kCheckInWrite =
    "PRAGMA edition_check is a query, and cannot be part of a write or transaction";

bool starts_with_name(std::string_view name, std::string_view lower_prefix) {
  return name.size() >= lower_prefix.size() && sql::same_name(name.substr(0, lower_prefix.size()), lower_prefix);
}

std::string_view text(const char* argument) { return argument ? std::string_view(argument) : std::string_view(); }

bool creates_temporary(int action) {
  switch (action) {
    case SQLITE_CREATE_TEMP_INDEX:
    case SQLITE_CREATE_TEMP_TABLE:
    case SQLITE_CREATE_TEMP_TRIGGER:
    case SQLITE_CREATE_TEMP_VIEW:
    case SQLITE_DROP_TEMP_INDEX:
    case SQLITE_DROP_TEMP_TABLE:
    case SQLITE_DROP_TEMP_TRIGGER:
    case SQLITE_DROP_TEMP_VIEW:
      return true;
    default:
      return false;
  }
}

bool creates(int action) {
  switch (action) {
    case SQLITE_CREATE_INDEX:
    case SQLITE_CREATE_TABLE:
    case SQLITE_CREATE_TRIGGER:
    case SQLITE_CREATE_VIEW:
    case SQLITE_CREATE_VTABLE:
      return true;
    default:
      return false;
  }
}

bool writes(int action) {
  switch (action) {
    case SQLITE_INSERT:
    case SQLITE_UPDATE:
    case SQLITE_DELETE:
    case SQLITE_CREATE_INDEX:
    case SQLITE_CREATE_TABLE:
    case SQLITE_CREATE_TRIGGER:
    case SQLITE_CREATE_VIEW:
    case SQLITE_CREATE_VTABLE:
    case SQLITE_DROP_TABLE:
    case SQLITE_DROP_VTABLE:
    case SQLITE_ANALYZE:
      return true;
    default:
      return false;
  }
}

}  // namespace

int Guard::authorize(sql::Connection& connection, int action, const char* first, const char* second, const char* schema,
                     const char* /*trigger*/) {
  if (trusted_) return SQLITE_OK;
  if (action == SQLITE_FUNCTION)
    return sql::same_name(text(second), sql::kTokenizerFunction) || sql::same_name(text(second), sql::kLogFunction)
               ? SQLITE_DENY
               : SQLITE_OK;
  if (action == SQLITE_READ || action == SQLITE_SELECT) {
    // Its PRAGMA could not be told from that of a function, which pragma() allows.
    if (rules_ >= kSessions && sql::same_name(text(first), "pragma_database_list")) return SQLITE_DENY;
    return action == SQLITE_READ && sql::same_name(text(first), kPages) ? SQLITE_DENY : SQLITE_OK;
  }
  if (action == SQLITE_PRAGMA) return pragma(connection, first, second, schema);
  if (action == SQLITE_TRANSACTION) return transaction(connection, text(first));
  if (action == SQLITE_SAVEPOINT) return savepoint(connection, text(first), second);
  if (action == SQLITE_ATTACH || action == SQLITE_DETACH) {
    const bool nameless = action == SQLITE_DETACH || (first && *first == '\0');
    return vacuuming_ && nameless ? SQLITE_OK : SQLITE_DENY;  // VACUUM INTO names a file
  }
  const bool temporary = sql::same_name(text(action == SQLITE_ALTER_TABLE ? first : schema), "temp");
  // Every CREATE reports this. Nothing else reveals CREATE TRIGGER temp.name on a permanent table.
  const bool adds_temporary = temporary && action == SQLITE_INSERT && rules_ >= kTemporaryObjects &&
                              (text(first) == "sqlite_temp_master" || text(first) == "sqlite_master");
  if (adds_temporary || creates_temporary(action) || (temporary && creates(action))) {
    const bool allowed = rules_ >= kTemporaryObjects && !connection.additions().function_sql().stepping();
    if (!allowed || action == SQLITE_CREATE_VTABLE) {  // a module keeps state until the entry's transaction ends
      connection.refuse(allowed ? kTemporaryVirtual : kTemporary);
      return SQLITE_DENY;
    }
    if (adds_temporary) connection.mark(kCreatesTemporary);
    return SQLITE_OK;
  }
  if (action == SQLITE_CREATE_VTABLE && sql::same_name(text(second), kPages)) return SQLITE_DENY;
  if (action == SQLITE_CREATE_TABLE && !inside_ && !starts_with_name(text(first), "sqlite_")) {
    connection.mark(kCreates);
    created_ = text(first);
  }
  if (action == SQLITE_ALTER_TABLE && !temporary) note_altered(connection, second);
  if (action == SQLITE_DROP_TABLE || (!inside_ && (action == SQLITE_CREATE_VTABLE || action == SQLITE_CREATE_VIEW)))
    note_altered(connection, first);
  if (writes(action)) {
    if (sql::same_name(text(first), kPages)) return SQLITE_DENY;
    if (sql::same_name(text(first), kOnceTable) && rules_ >= kDoneOnce && !vacuuming_) {
      connection.refuse(kOwnTable);
      return SQLITE_DENY;
    }
    if (action == SQLITE_ANALYZE || starts_with_name(text(first), "sqlite_stat")) {
      connection.mark(kStatistics);
      statistics_ = true;
    }
  }
  return SQLITE_OK;
}

void Guard::note_altered(sql::Connection& connection, const char* table) {
  if (!inside_) {
    connection.mark(kAlters);
    altered_ = text(table);
  } else if (sql::is_captured_name(connection.handle(), std::string(text(table)))) {
    altered_inside_.emplace_back(text(table));
  }
}

int Guard::pragma(sql::Connection& connection, const char* name, const char* value, const char* schema) {
  // FTS5 asks its own schema for this while it writes, to see whether its cache is good; SQL can't name a schema there.
  if (inside_ && !value && schema && sql::same_name(text(name), "data_version")) return SQLITE_OK;
  // SpatiaLite looks for "main" there. An extension that stored the path would not be deterministic, as it claims.
  if (!value && sql::same_name(text(name), "database_list") && connection.additions().function_sql().stepping())
    return SQLITE_OK;
  const bool is_row_locks = rules_ >= kRowLocks && sql::same_name(text(name), sql::kRowLocksPragma);
  const bool is_edition = rules_ >= kEditions && sql::same_name(text(name), sql::kEditionPragma);
  if (rules_ >= kEditions && sql::same_name(text(name), sql::kEditionCheckPragma))
    return connection.refuse(kCheckInWrite), SQLITE_DENY;
  const PragmaRule rule = is_row_locks || is_edition ? PragmaRule{.writing = Writing::Setting}
                                                     : pragma_rule(text(name));
  const bool stored = inside_ || storing_;
  connection.mark(kPragma);
  // Actions: they do something without a value, too.
  const bool acts = rule.writing == Writing::Optimize;
  if (!value && !acts) {
    if (rule.reading == Reading::Refused) connection.refuse(sql::why_refused(text(name)));
    if (rule.reading == Reading::Refused || (stored && rule.reading == Reading::Local)) return SQLITE_DENY;
    if (is_row_locks) return connection.answer_with(sql::row_locks_query(row_locks_)) ? SQLITE_IGNORE : SQLITE_DENY;
    if (is_edition) return connection.answer_with(sql::edition_query(edition_)) ? SQLITE_IGNORE : SQLITE_DENY;
    if (private_view_ && sql::same_name(text(name), "journal_mode"))
      return connection.answer_with("SELECT 'wal' AS journal_mode") ? SQLITE_IGNORE : SQLITE_DENY;
    if (private_view_ && sql::same_name(text(name), "database_list"))
      return connection.answer_with("SELECT 0 AS seq, 'main' AS name, '' AS file") ? SQLITE_IGNORE : SQLITE_DENY;
    return SQLITE_OK;
  }
  const bool loads_schema = loading_ && !inside_ && sql::same_name(text(name), "writable_schema");
  if (value && rules_ >= kScopedSettings && !inside_ && !loads_schema) {
    if (auto answer = sql::tuning_answer(name, value)) {
      connection.answer_with(*std::move(answer));
      return SQLITE_IGNORE;
    }
  }
  switch (rule.writing) {
    case Writing::Selects:
      return stored && rule.reading == Reading::Local ? SQLITE_DENY : SQLITE_OK;
    case Writing::Data:
      return inside_ ? SQLITE_DENY : SQLITE_OK;
    case Writing::Setting:
    case Writing::Request:
    case Writing::Optimize:
      if (inside_) return SQLITE_DENY;
      connection.mark(kSetting);
      pragma_ = {std::string(text(name)), std::string(text(value))};
      return SQLITE_IGNORE;  // many take effect when they are compiled: the executor does it when they run
    case Writing::Refused:
      if (loads_schema) return SQLITE_OK;
      connection.refuse(sql::why_refused(text(name)));
      return SQLITE_DENY;
  }
  return SQLITE_DENY;
}

int Guard::transaction(sql::Connection& connection, std::string_view operation) {
  if (inside_) return SQLITE_DENY;
  connection.mark(kControl);
  control_.name.clear();
  control_.verb = operation == "BEGIN"    ? Control::Verb::Begin
                  : operation == "COMMIT" ? Control::Verb::Commit
                                          : Control::Verb::Rollback;
  return SQLITE_OK;
}

int Guard::savepoint(sql::Connection& connection, std::string_view operation, const char* name) {
  if (inside_) return SQLITE_DENY;
  connection.mark(kControl);
  control_.name = text(name);
  control_.verb = operation == "BEGIN"     ? Control::Verb::Savepoint
                  : operation == "RELEASE" ? Control::Verb::Release
                                           : Control::Verb::RollbackTo;
  return SQLITE_OK;
}

}  // namespace rq::executor
