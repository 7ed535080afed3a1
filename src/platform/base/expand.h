// Variables in configuration files: $NAME and ${NAME} become what the environment has (Go's os.ExpandEnv: "$$" and
// other names that a shell knows are variables, too; a "$" before anything else stays). The caller passes std::getenv;
// one that isn't set becomes an empty text, which is named in `unset`, so that the operator can be told.
//
// Within a JSON string a value can't end it: one that wouldn't be valid there (it has a quote, a line end, a lone
// backslash) is escaped. Outside of strings it may be any JSON: "port": $PORT. Pure.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace rq {

struct Expanded {
  std::string json;
  std::vector<std::string> unset;  // names, in the order in which they come
};

Expanded expand_variables(std::string_view json, const std::function<const char*(const char* name)>& value_of);

}  // namespace rq
