#include "history/write_filter.h"

#include <re2/re2.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "base/letters.h"
#include "base/strings.h"
#include "history/requests.h"
#include "sql/changed_tables.h"
#include "sql/statement_facts.h"

namespace rq::history {
namespace {

std::optional<WriteId> parse_write_id(std::string_view text) {
  const std::size_t dot = text.find('.');
  const std::uint64_t index = to_number<std::uint64_t>(text.substr(0, dot)).value_or(0);
  const bool has_request = dot != std::string_view::npos;
  const std::uint64_t request = has_request ? to_number<std::uint64_t>(text.substr(dot + 1)).value_or(0) : 0;
  if (index == 0 || (has_request && request == 0)) return std::nullopt;
  return WriteId{Index{index}, request};
}

// A driver may send 10.50 as a REAL, and TRUE as 1.
std::string spellings_of(std::string word) {
  if (word == "true" || word == "false") return word + (word == "true" ? "|1" : "|0");
  if (word.find('.') == std::string::npos) return word;
  word.erase(word.find_last_not_of('0') + 1);
  return word.ends_with('.') ? word.substr(0, word.size() - 1) : RE2::QuoteMeta(word) + "0*";
}

std::set<std::string> words_of(std::string_view statement) {
  static const RE2 kControl(R"((?i)\s*(begin|commit|end|rollback)(\s+(deferred|immediate|exclusive|transaction))*\s*)");
  static const RE2 kPlaceholder(R"(%s\b|%\(\w+\)s|[?$]\d+|\B[:@$]\pL\w*)"), kWord(R"((\d+\.\d+\b|[\pL\pM\pN]+))");
  std::string text = lower_case(statement);
  if (RE2::FullMatch(text, kControl)) return {};
  RE2::GlobalReplace(&text, kPlaceholder, " ");
  std::set<std::string> words;
  std::string word;
  for (re2::StringPiece rest(text); RE2::FindAndConsume(&rest, kWord, &word);) words.insert(word);
  return words;
}

}  // namespace

std::string WriteId::text() const {
  return std::to_string(index.value) + (request == 0 ? "" : "." + std::to_string(request));
}

Result<WriteRange> WriteRange::parse(std::string_view text) {
  const std::size_t dots = text.find("..");
  const std::optional<WriteId> first = parse_write_id(trimmed(text.substr(0, dots)));
  const std::optional<WriteId> last = dots == std::string_view::npos ? first
                                                                     : parse_write_id(trimmed(text.substr(dots + 2)));
  if (!first || !last)
    return fail(Errc::BadRequest, "the ID of a write looks like 8812 or 8812.3, and a range like 8812.3..8850");
  const WriteRange range{*first, *last};
  if (!range.contains({first->index, std::max<std::uint64_t>(first->request, 1)}))
    return fail(Errc::BadRequest, "a range begins with its earlier write: " + last->text() + ".." + first->text());
  return range;
}

bool WriteRange::contains(const WriteId& id) const {
  const auto position = std::pair(id.index, std::max<std::uint64_t>(id.request, 1));
  return position >= std::pair(first.index, first.request) &&
         position <= std::pair(last.index, last.request == 0 ? UINT64_MAX : last.request);
}

std::vector<std::string> tables_of(std::string_view sql) {
  std::vector<std::string> tables;
  sql::StatementScanner scanner(sql);
  for (sql::StatementFacts facts; scanner.next(facts);) {
    std::optional<std::string> table = sql::target_of(facts);
    if (table && std::ranges::find(tables, *table) == tables.end()) tables.push_back(*std::move(table));
  }
  return tables;
}

bool is_table_of_undo(std::string_view name) { return name.starts_with("rq_undo_"); }

bool is_undo(const pb::Request& request) {
  return std::ranges::any_of(request.statements(), [](const pb::Statement& one) {
    return one.sql().find("temp.rq_undo_") != std::string::npos &&
           std::ranges::any_of(tables_of(one.sql()), is_table_of_undo);
  });
}

Result<WriteFilter> WriteFilter::make(Options options) {
  WriteFilter filter;
  std::size_t count = 0;
  for (std::string_view rest = options.text; !rest.empty();) {
    const std::string_view statement = take_until(rest, ';');
    Words words;
    for (const std::string& word : words_of(statement)) {
      if (++count > kWordsMax) return fail(Errc::BadRequest, "the text has more than 500 words; search for a part");
      // to_text() escapes line breaks.
      const std::string pattern = R"((?i)(^|[^\pL\pM\pN]|\\n)()" + spellings_of(word) + R"()($|[^\pL\pM\pN]))";
      words.push_back(std::make_shared<const RE2>(pattern, RE2::Quiet));
    }
    if (!words.empty()) filter.statements_.push_back(std::move(words));
  }
  if (count == 0 && !options.text.empty())
    return fail(Errc::BadRequest, "the text has no word or number to search for");
  filter.options_ = std::move(options);
  return filter;
}

bool WriteFilter::has_words(const pb::Statement& statement, const Words& words) {
  const std::string text = to_text(statement);
  return std::ranges::all_of(words, [&text](const auto& word) { return RE2::PartialMatch(text, *word); });
}

bool WriteFilter::has_table(const pb::Statement& statement) const {
  return std::ranges::any_of(tables_of(statement.sql()),
                             [this](const std::string& table) { return equal_but_case(table, options_.table); });
}

bool WriteFilter::selects(const pb::Request& request) const {
  const auto& all = request.statements();
  if (!options_.user.empty() && options_.user != request.author().user()) return false;
  if (!options_.table.empty() && std::ranges::none_of(all, [this](const auto& one) { return has_table(one); }))
    return false;
  const auto is_found = [&all](const Words& words) {
    return std::ranges::any_of(all, [&words](const pb::Statement& one) { return has_words(one, words); });
  };
  return statements_.empty() || (std::ranges::all_of(statements_, is_found) && !is_undo(request));
}

bool WriteFilter::points_to(const pb::Statement& statement) const {
  if (statements_.empty()) return !options_.table.empty() && has_table(statement);
  return std::ranges::any_of(statements_, [&](const Words& words) { return has_words(statement, words); });
}

}  // namespace rq::history
