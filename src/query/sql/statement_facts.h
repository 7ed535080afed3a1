// What can be told of SQL text without compiling it: where its statements end and how each begins. Pure; no allocation.
//
// The scanner follows SQLite's tokenizer (comments, strings, quoted names, trigger bodies), so that it sees the same
// statements as sqlite3_prepare does. Of text that SQLite would reject it says something, never more than "Other"
// wrongly.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "command/command.pb.h"

namespace rq::sql {

enum class Verb : std::uint8_t {
  Empty,  // white space and comments only
  Select,
  Values,
  With,
  Insert,
  Replace,
  Update,
  Delete,
  Create,
  Drop,
  Alter,
  Analyze,
  Reindex,
  Begin,
  Commit,
  Rollback,
  Savepoint,
  Release,  // Commit: also END
  Vacuum,
  Pragma,
  Attach,
  Detach,
  Other,
};

enum class PragmaForm : std::uint8_t { Read, Assign, Call };  // PRAGMA x; PRAGMA x = v; PRAGMA x(v)

struct StatementFacts {
  std::string_view text;  // without the final `;`
  Verb verb = Verb::Empty;
  bool explain = false;    // EXPLAIN or EXPLAIN QUERY PLAN stands before
  bool temporary = false;  // CREATE TEMP ...
  // Of PRAGMA only; as written, without quotes (doubled quotes stay): compare with same_name().
  std::string_view pragma_schema, pragma_name, pragma_value;
  PragmaForm pragma_form = PragmaForm::Read;
  // WITH name AS (...), ...: how many; what else has AS and a bracket counts, too. May be 0 if the text is too short to
  // have more than kQueriesMax.
  std::uint32_t queries = 0;
};

class StatementScanner {
 public:
  explicit StatementScanner(std::string_view sql);
  // False: no more text. A last piece of white space and comments counts as a statement (Empty) only if it is the only
  // one; empty statements between others are left out.
  bool next(StatementFacts& facts);

 private:
  std::string_view rest_;
  bool found_ = false;
  bool first_ = true;
};

bool same_name(std::string_view name, std::string_view lower_case);  // ASCII case-insensitive
template <class Names = std::initializer_list<std::string_view>>
bool is_among(std::string_view name, const Names& lower_case) {
  return std::ranges::any_of(lower_case, [name](std::string_view other) { return same_name(name, other); });
}
// Shows and takes addresses of this process, and SQLite lets it where the argument is a bound parameter: ours come from
// clients.
inline constexpr std::string_view kTokenizerFunction = "fts3_tokenizer";
inline constexpr std::string_view kLogFunction = "sqlite_log";  // what SQLite says there is how damage is told

// Whether nothing but white space, comments and semicolons is left. Looks no further than it must.
bool is_over(std::string_view sql);

// Whether the text ends a transaction that is open: by COMMIT, END, ROLLBACK, or by RELEASE of the savepoint that
// opened it (empty: none did).
bool ends_transaction(std::string_view sql, std::string_view savepoint);

// How a BEGIN opens its transaction. ReadOnly: BEGIN READONLY and BEGIN TRANSACTION READONLY, as libSQL has them;
// SQLite itself takes that for an error, or for a name. It does not know BEGIN CONCURRENT or BEGIN READ COMMITTED
// either. nullopt: it isn't a BEGIN that can be understood.
enum class Begin : std::uint8_t { Deferred, Immediate, Exclusive, ReadOnly, Concurrent, ReadCommitted };
std::optional<Begin> begin_of(std::string_view sql);
// Turns each BEGIN CONCURRENT and BEGIN READ COMMITTED into BEGIN, for a request that has the write lock throughout. It
// overwrites the words with spaces, so that offsets in errors stay valid.
void erase_transaction_modes(std::string& sql);

inline constexpr std::string_view kConcurrentPragma = "concurrent";
// The first statement of the text, if that is PRAGMA concurrent in any form. Of most texts it reads one token.
std::optional<StatementFacts> leading_concurrent_pragma(std::string_view sql);

// What a COMMIT, END, ROLLBACK, SAVEPOINT or RELEASE statement names. nullopt: a syntax error, or another statement.
struct Control {
  std::optional<std::string> savepoint;  // without quotes
};
std::optional<Control> control_of(std::string_view sql);

// The verb that follows the common table expressions of a statement that begins with WITH.
Verb verb_after_with(std::string_view sql);

// The value that a PRAGMA assigns, as written, with its sign or quotes. nullopt: no value, or a syntax error.
std::optional<std::string_view> pragma_argument(std::string_view sql);

// The variables of one statement by their places, the first one first: ":a", "?" for one without a name, "?3"; empty:
// nothing has this place.
std::vector<std::string> variables_of(std::string_view sql);

// Whether it calls a function whose last bit differs between C libraries (sqrt, ceil and the like don't).
bool calls_mathematics(std::string_view sql);

inline constexpr std::uint32_t kQueriesMax = 5000;  // of one WITH clause: SQLite compares each to all before it

// Bits about a whole SQL string.
enum Fact : std::uint32_t {
  kTransactionControl = 1,  // BEGIN, COMMIT, END, ROLLBACK, SAVEPOINT, RELEASE
  kVacuum = 2,
  kPragmaRead = 4,      // PRAGMA x, or an argument that only chooses what is shown (table_info(t))
  kPragmaData = 8,      // PRAGMA user_version = n, application_id = n: like a data change
  kPragmaSetting = 16,  // any other PRAGMA with a value or an action (foreign_keys=, optimize, ...)
  // the whole request is refused. What only tunes the connection isn't, when it is part of a script
  kPragmaDisallowed = 32,
  kAttach = 64,  // ATTACH, DETACH
  kExplain = 128,
  kTemporary = 256,        // CREATE TEMP ...
  kMany = 512,             // more than one statement
  kEmpty = 1024,           // nothing to run at all
  kSchema = 2048,          // CREATE, DROP, ALTER, ANALYZE, REINDEX
  kTooManyQueries = 4096,  // a WITH clause of more than kQueriesMax
};
// What a statement with one of these does is more than to change rows.
inline constexpr std::uint32_t kMoreThanRows = kSchema | kVacuum | kAttach | kTemporary | kPragmaData | kPragmaSetting;
// A script: a text of several statements, or one that is `loaded`.
std::uint32_t examine(std::string_view sql, bool loaded = false);
std::uint32_t examine(const pb::Request& request);  // of all but a session's settings; kEmpty and kMany: of any

// The class of a PRAGMA: one of kPragmaRead, kPragmaData, kPragmaSetting, kPragmaDisallowed.
std::uint32_t pragma_fact(std::string_view name, PragmaForm form);

}  // namespace rq::sql
