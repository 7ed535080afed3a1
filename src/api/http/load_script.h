// Turns the SQL text of POST /db/load into a request (docs/reference/http.md#post-dbload).
//
// A load runs as it would on a SQLite connection, with these exceptions. All are decided here, from the text, so the
// log entry is an ordinary one that every version applies in the same way.
//
// - A script that begins with PRAGMA defer_foreign_keys=ON and has no transaction, like an export of Cloudflare D1,
//   runs as one transaction, because the PRAGMA has no effect outside of one.
// - While foreign keys are enforced, a dump whose rows precede their parents defers them in its own transaction.
// - The dumps of other tools are adapted (session/dump_filter.h).
// - A script that runs without an error but discards its own work is reported as failed.
//
// Threads: reads the whole text, so do not call it on a net thread.
#pragma once

#include <memory>
#include <string>

#include "session/backend.h"

namespace rq::http {

// Returns the call to pass to the backend. `client` gets the reply, and provides the routing and the render flags.
std::shared_ptr<session::SqlCall> load_script(std::string sql, bool foreign_keys,
                                              std::shared_ptr<session::SqlCall> client);

}  // namespace rq::http
