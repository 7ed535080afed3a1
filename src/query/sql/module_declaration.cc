#include "sql/module_declaration.h"

#include "base/letters.h"
#include "sql/tokens.h"

namespace rq::sql {
namespace {

// FTS5 accepts any prefix of an option's name, and tries them in this order (fts5ConfigParseSpecial).
std::string full_fts5_option(const std::string& prefix) {
  for (const std::string_view name : {"prefix", "tokenize", "content", "contentless_delete", "contentless_unindexed",
                                      "content_rowid", "columnsize", "locale", "detail", "tokendata"})
    if (name.starts_with(prefix)) return std::string(name);
  return prefix;
}

}  // namespace

ModuleDeclaration parse_module_declaration(std::string_view sql) {
  TokenCursor cursor(sql);
  while (!cursor.at_end() && !cursor.take("using")) cursor.advance();
  ModuleDeclaration out{.module = lower_case(cursor.take_name().value_or(""))};
  if (out.module == "fts3") return out;  // it takes content=x for a column
  while (cursor.take("(") || cursor.take(",")) {
    TokenCursor argument(cursor.take_element());
    const std::string name = lower_case(argument.take_name().value_or(""));
    if (argument.take("="))
      out.options[out.module == "fts5" ? full_fts5_option(name) : name] = argument.take_name().value_or("");
  }
  return out;
}

}  // namespace rq::sql
