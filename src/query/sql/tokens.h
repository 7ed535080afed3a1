// SQLite's tokenizer, as far as we need it: comments, strings, quoted names, variables and words. Numbers and operators
// may come in several tokens. Pure; any text is accepted.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/letters.h"

namespace rq::sql {

constexpr bool is_space(char c) { return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f'; }
constexpr bool is_blank(char c) { return is_space(c) || c == '\v'; }
constexpr bool is_name(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '$' ||
         static_cast<unsigned char>(c) >= 0x80;
}

struct Token {
  enum class Kind : std::uint8_t { End, Word, Quoted, Semicolon, Symbol } kind = Kind::End;
  std::string_view text;  // Quoted: without its quotes
};

// White space and comments at `at`.
inline std::size_t skip_blank(std::string_view sql, std::size_t at) {
  while (at < sql.size()) {
    // as SQLite has it: only after another
    if (is_space(sql[at]) || (sql[at] == '\v' && at > 0 && is_blank(sql[at - 1]))) {
      ++at;
    } else if (sql[at] != '\xef' && sql[at] != '-' && sql[at] != '/') {
      return at;                                           // the usual case, without the comparisons below
    } else if (sql.compare(at, 3, "\xef\xbb\xbf") == 0) {  // a byte order mark, anywhere
      at += 3;
    } else if (sql.compare(at, 2, "--") == 0) {
      at = std::min(sql.find('\n', at), sql.size());
    } else if (sql.compare(at, 2, "/*") == 0) {
      const std::size_t end = sql.find("*/", at + 2);
      at = end == std::string_view::npos ? sql.size() : end + 2;
    } else {
      break;
    }
  }
  return at;
}

// $name, $a::b, $name(anything but white space): one token, whatever is between the brackets.
inline std::size_t end_of_parameter(std::string_view sql, std::size_t at) {
  bool named = false;
  for (++at; at < sql.size(); ++at) {
    if (is_name(sql[at])) {
      named = true;
    } else if (sql[at] == '(' && named) {
      while (at < sql.size() && !is_blank(sql[at]) && sql[at] != ')') ++at;
      return std::min(at + 1, sql.size());
    } else if (sql.compare(at, 2, "::") == 0) {
      ++at;
    } else {
      break;
    }
  }
  return at;
}

// The token at or after `at`, which is moved to its end.
inline Token next_token(std::string_view sql, std::size_t& at) {
  at = skip_blank(sql, at);
  if (at >= sql.size()) return {};
  const std::size_t begin = at;
  const char c = sql[at];
  if (c == ';') return {Token::Kind::Semicolon, sql.substr(at++, 1)};
  if (c == '$' || c == '@' || c == ':' || c == '#') {
    at = end_of_parameter(sql, at);
    return {Token::Kind::Symbol, sql.substr(begin, at - begin)};
  }
  if (is_name(c)) {
    while (at < sql.size() && is_name(sql[at])) ++at;
    // x'..' is a literal.
    if (at - begin == 1 && lower_letter(c) == 'x' && at < sql.size() && sql[at] == '\'') {
      const std::size_t end = sql.find('\'', at + 1);
      at = end == std::string_view::npos ? sql.size() : end + 1;
      return {Token::Kind::Symbol, sql.substr(begin, at - begin)};
    }
    return {Token::Kind::Word, sql.substr(begin, at - begin)};
  }
  if (c == '\'' || c == '"' || c == '`' || c == '[') {
    const char close = c == '[' ? ']' : c;
    for (++at; at < sql.size(); ++at) {
      if (sql[at] != close) continue;
      if (close != ']' && at + 1 < sql.size() && sql[at + 1] == close) {
        ++at;
        continue;
      }
      ++at;
      return {Token::Kind::Quoted, sql.substr(begin + 1, at - begin - 2)};
    }
    return {Token::Kind::Quoted, sql.substr(begin + 1)};
  }
  ++at;
  return {Token::Kind::Symbol, sql.substr(begin, 1)};
}

// Walks over the tokens of the first statement of a text, which must outlive it. Not for CREATE TRIGGER: the first
// semicolon ends the statement.
class TokenCursor {
 public:
  explicit TokenCursor(std::string_view sql) : sql_(sql) {
    do read();
    while (token_.kind == Token::Kind::Semicolon);
  }

  bool at_end() const { return token_.kind == Token::Kind::End || token_.kind == Token::Kind::Semicolon; }
  std::string_view token() const { return sql_.substr(begin_, end_ - begin_); }  // as written
  std::size_t begin() const { return begin_; }
  std::size_t end() const { return end_; }
  void advance() {
    if (!at_end()) read();
  }

  // These advance only if the token is what they ask for.
  bool take(std::string_view keyword_or_symbol) {
    if (at_end() || !equal_but_case(token(), keyword_or_symbol)) return false;
    read();
    return true;
  }
  std::optional<std::string> take_name() {  // or a string; without its quotes
    if (token_.kind != Token::Kind::Word && token_.kind != Token::Kind::Quoted) return std::nullopt;
    const char quote = token_.kind == Token::Kind::Quoted && sql_[begin_] != '[' ? sql_[begin_] : '\0';
    std::string name;
    for (std::size_t i = 0; i < token_.text.size(); i += token_.text[i] == quote ? 2U : 1U) name += token_.text[i];
    read();
    return name;
  }
  std::optional<std::string> take_object_name() {  // [schema.]name; without the schema
    std::optional<std::string> name = take_name();
    return name && take(".") ? take_name() : name;
  }
  // One element of a list: up to the next comma or closing parenthesis that is not nested. Without comments around it.
  std::string_view take_element() {
    const std::size_t first = begin_;
    std::size_t last = begin_;
    for (int depth = 0; !at_end() && (depth > 0 || (token() != "," && token() != ")")); read()) {
      depth += token() == "(" ? 1 : token() == ")" ? -1 : 0;
      last = end_;
    }
    return sql_.substr(first, last - first);
  }

 private:
  void read() {
    begin_ = end_ = skip_blank(sql_, end_);
    token_ = begin_ < sql_.size() && sql_[begin_] == '\0' ? Token() : next_token(sql_, end_);
  }

  std::string_view sql_;
  Token token_;
  std::size_t begin_ = 0, end_ = 0;
};

}  // namespace rq::sql
