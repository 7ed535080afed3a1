#include "shell/backfill.h"

#include <algorithm>
#include <vector>

#include "base/strings.h"
#include "session/script.h"
#include "shell/statement.h"
#include "sql/tokens.h"

namespace rq::shell {
namespace {

std::unexpected<Error> backfill_usage(const std::string& problem) {
  return fail(Errc::BadRequest,
              problem +
                  "\nusage: .backfill [--from KEY] [--to KEY] [--rows N] [--unchecked] TABLE STATEMENT\n"
                  "example: .backfill t UPDATE t SET n = 0 WHERE rowid BETWEEN :first AND :last");
}

Result<> take_backfill_options(std::string_view& rest, BackfillArguments& arguments) {
  const auto take_word = [&rest] {
    const std::string_view word = rest.substr(0, rest.find_first_of(" \t\r\n="));
    rest = trimmed(rest.substr(std::min(word.size() + 1, rest.size())));
    return std::string(word);
  };
  for (rest = trimmed(rest); rest.starts_with('-');) {
    const std::string option = take_word();
    if (option == "--unchecked") {
      arguments.unchecked = true;
      continue;
    }
    if (option != "--from" && option != "--to" && option != "--rows") return backfill_usage("unknown option " + option);
    const std::optional<std::int64_t> value = to_number<std::int64_t>(take_word());
    if (!value) return backfill_usage(option + " needs an integer");
    if (option == "--rows" && *value < 1) return backfill_usage("--rows must be at least 1");
    if (option == "--rows")
      arguments.rows = value;
    else
      (option == "--from" ? arguments.from : arguments.to) = *value;
  }
  return {};
}

// Leaves the statement in `rest`.
Result<> take_table_and_options(std::string_view& rest, BackfillArguments& arguments) {
  RQ_CHECK(take_backfill_options(rest, arguments));
  sql::TokenCursor tokens(rest);
  rest.remove_prefix(tokens.end());
  arguments.table = tokens.take_name().value_or("");
  // A comment may precede a statement that begins on a later line.
  for (rest = trimmed(rest); rest.starts_with("-- ");)
    rest = trimmed(rest.substr(std::min(rest.find('\n'), rest.size())));
  return take_backfill_options(rest, arguments);
}

// An option after the statement would be a comment, and a resumed run would start again at the first row.
bool has_option_as_comment(std::string_view statement) {
  for (std::size_t at = 0; at < statement.size(); sql::next_token(statement, at)) {
    const std::string_view gap = statement.substr(at, sql::skip_blank(statement, at) - at);
    for (std::size_t dashes = gap.find("--"); dashes != std::string_view::npos; dashes = gap.find("--", dashes + 2)) {
      const std::string_view line = gap.substr(dashes, gap.find('\n', dashes) - dashes);
      const bool follows_code = gap.find('\n') > dashes;
      if (follows_code ? line.size() > 2 && sql::is_name(line[2])
                       : is_wrapped_option(line, "--from --to --rows --unchecked"))
        return true;
    }
  }
  return false;
}

Result<> check_batch_condition(const BackfillArguments& arguments) {
  bool has_range = false, has_table = false, in_where = false;
  int depth = 0;
  for (sql::TokenCursor tokens(arguments.statement); !tokens.at_end();) {
    if (tokens.take("returning")) return backfill_usage("the statement cannot have RETURNING");
    if (depth == 0 && in_where && tokens.take("or"))
      return backfill_usage("put the conditions with OR in parentheses, or every batch would change their rows");
    if (tokens.take("between")) {
      has_range |= tokens.take(":first") && tokens.take("and") && tokens.take(":last");
    } else if (tokens.take("(")) {
      ++depth;
    } else if (tokens.take(")")) {
      --depth;
    } else if (depth == 0 && tokens.take("where")) {
      in_where = true;
    } else if (const std::optional<std::string> name = tokens.take_name()) {
      has_table |= equal_but_case(*name, arguments.table);
    } else {
      tokens.advance();
    }
  }
  std::vector<std::string> variables = sql::variables_of(arguments.statement);
  std::ranges::sort(variables);
  if (!has_range || variables != std::vector<std::string>{":first", ":last"})
    return backfill_usage("the statement must contain 'rowid BETWEEN :first AND :last', and no other parameter");
  if (!has_table) return backfill_usage("the statement does not use the table " + arguments.table);
  return {};
}

}  // namespace

Result<BackfillArguments> parse_backfill(std::string_view argument) {
  BackfillArguments arguments;
  RQ_CHECK(take_table_and_options(argument, arguments));
  arguments.statement = argument;

  using sql::Verb;
  const std::vector<session::Statement> statements = session::split(argument);
  const bool one_write = statements.size() == 1 && statements.front().kind == session::Kind::Write;
  const Verb verb = one_write ? statements.front().facts.verb : Verb::Other;
  if (verb != Verb::Update && verb != Verb::Delete && verb != Verb::Insert && verb != Verb::Replace &&
      verb != Verb::With)
    return backfill_usage("expected a table, and one UPDATE, DELETE or INSERT without quotes around it");
  if (has_option_as_comment(argument))
    return backfill_usage("put options before the statement, and a space after the -- of a comment");
  RQ_CHECK(check_batch_condition(arguments));
  return arguments;
}

std::optional<std::string_view> backfill_statement(std::string_view text) {
  constexpr std::string_view kCommand = ".backfill";
  text = trimmed(text);
  if (!equal_but_case(text.substr(0, text.find_first_of(" \t\r\n")), kCommand)) return std::nullopt;
  text.remove_prefix(kCommand.size());
  BackfillArguments arguments;
  if (!take_table_and_options(text, arguments) || arguments.table.empty()) return std::nullopt;
  return text;
}

void BatchSize::adjust(std::chrono::nanoseconds elapsed) {
  constexpr std::chrono::nanoseconds kTarget = std::chrono::milliseconds(50);
  // The maximum bounds the pause when rows that match follow a long run of rows that do not.
  constexpr std::int64_t kRowsMin = 16, kRowsMax = 20'000;
  fastest_ = std::min(fastest_, elapsed);
  const std::chrono::nanoseconds work = std::clamp(elapsed - fastest_, kTarget / 2, kTarget * 8);
  rows_ = std::clamp<std::int64_t>(rows_ * kTarget / work, kRowsMin, kRowsMax);
}

}  // namespace rq::shell
