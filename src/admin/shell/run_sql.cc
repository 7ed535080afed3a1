// The way of SQL from the input to the connection, and of its results to the output.
//
// Invariants
//   1. held_ has the statements that were read and not yet sent. Statements are held only while a transaction that the
//      server does not know of yet is incomplete: sent whole, it is one write, and no transaction limit applies.
//   2. nesting_ follows the input. If it is open, then the connection is in a transaction, or statements are held, or
//      skipping_ is set. So a statement of a transaction never runs outside of it.
//   3. A transaction that a script began is all or nothing: an error rolls it back. One that was typed or piped
//      continues after an error, as in SQLite.
//   4. In a dry run, only settings are sent outside a transaction, and no statement of the input ends it.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "shell/session.h"
#include "sql/edition.h"
#include "sql/tuning.h"

namespace rq::shell {
namespace {

using session::Kind;
using OnError = Connection::OnError;

bool changes_schema(const session::Statement& statement) {
  const sql::Verb verb = statement.facts.verb;
  return verb == sql::Verb::Create || verb == sql::Verb::Drop || verb == sql::Verb::Alter ||
         verb == sql::Verb::Rollback;
}

bool enables_writable_schema(const session::Statement& statement) {
  return sql::same_name(statement.facts.pragma_name, "writable_schema") &&
         sql::pragma_truth(statement.facts.pragma_value);
}

// Outside of quotes, where nobody sees it.
bool has_no_break_space(std::string_view statement) {
  Tokenizer tokenizer(statement);
  while (const auto token = tokenizer.next())
    if (token->kind == Token::Kind::Word && token->text.find("\xC2\xA0") != std::string_view::npos) return true;
  return false;
}

}  // namespace

Session::Transaction Session::transaction() const {
  if (skipping_) return Transaction::Lost;
  return nesting_.open() ? Transaction::Open : Transaction::None;
}

void Session::execute_sql(std::string_view text) {
  const std::vector<session::Statement> statements = session::split(text);
  // rqlite v10 sends a line as it is, and shows the last result only.
  if (settings_.style == Style::Piped) {
    const auto refused = [this](const session::Statement& one) {
      return refused_as_selection(one.facts.text) || refused_as_edition(one);
    };
    if (std::ranges::none_of(statements, refused)) submit(text, statements);
    return;
  }
  std::size_t counted = 0;
  for (const session::Statement& statement : statements) {
    if (done_ || abandons_input() || refused_as_selection(statement.facts.text)) return;
    const auto begin = static_cast<std::size_t>(statement.facts.text.data() - text.data());
    if (!scripts_.empty())
      scripts_.back().line += static_cast<std::uint64_t>(
          std::ranges::count(text.substr(counted, begin - counted), '\n'));
    counted = begin;
    const std::string_view own_text = text.substr(begin, statement.facts.text.size() + 1);  // with its semicolon
    roll_back_after_error();
    if (refused_as_edition(statement)) continue;
    if (dry_run_)
      submit_in_dry_run(own_text, statement);
    else if (!skipped_as_nested(statement))
      submit(own_text, {&statement, 1});
  }
  if (scripts_.empty()) flush();
}

// A file with transactions of its own may run in the transaction of another script. If its first COMMIT ended the
// skipping, the rest of it would be committed. Within one script, a second BEGIN means that a COMMIT is missing.
bool Session::skipped_as_nested(const session::Statement& statement) {
  if (!scripted_ || !nesting_.open()) {
    skipped_begins_ = 0;
    return false;
  }
  const bool in_other_file = !scripts_.empty() && scripts_.back().script != begun_in_ &&
                             !scripts_.back().script->empty();
  if (statement.kind == Kind::Begin && in_other_file) {
    refuse_statement(std::string(kNestedBegin));
    if (skipped_begins_++ == 0 && !done_) note("statements are skipped up to the end of the outer transaction");
    return true;
  }
  if (skipped_begins_ == 0) return false;
  if (statement.kind == Kind::Commit || statement.kind == Kind::Rollback) --skipped_begins_;
  return true;
}

// As if the server had refused it, in the open transaction of a script.
void Session::refuse_statement(const std::string& problem) {
  flush();
  if (!skipping_) result_error(problem);
  roll_back_after_error();
}

bool Session::refused_as_edition(const session::Statement& statement) {
  if (!sql::sets_edition(statement.facts)) return false;
  refuse_statement("the shell changes the edition only after a check; use the command .edition");
  return true;
}

void Session::begin_dry_run() {
  RQ_ASSERT(settings_.style == Style::Script);
  dry_run_.emplace(nesting_.open() ? DryRun::Form::Arguments : DryRun::Form::Flag);
  setting_scope_.add_other();  // so that no setting becomes the cluster's
}

void Session::submit_in_dry_run(std::string_view text, const session::Statement& statement) {
  if (skipping_) return;
  // A migration sets foreign_keys first, because SQLite ignores that in a transaction.
  const bool is_setting = statement.kind == Kind::Setting || statement.kind == Kind::Tuning;
  if (!nesting_.open() && !is_setting) submit_own("BEGIN;");
  if (is_setting && nesting_.open() && !dry_run_->in_transaction() &&
      sql::same_name(statement.facts.pragma_name, "foreign_keys"))
    note("PRAGMA foreign_keys has no effect here, because the transaction of the dry run has begun");
  const auto [instead, problem] = dry_run_->replace(statement);
  if (instead.empty() && problem.empty()) submit(text, {&statement, 1});
  const bool has_result = statement.kind == Kind::Savepoint || statement.kind == Kind::Release;
  for (const std::string& one : instead)
    submit(one, session::split(one), has_result && &one == &instead.back() ? Echo::Result : Echo::Nothing, text);
  if (!problem.empty()) return refuse_statement(problem);
  RQ_ASSERT(nesting_.open() || is_setting);
}

void Session::roll_back_dry_run() {
  const bool unended = dry_run_ && dry_run_->in_transaction();
  dry_run_.reset();
  roll_back_after_error();
  if (interrupted()) return;
  begin_script({});
  if (nesting_.open()) submit_own("ROLLBACK;");
  end_script();
  if (unended && exit_code_ == 0) error("the input ended inside a transaction. End it with COMMIT");
  note("this was a dry run; nothing was committed");
}

void Session::submit_own(const std::string& statement) { submit(statement, session::split(statement), Echo::Nothing); }

void Session::submit(std::string_view text, std::span<const session::Statement> statements, Echo echo,
                     std::string_view input) {
  roll_back_after_error();
  const bool alone = statements.size() == 1;
  const Kind first = statements.empty() ? Kind::Read : statements[0].kind;
  if (skipping_ && !scripted_ && first == Kind::Begin) {
    skipping_ = false;
    nesting_ = {};
  }
  const bool was_open = nesting_.open();
  if (!was_open) scripted_ = !scripts_.empty();
  if (!was_open && scripted_) begun_in_ = scripts_.back().script;
  if (held_.texts.empty()) held_.before = nesting_;
  const bool commits = alone && nesting_.commits(statements[0]);
  // A misspelled BEGIN was meant to open a transaction too. It is sent immediately, so that nothing follows its error.
  const bool misspelled = alone && first == Kind::Write && statements[0].facts.verb == sql::Verb::Begin;
  if (misspelled) nesting_.apply({.kind = Kind::Begin});
  bool opens = false, writes = false, may_commit = false;
  if (scripts_.empty()) setting_scope_.end_part();
  for (const session::Statement& statement : statements) {
    writes = writes || statement.kind == Kind::Write;
    may_commit = may_commit || nesting_.commits(statement) || (statement.kind == Kind::Write && !nesting_.open());
    nesting_.apply(statement);
    opens = opens || (!was_open && nesting_.open());
    setting_scope_.add(statement);
    if (changes_schema(statement)) schema_read_ = {};
  }
  if (scripts_.empty()) setting_scope_.end_part();
  if (skipping_) return skip(first);
  held_.opens = held_.opens || opens;
  held_.commits = commits;
  held_.writes = held_.writes || writes;
  held_.may_commit = held_.may_commit || may_commit;
  held_.reads = held_.texts.empty() && alone && first == Kind::Read;
  // A load is not part of any transaction.
  held_.edits_schema = held_.edits_schema || (!dry_run_ && std::ranges::any_of(statements, enables_writable_schema));
  held_.texts.emplace_back(text);
  const bool silent = echo == Echo::Nothing ||
                      (settings_.style != Style::Piped && (first == Kind::Begin || (was_open && !nesting_.open())));
  held_.origins.push_back(
      {.place = scripts_.empty() ? Place() : scripts_.back(), .silent = silent, .input = std::string(input)});
  if (nesting_.open() && !connection_.in_transaction() && !misspelled) return;
  flush();
  if (settings_.style == Style::Interactive && scripts_.empty() && !was_open && !failed_ &&
      is_cluster_setting(statements[0]))
    note("this setting applies to this shell only. To set it for the cluster, run it alone: rqlite -e 'PRAGMA ...'");
}

void Session::skip(Kind kind) {
  skipping_ = nesting_.open();
  if (scripted_) return;  // the error that ended the transaction said so
  if (skipping_)
    error("not executed: the current transaction was aborted. Run ROLLBACK; to end it");
  else if (kind != Kind::Rollback)
    error("nothing was committed: the transaction was aborted");
}

void Session::prompt(const std::string& text) {
  if (held_.texts.empty() || held_.must_wait) return print(text);
  held_.origins.back().after += text;
}

void Session::flush() {
  if (held_.texts.empty()) return;
  const bool was_open = connection_.in_transaction();
  const bool complete = !was_open && !nesting_.open();
  const bool several = held_.texts.size() > 1;
  // Lines that were piped look as if each had been sent alone. So does a transaction that spans several scripts.
  const bool piped_lines = several && settings_.style == Style::Piped && !scripted_;
  const bool one_block = complete && held_.opens && !piped_lines &&
                         held_.origins.front().place.script == held_.origins.back().place.script;
  OnError on_error = several ? OnError::Continue : OnError::Stop;
  if (scripted_ || (complete && !piped_lines)) on_error = OnError::Rollback;
  // After ON CONFLICT ROLLBACK, the statements that continue run in autocommit mode.
  const bool may_commit = held_.may_commit || (held_.writes && on_error == OnError::Continue);
  const Result<Connection::Reply> reply = connection_.run(held_.texts, {.parameters = sql_parameters(),
                                                                        .on_error = on_error,
                                                                        .complete = complete,
                                                                        .brief = one_block,
                                                                        .repeatable = held_.reads,
                                                                        .commits = was_open && held_.commits,
                                                                        .may_commit = may_commit,
                                                                        .force_writes = settings_.force_writes,
                                                                        .edits_schema = held_.edits_schema});
  if (!reply && reply.error().code == Errc::Unsupported) return wait_for_end_of_transaction();
  const Held sent = std::exchange(held_, {});
  const std::string place = std::exchange(place_, place_text(sent.origins[0].place, sent.input(0)));
  if (reply) {
    written_ = std::max(written_, reply->raft_index);
    show_reply(sent, *reply, one_block || reply->merged);
  } else {
    error(reply.error());
    for (const Origin& origin : sent.origins) print(origin.after);
  }
  note_effect(reply ? reply->effect : reply.error().effect);
  const auto has_error = [](const Connection::Element& one) { return one.result.has("error"); };
  if (interrupted() && sent.may_commit && reply && std::ranges::none_of(reply->elements, has_error))
    note_on_stderr("Ctrl-C came too late: the write was committed");
  place_ = place;
  follow_connection(sent, reply);
}

void Session::wait_for_end_of_transaction() {
  if (std::exchange(held_.must_wait, true)) return;
  for (Origin& origin : held_.origins) print(std::exchange(origin.after, {}));
  if (settings_.style == Style::Interactive)
    note(
        "this server does not support interactive transactions: the statements are sent together at COMMIT or "
        "ROLLBACK");
}

// Restores invariant 2 where the statements did not do what their text says.
void Session::follow_connection(const Held& sent, const Result<Connection::Reply>& reply) {
  if (connection_.in_transaction() && !nesting_.open()) {  // COMMIT failed
    nesting_ = sent.before.open() ? sent.before : session::Nesting(std::vector<std::string>());
    if (!scripted_) return;
    roll_back_after_error();
    skipping_ = false;
    nesting_ = {};
  } else if (!connection_.in_transaction() && nesting_.open() && !scripted_) {
    // After ON CONFLICT ROLLBACK SQLite continues in autocommit mode. Anything else is a failed BEGIN or a lost
    // transaction.
    skipping_ = !reply || reply->aborted || (failed_ && !reply->rolled_back);
    if (!skipping_) nesting_ = {};
  } else if (nesting_.open()) {
    roll_back_after_error();
  } else if (reply && reply->rolled_back && reply->effect == WriteEffect::None && settings_.style != Style::Piped) {
    note("the transaction was rolled back");
  }
}

void Session::notice_lost_transaction() { skipping_ = !connection_.in_transaction() && !scripted_; }

void Session::roll_back_after_error() {
  if (!std::exchange(failed_, false) || !scripted_ || skipping_ || !nesting_.open()) return;
  held_ = {};
  connection_.roll_back();
  skipping_ = true;
  if (settings_.style != Style::Piped) note("the transaction was rolled back; none of its statements take effect");
}

void Session::leave() {
  roll_back_after_error();
  if (interrupted()) held_ = {};
  flush();
  if (transaction() == Transaction::Open) {
    connection_.roll_back();
    if (settings_.style == Style::Script)
      error("the input ended inside a transaction, which was rolled back. End it with COMMIT to keep its changes");
    else
      print("(the open transaction is rolled back)\n");
  }
  if (exit_code_ != 0 || interrupted() || settings_.style == Style::Interactive) return;
  if (setting_scope_.only_settings()) {
    if (const Result<> shared = connection_.share_settings(); !shared) error(shared.error());
    return;
  }
  const std::string flag = client_.database().empty() ? "" : " -D " + client_.database();
  for (const std::string& name : setting_scope_.possibly_for_cluster())  // never on stdout, which programs parse
    std::fprintf(stderr,
                 "note: PRAGMA %s applied to this run only, not to other clients. To set it for the cluster, run it "
                 "alone: rqlite%s -e 'PRAGMA %s=...'\n",
                 name.c_str(), flag.c_str(), name.c_str());
}

bool Session::refused_in_transaction(std::string_view command) {
  if (transaction() == Transaction::None) return false;
  error(std::string(command) + " cannot run inside a transaction. Run COMMIT or ROLLBACK first");
  return true;
}

void Session::show_reply(const Held& sent, const Connection::Reply& reply, bool one_block) {
  bool shown = false, failed = false;
  auto element = reply.elements.begin();
  for (std::size_t i = 0; i < sent.texts.size(); ++i) {
    const auto end = std::find_if(element, reply.elements.end(), [i](const auto& one) { return one.text > i; });
    if (element == end && !one_block && !failed && !sent.origins[i].silent) show_result({});  // a comment
    for (; element != end; ++element) {
      const Json& result = element->result;
      if (result.has("error")) {
        failed = true;
        show_error(result["error"].text(), sent, i);
      } else if (one_block ? result.has("columns") || reply.merged : element + 1 == end && !sent.origins[i].silent) {
        shown = true;
        show_result(result);
      }
    }
    if (!sent.origins[i].after.empty()) print(sent.origins[i].after);
  }
  if (one_block && !shown && !failed) show_result(Json::object({{"time", reply.time}}));
}

void Session::show_error(const std::string& message, const Held& sent, std::size_t index) {
  place_ = place_text(sent.origins[index].place, sent.input(index));
  result_error(message);
  if (settings_.style != Style::Piped && has_no_break_space(sent.input(index)))
    note(
        "the statement contains a no-break space (U+00A0), which is common in text copied from web pages. SQLite does "
        "not treat it as whitespace: replace it with an ordinary space");
}

}  // namespace rq::shell
