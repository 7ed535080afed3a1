#include "app/rqlited/history/write_text.h"

#include <algorithm>

#include "session/script.h"

namespace rq::app {
namespace {

constexpr std::size_t kShortRequestBytes = 4096, kExcerptsMax = 5, kContextBytes = 120;

// The beginning of the line, and the surroundings of its first match.
std::string excerpt(const std::string& line, const RE2& pattern) {
  const auto boundary = [&line](std::size_t at) {  // between UTF-8 characters
    while (at < line.size() && (static_cast<unsigned char>(line[at]) & 0xc0U) == 0x80U) ++at;
    return std::min(at, line.size());
  };
  re2::StringPiece match;
  const bool found = pattern.Match(line, 0, line.size(), RE2::UNANCHORED, &match, 1);
  const std::size_t at = found ? static_cast<std::size_t>(match.data() - line.data()) : 0;
  const std::size_t begin = at > 2 * kContextBytes ? boundary(at - kContextBytes) : 0;
  const std::size_t end = boundary(at + (2 * kContextBytes));
  return (begin > 0 ? line.substr(0, boundary(kContextBytes)) + " ... " : "") + line.substr(begin, end - begin) +
         (end < line.size() ? " ..." : "");
}

}  // namespace

bool sql_matches(std::string_view sql, const RE2& pattern) {
  if (RE2::PartialMatch({sql.data(), sql.size()}, pattern)) return true;
  static const RE2 kWhiteSpace(R"(\s{2,}|[\t\n\r\f])");
  std::string spaced(sql);
  return RE2::GlobalReplace(&spaced, kWhiteSpace, " ") > 0 && RE2::PartialMatch(spaced, pattern);
}

std::vector<std::string> full_lines(const history::Write& write) {
  std::vector<std::string> lines;
  for (const pb::Statement& statement : write.request.statements()) lines.push_back(history::to_text(statement));
  return lines;
}

std::vector<std::string> brief_lines(const history::Write& write, const RE2& pattern) {
  std::size_t bytes = 0, count = 0, matches = 0;
  for (const pb::Statement& statement : write.request.statements()) bytes += statement.ByteSizeLong();
  if (bytes <= kShortRequestBytes) return full_lines(write);
  std::vector<std::string> lines;
  const auto consider = [&](std::string_view sql, const std::string& line) {
    ++count;
    if (!sql_matches(sql, pattern) && !RE2::PartialMatch(line, pattern)) return;
    if (++matches <= kExcerptsMax) lines.push_back(excerpt(line, pattern));
  };
  for (const pb::Statement& statement : write.request.statements()) {
    if (!statement.parameters().empty() || !statement.packed_parameters().empty()) {
      consider(statement.sql(), history::to_text(statement));
      continue;
    }
    for (const session::Statement& part : session::split(statement.sql()))
      consider(part.facts.text, history::printable(part.facts.text));
  }
  lines.push_back("-- abridged: " + std::to_string(count) + (count == 1 ? " statement" : " statements") +
                  (pattern.pattern().empty() ? "" : ", " + std::to_string(matches) + " matching") +
                  "; `history log -full` prints everything");
  return lines;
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
