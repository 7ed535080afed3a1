#include "hrana/warnings.h"

#include <string>
#include <utility>

#include "base/go_text.h"
#include "base/letters.h"
#include "base/log.h"
#include "command/render.h"
#include "session/script.h"

namespace rq::hrana {
namespace {

constexpr std::size_t kNamespaceShown = 64;
// Each returns a row if the warning is due.
constexpr const char* kNotEnforced = "SELECT 1 FROM pragma_foreign_keys WHERE NOT foreign_keys";
constexpr const char* kInSchemaAndNotEnforced =
    "SELECT 1 FROM pragma_foreign_keys CROSS JOIN sqlite_schema AS t WHERE NOT foreign_keys AND t.type = 'table' "
    "AND t.sql LIKE '%references%' AND EXISTS (SELECT 1 FROM pragma_foreign_key_list(t.name)) LIMIT 1";

struct Use {
  bool writes = false, declares_key = false, sets_pragma = false;
};

// Only makes the warning prompt: the periodic check of the schema finds the spellings that this misses.
bool has_references_clause(std::string_view sql) { return lower_case(sql).find(" references ") != std::string::npos; }

Use use_of(const pb::Request& request) {
  Use use;
  for (const pb::Statement& text : request.statements()) {
    if (text.describe()) continue;
    for (const session::Statement& statement : session::split(text.sql())) {
      const sql::StatementFacts& facts = statement.facts;
      if (statement.kind == session::Kind::Setting && sql::same_name(facts.pragma_name, "foreign_keys"))
        use.sets_pragma = true;
      if (statement.kind != session::Kind::Write) continue;
      use.writes = true;
      if ((facts.verb == sql::Verb::Create || facts.verb == sql::Verb::Alter) && has_references_clause(facts.text))
        use.declares_key = true;
    }
  }
  return use;
}

}  // namespace

class Warnings::Check final : public session::SqlCall {
 public:
  explicit Check(Warnings& warnings) : warnings_(warnings) {}
  bool canceled() const override { return false; }
  // A check that failed is repeated with a later write.
  void done(session::SqlReply&& reply) override {
    if (reply.outcome.statements.empty() || reply.outcome.statements.front().all_rows.size == 0) return;
    if (warnings_.claim(warnings_.next_foreign_key_warning_, kRepeatAfter))
      log::warn("libsql",
                "a libSQL client writes with foreign keys not enforced: unlike in libSQL, references are not checked "
                "and ON DELETE CASCADE does nothing; to enforce them, restart all nodes with -fk");
  }

 private:
  Warnings& warnings_;
};

void Warnings::sql(std::shared_ptr<session::SqlCall> call) {
  watch_foreign_keys(*call);
  backend_.sql(std::move(call));
}

void Warnings::watch_foreign_keys(const session::SqlCall& call) {
  using session::SqlTransaction;
  if (call.request.kind() == pb::Request::QUERY || clock_.now() < next_foreign_key_warning_.load()) return;
  const Use use = use_of(call.request);
  if (use.declares_key) next_schema_check_ = SteadyTime::min();
  // Only the first request of a transaction carries the client's settings, and whether it will write is not known yet.
  const std::string& ticket = call.transaction.ticket;
  const bool begins = ticket == SqlTransaction::kDeferred || ticket == SqlTransaction::kImmediate ||
                      ticket == SqlTransaction::kExclusive || ticket == SqlTransaction::kConcurrent;
  if (use.sets_pragma || !(begins || (ticket.empty() && use.writes))) return;
  if (!claim(next_schema_check_, kCheckSchemaEvery)) return;
  const auto check = std::make_shared<Check>(*this);
  check->request.set_kind(pb::Request::QUERY);
  check->request.set_level(pb::Request::NONE);  // not forwarded, so it needs no credentials
  check->request.set_render(command::kHrana);
  check->request.mutable_session();  // describes the result
  check->request.add_statements()->set_sql(use.declares_key ? kNotEnforced : kInSchemaAndNotEnforced);
  check->net_thread = call.net_thread;
  backend_.sql(check);
}

void Warnings::note_namespace(std::string_view name) {
  if (name.empty() || name == "default" || !claim(next_namespace_warning_, kRepeatAfter)) return;
  std::string text =
      "a libSQL client sent x-namespace, which is ignored: all namespaces share the one database; to keep them apart, "
      "start the nodes with -libsql-namespaces, namespace=";
  append_json_string(text, name.substr(0, kNamespaceShown));
  log::warn("libsql", text);
}

// True for one caller once the time has come; the next time is then `interval` away.
bool Warnings::claim(Deadline& next, std::chrono::nanoseconds interval) const {
  const SteadyTime now = clock_.now();
  SteadyTime due = next.load();
  return now >= due && next.compare_exchange_strong(due, now + interval);
}

}  // namespace rq::hrana
