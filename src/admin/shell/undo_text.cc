#include "shell/undo_text.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <vector>

#include "base/letters.h"
#include "base/strings.h"
#include "shell/client.h"
#include "shell/render.h"
#include "text/moment.h"

namespace rq::shell {
namespace {

struct WriteOption {
  std::string_view name, parameter;
  bool has_value = true, only_of_undo = false;
};
constexpr auto kWriteOptions = std::to_array<WriteOption>({{"from", "from"},
                                                           {"since", "from"},
                                                           {"to", "to"},
                                                           {"until", "to"},
                                                           {"user", "user"},
                                                           {"table", "table"},
                                                           {"text", "text"},
                                                           {"limit", "limit"},
                                                           {"skip-tables", "skip_tables", true, true},
                                                           {"skip-conflicts", "skip_conflicts", false, true},
                                                           {"trust-keys", "trust_keys", false, true},
                                                           {"unproven", "unproven", false, true},
                                                           {"all", "all", false, true},
                                                           {"dry-run", "dry_run", false, true}});

// Removes the next word from `rest`. A value may be in quotes.
std::string_view take_word(std::string_view& rest, bool is_value) {
  rest = trimmed(rest);
  const bool quoted = is_value && (rest.starts_with('\'') || rest.starts_with('"'));
  const std::size_t end = std::min(quoted ? rest.find(rest[0], 1) : rest.find_first_of(" \t"), rest.size());
  const std::string_view word = rest.substr(0, end).substr(quoted ? 1 : 0);
  rest.remove_prefix(std::min(end + 1, rest.size()));
  return word;
}

// A time can have several words, and "15 minutes ago" must not become the log index 15 and a text.
std::string_view take_point(std::string_view& rest) {
  constexpr int kWordsMax = 5;
  const char* const begin = trimmed(rest).data();
  std::string_view point = take_word(rest, true), after = rest;
  for (int words = 1; words < kWordsMax && !take_word(after, false).empty(); ++words) {
    const std::string_view longer = trimmed(std::string_view(begin, after.data()));
    if (!text::parse_moment(lower_case(longer))) continue;
    point = longer;
    rest = after;
  }
  return point;
}

std::string target_with(std::string route, const std::map<std::string, std::string>& parameters,
                        std::initializer_list<const char*> names) {
  char separator = '?';
  for (const char* const name : names)
    if (const auto found = parameters.find(name); found != parameters.end())
      route += std::exchange(separator, '&') + found->first + '=' + query_escaped(found->second);
  return route;
}

// Values and names come from other users.
std::string on_terminal(std::string text) {
  std::ranges::replace_if(
      text, [](unsigned char byte) { return byte < ' ' || byte == 0x7f; }, ' ');
  for (std::size_t at = 0; (at = text.find('\xc2', at)) < text.size() - 1 && !text.empty(); ++at)
    if (static_cast<unsigned char>(text[at + 1]) < 0xa0) text.replace(at, 2, " ");
  return text;
}

std::uint64_t count_of(const Json& number) { return to_number<std::uint64_t>(number.text()).value_or(0); }

std::uint64_t changed_rows(const Json& table) {
  return count_of(table["inserted"]) + count_of(table["updated"]) + count_of(table["deleted"]);
}

std::string attention_text(const Json& report) {
  std::string text;
  for (const auto& [list, label] : {std::pair("conflicts", "conflict: "), std::pair("warnings", "warning: ")})
    for (const Json& table : report["tables"].elements()) {
      const std::string& name = table["name"].text();
      std::uint64_t rest = count_of(table[list]);
      for (const Json& row : report[list].elements()) {
        if (row["table"].text() != name) continue;
        text += label + on_terminal(name + " (" + row["row"].text() + "): " + row["reason"].text()) + "\n";
        --rest;
      }
      if (rest > 0) text += label + counted_text(rest, "more row") + " of " + on_terminal(name) + "\n";
    }
  return text;
}

std::string table_text(const Json& table) {
  std::string text;
  for (const char* const change : {"deleted", "updated", "inserted"}) {
    std::uint64_t rest = count_of(table[change]);
    if (rest == 0) continue;
    text += on_terminal(table["name"].text()) + ": " + counted_text(rest, "row") + " " + change + "\n";
    for (const Json& row : table["rows"].elements()) {
      if (row["change"].text() != change || rest == 0) continue;
      text += "  " + on_terminal(row["row"].text() + "  " + row["values"].text()) + "\n";
      --rest;
    }
    if (rest > 0) text += "  and " + std::to_string(rest) + " more\n";
  }
  return text;
}

}  // namespace

Result<WriteArguments> WriteArguments::parse(Command command, std::string_view argument) {
  WriteArguments out;
  std::vector<std::string_view> words;
  for (std::string_view rest = trimmed(argument, " \t\r\n;"); !rest.empty();) {
    const std::string_view word = take_word(rest, false), spelled = word.substr(0, word.find('='));
    const std::string_view name = spelled.substr(std::min(spelled.find_first_not_of('-'), spelled.size()));
    const auto* const option = std::ranges::find(kWriteOptions, name, &WriteOption::name);
    const bool is_known = option != kWriteOptions.end() && (command == Command::Undo || !option->only_of_undo);
    if (!word.starts_with('-') || !is_known) {
      if (word.starts_with('-') && !name.empty() && std::isalpha(static_cast<unsigned char>(name[0])) != 0)
        return fail(Errc::BadRequest, "unknown option '" + std::string(spelled) + "'; see .help " +
                                          (command == Command::Undo ? "undo" : "writes"));
      words.push_back(word);
      continue;
    }
    if (spelled != word) rest = std::string_view(word.data() + spelled.size() + 1, rest.data() + rest.size());
    const bool is_point = option->parameter == "from" || option->parameter == "to";
    const std::string_view value = is_point ? take_point(rest) : option->has_value ? take_word(rest, true) : "true";
    if (value.empty() || value.starts_with("--") || (spelled != word && !option->has_value))
      return fail(Errc::BadRequest,
                  std::string(spelled) + (option->has_value ? " requires a value" : " takes no value"));
    if (!out.parameters.emplace(option->parameter, value).second)
      return fail(Errc::BadRequest, std::string(spelled) + " is given twice");
  }
  out.all = out.parameters.erase("all") != 0;
  out.dry_run = out.parameters.erase("dry_run") != 0;
  const auto is_id = [](std::string_view word) { return word.find_first_not_of("0123456789.") == std::string::npos; };
  if (command == Command::Undo && !words.empty() && is_id(words[0])) {
    if (words.size() > 1)
      return fail(Errc::BadRequest, "give one ID, or a range such as 8812..8850; to filter a range, use --text");
    if (out.parameters.contains("from") || out.parameters.contains("to"))
      return fail(Errc::BadRequest, "an ID cannot be combined with --from or --to");
    out.parameters["id"] = words[0];
  } else if (!words.empty() && !out.parameters.emplace("text", joined(words, " ")).second) {
    return fail(Errc::BadRequest, "the text is given twice; put all of it in quotes after --text");
  }
  if (out.all && !out.has_filter() && !out.parameters.contains("id"))
    return fail(Errc::BadRequest, "--all requires a text, --table or --user; to undo everything, use .rewind");
  return out;
}

bool WriteArguments::has_filter() const {
  return parameters.contains("text") || parameters.contains("table") || parameters.contains("user");
}

std::string WriteArguments::list_target() const {
  return target_with("db/history/writes", parameters, {"from", "to", "user", "table", "text", "limit"});
}

std::string WriteArguments::undo_target(bool previews) const {
  std::map<std::string, std::string> with_limit = parameters;
  with_limit.emplace("limit", "10");
  return target_with(
      previews ? "db/history/undo/preview" : "db/history/undo", with_limit,
      {"id", "user", "table", "text", "limit", "skip_tables", "skip_conflicts", "trust_keys", "unproven"});
}

std::string writes_text(const Json& response) {
  std::vector<std::array<std::string, 4>> rows{{"ID", "Time", "User", "Statement"}};
  for (const Json& write : response["writes"].elements()) {
    std::vector<std::string> lines;
    for (const Json& statement : write["statements"].elements()) lines.push_back(statement.text());
    if (const std::uint64_t more = count_of(write["omitted_statements"]))
      lines.push_back("(and " + counted_text(more, "more statement") + ")");
    if (write["stopped"].truth()) lines.emplace_back("(it was stopped)");
    if (const std::uint64_t similar = count_of(write["similar"]))
      lines.push_back("(the last of " + std::to_string(similar + 1) + " that differ only in values)");
    rows.push_back({write["id"].text(), write["time"].text(), on_terminal(write["user"].text()), lines.at(0)});
    for (std::size_t i = 1; i < lines.size(); ++i) rows.push_back({"", "", "", lines[i]});
  }
  std::array<std::size_t, 3> widths{};
  for (const auto& row : rows)
    for (std::size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], display_width(row[i]));
  std::string text;
  for (const auto& row : rows) {
    for (std::size_t i = 0; i < widths.size(); ++i)
      text += row[i] + std::string(widths[i] + 2 - display_width(row[i]), ' ');
    text += row[3] + "\n";
  }
  if (const std::uint64_t kinds = count_of(response["omitted_kinds"]))
    text += "Not shown: " + counted_text(kinds, "other kind") + " of write. Narrow the search, or raise --limit.\n";
  return text;
}

