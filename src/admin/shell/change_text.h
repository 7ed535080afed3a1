// One element of the stream of changes (GET /db/changes) in words: a line for each row. Pure.
//
//   14:02:11 INSERT users #1: id=1, name='Ada'
//   14:02:15 UPDATE users #1: name='Ada' -> 'Grace'
//   14:02:20 DELETE users #1: id=1, name='Grace'
#pragma once

#include <string>

#include "shell/json.h"

namespace rq::shell {

// `time` stands before each line. Long values are cut; nothing in them can steer the terminal.
std::string change_text(const Json& element, const std::string& time);

}  // namespace rq::shell
