// While a WholeSchema exists, statements that the connection compiles see sqlite_rq_once in lists of tables. They must
// not enter its statement cache, where a client would find them.
#pragma once

#include <engine.h>

namespace rq::executor {

class WholeSchema {
 public:
  explicit WholeSchema(sqlite3* db) : db_(db), hidden_(rq_hide_own_table(db, 0)) {}
  ~WholeSchema() { rq_hide_own_table(db_, hidden_); }
  WholeSchema(const WholeSchema&) = delete;
  WholeSchema& operator=(const WholeSchema&) = delete;

 private:
  sqlite3* const db_;
  const int hidden_;
};

}  // namespace rq::executor
