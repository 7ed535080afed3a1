// Scopes in which a connection has rq_row_hooks (engine.h). They do not nest. Threads: the connection's.
#pragma once

#include <engine.h>

#include "command/command.pb.h"
#include "sql/connection.h"

namespace rq::executor {

class RowHooks {
 public:
  RowHooks(sql::Connection& connection, const rq_row_hooks& hooks) : db_(connection.handle()), hooks_(hooks) {
    rq_begin_row_hooks(db_, &hooks_);
  }
  ~RowHooks() { rq_end_row_hooks(db_); }
  RowHooks(const RowHooks&) = delete;
  RowHooks& operator=(const RowHooks&) = delete;

 private:
  sqlite3* const db_;
  rq_row_hooks hooks_;
};

// New rows get the rowids that they had in the trial run, which must outlive this.
class TrialRowids {
 public:
  TrialRowids(sql::Connection& connection, const pb::Trial& trial)
      : trial_(trial), hooks_(connection, {.mode = RQ_ROWS_WRITE, .context = this, .rowid = next}) {}

 private:
  static sqlite3_int64 next(void* context, unsigned /*root*/, sqlite3_int64 lowest, int was_taken) {
    auto& self = *static_cast<TrialRowids*>(context);
    return was_taken == 0 && self.used_ < self.trial_.rowids_size() ? self.trial_.rowids(self.used_++) : lowest;
  }

  const pb::Trial& trial_;
  int used_ = 0;
  RowHooks hooks_;
};

}  // namespace rq::executor
