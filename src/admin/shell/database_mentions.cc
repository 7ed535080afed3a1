#include "shell/database_mentions.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/database_name.h"
#include "base/letters.h"
#include "shell/statement.h"
#include "sql/statement_facts.h"

namespace rq::shell {
namespace {

void add_mention(std::string_view text, std::vector<std::string>& names) {
  std::string name = lower_case(text);
  for (const std::string_view suffix : {".db", ".sqlite", ".sqlite3"})
    if (name.ends_with(suffix)) name.resize(name.size() - suffix.size());
  std::ranges::replace(name, '_', '-');
  if (is_database_name(name)) names.push_back(std::move(name));
}

}  // namespace

std::vector<std::string> databases_mentioned(std::string_view word) {
  std::vector<std::string> names;
  std::string_view path = word.substr(0, word.find_first_of("?#"));
  if (const std::size_t host = path.find("//"); host != std::string_view::npos)
    path.remove_prefix(std::min(path.find('/', host + 2), path.size()));
  path = path.substr(0, path.find_last_not_of('/') + 1);
  add_mention(path.substr(path.rfind('/') + 1), names);
  while (!word.empty()) {
    const std::string_view pair = word.substr(0, word.find_first_of("?&; "));
    word.remove_prefix(std::min(pair.size() + 1, word.size()));
    const std::size_t equals = pair.find('=');
    if (equals != std::string_view::npos && sql::is_among(pair.substr(0, equals), {"database", "db", "dbname"}))
      add_mention(pair.substr(equals + 1), names);
  }
  return names;
}

bool selects_database(std::string_view statement) {
  Tokenizer tokenizer(statement);
  const std::optional<Token> first = tokenizer.next();
  if (!first) return false;
  if (sql::is_among(first->text, {"use", "connect"})) return true;
  if (first->text != "." && first->text != "\\") return false;
  const std::optional<Token> command = tokenizer.next();
  if (!command || !tokenizer.next()) return false;
  return first->text == "." ? sql::is_among(command->text, {"use", "open", "connect", "database", "db"})
                            : sql::is_among(command->text, {"c", "connect", "u"});
}

}  // namespace rq::shell
