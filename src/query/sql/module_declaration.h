// The module and options of a CREATE VIRTUAL TABLE statement. Pure; any text is accepted.
#pragma once

#include <map>
#include <string>
#include <string_view>

namespace rq::sql {

struct ModuleDeclaration {
  std::string module;                          // in lower case
  std::map<std::string, std::string> options;  // the arguments of the form name=value, by their full name in lower case
};

ModuleDeclaration parse_module_declaration(std::string_view sql);

}  // namespace rq::sql
