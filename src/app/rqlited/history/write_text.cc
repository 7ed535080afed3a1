#include "app/rqlited/history/write_text.h"

#include <algorithm>
#include <array>

#include "base/strings.h"
#include "command/packed_parameters.h"
#include "session/script.h"

namespace rq::app {
namespace {

constexpr std::size_t kShortRequestBytes = 4096, kExcerptsMax = 5, kContextBytes = 120;

// The beginning of the line, and the surroundings of its first match or of all.
std::string excerpt(const std::string& line, const RE2& pattern, Matches shown) {
  const auto boundary = [&line](std::size_t at) {  // between UTF-8 characters
    while (at < line.size() && (static_cast<unsigned char>(line[at]) & 0xc0U) == 0x80U) ++at;
    return std::min(at, line.size());
  };
  std::size_t end = boundary(kContextBytes);  // of what `text` has
  std::string text = line.substr(0, end);
  re2::StringPiece match;
  for (std::size_t from = 0;
       from < line.size() && pattern.Match(line, from, line.size(), RE2::UNANCHORED, &match, 1);) {
    const auto at = static_cast<std::size_t>(match.data() - line.data());
    const std::size_t begin = at > end + kContextBytes ? boundary(at - kContextBytes) : end;
    const std::size_t until = boundary(at + (shown == Matches::All ? match.size() : 0) + (2 * kContextBytes));
    if (until > end) text.append(begin > end ? " ... " : "").append(line, begin, until - begin);
    end = std::max(end, until);
    if (shown == Matches::First) break;
    from = boundary(at + std::max<std::size_t>(match.size(), 1));
  }
  return end < line.size() ? text + " ..." : text;
}

}  // namespace

bool sql_matches(std::string_view sql, const RE2& pattern) {
  if (RE2::PartialMatch({sql.data(), sql.size()}, pattern)) return true;
  static const RE2 kWhiteSpace(R"(\s{2,}|[\t\n\r\f])");
  std::string spaced(sql);
  return RE2::GlobalReplace(&spaced, kWhiteSpace, " ") > 0 && RE2::PartialMatch(spaced, pattern);
}

bool request_matches(const pb::Request& request, const RE2& pattern) {
  return std::ranges::any_of(request.statements(), [&](const pb::Statement& one) {
    return sql_matches(one.sql(), pattern) || RE2::PartialMatch(history::to_text(one), pattern);
  });
}

std::vector<std::string> full_lines(const history::Write& write) {
  std::vector<std::string> lines;
  for (const pb::Statement& statement : write.request.statements()) lines.push_back(history::to_text(statement));
  return lines;
}

std::vector<std::string> brief_lines(const history::Write& write, const RE2& pattern, Matches shown) {
  std::size_t bytes = 0, count = 0, matches = 0;
  for (const pb::Statement& statement : write.request.statements()) bytes += statement.ByteSizeLong();
  if (bytes <= kShortRequestBytes) return full_lines(write);
  std::vector<std::string> lines;
  bool omits = false;
  const auto consider = [&](std::string_view sql, const std::string& line) {
    ++count;
    const std::size_t before = lines.size();
    const bool is_match = sql_matches(sql, pattern) || RE2::PartialMatch(line, pattern);
    if (is_match && (++matches <= kExcerptsMax || shown == Matches::All))
      lines.push_back(shown == Matches::All && line.size() <= kShortRequestBytes ? line
                                                                                 : excerpt(line, pattern, shown));
    omits = omits || lines.size() == before || lines.back() != line;
  };
  for (const pb::Statement& statement : write.request.statements()) {
    if (command::has_parameters(statement)) {
      consider(statement.sql(), history::to_text(statement));
      continue;
    }
    for (const session::Statement& part : session::split(statement.sql()))
      consider(part.facts.text, history::printable(part.facts.text));
  }
  if (!omits || matches == 0) return full_lines(write);  // the latter: the match spans statements
  lines.push_back("-- abridged: " + std::to_string(count) + (count == 1 ? " statement" : " statements") +
                  (pattern.pattern().empty() ? "" : ", " + std::to_string(matches) + " matching") +
                  "; `history log -full` prints everything");
  return lines;
}

std::string list_text(const history::WriteList& list) {
  std::vector<std::string> lines;
  for (const history::ListedWrite& write : list.listed()) {
    const std::string comments = (write.user.empty() ? "" : "  -- by " + history::printable(write.user)) +
                                 (write.similar == 0 ? "" : "  -- and " + std::to_string(write.similar) + " similar");
    for (const std::string& line : write.lines)
      lines.push_back(joined(std::array{write.id.text(), history::time_text(write.time_ms), line + comments}, "  "));
  }
  return joined(lines, "\n");
}

std::string author_comment(const pb::Author& author) {
  if (author.user().empty()) return {};
  return history::printable("  -- by " + author.user() +
                            (author.token_id().empty() ? "" : " (token " + author.token_id() + ")"));
}

std::string comments_on(const std::vector<history::Write>& writes, std::size_t which) {
  std::string text = writes[which].stopped ? "  -- the request was stopped" : "";
  if (writes.size() > 1) text += "  -- request " + std::to_string(which + 1) + " of " + std::to_string(writes.size());
  return text + author_comment(writes[which].request.author());
}

}  // namespace rq::app
