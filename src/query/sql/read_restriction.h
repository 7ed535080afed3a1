// ReadRestriction: while it exists, the statements of this thread can read only the tables of pb::Request::readable, if
// the request has that field. Other tables fail with SQLITE_PERM (docs/design/0034-users.md#table-grants).
//
// Threads: the one that runs the request, which must outlive it.
#pragma once

#include <engine.h>

#include "command/command.pb.h"

namespace rq::sql {

class ReadRestriction {
 public:
  explicit ReadRestriction(const pb::Request& request);
  ~ReadRestriction() { rq_restrict_reads(previous_); }
  ReadRestriction(const ReadRestriction&) = delete;
  ReadRestriction& operator=(const ReadRestriction&) = delete;

 private:
  const rq_read_policy policy_;
  const rq_read_policy* const previous_;
};

}  // namespace rq::sql
