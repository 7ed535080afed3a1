#include "sql/statement_facts.h"

#include <engine.h>

#include <algorithm>
#include <array>
#include <unordered_set>

#include "base/letters.h"
#include "sql/tokens.h"
#include "sql/tuning.h"

namespace rq::sql {
static_assert(kQueriesMax == RQ_WITH_MAX);
namespace {

struct VerbName {
  std::string_view name;
  Verb verb;
};
constexpr std::array kVerbs = {
    VerbName{"select", Verb::Select},     VerbName{"insert", Verb::Insert},       VerbName{"update", Verb::Update},
    VerbName{"delete", Verb::Delete},     VerbName{"replace", Verb::Replace},     VerbName{"with", Verb::With},
    VerbName{"values", Verb::Values},     VerbName{"create", Verb::Create},       VerbName{"drop", Verb::Drop},
    VerbName{"alter", Verb::Alter},       VerbName{"analyze", Verb::Analyze},     VerbName{"reindex", Verb::Reindex},
    VerbName{"begin", Verb::Begin},       VerbName{"commit", Verb::Commit},       VerbName{"end", Verb::Commit},
    VerbName{"rollback", Verb::Rollback}, VerbName{"savepoint", Verb::Savepoint}, VerbName{"release", Verb::Release},
    VerbName{"vacuum", Verb::Vacuum},     VerbName{"pragma", Verb::Pragma},       VerbName{"attach", Verb::Attach},
    VerbName{"detach", Verb::Detach}};

Verb verb_of(std::string_view word) {
  for (const VerbName& entry : kVerbs)
    if (same_name(word, entry.name)) return entry.verb;
  return Verb::Other;
}

// Between AS and its bracket.
bool begins_query(std::string_view word) { return same_name(word, "not") || same_name(word, "materialized"); }

void read_pragma(std::string_view sql, std::size_t at, StatementFacts& facts) {
  const auto name = [&](Token& token) {
    token = next_token(sql, at);
    return token.kind == Token::Kind::Word || token.kind == Token::Kind::Quoted;
  };
  Token token;
  if (!name(token)) return;
  facts.pragma_name = token.text;
  std::size_t ahead = at;
  Token after = next_token(sql, ahead);
  if (after.text == "." && after.kind == Token::Kind::Symbol) {
    at = ahead;
    if (!name(token)) return;
    facts.pragma_schema = facts.pragma_name;
    facts.pragma_name = token.text;
    ahead = at;
    after = next_token(sql, ahead);
  }
  if (after.kind != Token::Kind::Symbol || (after.text != "=" && after.text != "(")) return;
  facts.pragma_form = after.text == "=" ? PragmaForm::Assign : PragmaForm::Call;
  const Token value = next_token(sql, ahead);
  if (value.kind != Token::Kind::Semicolon) facts.pragma_value = value.text;
}

// Behind CREATE: TEMP, and whether it is a trigger, whose body holds semicolons.
bool begins_trigger(std::string_view sql, std::size_t at, bool& temporary) {
  Token token = next_token(sql, at);
  if (same_name(token.text, "temp") || same_name(token.text, "temporary")) {
    temporary = true;
    token = next_token(sql, at);
  }
  return token.kind == Token::Kind::Word && same_name(token.text, "trigger");
}

constexpr std::array<std::string_view, 26> kReadWithArgument = {
    "table_info",      "table_xinfo",      "table_list",        "index_info",      "index_xinfo",
    "index_list",      "foreign_key_list", "foreign_key_check", "integrity_check", "quick_check",
    "database_list",   "collation_list",   "function_list",     "module_list",     "pragma_list",
    "compile_options", "freelist_count",   "page_count",        "data_version",    "stats",
    "encoding",        "table_ddl",        "index_ddl",         "lock_status",     "legacy_alter_table_info",
    "schema_info"};
constexpr std::array<std::string_view, 4> kAction = {"optimize", "incremental_vacuum", "shrink_memory",
                                                     "wal_checkpoint"};

}  // namespace

bool same_name(std::string_view name, std::string_view lower_case) {
  if (name.size() != lower_case.size()) return false;
  for (std::size_t i = 0; i < name.size(); ++i)
    if (lower_letter(name[i]) != lower_case[i]) return false;
  return true;
}

bool is_over(std::string_view sql) {
  for (std::size_t at = skip_blank(sql, 0);; at = skip_blank(sql, at + 1)) {
    if (at >= sql.size() || sql[at] == '\0') return true;
    if (sql[at] != ';') return false;
  }
}

bool ends_transaction(std::string_view sql, std::string_view savepoint) {
  StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    if (facts.explain) continue;
    if (facts.verb == Verb::Commit) return true;
    if (facts.verb != Verb::Rollback && facts.verb != Verb::Release) continue;
    // ROLLBACK [TRANSACTION] [TO [SAVEPOINT] name], RELEASE [SAVEPOINT] name
    bool to = false;
    std::string_view last;
    std::size_t at = 0;
    for (Token token = next_token(facts.text, at); token.kind != Token::Kind::End; token = next_token(facts.text, at)) {
      to = to || (token.kind == Token::Kind::Word && same_name(token.text, "to"));
      last = token.text;
    }
    if (facts.verb == Verb::Rollback && !to) return true;
    if (facts.verb == Verb::Release && !savepoint.empty() && equal_but_case(last, savepoint)) return true;
  }
  return false;
}

