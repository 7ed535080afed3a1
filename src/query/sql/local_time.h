// SQLite's modifiers 'localtime' and 'utc': the time zone is UTC on all nodes, whatever TZ says, or their databases
// would differ. Whoever uses them expects something else: the log says so, now and then.
#pragma once

namespace rq::sql {

void use_utc_everywhere();  // once in the process; again does nothing

}  // namespace rq::sql
