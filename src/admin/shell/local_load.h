// Runs a SQL dump of any size on a local database file, with memory for its longest statement. Used by one thread.
#pragma once

#include <string>

#include "base/result.h"
#include "shell/files.h"
#include "shell/text_input.h"

namespace rq::shell {

// Stops at the first error, which names its line, or at Ctrl-C. The file must then be discarded. A dump that rolls a
// transaction back or leaves it open is an error. `foreign_keys`: whether they are enforced until the dump says
// otherwise. Inserted rows are checked at the end, so that they may come in any order.
Result<> load_locally(TextInput& dump, const std::string& database, bool foreign_keys, Progress& progress);

}  // namespace rq::shell