std::optional<Begin> begin_of(std::string_view sql) {
  std::size_t at = 0;
  if (const Token first = next_token(sql, at); first.kind != Token::Kind::Word || !same_name(first.text, "begin"))
    return std::nullopt;
  Begin begin = Begin::Deferred;
  Token token = next_token(sql, at);
  const auto is = [&token](std::string_view word) {
    return token.kind == Token::Kind::Word && same_name(token.text, word);
  };
  const bool kind = is("deferred") || is("immediate") || is("exclusive") || is("readonly") || is("concurrent");
  if (is("immediate")) begin = Begin::Immediate;
  if (is("exclusive")) begin = Begin::Exclusive;
  if (is("readonly")) begin = Begin::ReadOnly;
  if (is("concurrent")) begin = Begin::Concurrent;
  if (is("read")) {
    token = next_token(sql, at);
    if (!is("committed")) return std::nullopt;
    begin = Begin::ReadCommitted;
  }
  if (kind || begin == Begin::ReadCommitted) token = next_token(sql, at);
  if (is("transaction")) {
    token = next_token(sql, at);
    if (is("readonly")) begin = Begin::ReadOnly;
    // As the transaction's name, which SQLite ignores: for clients whose own parser refuses BEGIN CONCURRENT.
    if (is("concurrent") && begin == Begin::Deferred) begin = Begin::Concurrent;
    if (token.kind == Token::Kind::Word || token.kind == Token::Kind::Quoted) token = next_token(sql, at);  // its name
  }
  while (token.kind == Token::Kind::Semicolon) token = next_token(sql, at);
  return token.kind == Token::Kind::End ? std::optional(begin) : std::nullopt;
}

void erase_transaction_modes(std::string& sql) {
  StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    const std::optional<Begin> begin = facts.verb == Verb::Begin ? begin_of(facts.text) : std::nullopt;
    if (begin != Begin::Concurrent && begin != Begin::ReadCommitted) continue;
    std::size_t at = 0;
    next_token(facts.text, at);
    for (int words = begin == Begin::Concurrent ? 1 : 2; words > 0; --words) {
      const std::string_view word = next_token(facts.text, at).text;
      if (!same_name(word, "transaction")) std::fill_n(sql.begin() + (word.data() - sql.data()), word.size(), ' ');
    }
  }
}

