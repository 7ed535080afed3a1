#include "session/resend.h"

#include <algorithm>

#include "sql/extensions.h"

namespace rq::session {

routing::Kind kind_of(const pb::Request& request) {
  const auto reads = [](const pb::Statement& statement) { return only_reads(statement.sql(), Scope::Request); };
  if (request.kind() == pb::Request::QUERY) return routing::Kind::Read;
  if (request.has_once()) return routing::Kind::IdempotentWrite;
  if (!request.session().writes() && std::ranges::all_of(request.statements(), reads)) return routing::Kind::Read;
  return request.relay_id() != 0 ? routing::Kind::IdempotentWrite : routing::Kind::Write;
}

bool only_reads(std::string_view script, Scope scope) {
  if (!sql::own_extensions()->files.empty()) return false;
  sql::StatementScanner scanner(script);
  for (sql::StatementFacts facts; scanner.next(facts);) {
    const Kind kind = facts.verb == sql::Verb::Empty ? Kind::Read : classify(facts).kind;
    const bool may_commit = kind == Kind::Commit || kind == Kind::Release;
    if (kind == Kind::Write || (scope == Scope::Request && kind != Kind::Read) ||
        (scope == Scope::Session && may_commit))
      return false;
  }
  return true;
}

bool may_end_transaction(std::span<const Statement> statements, const Nesting* open) {
  return std::ranges::any_of(statements, [open](const Statement& one) {
    if (open != nullptr) return open->ends(one);
    return one.kind == Kind::Commit || one.kind == Kind::Rollback || one.kind == Kind::Release;
  });
}

}  // namespace rq::session
