// The checks of a command line, in rqlite v10's order and with its texts (docs/reference/commands.md#refused-flags).
// Pure but for access(): it looks whether the files that are named can be read.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/options.h"

namespace rq::config {

using Problem = std::optional<std::string>;  // the text after "fatal: "

// Fills what follows from other flags: advertised addresses, node id, the join list, Raft timings of 0.
// `changed` are the flags whose value isn't the default, as given. Stops at the first problem; the options are
// then half filled.
Problem validate(Options& options, const std::vector<std::string>& changed);

// Raft's timing on its own: 0 becomes the default, then the relations are checked.
Problem validate_timing(Options& options);

// The items of a flag whose value is a comma-separated list.
std::vector<std::string> split_list(const std::string& list);

}  // namespace rq::config
