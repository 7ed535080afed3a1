#include "hrana/steps.h"

#include <algorithm>
#include <set>
#include <unordered_map>

#include "base/go_text.h"
#include "session/resend.h"

namespace rq::hrana {
namespace {

using Kind = Condition::Kind;
using Went = Outcome::Went;

bool holds(const Condition& condition, std::span<const Outcome> before, bool autocommit) {
  const auto part_holds = [&](const Condition& part) { return holds(part, before, autocommit); };
  switch (condition.kind) {
    case Kind::Ok:
      return before[condition.step].went == Went::Well;
    case Kind::Error:
      return before[condition.step].went == Went::Failed;
    case Kind::Not:
      return !part_holds(condition.parts.front());
    case Kind::And:
      return std::ranges::all_of(condition.parts, part_holds);
    case Kind::Or:
      return std::ranges::any_of(condition.parts, part_holds);
    case Kind::IsAutocommit:
      return autocommit;
  }
  return false;
}

bool is_not(const Condition& condition, Kind kind) {
  return condition.kind == Kind::Not && condition.parts.front().kind == kind;
}

// `test` of the condition, or of one part of an `and` whose others are `not is_autocommit`.
template <class Test>
bool is_in_transaction(const Condition& condition, Test test) {
  if (condition.kind != Kind::And) return test(condition);
  const auto other = [](const Condition& part) { return is_not(part, Kind::IsAutocommit); };
  return std::ranges::count_if(condition.parts, test) == 1 &&
         std::ranges::count_if(condition.parts, other) + 1 == std::ranges::ssize(condition.parts);
}

// Whether step `at` runs exactly if the one before it succeeded.
bool follows(const std::optional<Condition>& condition, std::size_t at, bool in_transaction) {
  const auto test = [at](const Condition& part) { return part.kind == Kind::Ok && part.step + 1 == at; };
  return condition && (in_transaction ? is_in_transaction(*condition, test) : test(*condition));
}

}  // namespace

std::string error_json(std::string_view message, std::string_view code, WriteEffect effect) {
  std::string out = "{\"message\":";
  append_json_string(out, message);
  out.append(",\"code\":\"").append(code);
  if (effect != WriteEffect::None) out.append("\",\"effect\":\"").append(effect_name(effect));
  return out.append("\"}");
}

bool only_reads(const Body& body) {
  const session::Scope scope = body.baton.empty() ? session::Scope::NewSession : session::Scope::Session;
  std::set<std::int32_t> stored_reads;
  const auto reads = [&](const Sql& sql) {
    return sql.text ? session::only_reads(*sql.text, scope) : sql.id && stored_reads.contains(*sql.id);
  };
  for (const Request& request : body.requests) {
    if (request.type == Request::Type::StoreSql && request.sql.id) {
      stored_reads.erase(*request.sql.id);
      if (reads(request.sql)) stored_reads.insert(*request.sql.id);
    }
    if (request.type == Request::Type::Sequence && !reads(request.sql)) return false;
    if (!std::ranges::all_of(request.steps, [&](const Step& step) { return reads(step.statement.sql); })) return false;
  }
  return true;
}

Text examine(std::string_view sql) {
  sql::StatementScanner scanner(sql);
  sql::StatementFacts facts;
  if (!scanner.next(facts) || facts.verb == sql::Verb::Empty)
    return {.refusal = error_json("the SQL string contains no statement", "SQL_NO_STATEMENT")};
  if (sql::StatementFacts more; scanner.next(more))
    return {.refusal = error_json("the SQL string contains more than one statement", "SQL_MANY_STATEMENTS")};
  session::Statement statement = session::classify(facts);
  statement.may_switch_foreign_keys = true;
  return {.statement = std::move(statement)};
}

Result<google::protobuf::RepeatedPtrField<pb::Parameter>> arguments_of(const Text& text, const Statement& statement) {
  const auto& given = statement.parameters;
  const auto places = std::ranges::find_if(given, [](const pb::Parameter& one) { return !one.name().empty(); }) -
                      given.begin();
  std::unordered_map<std::string_view, const pb::Parameter*> by_name;
  for (const pb::Parameter& one : given)
    if (!one.name().empty()) by_name.emplace(one.name(), &one);
  const auto named = [&by_name](std::string_view name) {
    const auto at = by_name.find(name);
    return at == by_name.end() ? nullptr : at->second;
  };
  google::protobuf::RepeatedPtrField<pb::Parameter> out;
  for (const std::string& variable : sql::variables_of(text.statement.facts.text)) {
    const pb::Parameter* value = named(variable);
    if (value == nullptr && !variable.empty()) value = named(std::string_view(variable).substr(1));
    if (value == nullptr && out.size() < places) value = &given.Get(out.size());
    if (value == nullptr && !variable.empty())
      return fail(Errc::BadRequest,
                  "no value for parameter " + (variable == "?" ? std::to_string(out.size() + 1) : variable));
    pb::Parameter& added = *out.Add();
    if (value != nullptr) *added.mutable_value() = value->value();
  }
  return out;
}

bool holds(const std::optional<Condition>& condition, std::span<const Outcome> before, bool autocommit) {
  return !condition || holds(*condition, before, autocommit);
}

Chain chain_at(std::span<const Step> steps, std::span<const Text> texts, std::size_t first, session::Nesting nesting) {
  const bool begins = !nesting.open() && texts[first].statement.kind == session::Kind::Begin;
  std::size_t last = first;
  for (; !nesting.ends(texts[last].statement); ++last) {
    nesting.apply(texts[last].statement);
    const std::size_t next = last + 1;
    if (next == steps.size() || !texts[next].refusal.empty() || !follows(steps[next].condition, next, nesting.open()))
      return {.count = next - first};
  }
  const auto not_committed = [last](const Condition& part) {
    return is_not(part, Kind::Ok) && part.parts.front().step == last;
  };
  const std::size_t next = last + 1;
  return {.count = next - first,
          .guarded = begins && texts[last].statement.kind == session::Kind::Commit && next < steps.size() &&
                     texts[next].statement.kind == session::Kind::Rollback && steps[next].condition &&
                     is_in_transaction(*steps[next].condition, not_committed)};
}

}  // namespace rq::hrana