std::optional<StatementFacts> leading_concurrent_pragma(std::string_view sql) {
  std::size_t at = 0;
  if (!same_name(next_token(sql, at).text, "pragma")) return std::nullopt;
  StatementFacts facts;
  const bool found = StatementScanner(sql).next(facts) && same_name(facts.pragma_name, kConcurrentPragma);
  return found ? std::optional(facts) : std::nullopt;
}

std::optional<Control> control_of(std::string_view sql) {
  std::size_t at = 0;
  const Verb verb = verb_of(next_token(sql, at).text);
  Token token = next_token(sql, at);
  const auto is = [&token](std::string_view word) {
    return token.kind == Token::Kind::Word && same_name(token.text, word);
  };
  const auto skip = [&](std::string_view word) { return is(word) && (token = next_token(sql, at), true); };
  const auto is_identifier = [&] { return token.kind == Token::Kind::Word || token.kind == Token::Kind::Quoted; };
  bool named = verb == Verb::Savepoint || verb == Verb::Release;
  if (verb == Verb::Commit || verb == Verb::Rollback) {
    if (skip("transaction") && is_identifier() && !is("to")) token = next_token(sql, at);
    named = verb == Verb::Rollback && skip("to");
  } else if (!named) {
    return std::nullopt;
  }
  Control control;
  if (named) {
    if (verb != Verb::Savepoint) skip("savepoint");
    if (!is_identifier()) return std::nullopt;
    const char quote = token.kind == Token::Kind::Quoted ? *(token.text.data() - 1) : '[';
    std::string& name = control.savepoint.emplace();
    for (std::size_t i = 0; i < token.text.size(); i += quote != '[' && token.text[i] == quote ? 2u : 1u)
      name += token.text[i];
    token = next_token(sql, at);
  }
  return token.kind == Token::Kind::End ? std::optional(std::move(control)) : std::nullopt;
}

Verb verb_after_with(std::string_view sql) {
  std::size_t at = 0;
  int depth = 0;
  bool closed = false;  // by the token before, at depth 0
  for (Token token = next_token(sql, at); token.kind != Token::Kind::End; token = next_token(sql, at)) {
    if (closed && token.kind == Token::Kind::Word && !same_name(token.text, "as")) return verb_of(token.text);
    const bool symbol = token.kind == Token::Kind::Symbol;
    if (symbol && token.text == "(") ++depth;
    closed = symbol && token.text == ")" && --depth == 0;
  }
  return Verb::Other;
}

std::optional<std::string_view> pragma_argument(std::string_view sql) {
  std::size_t at = 0;
  const auto is = [](const Token& token, std::string_view symbol) {
    return token.kind == Token::Kind::Symbol && token.text == symbol;
  };
  next_token(sql, at);  // PRAGMA
  next_token(sql, at);
  Token token = next_token(sql, at);
  if (is(token, ".")) {
    next_token(sql, at);
    token = next_token(sql, at);
  }
  const bool brackets = is(token, "(");
  if (!brackets && !is(token, "=")) return std::nullopt;
  const std::size_t begin = skip_blank(sql, at);
  token = next_token(sql, at);
  const bool sign = is(token, "-") || is(token, "+");
  if (sign) token = next_token(sql, at);
  const bool digit = token.kind == Token::Kind::Word && token.text[0] >= '0' && token.text[0] <= '9';
  const bool closed = token.kind == Token::Kind::Quoted && token.text.end() != sql.end();
  if (digit ? token.text.find_first_not_of("0123456789") != std::string_view::npos && !token.text.starts_with("0x")
            : sign || (token.kind != Token::Kind::Word && !closed))
    return std::nullopt;
  const std::string_view argument = sql.substr(begin, at - begin);
  if (brackets && !is(next_token(sql, at), ")")) return std::nullopt;
  return next_token(sql, at).kind == Token::Kind::End ? std::optional(argument) : std::nullopt;
}

