// SQL as logs and statistics may show it: without what clients stored or searched for.
//
// Literals become `?`, comments are removed and white space is collapsed, so the result is one line. It has at most
// `length_max` bytes, then "...". Only the beginning of a long text is read.
//
// SQLite takes "text" as a string if no column has that name. Such a token is kept only if it is known to be a name:
// from its position, or because SQLite's compiler needs it as one. In doubt it is hidden.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "base/clock.h"

namespace rq::sql {

class Connection;

// Decides by position alone. Pure.
std::string without_values(std::string_view sql, std::size_t length_max);

// Also compiles queries and data changes on `connection`, until `deadline`. Nothing is run.
std::string without_values(std::string_view sql, std::size_t length_max, Connection& connection, const Clock& clock,
                           SteadyTime deadline);

// without_values() with a length, and perhaps a connection, that somebody else has chosen. May block.
using Redactor = std::function<std::string(std::string_view sql)>;

// What statements have in common that differ only in values. Pure.
struct Shape {
  std::string text;
  // It has double-quoted tokens that only the compiler can judge. Then it may hold values and exceed `length_max`, and
  // must pass through without_values() before anybody sees it.
  bool undecided = false;
};
Shape shape_of(std::string_view sql, std::size_t length_max);

}  // namespace rq::sql
