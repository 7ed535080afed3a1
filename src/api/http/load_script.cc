#include "http/load_script.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json_reader.h"
#include "base/letters.h"
#include "command/render.h"
#include "session/dump_filter.h"
#include "session/script.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"
#include "sql/tuning.h"

namespace rq::http {
namespace {

using session::Kind;
using sql::StatementFacts;
using sql::Verb;

std::size_t offset_of(std::string_view part, std::string_view sql) {
  return static_cast<std::size_t>(part.data() - sql.data());
}

// ---- Dumps of other tools

// Returns whether the line numbers still hold.
Result<bool> adapt_dump(std::string& sql) {
  session::DumpFilter filter;
  std::string adapted;
  std::size_t copied = 0;
  bool same_lines = true;
  sql::StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    RQ_TRY(const session::DumpFilter::Step step, filter.next(facts));
    if (step.before.empty() && !step.skip) continue;
    if (adapted.empty()) adapted.reserve(sql.size() + step.before.size());
    const std::size_t begin = offset_of(facts.text, sql);
    adapted.append(sql, copied, begin - copied).append(step.before);
    if (step.skip) adapted.append(static_cast<std::size_t>(std::ranges::count(facts.text, '\n')), '\n');
    copied = begin + (step.skip ? facts.text.size() : 0);
    same_lines = same_lines && step.before.find('\n') == std::string::npos;
  }
  RQ_CHECK(filter.finish());
  if (copied != 0 || !adapted.empty()) sql = std::move(adapted.append(sql, copied));
  return same_lines;
}

// ---- Scripts that defer foreign keys

bool assigns(const StatementFacts& facts, std::string_view pragma) {
  return facts.verb == Verb::Pragma && !facts.explain && facts.pragma_form != sql::PragmaForm::Read &&
         sql::same_name(facts.pragma_name, pragma);
}

bool defers(const StatementFacts& facts) {
  return assigns(facts, "defer_foreign_keys") && sql::pragma_truth(facts.pragma_value);
}

// Whether the script defers foreign keys before its first other statement, and can run in a transaction.
bool needs_transaction(std::string_view sql) {
  bool deferred = false;
  bool switched = false;  // a transaction would ignore PRAGMA foreign_keys, which matters unless it comes last
  sql::StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    deferred = deferred || defers(facts);
    switched = switched || assigns(facts, "foreign_keys");
    if (facts.verb == Verb::Pragma) continue;
    const Kind kind = session::classify(facts).kind;
    if (!deferred || switched || facts.verb == Verb::Vacuum || (kind != Kind::Read && kind != Kind::Write))
      return false;
  }
  return deferred;
}

// Switching the deferral off makes SQLite forget the violations so far, so they would be committed.
void keep_deferring(std::string& sql) {
  sql::StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    if (!assigns(facts, "defer_foreign_keys") || defers(facts)) continue;
    const auto begin = sql.begin() + static_cast<std::ptrdiff_t>(offset_of(facts.text, sql));
    std::replace_if(
        begin, begin + std::ssize(facts.text), [](char c) { return c != '\n'; }, ' ');
  }
}

struct TableDefinition {
  std::string name;  // in lower case, like those of the parents
  std::vector<std::string> parents;
};

// Only for CREATE TABLE with a column list, which does not depend on the statements before it.
std::optional<TableDefinition> table_definition(std::string_view statement) {
  sql::TokenCursor tokens(statement);
  if (!tokens.take("create") || !tokens.take("table")) return std::nullopt;
  if (tokens.take("if") && !(tokens.take("not") && tokens.take("exists"))) return std::nullopt;
  const std::optional<std::string> name = tokens.take_object_name();
  if (!name || !tokens.take("(")) return std::nullopt;
  TableDefinition table{.name = lower_case(*name), .parents = {}};
  while (!tokens.at_end()) {
    if (!tokens.take("references"))
      tokens.advance();
    else if (const std::optional<std::string> parent = tokens.take_name())
      table.parents.push_back(lower_case(*parent));
  }
  return table;
}

// The table of CREATE UNIQUE INDEX, in lower case. Empty: another statement.
std::string uniquely_indexed_table(std::string_view statement) {
  sql::TokenCursor tokens(statement);
  if (!tokens.take("create") || !tokens.take("unique")) return {};
  while (!tokens.at_end() && !tokens.take("on")) tokens.advance();
  return lower_case(tokens.take_name().value_or(""));
}

