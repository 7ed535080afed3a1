// Converts exact values to the forms of rqlite v10 (docs/reference/http.md#values), except where such a form would be
// wrong or does not exist. Those values stay as they are stored (docs/reference/shell.md#values). Pure.
#pragma once

#include <string>

#include "shell/json.h"
#include "shell/render.h"

namespace rq::shell {

struct ValueForms {
  bool blob_array = false;
  bool assumes_seconds = false;  // for smaller integers in a date column, which could also be milliseconds
};

// `rows` are those of `result`. Values that a server has already converted do not change. Returns a note about what was
// assumed, or an empty text.
std::string convert_exact_values(Rows& rows, const Json& result, ValueForms forms);

}  // namespace rq::shell
