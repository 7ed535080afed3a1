#include "sql/without_values.h"

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "base/letters.h"
#include "sql/connection.h"
#include "sql/short_reads.h"
#include "sql/tokens.h"

namespace rq::sql {
namespace {

constexpr std::size_t kCompiledMax = 4096;  // bytes of a text, without its literals, that the compiler is asked about
constexpr std::size_t kCompileBytes = 8U << 20U;  // of memory: the text may be that of a runaway compilation
constexpr std::size_t kNameMax = 130;             // a longer token in double quotes is taken for a value

enum class Kind : std::uint8_t {
  Word,
  Name,       // quoted, and shown
  Undecided,  // in double quotes; hidden unless it becomes a Name
  Value,      // the same, and hidden
  Other,
};
struct Lexeme {
  Kind kind = Kind::Other;
  bool spaced = false;  // white space precedes it
  std::string_view text;
};
using Tokens = std::span<Lexeme>;

// ---- tokens

bool is_digit(char c) { return c >= '0' && c <= '9'; }
bool is_control(char c) { return static_cast<unsigned char>(c) < 0x20; }

// Splits a text into tokens. Literals come as `?`; unlike next_token(), it hides whatever may be one.
class Lexer {
 public:
  explicit Lexer(std::string_view sql) : sql_(sql) {}

  std::optional<Lexeme> next() {
    const std::size_t last_end = at_;
    while ((at_ = skip_blank(sql_, at_)) < sql_.size() && is_control(sql_[at_])) ++at_;
    const bool spaced = at_ != last_end;
    if (at_ >= sql_.size()) return std::nullopt;
    const std::size_t begin = at_;
    const Kind kind = read();
    if (kind == Kind::Value) return Lexeme{Kind::Other, spaced, "?"};
    return Lexeme{kind, spaced, sql_.substr(begin, at_ - begin)};
  }

 private:
  char peek(std::size_t ahead = 0) const { return at_ + ahead < sql_.size() ? sql_[at_ + ahead] : '\0'; }

  Kind read_quoted(char open) {
    const std::size_t begin = at_;
    const bool is_closed = next_token(sql_, at_).text.end() != sql_.end();
    if (!is_closed || open == '\'') return Kind::Value;
    const std::string_view text = sql_.substr(begin, at_ - begin);
    // ARRAY['a'] of another dialect is a name for SQLite.
    if (open != '"') return text.find_first_of("'\"") == std::string_view::npos ? Kind::Name : Kind::Value;
    return text.size() <= kNameMax && std::ranges::none_of(text, is_control) ? Kind::Undecided : Kind::Value;
  }

  Kind read() {
    const char c = peek();
    if (c == '\'' || c == '"' || c == '`' || c == '[') return read_quoted(c);
    if ((c == 'x' || c == 'X') && peek(1) == '\'') {
      ++at_;
      return read_quoted('\'');
    }
    if (is_digit(c) || (c == '.' && is_digit(peek(1)))) {
      while (is_name(peek()) || peek() == '.' || ((peek() == '+' || peek() == '-') && (sql_[at_ - 1] | 0x20) == 'e'))
        ++at_;
      return Kind::Value;
    }
    ++at_;
    if (c == '?')
      while (is_digit(peek())) ++at_;
    if (is_name(c) || c == '@' || c == ':' || c == '#')
      while (is_name(peek())) ++at_;
    return is_name(c) && c != '$' ? Kind::Word : Kind::Other;
  }