// Whether a dump has such statements after its first row. None of them runs the action of a foreign key.
bool only_adds(const StatementFacts& facts) {
  sql::TokenCursor tokens(facts.text);
  if (facts.verb == Verb::Drop) return tokens.take("drop") && !tokens.take("table");
  if (facts.verb == Verb::Delete)
    return tokens.take("delete") && tokens.take("from") && tokens.take_name() == "sqlite_sequence";
  if (facts.verb == Verb::Insert)
    return tokens.take("insert") && (!tokens.take("or") || tokens.take("ignore")) && tokens.take("into");
  return facts.verb == Verb::Create || facts.verb == Verb::Analyze || facts.verb == Verb::Pragma;
}

// Most tools assume SQLite's default, under which foreign keys are not enforced, and write the tables in any order. If
// the script begins with such a transaction, and a row precedes what its foreign keys need: the offset of the first
// row.
std::optional<std::size_t> first_early_row(std::string_view sql) {
  std::map<std::string, std::vector<std::string>> parents;
  std::set<std::string> needed;  // by the rows so far
  std::optional<std::size_t> first_row;
  bool begun = false, early = false;
  sql::StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts) && facts.verb != Verb::Commit;) {
    if (assigns(facts, "defer_foreign_keys") || (!begun && assigns(facts, "foreign_keys"))) return std::nullopt;
    if (!begun && facts.verb != Verb::Pragma && facts.verb != Verb::Begin) return std::nullopt;
    begun = begun || facts.verb == Verb::Begin;
    if (const std::string table = session::inserted_table(facts); !table.empty()) {
      if (!first_row) first_row = offset_of(facts.text, sql);
      early = early || needed.contains(table);
      if (const auto node = parents.extract(table)) needed.insert(node.mapped().begin(), node.mapped().end());
    } else if (std::optional<TableDefinition> definition = table_definition(facts.text)) {
      early = early || needed.contains(definition->name);
      parents[definition->name] = std::move(definition->parents);
    } else {
      early = early || needed.contains(uniquely_indexed_table(facts.text));
    }
    if (first_row && !only_adds(facts)) return std::nullopt;
  }
  return early ? first_row : std::nullopt;
}

// Whether the statement drops an index, view or trigger that the next one creates again, as DB Browser for SQLite does.
bool is_replaced_next(const StatementFacts& facts, sql::StatementScanner rest) {
  sql::TokenCursor drop(facts.text);
  StatementFacts next;
  if (!drop.take("drop") || drop.take("table") || !rest.next(next)) return false;
  sql::TokenCursor create(next.text);
  if (!create.take("create")) return false;
  create.take("unique");
  if (!create.take(drop.token())) return false;
  drop.advance();
  return drop.take("if") && drop.take("exists") && drop.take_name() == create.take_name();
}

// A statement, and the offset in the script to move it to.
struct Move {
  std::string_view statement;
  std::size_t to = 0;
};

// Deferred or not, SQLite rejects an INSERT whose parent table or its unique index does not exist, and D1 exports each
// table with its rows. So these are created before the first INSERT that may need them. Nothing moves across ALTER or
// DROP, which may be what makes its name available.
std::vector<Move> late_parents(std::string_view sql) {
  std::vector<Move> moves;
  std::set<std::string> referenced;
  std::set<std::string> needed;                     // referenced before an INSERT
  std::map<std::string, std::string_view> unmoved;  // tables that are created after the first INSERT
  constexpr std::size_t kNone = std::string_view::npos;
  std::size_t first_insert = kNone;
  bool rows_changed = false;  // so they may not have been unique before
  std::string_view drop;      // the previous statement, if it belongs to this one
  sql::StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    const std::string_view own_drop = std::exchange(drop, is_replaced_next(facts, scanner) ? facts.text : "");
    if (!drop.empty()) continue;
    rows_changed = rows_changed || (first_insert != kNone && !only_adds(facts) && facts.verb != Verb::Drop);
    if (facts.verb == Verb::Drop || facts.verb == Verb::Alter) {
      first_insert = kNone;
      unmoved.clear();
    } else if (facts.verb == Verb::Insert || facts.verb == Verb::Replace) {
      if (first_insert == kNone) first_insert = offset_of(facts.text, sql);
      needed.merge(referenced);
      referenced.clear();
    } else if (const std::optional<TableDefinition> table = table_definition(facts.text)) {
      if (first_insert != kNone && needed.contains(table->name)) moves.push_back({facts.text, first_insert});
      if (first_insert != kNone && !needed.contains(table->name)) unmoved.emplace(table->name, facts.text);
      referenced.insert(table->parents.begin(), table->parents.end());
    } else if (const std::string parent = uniquely_indexed_table(facts.text);
               first_insert != kNone && !rows_changed && needed.contains(parent)) {
      if (const auto node = unmoved.extract(parent)) moves.push_back({node.mapped(), first_insert});
      if (!own_drop.empty()) moves.push_back({own_drop, first_insert});
      moves.push_back({facts.text, first_insert});
    }
  }
  std::ranges::sort(moves, {}, [](const Move& move) { return move.statement.data(); });
  return moves;
}

