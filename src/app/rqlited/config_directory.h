// $RQLITE_CONFIG_DIR in the JSON file of a history archive is the directory of that file. The files of `rqlited init`
// name their key with it, so they work wherever they are copied. These set the variable, before any thread exists.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "config/options.h"

namespace rq::app {

std::string given_path(const config::Options& options, std::string_view flag);  // empty if the flag is not set

void set_config_directory(const config::Options& options);                  // of a node
void set_config_directory(const std::vector<std::string_view>& arguments);  // of `rqlited history`

}  // namespace rq::app