  std::string_view sql_;
  std::size_t at_ = 0;
};

void append(std::string& out, bool spaced, std::string_view text) {
  if (spaced && !out.empty()) out += ' ';
  out += text;
}

std::string shortened(std::string text, std::size_t length_max) {
  std::ranges::replace_if(text, is_control, ' ');  // in names
  if (text.size() <= length_max) return text;
  while (length_max > 0 && (static_cast<unsigned char>(text[length_max]) & 0xc0U) == 0x80) --length_max;  // UTF-8
  text.resize(length_max);
  return text + "...";
}

// The result for a text without double quotes, which needs no list of tokens. Otherwise nullopt.
std::optional<std::string> plain_text(std::string_view sql, std::size_t length_max) {
  std::string out;
  for (Lexer lexer(sql); out.size() <= length_max;) {
    const std::optional<Lexeme> token = lexer.next();
    if (!token) break;
    if (token->kind == Kind::Undecided) return std::nullopt;
    append(out, token->spaced, token->text.substr(0, length_max + 1));
  }
  return shortened(std::move(out), length_max);
}

std::string text_of(Tokens tokens, std::size_t length_max) {
  std::string out;
  for (const Lexeme& token : tokens) {
    const bool hidden = token.kind == Kind::Undecided || token.kind == Kind::Value;
    append(out, token.spaced, hidden ? "?" : token.text.substr(0, length_max + 1));
  }
  return shortened(std::move(out), length_max);
}

// Calls `visit` with the tokens between semicolons.
template <class Visit>
void for_each_statement(Tokens tokens, const Visit& visit) {
  while (!tokens.empty()) {
    const auto size = static_cast<std::size_t>(std::ranges::find(tokens, ";", &Lexeme::text) - tokens.begin());
    visit(tokens.first(size));
    tokens = tokens.subspan(std::min(size + 1, tokens.size()));
  }
}

// ---- names by position

// An index before the first token wraps around, and matches nothing.
bool is_one_of(Tokens tokens, std::size_t i, std::initializer_list<std::string_view> texts) {
  return i < tokens.size() &&
         std::ranges::any_of(texts, [&](std::string_view text) { return equal_but_case(tokens[i].text, text); });
}

// SQLite's grammar allows no expression here.
bool is_place_of_name(Tokens tokens, std::size_t i) {
  if (is_one_of(tokens, i - 1, {"FROM"})) return !is_one_of(tokens, i - 2, {"DISTINCT"});
  return is_one_of(tokens, i + 1, {".", "("}) ||
         is_one_of(tokens, i - 1,
                   {".", "AS", "JOIN", "INTO", "UPDATE", "SET", "WITH", "RECURSIVE", "TABLE", "INDEX", "VIEW",
                    "TRIGGER", "COLUMN", "CONSTRAINT", "REFERENCES", "EXISTS", "TO"});
}

// The columns in `INTO t (a, b) VALUES` and `CREATE TABLE t (a TEXT, b)`, if such a list opens here.
void mark_columns(Tokens tokens, std::size_t open) {
  const std::size_t table = is_one_of(tokens, open - 2, {"."}) ? open - 3 : open - 1;
  const bool inserts = is_one_of(tokens, table - 1, {"INTO"}) && !is_one_of(tokens, table, {"VALUES"});
  const bool creates = is_one_of(tokens, table - 1, {"TABLE"}) ||
                       (is_one_of(tokens, table - 1, {"EXISTS"}) && is_one_of(tokens, table - 4, {"TABLE"}));
  if (!inserts && !creates) return;
  std::vector<Lexeme*> columns;
  std::size_t i = open + 1;
  for (int depth = 1; i < tokens.size() && depth > 0; ++i) {
    if (depth == 1 && tokens[i].kind == Kind::Undecided && is_one_of(tokens, i - 1, {"(", ","}))
      columns.push_back(&tokens[i]);
    depth += tokens[i].text == "(" ? 1 : tokens[i].text == ")" ? -1 : 0;
  }
  if (inserts && !is_one_of(tokens, i, {"VALUES", "SELECT", "WITH"})) return;  // the client forgot VALUES
  for (Lexeme* column : columns) column->kind = Kind::Name;
}

bool is_compiled(Tokens statement) {
  return is_one_of(statement, 0, {"SELECT", "VALUES", "WITH", "INSERT", "REPLACE", "UPDATE", "DELETE"});
}

void mark_names(Tokens statement) {
  // These take names as values, and the arguments of a virtual table have no grammar.
  bool opaque = false;
  for (std::size_t i = 0; i < statement.size(); ++i) {
    Lexeme& token = statement[i];
    opaque = opaque || is_one_of(statement, i, {"PRAGMA", "ATTACH", "DETACH", "VACUUM"}) ||
             (is_one_of(statement, i, {"USING"}) && !is_one_of(statement, i + 1, {"("}));
    if (!opaque && token.text == "(") mark_columns(statement, i);
    if (token.kind != Kind::Undecided) continue;
    if (!opaque && is_place_of_name(statement, i))
      token.kind = Kind::Name;
    else if (opaque || !is_compiled(statement))
      token.kind = Kind::Value;
  }
}

// Of a text that is too long for the compiler, nothing stays undecided.
std::vector<Lexeme> tokens_of(std::string_view sql, std::size_t length_max) {
  std::vector<Lexeme> tokens;
  std::size_t bytes = 0;
  for (Lexer lexer(sql); bytes <= std::max(kCompiledMax, length_max);) {
    const std::optional<Lexeme> token = lexer.next();
    if (!token) break;
    bytes += token->text.size() + (token->spaced ? 1 : 0);
    tokens.push_back(*token);
  }
  for_each_statement(tokens, mark_names);
  for (Lexeme& token : tokens)
    if (bytes > kCompiledMax && token.kind == Kind::Undecided) token.kind = Kind::Value;
  return tokens;
}

bool has_undecided(Tokens tokens) { return std::ranges::find(tokens, Kind::Undecided, &Lexeme::kind) != tokens.end(); }

// ---- names by the compiler

std::string name_of(const Lexeme& token) {
  std::string name;
  for (std::size_t i = 1; i + 1 < token.text.size(); i += token.text[i] == '"' ? 2U : 1U) name += token.text[i];
  return name;
}

// Decides the tokens of one statement. They are compiled in backticks, which SQLite never takes for a string, so it
// reports each value as a missing column. That the rest compiles is not enough: SQLite does not look at the names in an
// unused CTE or in `0 AND "x"`. A token must also be a column that the statement uses, or break it when it is renamed.
class Judge final : private Authorizer {
 public:
  Judge(Tokens statement, Connection& connection, const Clock& clock, SteadyTime deadline)
      : tokens_(statement), connection_(connection), clock_(clock), deadline_(deadline) {
    connection_.set_observer(this);
  }
  ~Judge() override { connection_.set_observer(nullptr); }
  Judge(const Judge&) = delete;
  Judge& operator=(const Judge&) = delete;

