#include "shell/statement.h"

#include <algorithm>
#include <array>
#include <utility>

#include "shell/backfill.h"
#include "sql/parser.h"
#include "sql/tokens.h"

namespace rq::shell {
namespace {

template <std::size_t N>
bool one_of(std::string_view word, const std::array<std::string_view, N>& words) {
  return std::any_of(words.begin(), words.end(), [word](std::string_view w) { return equal_but_case(word, w); });
}

// The token that begins at sql[at], which is no blank and begins no comment. Unlike sql::next_token(), it keeps the
// quotes, joins the parts of a number, and splits parameters and blobs.
Token token_at(std::string_view sql, std::size_t at) {
  const char c = sql[at];
  std::size_t end = at;
  if (c == '\'' || c == '"' || c == '`' || c == '[') {
    const bool closed = sql::next_token(sql, end).text.end() != sql.end();
    return {c == '\'' ? Token::Kind::String : Token::Kind::Quoted, sql.substr(at, end - at), at, closed};
  }
  if (!sql::is_name(c)) return {Token::Kind::Punctuation, sql.substr(at, 1), at, true};
  const bool is_number = c >= '0' && c <= '9';
  while (end < sql.size() && (sql::is_name(sql[end]) || (is_number && sql[end] == '.'))) ++end;
  return {is_number ? Token::Kind::Number : Token::Kind::Word, sql.substr(at, end - at), at, true};
}

// Follows the tokens of one statement and knows whether a semicolon ends it: within CREATE TRIGGER only the one behind
// END.
class StatementState {
 public:
  // True when this token is the semicolon that ends the statement.
  bool add(const Token& token) {
    if (token.kind == Token::Kind::Punctuation && token.text == ";") {
      if (!trigger_ || !in_body_ || after_end_) return true;
      after_semicolon_ = true;
      return false;
    }
    if (words_ < 4 && token.kind == Token::Kind::Word) {
      if (words_ == 0) create_ = equal_but_case(token.text, "CREATE");
      if (create_ && words_ > 0 && equal_but_case(token.text, "TRIGGER")) trigger_ = true;
    }
    if (trigger_ && token.kind == Token::Kind::Word && equal_but_case(token.text, "BEGIN")) in_body_ = true;
    after_end_ = trigger_ && after_semicolon_ && token.kind == Token::Kind::Word && equal_but_case(token.text, "END");
    after_semicolon_ = false;
    ++words_;
    return false;
  }
  bool open_trigger() const { return trigger_ && !after_end_; }

