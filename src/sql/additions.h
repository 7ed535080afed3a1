// Additions: what we add to SQLite's SQL on one connection (docs/sql.md).
//
// They change what a statement does, so they can be disabled: the writer offers them from apply rules 6 on, and
// without them a connection has exactly SQLite's results and errors. Read connections always offer them. A name that
// an extension defines stays the extension's.
//
// Threads: the connection's.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "sql/connection.h"
#include "sql/functions.h"

namespace rq::sql {

class Additions {
 public:
  explicit Additions(Connection& connection);
  Additions(const Additions&) = delete;

  // load_extensions() of sql/extensions.h, noting which names they define. Before offer().
  Result<> load_extensions(const ExtensionSet& set);
  // While no statement is running. Empties the statement cache and reloads the schema.
  void offer(bool on);
  bool offered() const { return offered_; }
  // A schema from elsewhere may call a function named like one of our non-deterministic ones where SQLite forbids
  // those, and could not be read with it. Then offer() has left these functions out, and should be called again after
  // the schema has changed.
  bool withholds_functions() const { return withholds_; }

  void set_random(RandomBytes random) { random_ = std::move(random); }  // default: SQLite's generator

 private:
  struct Registration {
    const Function* function;
    Additions* additions;
  };
  static void call(sqlite3_context* context, int count, sqlite3_value** values);
  void register_functions(bool deterministic, bool others);

  Connection& connection_;
  RandomBytes random_;
  std::vector<Registration> registrations_;  // SQLite points at them
  std::set<std::string, std::less<>> extension_functions_;
  bool offered_ = false, withholds_ = false;
};

}  // namespace rq::sql