std::string no_writes_text(const Json& response, const WriteArguments& arguments) {
  const bool has_period = arguments.parameters.contains("from") || arguments.parameters.contains("to");
  const std::string period = has_period ? "in that period" : "in the last hour";
  const std::uint64_t searched = count_of(response["searched"]);
  return (searched == 0 || !arguments.has_filter()
              ? "There is no write " + period
              : "No write matches, of " + std::to_string(searched) + " " + period) +
         (has_period ? "." : ". To search further back, add an option such as --from -24h.");
}

std::string preview_text(const Json& preview) {
  std::string text = writes_text(preview);
  if (count_of(preview["matches"]) > 1 || count_of(preview["kept"]) > 0)
    text += "To undo: " + counted_text(count_of(preview["matches"]), "write") + ". All other writes are kept.\n";
  text += "\n";
  for (const Json& table : preview["tables"].elements()) text += table_text(table);
  for (const Json& change : preview["other_changes"].elements())
    text += "The write " + on_terminal(change.text()) + ".\n";
  text += attention_text(preview);
  for (const Json& note : preview["notes"].elements()) text += "note: " + on_terminal(note.text()) + "\n";
  return text;
}

std::string undone_text(const Json& result, const Json& preview) {
  std::uint64_t rows = 0;
  for (const Json& table : result["tables"].elements()) rows += changed_rows(table) - count_of(table["conflicts"]);
  std::string text = attention_text(result);
  text = text == attention_text(preview) ? "" : "Since the preview, these have changed:\n" + text;
  for (const Json& row : result["skipped"].elements()) text += "skipped: " + on_terminal(row.text()) + "\n";
  return text + "Undid " + counted_text(count_of(result["matches"]), "write") +
         (rows == 0 || !result["skipped"].elements().empty() ? "" : " (" + counted_text(rows, "row") + ")") +
         " at log index " + result["raft_index"].text() + ".\n";
}

}  // namespace rq::shell
