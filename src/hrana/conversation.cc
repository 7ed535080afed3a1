// Invariants
//   1. outcomes() has one entry for each step that was dealt with; the next step is the one behind them.
//   2. Between start() and done_ exactly one thread is on it, or one call of the backend.
//   3. What was meant for a transaction never runs outside of one: whatever ends it without the client's word ends the
//      conversation (ended_.lost), or is noted in the stream (undone).
#include "hrana/conversation.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/go_text.h"
#include "base/letters.h"
#include "command/render.h"
#include "hrana/results.h"
#include "sql/tuning.h"

namespace rq::hrana {
namespace {

using session::SqlTransaction;
using sql::Verb;
using Went = Outcome::Went;

constexpr std::string_view kNotStored =
    R"({"message":"no SQL text is stored under this sql_id","code":"SQL_NOT_FOUND"})";
constexpr std::size_t kTogetherMax = 1000;  // steps in one request

// What a client may take for the reason, by what it does then: SQLITE_BUSY is tried again.
std::string_view code_of(Errc code) {
  switch (code) {
    case Errc::Busy:
    case Errc::LeaderNotFound:
    case Errc::NotLeader:
    case Errc::NotOpen:
    case Errc::NotReady:
    case Errc::TransferInProgress:
    case Errc::Unreachable:
    case Errc::TransactionLost:
    case Errc::TransactionTimeout:
      return "SQLITE_BUSY";
    case Errc::LeadershipLost:
    case Errc::Closed:
      return "OUTCOME_UNKNOWN";
    case Errc::Unauthorized:
      return "SQLITE_AUTH";
    case Errc::DisallowedPragma:
      return "BLOCKED";
    case Errc::TooLarge:
      return "RESPONSE_TOO_LARGE";
    case Errc::Timeout:
    case Errc::DeadlineExceeded:
    case Errc::Canceled:
      return "SQLITE_INTERRUPT";
    case Errc::NoSpace:
      return "SQLITE_FULL";
    default:
      return "SQLITE_ERROR";
  }
}

std::string_view word_of(sql::Begin begin) {
  switch (begin) {
    case sql::Begin::Deferred:
      return SqlTransaction::kDeferred;
    case sql::Begin::Immediate:
      return SqlTransaction::kImmediate;
    case sql::Begin::Exclusive:
      return SqlTransaction::kExclusive;
    case sql::Begin::ReadOnly:
      return SqlTransaction::kReadOnly;
  }
  return SqlTransaction::kDeferred;
}

// Whether it may ask for the connection's own last_insert_rowid(), changes() or total_changes().
bool asks_counters(std::string_view sql) {
  const std::string text = lower_case(sql);
  for (const std::string_view name : {"last_insert_rowid", "changes"})
    for (std::size_t at = text.find(name); at != std::string::npos; at = text.find(name, at + 1)) {
      std::size_t next = text.find_first_not_of(" \t\r\n", at + name.size());
      if (next == std::string::npos || text[next] != '(') continue;
      next = text.find_first_not_of(" \t\r\n", next + 1);
      if (next != std::string::npos && text[next] == ')') return true;
    }
  return false;
}

bool reads(const sql::StatementFacts& facts) {
  return facts.explain || facts.verb == Verb::Select || facts.verb == Verb::Values || facts.verb == Verb::Pragma;
}

bool is_setting(const sql::StatementFacts& facts) {
  return facts.verb == Verb::Pragma && !facts.explain && facts.pragma_form != sql::PragmaForm::Read &&
         (sql::pragma_fact(facts.pragma_name, facts.pragma_form) & sql::kPragmaSetting) != 0 &&
         !sql::same_name(facts.pragma_name, "optimize");
}

bool ends(const sql::StatementFacts& facts) { return !facts.explain && sql::ends_transaction(facts.text, {}); }

// A transaction that a script leaves open begins a part of its own.
std::vector<ScriptPart> parts_of(std::string_view script) {
  sql::StatementScanner scanner(script);
  std::optional<std::size_t> begins, follows;  // of the BEGIN that is open
  std::optional<sql::Begin> opens;
  for (sql::StatementFacts facts; scanner.next(facts);) {
    if (facts.explain || facts.verb == Verb::Empty) continue;
    const auto at = static_cast<std::size_t>(facts.text.data() - script.data());
    if (ends(facts)) opens.reset();
    if (facts.verb != Verb::Begin || opens) continue;
    opens = sql::begin_of(facts.text);
    begins = at;
    follows = std::min(at + facts.text.size() + 1, script.size());
  }
  std::vector<ScriptPart> out;
  if (opens) out.push_back({script.substr(*follows), opens});
  const std::string_view rest = opens ? script.substr(0, *begins) : script;
  if (!sql::is_over(rest)) out.push_back({rest, std::nullopt});
  return out;
}

}  // namespace

std::string json_of(const Error& error) { return error_json(error.text(), code_of(error.code)); }

void Stream::set(const sql::StatementFacts& pragma) {
  const std::string name = lower_case(pragma.pragma_name);
  std::erase_if(settings, [&](const Setting& setting) { return setting.name == name; });
  settings.push_back({name, std::string(pragma.text)});
}

class Conversation::Call final : public session::SqlCall {
 public:
  explicit Call(std::shared_ptr<Conversation> conversation) : conversation_(std::move(conversation)) {}
  void done(session::SqlReply&& reply) override { conversation_->answered(std::move(reply)); }
  bool canceled() const override { return conversation_->caller_.gone && conversation_->caller_.gone(); }