std::vector<std::string> variables_of(std::string_view sql) {
  constexpr std::size_t kPlacesMax = 32766;  // SQLITE_MAX_VARIABLE_NUMBER
  std::vector<std::string> out;
  std::unordered_set<std::string_view> names;
  std::size_t at = 0;
  for (Token token = next_token(sql, at); token.kind != Token::Kind::End; token = next_token(sql, at)) {
    if (token.kind != Token::Kind::Symbol) continue;
    if (token.text == "?") {
      const std::size_t begin = at;
      std::size_t place = 0;
      for (; at < sql.size() && sql[at] >= '0' && sql[at] <= '9' && place <= kPlacesMax; ++at)
        place = place * 10 + static_cast<std::size_t>(sql[at] - '0');
      if (at == begin) {
        out.emplace_back("?");
      } else if (place > 0 && place <= kPlacesMax) {
        if (out.size() < place) out.resize(place);
        if (out[place - 1].empty()) out[place - 1] = "?" + std::to_string(place);
      }
    } else if (token.text.size() > 1 && std::string_view(":@$#").find(token.text[0]) != std::string_view::npos &&
               names.insert(token.text).second) {
      out.emplace_back(token.text);
    }
  }
  return out;
}

bool calls_mathematics(std::string_view sql) {
  static constexpr std::array<std::string_view, 20> kFunctions = {
      "acos", "acosh", "asin",  "asinh", "atan", "atan2", "atanh", "cos",  "cosh", "exp",
      "ln",   "log",   "log10", "log2",  "pow",  "power", "sin",   "sinh", "tan",  "tanh"};
  std::size_t at = 0;
  bool table = false;  // CREATE TABLE log(...) calls nothing
  for (Token token = next_token(sql, at), next; token.kind != Token::Kind::End; token = next) {
    next = next_token(sql, at);
    const bool named = token.kind == Token::Kind::Word || token.kind == Token::Kind::Quoted;
    if (named && !table && next.kind == Token::Kind::Symbol && next.text == "(" && is_among(token.text, kFunctions))
      return true;
    table = same_name(token.text, "table") || same_name(token.text, "exists");
  }
  return false;
}

StatementScanner::StatementScanner(std::string_view sql) : rest_(sql.substr(0, sql.find('\0'))) {}

bool StatementScanner::next(StatementFacts& facts) {
  while (true) {
    facts = {};
    std::size_t at = 0;
    const std::size_t begin = skip_blank(rest_, 0);
    std::size_t cursor = begin;
    Token token = next_token(rest_, cursor);
    if (token.kind == Token::Kind::End) {
      rest_ = {};
      const bool only = first_ && !found_;
      first_ = false;
      return only;  // nothing at all was there
    }
    if (token.kind == Token::Kind::Semicolon) {
      rest_.remove_prefix(cursor);
      continue;
    }
    found_ = true;
    first_ = false;
    if (same_name(token.text, "explain")) {
      facts.explain = true;
      token = next_token(rest_, cursor);
      if (same_name(token.text, "query")) {
        next_token(rest_, cursor);  // PLAN
        token = next_token(rest_, cursor);
      }
    }
    facts.verb = token.kind == Token::Kind::Word ? verb_of(token.text) : Verb::Other;
    bool trigger = false;
    if (facts.verb == Verb::Pragma) read_pragma(rest_, cursor, facts);
    if (facts.verb == Verb::Create) trigger = begins_trigger(rest_, cursor, facts.temporary);
    // To the final semicolon; a trigger's body ends with "; END".
    bool after_semicolon = false, after_as = false;
    at = cursor;
    std::size_t end = rest_.size();
    std::size_t next = rest_.size();
    if (token.kind == Token::Kind::Semicolon) {
      end = cursor - 1;
      next = cursor;
    } else if (rest_.size() > kQueriesMax || rest_.find(';', cursor) != std::string_view::npos) {
      bool may_end = !trigger;
      for (token = next_token(rest_, at); token.kind != Token::Kind::End; token = next_token(rest_, at)) {
        if (after_as && token.text == "(" && token.kind == Token::Kind::Symbol) ++facts.queries;
        if (token.kind == Token::Kind::Word)
          after_as = same_name(token.text, "as") || (after_as && begins_query(token.text));
        else
          after_as = false;
        if (token.kind == Token::Kind::Semicolon) {
          if (may_end) {
            end = at - 1;
            next = at;
            break;
          }
          after_semicolon = true;
          continue;
        }
        if (trigger) may_end = after_semicolon && token.kind == Token::Kind::Word && same_name(token.text, "end");
        after_semicolon = false;
      }
    }
    facts.text = rest_.substr(begin, end - begin);
    rest_.remove_prefix(next);
    return true;
  }
}