std::string reordered(std::string_view sql, const std::vector<Move>& moves) {
  std::string out;
  out.reserve(sql.size() + 2 * moves.size());
  std::size_t copied = 0;
  const auto copy_to = [&](std::size_t end) {
    out += sql.substr(copied, end - copied);
    copied = end;
  };
  for (auto first = moves.begin(); first != moves.end();) {
    const auto last = std::find_if(first, moves.end(), [&](const Move& move) { return move.to != first->to; });
    copy_to(first->to);
    // The last statement of a script may end in a comment.
    for (auto move = first; move != last; ++move) out.append(move->statement).append("\n;");
    for (; first != last; ++first) {
      copy_to(offset_of(first->statement, sql));
      copied += first->statement.size();
    }
  }
  copy_to(sql.size());
  return out;
}

// ---- Scripts that discard their work

// Follows the transactions of a script in which every statement succeeds.
class Rollbacks {
 public:
  void apply(const session::Statement& statement) {
    if (!nesting_.open()) savepoints_ = {{.name = {}, .before = kept_}};
    const auto named = std::find_if(savepoints_.rbegin(), savepoints_.rend() - 1, [&](const Savepoint& savepoint) {
      return equal_but_case(savepoint.name, statement.savepoint);
    });
    const bool found = named != savepoints_.rend() - 1;
    if (statement.kind == Kind::Write) {
      ++kept_.writes;
    } else if (statement.kind == Kind::Read) {
      ++kept_.reads;
    } else if (statement.kind == Kind::Savepoint) {
      savepoints_.push_back({.name = statement.savepoint, .before = kept_});
    } else if (statement.kind == Kind::Release && found) {
      savepoints_.erase(named.base() - 1, savepoints_.end());
    } else if (statement.kind == Kind::RollbackTo && found) {
      roll_back(*named, statement, partial_);
      savepoints_.erase(named.base(), savepoints_.end());
    } else if (statement.kind == Kind::Rollback) {
      roll_back(savepoints_.front(), statement, whole_);
    }
    nesting_.apply(statement);
  }

  // The statement that discarded a transaction's writes, or else all writes of the script. Empty: there is none.
  [[nodiscard]] std::string_view culprit() const { return whole_.empty() && kept_.writes == 0 ? partial_ : whole_; }
  // A function in a SELECT can write.
  [[nodiscard]] bool keeps_nothing() const { return kept_.writes == 0 && kept_.reads == 0; }

 private:
  struct Counts {
    std::size_t writes = 0;
    std::size_t reads = 0;
  };
  struct Savepoint {
    std::string name;
    Counts before;
  };

  void roll_back(const Savepoint& to, const session::Statement& statement, std::string_view& first) {
    if (first.empty() && kept_.writes > to.before.writes) first = statement.facts.text;
    kept_ = to.before;
  }

  session::Nesting nesting_;
  std::vector<Savepoint> savepoints_;  // the first is the start of the transaction
  Counts kept_;
  std::string_view whole_;
  std::string_view partial_;
};

