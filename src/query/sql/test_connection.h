// A database in memory with our additions to SQL, for tests.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "sql/additions.h"
#include "sql/connection.h"

namespace rq::sql::test {

class Database {
 public:
  Database() : connection_(*Connection::open(Purpose::Writer, {.path = ":memory:"})) {
    connection_->additions().offer(Additions::Offer::All);
  }
  Connection* operator->() const { return connection_.get(); }
  Connection& operator*() const { return *connection_; }

  // Runs a script. Its rows, one on each line, as SQL literals with commas; or "error: " and the first error.
  std::string rows(const std::string& script) const {
    std::string out;
    for (std::string_view rest = script; !rest.empty();) {
      Result<Statement> statement = connection_->prepare(rest);
      if (!statement) return "error: " + statement.error().detail;
      rest = statement->tail();
      if (statement->empty()) continue;
      int code = SQLITE_OK;
      while ((code = statement->step()) == SQLITE_ROW) {
        for (int i = 0; i < sqlite3_column_count(statement->handle()); ++i)
          out += (i > 0 ? "," : out.empty() ? "" : "\n") + literal(sqlite3_column_value(statement->handle(), i));
      }
      if (code != SQLITE_DONE) return "error: " + connection_->error(code).detail;
    }
    return out;
  }

 private:
  std::string literal(sqlite3_value* value) const {
    Statement quote = *connection_->prepare("SELECT quote(?1)");
    sqlite3_bind_value(quote.handle(), 1, value);
    quote.step();
    return std::string(quote.text(0));
  }

  std::unique_ptr<Connection> connection_;
};

}  // namespace rq::sql::test
