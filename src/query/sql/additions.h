// Additions: what we add to SQLite's SQL on one connection (docs/develop/sql.md).
//
// They change what a statement does, so they can be disabled: the writer offers them from apply rules 6 on, and
// without them a connection has exactly SQLite's results and errors. Read connections always offer them. A name that
// an extension defines stays the extension's.
//
// Threads: the connection's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "sql/alter_column.h"
#include "sql/connection.h"
#include "sql/function_sql.h"
#include "sql/functions.h"

namespace rq::sql {

class Additions {
 public:
  explicit Additions(Connection& connection);
  Additions(const Additions&) = delete;

  // load_extensions() of sql/extensions.h, noting which names they define. Before offer().
  Result<> load_extensions(const ExtensionSet& set);
  enum class Offer : std::uint8_t { Nothing, WithoutHashesAndStatistics, WithoutDialectFunctions, All };
  // While no statement is running. Empties the statement cache and reloads the schema.
  void offer(Offer offer);
  Offer offered() const { return offered_; }
  // A schema from elsewhere may call a function named like one of our non-deterministic ones where SQLite forbids
  // those, and could not be read with it. Then offer() has left these functions out, and should be called again after
  // the schema has changed.
  bool withholds_functions() const { return withholds_; }

  void set_random(RandomBytes random) { random_ = std::move(random); }  // default: SQLite's generator
  // Runs ALTER COLUMN ... TO, when its statement is stepped. Default: alter_column().
  using Alter = std::function<AlterOutcome(const AlterColumn&)>;
  void set_alter(Alter alter) { alter_ = std::move(alter); }
  FunctionSql& function_sql() { return function_sql_; }

  // The rest is for Connection.

  // What to compile in place of the first statement of a text.
  struct Replacement {
    std::string sql;
    std::size_t replaced_bytes = 0;
    std::function<int()> step = {};  // if set, it is called in place of sqlite3_step()
  };
  // `accepted`: SQLite has compiled the statement. None: that verdict stands.
  Result<std::optional<Replacement>> replacement(std::string_view sql, bool accepted);
  bool may_run_sql(std::string_view function) const;
  // If the last statement was rejected because it uses libSQL syntax that we lack: what to use instead. Static text.
  [[nodiscard]] std::string_view advice() const { return advice_; }

 private:
  struct Registration {
    const Function* function;
    Additions* additions;
    Offer needs;
  };
  static void call(sqlite3_context* context, int count, sqlite3_value** values);
  int step_alter(const AlterColumn& alter);
  void register_functions();

  Connection& connection_;
  RandomBytes random_;
  Alter alter_;
  std::string_view advice_;
  FunctionSql function_sql_;
  std::vector<Registration> registrations_;  // SQLite points at them
  std::set<std::string, std::less<>> extension_functions_;
  bool extension_top_k_ = false;
  Offer offered_ = Offer::Nothing;
  bool withholds_ = false;
};

}  // namespace rq::sql