// `curl -d` removes line breaks, so a comment at the start of a dump then hides all of it.
bool is_one_long_comment(std::string_view sql) {
  return sql::is_over(sql) && sql.starts_with("--") && sql.find('\n') == std::string_view::npos &&
         std::ranges::count(sql, ';') > 1;
}

// What to report if the script runs without an error.
std::optional<Error> discarded_work(std::string_view sql) {
  if (is_one_long_comment(sql))
    return without_effect(Errc::Sql,
                          "nothing was loaded, because the script has no line breaks and begins with a comment; "
                          "send the file unchanged, with curl --data-binary instead of -d");
  Rollbacks rollbacks;
  sql::StatementScanner scanner(sql);
  std::string_view culprit;
  for (StatementFacts facts; scanner.next(facts);) {
    rollbacks.apply(session::classify(facts));
    if (session::ends_failed_dump(sql, facts)) culprit = facts.text;
  }
  if (!rollbacks.culprit().empty()) culprit = rollbacks.culprit();
  if (culprit.empty()) return std::nullopt;
  const auto line = 1 + std::ranges::count(sql.substr(0, offset_of(culprit, sql)), '\n');
  const bool nothing = rollbacks.keeps_nothing();
  return Error{.code = Errc::Sql,
               .detail = std::string(nothing ? "nothing was loaded" : "only a part of the script was loaded") +
                         ", because the ROLLBACK on line " + std::to_string(line) +
                         " discarded its changes; sqlite3 ends a dump with ROLLBACK if the database is corrupt, "
                         "so try its .recover command",
               .effect = nothing ? WriteEffect::None : WriteEffect::Committed};
}

// A follower has only the body that the leader rendered.
bool reports_error(const session::SqlReply& reply) {
  if (reply.failure || !reply.outcome.error.empty() || reply.outcome.failed > 0) return true;
  if (reply.rendered.empty()) return false;
  const JsonDocument body(reply.rendered);
  const auto has_error = [](const JsonValue& value) { return static_cast<bool>(value["error"]); };
  return !body.is_object() || has_error(body) || std::ranges::any_of(body["results"].elements(), has_error);
}

// The script still runs: it may commit other work, and an error of its own says more.
class DiscardingCall final : public session::SqlCall {
 public:
  DiscardingCall(std::shared_ptr<SqlCall> client, Error error) : client_(std::move(client)), error_(std::move(error)) {
    request = client_->request;
    routing = client_->routing;
    options = client_->options;
    net_thread = client_->net_thread;
  }
  void done(session::SqlReply&& reply) override {
    if (!reports_error(reply)) reply.failure = error_;
    client_->done(std::move(reply));
  }
  [[nodiscard]] bool canceled() const override { return client_->canceled(); }

 private:
  const std::shared_ptr<SqlCall> client_;
  const Error error_;
};

// Returns whether the line numbers still hold.
bool create_parents_first(std::string& sql) {
  const std::vector<Move> moves = late_parents(sql);
  if (!moves.empty()) sql = reordered(sql, moves);
  return moves.empty();
}

}  // namespace

std::shared_ptr<session::SqlCall> load_script(std::string sql, bool foreign_keys,
                                              std::shared_ptr<session::SqlCall> client) {
  std::shared_ptr<session::SqlCall> call = std::move(client);
  call->request.set_kind(pb::Request::EXECUTE);
  call->request.set_load(true);
  session::replace_shell_command(sql);
  std::optional<Error> error;
  bool same_lines = true;
  if (needs_transaction(sql)) {
    call->request.set_transaction(true);
    keep_deferring(sql);
    same_lines = create_parents_first(sql);
  } else {
    error = discarded_work(sql);
    if (const std::optional<std::size_t> row = foreign_keys ? first_early_row(sql) : std::nullopt) {
      sql.insert(*row, "PRAGMA defer_foreign_keys=ON;");
      same_lines = create_parents_first(sql);
    }
  }
  const Result<bool> adapted = adapt_dump(sql);
  if (!adapted) {
    error = adapted.error();
    sql = ";";
  }
  if (!same_lines || !adapted.value_or(true)) call->request.set_render(call->request.render() & ~command::kExact);
  if (error) call = std::make_shared<DiscardingCall>(std::move(call), *std::move(error));
  if (!sql.empty()) call->request.add_statements()->set_sql(std::move(sql));
  return call;
}

}  // namespace rq::http
