// The arguments of .create (docs/reference/shell.md#databases). Pure.
#pragma once

#include <span>
#include <string>

#include "base/result.h"

namespace rq::shell {

// `words`: those after the name. Returns the body of PUT /databases/NAME, or Errc::BadRequest.
Result<std::string> database_options_json(std::span<const std::string> words);

}  // namespace rq::shell
