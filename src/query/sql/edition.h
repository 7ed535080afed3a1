// Editions in SQL (docs/reference/editions.md): PRAGMA edition, and what PRAGMA edition_check finds in a database.
// executor/settings.h stores the edition, and sqlite/edition.inc has its rules for compiling statements.
// Threads: those of the connections; the rest is pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "sql/connection.h"
#include "sql/statement_facts.h"

namespace rq::sql {

inline constexpr std::uint32_t kNewestEdition = 2;
inline constexpr const char* kEditionPragma = "edition";
inline constexpr const char* kEditionCheckPragma = "edition_check";

// The log can store these errors, so their wording belongs to the feature version.
inline constexpr const char* kEditionNotAlone =
    "cannot change the edition within a script, transaction, queued write or load; send PRAGMA edition alone";
inline constexpr const char* kOtherEdition =  // SQLITE_SCHEMA
    "the edition of the database has changed; this statement was not executed";

std::optional<std::uint32_t> parse_edition(std::string_view text);  // nullopt: there is no such edition
std::string edition_query(std::uint32_t edition);                   // runs in place of PRAGMA edition

bool sets_edition(const StatementFacts& facts);
// Whether its last statement begins with PRAGMA edition=N. Of most requests it reads one token.
bool sets_edition(const pb::Request& request);

// Runs in place of PRAGMA edition_check, on a connection that has had add_edition_check().
inline constexpr const char* kEditionCheckQuery =
    "SELECT value ->> 0 AS finding, value ->> 1 AS name, value ->> 2 AS detail FROM json_each(rq_edition_check())";
void add_edition_check(Connection& connection);

// The CREATE statement of an object in `schema`, with single quotes around the strings that had double quotes.
// Errc::Sql: SQLite cannot compile it, as with a view of a missing table. Otherwise, the errors of a query.
Result<std::string> with_single_quotes(Connection& connection, const char* schema, std::string_view definition);

}  // namespace rq::sql