std::uint32_t pragma_fact(std::string_view name, PragmaForm form) {
  if (same_name(name, "wal_checkpoint")) return kPragmaDisallowed;
  const bool guarded = same_name(name, "journal_mode") || same_name(name, "synchronous") ||
                       same_name(name, "query_only") || same_name(name, "wal_autocheckpoint");
  if (guarded && form != PragmaForm::Read) return kPragmaDisallowed;
  if (form != PragmaForm::Read && tuning_answer(name, {})) return kPragmaRead;  // nothing but its answer comes of it
  if (is_among(name, kAction)) return kPragmaSetting;
  if (form == PragmaForm::Read || is_among(name, kReadWithArgument)) return kPragmaRead;
  if (same_name(name, kConcurrentPragma)) return kPragmaRead;  // SQLite ignores it
  if (same_name(name, "user_version") || same_name(name, "application_id")) return kPragmaData;
  return kPragmaSetting;
}

std::uint32_t examine(std::string_view sql, bool loaded) {
  std::uint32_t bits = 0;
  int count = 0;
  bool tunes = false;  // by a PRAGMA that is disallowed where it stands alone
  StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    ++count;
    if (facts.queries > kQueriesMax) bits |= kTooManyQueries;
    if (facts.explain) {
      bits |= kExplain;
      // many act when they are compiled
      if (facts.verb == Verb::Pragma) bits |= pragma_fact(facts.pragma_name, facts.pragma_form) & kPragmaSetting;
      continue;
    }
    switch (facts.verb) {
      case Verb::Empty:
        bits |= kEmpty;
        break;
      case Verb::Begin:
      case Verb::Commit:
      case Verb::Rollback:
      case Verb::Savepoint:
      case Verb::Release:
        bits |= kTransactionControl;
        break;
      case Verb::Vacuum:
        bits |= kVacuum;
        break;
      case Verb::Pragma: {
        const std::uint32_t fact = pragma_fact(facts.pragma_name, facts.pragma_form);
        if (fact == kPragmaDisallowed && tuning_answer(facts.pragma_name, {}))
          tunes = true;
        else
          bits |= fact;
        break;
      }
      case Verb::Attach:
      case Verb::Detach:
        bits |= kAttach;
        break;
      case Verb::Create:
        bits |= kSchema | (facts.temporary ? kTemporary : 0u);
        break;
      case Verb::Drop:
      case Verb::Alter:
      case Verb::Analyze:
      case Verb::Reindex:
        bits |= kSchema;
        break;
      case Verb::Select:
      case Verb::Values:
      case Verb::With:
      case Verb::Insert:
      case Verb::Replace:
      case Verb::Update:
      case Verb::Delete:
      case Verb::Other:
        break;
    }
  }
  if (count > 1) bits |= kMany;
  if (tunes) bits |= count > 1 || loaded ? kPragmaRead : kPragmaDisallowed;
  return bits;
}

std::uint32_t examine(const pb::Request& request) {
  std::uint32_t bits = 0;
  std::optional<std::string_view> previous;
  for (const pb::Statement& statement : request.statements())
    if (!statement.has_setting() && std::exchange(previous, statement.sql()) != statement.sql())
      bits |= examine(statement.sql(), request.load());
  return bits;
}

}  // namespace rq::sql
