// The parts of a server besides its core (hosting/part.h).
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "hosting/part.h"

namespace rq::app {

using hosting::DatabaseInfo;
using hosting::Part;
using hosting::Surroundings;

std::vector<std::unique_ptr<Part>> make_parts();  // all, in the order of their start
// Declares their flags, as config::Invocation::more. The parts must outlive the result.
std::function<void(config::FlagSet&)> flags_of(const std::vector<std::unique_ptr<Part>>& parts);

std::unique_ptr<Part> make_profile_files();
std::unique_ptr<Part> make_licenses();
std::unique_ptr<Part> make_ops_pages();
std::unique_ptr<Part> make_console();
std::unique_ptr<Part> make_auto_restore();
std::unique_ptr<Part> make_auto_backup();
std::unique_ptr<Part> make_history();

}  // namespace rq::app
