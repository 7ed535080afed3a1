#include "http/load_script.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json_reader.h"
#include "base/letters.h"
#include "command/render.h"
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
  std::optional<std::string> name = tokens.take_name();
  if (tokens.take(".")) name = tokens.take_name();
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

// A CREATE TABLE statement, and the offset in the script to move it to.
struct Move {
  std::string_view statement;
  std::size_t to = 0;
};

// Deferred or not, SQLite rejects an INSERT whose parent table does not exist, and D1 exports each table with its rows.
// So such a parent is created before the first INSERT that may need it. Nothing moves across DROP or ALTER, which may
// be what makes its name available.
std::vector<Move> late_parents(std::string_view sql) {
  std::vector<Move> moves;
  std::set<std::string> referenced;
  std::set<std::string> needed;  // referenced before an INSERT
  constexpr std::size_t kNone = std::string_view::npos;
  std::size_t first_insert = kNone;
  sql::StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) {
    if (facts.verb == Verb::Drop || facts.verb == Verb::Alter) {
      first_insert = kNone;
    } else if (facts.verb == Verb::Insert || facts.verb == Verb::Replace) {
      if (first_insert == kNone) first_insert = offset_of(facts.text, sql);
      needed.merge(referenced);
      referenced.clear();
    } else if (const std::optional<TableDefinition> table = table_definition(facts.text)) {
      if (first_insert != kNone && needed.contains(table->name)) moves.push_back({facts.text, first_insert});
      referenced.insert(table->parents.begin(), table->parents.end());
    }
  }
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
  for (StatementFacts facts; scanner.next(facts);) rollbacks.apply(session::classify(facts));
  if (rollbacks.culprit().empty()) return std::nullopt;
  const auto line = 1 + std::ranges::count(sql.substr(0, offset_of(rollbacks.culprit(), sql)), '\n');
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

}  // namespace

std::shared_ptr<session::SqlCall> load_script(std::string sql, std::shared_ptr<session::SqlCall> client) {
  std::shared_ptr<session::SqlCall> call = std::move(client);
  call->request.set_kind(pb::Request::EXECUTE);
  call->request.set_load(true);
  if (needs_transaction(sql)) {
    call->request.set_transaction(true);
    keep_deferring(sql);
    if (const std::vector<Move> moves = late_parents(sql); !moves.empty()) {
      sql = reordered(sql, moves);
      call->request.set_render(call->request.render() & ~command::kExact);  // line numbers would be wrong
    }
  } else if (std::optional<Error> error = discarded_work(sql)) {
    call = std::make_shared<DiscardingCall>(std::move(call), *std::move(error));
  }
  if (!sql.empty()) call->request.add_statements()->set_sql(std::move(sql));
  return call;
}

}  // namespace rq::http
