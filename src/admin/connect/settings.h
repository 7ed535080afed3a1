// The settings that connect an application to its database, as `.app add` and the console's Connect page show them.
// Pure: any thread may call these functions.
//
// The text is one file in the stack's own language, which can be pasted as it is. All its prose, including the command
// that installs the driver, is in comments of that language. It ends with a line break.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace rq::connect {

enum class Stack : std::uint8_t {
  Django,
  SqlAlchemy,
  Python,
  Prisma,
  Drizzle,
  Kysely,
  Knex,
  TypeScript,
  Gorm,
  Go,
  Spring,
  Java
};
// In the order of Stack.
inline constexpr std::array<std::string_view, 12> kStackNames = {"django",  "sqlalchemy", "python", "prisma",
                                                                 "drizzle", "kysely",     "knex",   "typescript",
                                                                 "gorm",    "go",         "spring", "java"};

// Ignores case and punctuation, and accepts other usual names, such as "Spring Boot", "jdbc" and "golang".
// Errors: Errc::BadRequest, which lists kStackNames.
Result<Stack> parse_stack(std::string_view name);

// Where the database's data came from. That decides the encoding of values.
enum class Origin : std::uint8_t {
  Empty,
  SqliteFile,         // or a dump of one
  PostgreSql,         // the output of rqlite-pg-import, unless it was made for Java
  PostgreSqlForJava,  // such an output with the encodings of the JDBC driver's compatibility=postgresql
  Unknown,            // existing data; the text says to keep the options that the application already has
};

// What rqlite-pg-import has noted in the application ID (docs/formats/import-mark.md).
struct ImportMark {
  char letter = 0;  // in lower case
  bool means_postgresql = false;
};
std::optional<ImportMark> import_mark(std::int64_t application_id);
// Unknown without such a mark.
Origin origin_of_data(std::int64_t application_id);

struct Application {
  std::vector<std::string> hosts;  // at least one, each HOST:PORT or HOST, with an IPv6 address in brackets
  bool uses_tls = false;
  std::string ca_path;  // on the application's machine; empty for the system's authorities
  std::string database;
  std::string user;    // empty if the cluster has no users
  std::string secret;  // if this is empty and there is a user, the text has the placeholder SECRET and says so
  int edition = 2;
  bool has_row_locks = true;  // in edition 2, they are off for an application that was written for one writer
  Origin origin = Origin::Unknown;
};

// The text for Java's stacks has this above the URL if the origin is Unknown.
inline constexpr std::string_view kJavaWarning =
    "The URL omits compatibility=postgresql, because the database has data. If the application has that option, KEEP "
    "it; otherwise do not add it.";

std::string settings_text(Stack stack, const Application& application);

}  // namespace rq::connect