  void decide() {
    Verdict verdict = compile(nullptr);
    for (; verdict.missing != nullptr; verdict = compile(nullptr)) verdict.missing->kind = Kind::Value;
    if (!verdict.compiles) return;
    const std::set<std::string> used = columns_;
    for (Lexeme& token : tokens_) {
      if (token.kind != Kind::Undecided) continue;
      if (used.contains(lower_case(name_of(token))) || compile(&token).refused) token.kind = Kind::Name;
    }
  }

 private:
  struct Verdict {
    bool compiles = false, refused = false;  // neither: a limit was reached, or the database could not be read
    Lexeme* missing = nullptr;                // undecided, and no column has its name
  };

  int authorize(Connection& /*connection*/, int action, const char* /*table*/, const char* column,
                const char* /*schema*/, const char* trigger) override {
    if ((action == SQLITE_READ || action == SQLITE_UPDATE) && column != nullptr && trigger == nullptr)
      columns_.insert(lower_case(column));
    return SQLITE_OK;
  }

  Verdict compile(const Lexeme* renamed) {
    if (clock_.now() >= deadline_) return {};
    std::string text;
    std::vector<std::pair<std::size_t, Lexeme*>> offsets;
    for (Lexeme& token : tokens_) {
      if (token.kind != Kind::Undecided) {
        append(text, token.spaced, token.kind == Kind::Value ? " '' " : token.text);
        continue;
      }
      offsets.emplace_back(text.size() + 1, &token);
      text += &token == renamed ? " `renamed " : " `";
      for (const char c : name_of(token)) text.append(c == '`' ? 2 : 1, c);
      text += "` ";
    }
    columns_.clear();
    const ShortCompiles limit(kCompileBytes);
    const Result<Statement> compiled = connection_.prepare(text, Connection::Reuse::Fresh);
    if (ShortCompiles::exceeded()) return {};
    if (compiled) return {.compiles = true};
    Verdict verdict{.refused = compiled.error().code == Errc::Sql && connection_.last_code() == SQLITE_ERROR};
    const int at = sqlite3_error_offset(connection_.handle());
    for (const auto& [offset, token] : offsets)
      if (static_cast<int>(offset) == at && compiled.error().detail == "no such column: " + name_of(*token))
        verdict.missing = token;
    return verdict;
  }

  const Tokens tokens_;
  Connection& connection_;
  const Clock& clock_;
  const SteadyTime deadline_;
  std::set<std::string> columns_;  // that the statement compiled last reads or updates itself, in lower case
};

}  // namespace

std::string without_values(std::string_view sql, std::size_t length_max) {
  if (std::optional<std::string> plain = plain_text(sql, length_max)) return *std::move(plain);
  std::vector<Lexeme> tokens = tokens_of(sql, length_max);
  return text_of(tokens, length_max);
}

std::string without_values(std::string_view sql, std::size_t length_max, Connection& connection, const Clock& clock,
                           SteadyTime deadline) {
  std::vector<Lexeme> tokens = tokens_of(sql, length_max);
  for_each_statement(tokens, [&](Tokens statement) {
    if (has_undecided(statement)) Judge(statement, connection, clock, deadline).decide();
  });
  return text_of(tokens, length_max);
}

Shape shape_of(std::string_view sql, std::size_t length_max) {
  if (std::optional<std::string> plain = plain_text(sql, length_max)) return {*std::move(plain)};
  std::vector<Lexeme> tokens = tokens_of(sql, length_max);
  if (!has_undecided(tokens)) return {text_of(tokens, length_max)};
  Shape shape{.undecided = true};
  for (const Lexeme& token : tokens) append(shape.text, token.spaced, token.kind == Kind::Value ? "?" : token.text);
  return shape;
}

}  // namespace rq::sql