 private:
  int words_ = 0;
  bool create_ = false, trigger_ = false, in_body_ = false, after_semicolon_ = false, after_end_ = false;
};

}  // namespace

std::optional<Token> Tokenizer::next() {
  if (at_ == sql_.size()) return std::nullopt;
  const std::size_t from = std::exchange(at_, sql::skip_blank(sql_, at_));
  if (at_ < sql_.size()) {
    const Token token = token_at(sql_, at_);
    at_ += token.text.size();
    return token;
  }
  const std::string longer = std::string(sql_.substr(from)) + "\n;";  // only an open comment includes the next line
  open_comment_ = sql::skip_blank(longer, 0) == longer.size();
  return std::nullopt;
}

Tokens tokenize(std::string_view sql) {
  Tokens tokens;
  Tokenizer tokenizer(sql);
  while (const auto token = tokenizer.next()) tokens.list.push_back(*token);
  tokens.open_comment = tokenizer.open_comment();
  return tokens;
}

bool begins_statement(std::string_view line) {
  static constexpr std::array<std::string_view, 25> kStarters{
      "SELECT",  "INSERT",  "UPDATE",  "DELETE", "CREATE", "DROP", "ALTER",    "WITH",      "VALUES",
      "REPLACE", "PRAGMA",  "EXPLAIN", "BEGIN",  "COMMIT", "END",  "ROLLBACK", "SAVEPOINT", "RELEASE",
      "ANALYZE", "REINDEX", "VACUUM",  "ATTACH", "DETACH", "EXIT", "QUIT"};
  const std::string_view text = trimmed(line);
  if (text.starts_with('.') || text.starts_with('\\')) return true;
  const Tokens tokens = tokenize(text.substr(0, 200));
  const std::size_t words = tokens.list.size() - (!tokens.list.empty() && tokens.list.back().text == ";" ? 1 : 0);
  if (words == 2 && equal_but_case(tokens.list.front().text, "USE")) return true;  // alone it can be a column's name
  return !tokens.list.empty() && one_of(tokens.list.front().text, kStarters);
}

bool is_blank_sql(std::string_view sql) {
  Tokenizer tokenizer(sql);
  while (const auto token = tokenizer.next())
    if (token->text != ";") return false;
  return true;
}

bool ends_with_semicolon(std::string_view sql) {
  bool semicolon = false;
  Tokenizer tokenizer(backfill_statement(sql).value_or(sql));
  while (const auto token = tokenizer.next()) semicolon = token->text == ";";
  return semicolon;
}

std::string on_one_line(std::string_view sql) {
  const std::string_view statement = backfill_statement(sql).value_or(sql);
  if (statement.empty()) return std::string(sql);
  std::string line(sql.begin(), statement.begin());
  if (line.find('\n') != std::string::npos && line.find("-- ") == std::string::npos)
    std::ranges::replace(line, '\n', ' ');
  std::size_t end = 0;
  Tokenizer tokenizer(statement);
  while (const auto token = tokenizer.next()) {
    const std::string_view gap = statement.substr(end, token->offset - end);
    line.append(gap.find('\n') == std::string_view::npos ? gap : end == 0 ? "" : " ").append(token->text);
    end = token->offset + token->text.size();
  }
  const std::string_view rest = statement.substr(end);
  return line.append(rest.substr(0, rest.find('\n')));
}

bool continues(std::string_view statement, std::string_view following) {
  static constexpr std::array<std::string_view, 3> kConditions{"WHERE", "AND", "OR"};
  const std::optional<Token> first = Tokenizer(following).next();
  if (!first || first->text == ";" || begins_statement(following.substr(first->offset))) return false;
  // A mistake in a condition must not run the statement without it.
  if (one_of(first->text, kConditions)) return true;
  const std::string joined = std::string(statement) + "\n" + std::string(following);
  return is_incomplete(joined) || !rq::sql::syntax_error(joined);
}

bool is_wrapped_option(std::string_view line, std::string_view options) {
  std::vector<std::string_view> words;
  for (line = trimmed(line); !line.empty(); line = trimmed(line.substr(words.back().size())))
    words.push_back(line.substr(0, line.find_first_of(" \t")));
  if (words.empty() || !words[0].starts_with("--")) return false;
  const std::string name(words[0].substr(0, words[0].find_first_of("=;")));
  std::string known = " --dry-run " + std::string(options) + " ";
  std::ranges::replace_if(known, [](char c) { return c == '[' || c == ']'; }, ' ');
  // Of the words after the first, each is an option or the value of one. Otherwise it is a sentence.
  const auto neither = [](std::string_view a, std::string_view b) {
    return !a.starts_with("--") && !b.starts_with("--");
  };
  return known.find(" " + name + " ") != std::string::npos && std::ranges::adjacent_find(words, neither) == words.end();
}

bool is_incomplete(std::string_view sql) {
  if (const std::optional<std::string_view> statement = backfill_statement(sql)) {
    if (statement->empty()) return true;
    sql = *statement;
  }
  const Tokens tokens = tokenize(sql);
  if (tokens.open_comment) return true;
  StatementState state;
  bool ended = true;
  for (const Token& token : tokens.list) {
    if (!token.closed) return true;
    ended = state.add(token);
    if (ended) state = {};
  }
  if (tokens.list.empty() || ended) return false;
  if (state.open_trigger()) return true;
  return rq::sql::wants_more(sql);
}

void LineCollector::settle() {
  StatementState state;
  const std::size_t from = settled_;
  Tokenizer tokenizer(std::string_view(text_).substr(from));
  while (const auto token = tokenizer.next()) {
    if (!token->closed) break;
    if (!state.add(*token)) continue;
    settled_ = from + token->offset + 1;
    state = {};
  }
  blank_ = true;
}

bool LineCollector::add(std::string_view line, const std::string* next, std::string_view end) {
  using In = text::SqlScanner::In;
  if (text_.empty()) {
    if (is_blank_sql(line) && !tokenize(line).open_comment) return false;
  } else {
    text_ += scanner_.in() == In::Quotes ? end_ : "\n";
    scanner_.add('\n');
  }
  bool semicolon = false;
  for (const char c : line) {
    semicolon = semicolon || (c == ';' && scanner_.in() == In::Code);
    scanner_.add(c);
  }
  text_ += line;
  end_ = end;
  if (next == nullptr) return true;
  if (semicolon) settle();
  if (scanner_.in() == In::Quotes || scanner_.in() == In::BlockComment) return false;
  const std::string_view open = std::string_view(text_).substr(settled_);
  blank_ = blank_ && is_blank_sql(open);
  if (blank_) {
    if (settled_ > 0) return true;
    *this = {};  // a comment of its own
    return false;
  }
  return begins_statement(*next) && !is_incomplete(open);
}

std::string LineCollector::take() {
  const std::string text(trimmed(text_));
  *this = {};
  return text;
}

}  // namespace rq::shell
