// What a text of /db/load may leave in the schema table when it edits that by itself (PRAGMA writable_schema). SQLite
// takes whatever is written there, and would meet it later: as damage, on all nodes at once.
#pragma once

#include "base/result.h"
#include "command/command.pb.h"
#include "executor/writer.h"

namespace rq::executor {

// Whether the text could: it names the PRAGMA.
bool edits_schema(const pb::Request& request);
// Between the text's last statement and the commit, with the schema read anew. Quick, whatever the size of the
// database: each object's root page is there, of its kind, and no other one's. Errc::Sql says what is wrong; else Io,
// Internal. (More is found out before the log, where it may take its time: store/load_trial.h.)
Result<> check_schema(Writer& writer);

}  // namespace rq::executor