 private:
  const std::shared_ptr<Conversation> conversation_;
};

Conversation::Conversation(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests,
                           Done done)
    : backend_(backend), caller_(std::move(caller)), requests_(std::move(requests)), done_(std::move(done)) {
  ended_.stream = std::move(stream);
}

void Conversation::start(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests,
                         Done done) {
  const std::shared_ptr<Conversation> conversation(
      new Conversation(backend, std::move(caller), std::move(stream), std::move(requests), std::move(done)));
  conversation->go_on();
}

// ---- from request to request

void Conversation::go_on() {
  while (at_ < requests_.size() && !ended_.lost)
    if (advance() == Turn::Wait) return;
  std::exchange(done_, nullptr)(std::move(ended_));
}

Conversation::Turn Conversation::ask(pb::Request&& request, std::string ticket, Next next) {
  const auto call = std::make_shared<Call>(shared_from_this());
  call->request = std::move(request);
  call->routing = {.timeout = kPatience, .credentials = caller_.credentials};
  call->net_thread = caller_.net_thread;
  call->transaction = {.ticket = std::move(ticket), .counters = stream().transaction.counters};
  next_ = next;
  meeting_.arrange();
  backend_.sql(call);
  if (!meeting_.is_second()) return Turn::Wait;
  take(std::move(reply_));
  return Turn::GoOn;
}

void Conversation::answered(session::SqlReply&& reply) {
  reply_ = std::move(reply);
  if (!meeting_.is_second()) return;
  caller_.on_net_thread([self = shared_from_this()] {
    self->take(std::move(self->reply_));
    self->go_on();
  });
}

void Conversation::begin_request() {
  begun_ = true;
  ended_.answers.push_back({.type = current().type, .outcomes = {}});
  texts_.clear();
  for (Step& step : current().steps) {
    const std::string_view sql = text_of(step.statement.sql);
    Text& text = texts_.emplace_back(sql.data() != nullptr ? examine(sql) : Text{.refusal = std::string(kNotStored)});
    if (!text.refusal.empty()) continue;
    auto arguments = arguments_of(text, step.statement);
    if (arguments)
      step.statement.parameters = *std::move(arguments);
    else
      text.refusal = error_json(arguments.error().text(), "ARGS_INVALID");
  }
}

Conversation::Turn Conversation::advance() {
  if (!begun_) begin_request();
  const Request& request = current();
  const bool steps = request.type == Request::Type::Execute || request.type == Request::Type::Batch;
  if (outcomes().size() >= (steps ? request.steps.size() : 1)) {
    begun_ = false;
    ++at_;
    return Turn::GoOn;
  }
  if (ended_.closed) return failed(error_json("the stream was closed", "STREAM_CLOSED")), Turn::GoOn;
  switch (request.type) {
    case Request::Type::Execute:
    case Request::Type::Batch:
      return run_step();
    case Request::Type::Sequence:
      return run_script();
    case Request::Type::Describe:
      return describe();
    case Request::Type::StoreSql:
      store_sql();
      return Turn::GoOn;
    case Request::Type::CloseSql:
      stream().texts.erase(*request.sql.id);
      well({});
      return Turn::GoOn;
    case Request::Type::GetAutocommit:
      well(in_transaction() ? "false" : "true");
      return Turn::GoOn;
    case Request::Type::Close:
      return close();
  }
  return Turn::GoOn;
}

// Without data: there is none of this number.
std::string_view Conversation::text_of(const Sql& sql) const {
  if (sql.text) return *sql.text;
  const auto at = stream().texts.find(*sql.id);
  return at == stream().texts.end() ? std::string_view() : std::string_view(at->second);
}

void Conversation::store_sql() {
  Sql& sql = current().sql;
  auto& texts = stream().texts;
  if (sql.text->size() > kTextBytesMax || (texts.size() >= kTextsMax && !texts.contains(*sql.id)))
    return failed(error_json("a stream keeps " + std::to_string(kTextsMax) + " SQL texts of " +
                                 std::to_string(kTextBytesMax) + " bytes at most",
                             "SQL_STORE_TOO_LARGE"));
  texts[*sql.id] = *std::move(sql.text);
  well({});
}

void Conversation::well(std::string json) { outcomes().push_back({.went = Went::Well, .json = std::move(json)}); }
void Conversation::failed(std::string error) { outcomes().push_back({.went = Went::Failed, .json = std::move(error)}); }

// What the node answered for the next step.
void Conversation::put(std::string element) {
  if (const std::optional<std::string_view> error = error_in(element)) return failed(std::string(*error));
  const StatementResult result = read_result(element);
  if (!in_transaction() && !opens_) {  // else the backend counts
    command::Counters& counters = stream().transaction.counters;
    if (result.rowid) counters.last_insert_rowid = *result.rowid;
    if (result.affected != 0 || result.rowid) counters.changes = result.affected;
    counters.total_changes += result.affected;
  }
  const Request& request = current();
  const bool steps = request.type == Request::Type::Execute || request.type == Request::Type::Batch;
  const bool wanted = !steps || request.steps[outcomes().size()].statement.want_rows;
  well(wanted ? std::move(element) : without_rows(element));
}

// ---- steps

pb::Request Conversation::new_request() const {
  pb::Request request;
  request.set_kind(caller_.kind);
  request.set_render(command::kHrana);
  return request;
}

// A PRAGMA that comes alone would be the cluster's; in front of others it holds for their request.
int Conversation::add_settings(pb::Request& request, bool writes) const {
  static constexpr std::string_view kOfWrites[] = {"foreign_keys",  "recursive_triggers", "ignore_check_constraints",
                                                   "secure_delete", "max_page_count",     "legacy_alter_table"};
  for (const Setting& setting : stream().settings)
    if (writes || std::ranges::find(kOfWrites, setting.name) == std::end(kOfWrites))
      request.add_statements()->set_sql(setting.sql);
  return request.statements_size();
}

void Conversation::add_step(pb::Request& request, std::size_t step) const {
  pb::Statement& statement = *request.add_statements();
  statement.set_sql(texts_[step].sql.data(), texts_[step].sql.size());
  *statement.mutable_parameters() = requests_[at_].steps[step].statement.parameters;
}

Conversation::Turn Conversation::run_step() {
  const std::size_t step = outcomes().size();
  if (!holds(current().steps[step].condition, outcomes(), !in_transaction())) {
    outcomes().push_back({});
    return Turn::GoOn;
  }
  const Text& text = texts_[step];
  if (!text.refusal.empty()) return failed(text.refusal), Turn::GoOn;
  return in_transaction() ? run_inside(stream().transaction.ticket) : run_outside(text);
}

Conversation::Turn Conversation::run_outside(const Text& text) {
  const sql::StatementFacts& facts = text.facts;
  if (facts.explain) return run_alone(text);
  const bool over = std::exchange(stream().undone, false);
  if (ends(facts)) {
    if (over && facts.verb == Verb::Rollback) return well(), Turn::GoOn;
    const std::string_view word = facts.verb == Verb::Rollback ? "rollback" : "commit";
    return failed(error_json("cannot " + std::string(word) + " - no transaction is active", "SQLITE_ERROR")),
           Turn::GoOn;
  }
  if (over && facts.verb != Verb::Begin) return refuse_as_undone();
  switch (facts.verb) {
    case Verb::Begin:
      return begin(text);
    case Verb::Savepoint:
      return failed(error_json("SAVEPOINT outside of a transaction: BEGIN one first", "SQLITE_ERROR")), Turn::GoOn;
    case Verb::Pragma:
      return run_pragma(text);
    default:
      return run_alone(text);
  }
}

Conversation::Turn Conversation::refuse_as_undone() {
  stream().undone = true;
  failed(
      error_json("the transaction was rolled back by a statement that failed: this one was not run", "SQLITE_ABORT"));
  return Turn::GoOn;
}

Conversation::Turn Conversation::run_pragma(const Text& text) {
  const sql::StatementFacts& facts = text.facts;
  if (facts.pragma_form == sql::PragmaForm::Read) return run_alone(text);
  // What only tunes a connection: programs for SQLite begin with it, as in `PRAGMA journal_mode=WAL`.
  if (const auto tuned = sql::tuning_answer(facts.pragma_name, facts.pragma_value)) {
    if (tuned->empty()) return well(), Turn::GoOn;
    pb::Request request = new_request();
    request.set_kind(pb::Request::QUERY);
    request.add_statements()->set_sql(*tuned);
    settings_ = 0;
    opens_ = false;
    return ask(std::move(request), {}, &Conversation::alone_done);
  }
  if (!is_setting(facts)) return run_alone(text);
  stream().set(facts);
  return well(), Turn::GoOn;
}

pb::Request Conversation::alone(const Text& text) {
  pb::Request request = new_request();
  const bool setting_shown = text.facts.verb == Verb::Pragma && text.facts.pragma_form == sql::PragmaForm::Read;
  settings_ = static_cast<std::size_t>(add_settings(request, !reads(text.facts) || setting_shown));
  if (settings_ != 0 && reads(text.facts)) request.set_kind(pb::Request::QUERY);
  add_step(request, outcomes().size());
  return request;
}

Conversation::Turn Conversation::run_alone(const Text& text) {
  opens_ = text.facts.verb != Verb::Pragma && asks_counters(text.sql);
  pb::Request request = alone(text);
  const std::vector<Step>& steps = current().steps;
  if (caller_.takes_pieces && steps.size() == 1 && steps.front().statement.want_rows && !opens_ && settings_ == 0)
    request.set_render(kInPieces);
  if (!opens_) return ask(std::move(request), {}, &Conversation::alone_done);
  // The connection's own counters are known in a transaction only.
  request.add_statements()->set_sql("COMMIT");
  return ask(std::move(request), std::string(reads(text.facts) ? SqlTransaction::kReadOnly : SqlTransaction::kDeferred),
             &Conversation::alone_done);
}

void Conversation::alone_done(session::SqlReply&& reply) {
  const bool counted = std::exchange(opens_, false);
  if (reply.failure) return failed(json_of(*reply.failure));
  const command::Counters counters = reply.transaction.counters;
  Results results = results_of(std::move(reply));
  if (!results.error.empty()) return failed(error_json(results.error, "SQLITE_ERROR"));
  std::string& own = results.elements.size() > settings_ ? results.elements[settings_] : results.error;
  if (own.empty()) return failed(error_json("the node gave no result", "SQLITE_ERROR"));
  if (!error_in(own) && error_in(results.elements.back())) own = results.elements.back();  // its COMMIT
  if (own.ends_with(command::kMoreRows)) {
    ended_.rest = alone(texts_[outcomes().size()]);
    return well({});
  }
  put(std::move(own));
  if (counted) stream().transaction.counters = counters;
}

// ---- transactions

Conversation::Turn Conversation::begin(const Text& text) {
  const std::optional<sql::Begin> mode = sql::begin_of(text.facts.text);
  if (!mode) return run_alone(text);  // SQLite says what is wrong
  const std::size_t step = outcomes().size();
  const std::optional<std::size_t> commit = end_of_whole(current().steps, texts_, step);
  if (commit) {
    const auto first = texts_.begin() + static_cast<std::ptrdiff_t>(step) + 1,
               last = texts_.begin() + static_cast<std::ptrdiff_t>(*commit);
    const bool refused = std::any_of(first, last, [](const Text& one) { return !one.refusal.empty(); });
    const bool counts = first != last && stream().transaction.counters != command::Counters() &&
                        asks_counters(first->sql);
    if (!refused && !counts && (*mode != sql::Begin::ReadOnly || caller_.kind != pb::Request::EXECUTE)) {
      commit_ = *commit;
      return run_whole(*commit);
    }
  }
  opens_ = true;
  return run_inside(std::string(word_of(caller_.kind == pb::Request::QUERY ? sql::Begin::ReadOnly : *mode)));
}

Conversation::Turn Conversation::run_whole(std::size_t commit) {
  const std::size_t step = outcomes().size();
  pb::Request request = new_request();
  if (sql::begin_of(texts_[step].facts.text) == sql::Begin::ReadOnly) request.set_kind(pb::Request::QUERY);
  request.set_transaction(true);
  const bool writes = std::any_of(texts_.begin() + static_cast<std::ptrdiff_t>(step) + 1,
                                  texts_.begin() + static_cast<std::ptrdiff_t>(commit),
                                  [](const Text& text) { return !reads(text.facts); });
  settings_ = static_cast<std::size_t>(add_settings(request, writes));
  for (std::size_t i = step + 1; i < commit; ++i) add_step(request, i);
  if (request.statements().empty()) {  // BEGIN, COMMIT
    well();
    well();
    outcomes().push_back({});
    return Turn::GoOn;
  }
  return ask(std::move(request), {}, &Conversation::whole_done);
}

void Conversation::whole_done(session::SqlReply&& reply) {
  const std::size_t end = commit_ + 2;
  if (reply.failure) {
    failed(json_of(*reply.failure));
    outcomes().resize(end);  // there is nothing to roll back
    return;
  }
  Results results = results_of(std::move(reply));
  well();  // BEGIN
  if (!results.error.empty()) {
    // Of the whole, at its end: foreign keys that were due then.
    while (outcomes().size() < commit_) well();
    const bool key = results.error == "FOREIGN KEY constraint failed";
    failed(error_json(results.error, key ? "SQLITE_CONSTRAINT" : "SQLITE_ERROR"));
    return well();
  }
  bool all = true;
  for (std::size_t i = 0; i < results.elements.size() && all; ++i) {
    all = !error_in(results.elements[i]);
    if (i >= settings_ || !all) put(std::move(results.elements[i]));
  }
  all = all && outcomes().size() == commit_;
  if (all) well();
  outcomes().resize(end - 1);  // what was not run any more
  if (!all) return well();
  outcomes().resize(end);
}

// The step, and those that follow it if it went well. COMMIT goes alone: if its answer is lost it can be asked for.
Conversation::Turn Conversation::run_inside(std::string ticket) {
  std::size_t step = outcomes().size();
  pb::Request request = new_request();
  request.set_transaction(true);
  settings_ = opens_ ? static_cast<std::size_t>(add_settings(request, true)) : 0;
  const auto follows_on = [&](std::size_t i) {
    return i < texts_.size() && i < outcomes().size() + kTogetherMax && follows(current().steps[i].condition, i) &&
           texts_[i].refusal.empty() && !ends(texts_[i].facts) && texts_[i].facts.verb != Verb::Begin;
  };
  if (!opens_) {
    add_step(request, step);
    if (ends(texts_[step].facts)) return ask(std::move(request), std::move(ticket), &Conversation::inside_done);
  }
  for (++step; follows_on(step); ++step) add_step(request, step);
  return ask(std::move(request), std::move(ticket), &Conversation::inside_done);
}

// False: the step has its error, or all is over.
bool Conversation::transaction_goes_on(const session::SqlReply& reply) {
  if (!reply.failure) return true;
  const Error& error = *reply.failure;
  const bool untouched = error.code == Errc::Busy || error.code == Errc::Unsupported ||
                         error.code == Errc::LeaderNotFound || error.code == Errc::Unauthorized;
  if (opens_ || untouched)
    failed(json_of(error));
  else
    ended_.lost = error;
  opens_ = false;
  return false;
}

void Conversation::inside_done(session::SqlReply&& reply) {
  if (!transaction_goes_on(reply)) return;
  const bool ended = !opens_ && ends(texts_[outcomes().size()].facts);
  SqlTransaction after = std::move(reply.transaction);
  Results results = results_of(std::move(reply));
  if (opens_) well();  // BEGIN
  if (!results.error.empty()) failed(error_json(results.error, "SQLITE_ERROR"));
  bool all = true;  // what stands behind an error was refused, and isn't due
  for (std::size_t i = settings_; i < results.elements.size() && all; ++i) {
    all = !error_in(results.elements[i]);
    put(std::move(results.elements[i]));
  }
  opens_ = false;
  stream().transaction = std::move(after);
  stream().undone = !in_transaction() && !ended && caller_.version < 3;
}

// ---- scripts

Conversation::Turn Conversation::run_script() {
  if (texts_.empty()) {
    std::string_view script = text_of(current().sql);
    if (script.data() == nullptr) return failed(std::string(kNotStored)), Turn::GoOn;
    // The first statement decides, as it would alone. A ROLLBACK has nothing left to do.
    if (const Text first = examine(script); !sql::is_over(script) && std::exchange(stream().undone, false)) {
      if (first.facts.explain || (!ends(first.facts) && first.facts.verb != Verb::Begin)) return refuse_as_undone();
      if (first.facts.verb == Verb::Commit)
        return failed(error_json("cannot commit - no transaction is active", "SQLITE_ERROR")), Turn::GoOn;
      if (first.facts.verb == Verb::Rollback)
        script.remove_prefix(static_cast<std::size_t>(first.facts.text.end() - script.begin()));
    }
    texts_.push_back({.sql = script});
    parts_ = in_transaction() ? std::vector<ScriptPart>{{script, std::nullopt}} : parts_of(script);
  }
  if (parts_.empty() || sql::is_over(texts_.front().sql)) return well({}), Turn::GoOn;
  return run_part();
}

Conversation::Turn Conversation::run_part() {
  const ScriptPart& part = parts_.back();
  pb::Request request = new_request();
  request.set_transaction(in_transaction() || part.opens.has_value());
  settings_ = in_transaction() ? 0 : static_cast<std::size_t>(add_settings(request, true));
  if (settings_ != 0 && request.kind() == pb::Request::QUERY) request.clear_statements(), settings_ = 0;
  if (!sql::is_over(part.sql)) request.add_statements()->set_sql(part.sql.data(), part.sql.size());
  opens_ = part.opens.has_value();
  return ask(std::move(request), opens_ ? std::string(word_of(*part.opens)) : stream().transaction.ticket,
             &Conversation::part_done);
}

void Conversation::part_done(session::SqlReply&& reply) {
  const ScriptPart part = parts_.back();
  parts_.pop_back();
  const bool inside = opens_ || in_transaction();
  if (inside && !transaction_goes_on(reply)) return;
  if (reply.failure) return failed(json_of(*reply.failure));
  if (inside) {
    stream().transaction = std::move(reply.transaction);
    stream().undone = !in_transaction() && !sql::ends_transaction(part.sql, {}) && caller_.version < 3;
  }
  opens_ = false;
  Results results = results_of(std::move(reply));
  if (!results.error.empty()) return failed(error_json(results.error, "SQLITE_ERROR"));
  for (const std::string& element : results.elements)
    if (const std::optional<std::string_view> error = error_in(element)) return failed(std::string(*error));
  sql::StatementScanner scanner(part.sql);
  for (sql::StatementFacts facts; !inside && scanner.next(facts);)
    if (is_setting(facts)) stream().set(facts);
  if (parts_.empty()) well({});
}

// ---- the rest

Conversation::Turn Conversation::describe() {
  const std::string_view sql = text_of(current().sql);
  const Text text = sql.data() == nullptr ? Text{.refusal = std::string(kNotStored)} : examine(sql);
  if (!text.refusal.empty()) return failed(text.refusal), Turn::GoOn;
  pb::Request request = new_request();
  request.set_kind(pb::Request::QUERY);
  pb::Statement& statement = *request.add_statements();
  // What stock SQLite doesn't know.
  const bool begins = text.facts.verb == Verb::Begin && !text.facts.explain && sql::begin_of(text.facts.text);
  statement.set_sql(begins ? "BEGIN" : std::string(sql));
  statement.set_describe(true);
  return ask(std::move(request), stream().transaction.ticket, &Conversation::described);
}

void Conversation::described(session::SqlReply&& reply) {
  if (in_transaction() && !transaction_goes_on(reply)) return;
  if (reply.failure) return failed(json_of(*reply.failure));
  if (in_transaction()) stream().transaction = std::move(reply.transaction);
  Results results = results_of(std::move(reply));
  if (!results.error.empty() || results.elements.empty()) return failed(error_json(results.error, "SQLITE_ERROR"));
  put(std::move(results.elements.front()));
}

Conversation::Turn Conversation::close() {
  ended_.closed = true;
  if (!in_transaction()) return well({}), Turn::GoOn;
  pb::Request request = new_request();
  request.add_statements()->set_sql("ROLLBACK");
  return ask(std::move(request), stream().transaction.ticket, &Conversation::closed);
}

// However it went: nobody will use the transaction again, and its time ends.
void Conversation::closed(session::SqlReply&&) {
  stream().transaction.ticket.clear();
  well({});
}

}  // namespace rq::hrana
