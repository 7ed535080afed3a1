#include "sql/code_names.h"

#include <sqlite3.h>

#include <algorithm>
#include <array>

namespace rq::sql {
namespace {

struct Name {
  int code;
  std::string_view text;
};
#define RQ_NAMED(code) \
  Name { code, #code }
constexpr std::array kNames = {
    RQ_NAMED(SQLITE_OK),
    RQ_NAMED(SQLITE_ERROR),
    RQ_NAMED(SQLITE_INTERNAL),
    RQ_NAMED(SQLITE_PERM),
    RQ_NAMED(SQLITE_ABORT),
    RQ_NAMED(SQLITE_BUSY),
    RQ_NAMED(SQLITE_LOCKED),
    RQ_NAMED(SQLITE_NOMEM),
    RQ_NAMED(SQLITE_READONLY),
    RQ_NAMED(SQLITE_INTERRUPT),
    RQ_NAMED(SQLITE_IOERR),
    RQ_NAMED(SQLITE_CORRUPT),
    RQ_NAMED(SQLITE_NOTFOUND),
    RQ_NAMED(SQLITE_FULL),
    RQ_NAMED(SQLITE_CANTOPEN),
    RQ_NAMED(SQLITE_PROTOCOL),
    RQ_NAMED(SQLITE_EMPTY),
    RQ_NAMED(SQLITE_SCHEMA),
    RQ_NAMED(SQLITE_TOOBIG),
    RQ_NAMED(SQLITE_CONSTRAINT),
    RQ_NAMED(SQLITE_MISMATCH),
    RQ_NAMED(SQLITE_MISUSE),
    RQ_NAMED(SQLITE_NOLFS),
    RQ_NAMED(SQLITE_AUTH),
    RQ_NAMED(SQLITE_FORMAT),
    RQ_NAMED(SQLITE_RANGE),
    RQ_NAMED(SQLITE_NOTADB),
    RQ_NAMED(SQLITE_NOTICE),
    RQ_NAMED(SQLITE_WARNING),
    // Of the extended ones those that programs look at.
    RQ_NAMED(SQLITE_BUSY_SNAPSHOT),
    RQ_NAMED(SQLITE_CONSTRAINT_CHECK),
    RQ_NAMED(SQLITE_CONSTRAINT_COMMITHOOK),
    RQ_NAMED(SQLITE_CONSTRAINT_DATATYPE),
    RQ_NAMED(SQLITE_CONSTRAINT_FOREIGNKEY),
    RQ_NAMED(SQLITE_CONSTRAINT_FUNCTION),
    RQ_NAMED(SQLITE_CONSTRAINT_NOTNULL),
    RQ_NAMED(SQLITE_CONSTRAINT_PINNED),
    RQ_NAMED(SQLITE_CONSTRAINT_PRIMARYKEY),
    RQ_NAMED(SQLITE_CONSTRAINT_ROWID),
    RQ_NAMED(SQLITE_CONSTRAINT_TRIGGER),
    RQ_NAMED(SQLITE_CONSTRAINT_UNIQUE),
    RQ_NAMED(SQLITE_CONSTRAINT_VTAB),
    RQ_NAMED(SQLITE_CORRUPT_INDEX),
    RQ_NAMED(SQLITE_CORRUPT_VTAB),
};
#undef RQ_NAMED

}  // namespace

std::string_view code_name(int code) {
  const auto at = std::ranges::find(kNames, code, &Name::code);
  if (at != kNames.end()) return at->text;
  return code > 0xff ? code_name(code & 0xff) : "SQLITE_ERROR";
}

int code_named(std::string_view name) {
  const auto at = std::ranges::find(kNames, name, &Name::text);
  return at == kNames.end() ? SQLITE_ERROR : at->code;
}

}  // namespace rq::sql
