#include "hrana/steps.h"

#include <algorithm>

#include "base/go_text.h"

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

bool ends(const Text& text) { return sql::ends_transaction(text.facts.text, {}); }

}  // namespace

std::string error_json(std::string_view message, std::string_view code) {
  std::string out = "{\"message\":";
  append_json_string(out, message);
  return out.append(",\"code\":\"").append(code).append("\"}");
}

Text examine(std::string_view sql) {
  Text out{.sql = sql};
  sql::StatementScanner scanner(sql);
  if (!scanner.next(out.facts) || out.facts.verb == sql::Verb::Empty) {
    out.refusal = error_json("the SQL text has no statement in it", "SQL_NO_STATEMENT");
  } else if (sql::StatementFacts more; scanner.next(more)) {
    out.refusal = error_json("the SQL text has more than one statement in it", "SQL_MANY_STATEMENTS");
  }
  return out;
}

Result<google::protobuf::RepeatedPtrField<pb::Parameter>> arguments_of(const Text& text, const Statement& statement) {
  const auto& given = statement.parameters;
  const auto places = std::ranges::find_if(given, [](const pb::Parameter& one) { return !one.name().empty(); }) -
                      given.begin();
  const auto named = [&given](std::string_view name) -> const pb::Parameter* {
    const auto at = std::ranges::find_if(given, [name](const pb::Parameter& one) { return one.name() == name; });
    return name.empty() || at == given.end() ? nullptr : &*at;
  };
  google::protobuf::RepeatedPtrField<pb::Parameter> out;
  for (const std::string& variable : sql::variables_of(text.facts.text)) {
    const pb::Parameter* value = named(variable);
    if (value == nullptr && !variable.empty()) value = named(std::string_view(variable).substr(1));
    if (value == nullptr && out.size() < places) value = &given.Get(out.size());
    if (value == nullptr && !variable.empty())
      return fail(Errc::BadRequest,
                  "no value for parameter " + (variable == "?" ? std::to_string(out.size() + 1) : variable));
    pb::Parameter& added = *out.Add();
    if (value != nullptr) *added.mutable_value() = value->value();
  }
  if (places > out.size())
    return fail(Errc::BadRequest, "too many positional arguments: the statement expects " + std::to_string(out.size()) +
                                      ", but " + std::to_string(places) + " were given");
  return out;
}

bool holds(const std::optional<Condition>& condition, std::span<const Outcome> before, bool autocommit) {
  return !condition || holds(*condition, before, autocommit);
}

bool follows(const std::optional<Condition>& condition, std::size_t at) {
  return condition && at > 0 && is_in_transaction(*condition, [at](const Condition& part) {
           return part.kind == Kind::Ok && part.step + 1 == at;
         });
}

std::optional<std::size_t> end_of_whole(std::span<const Step> steps, std::span<const Text> texts, std::size_t begin) {
  std::size_t at = begin + 1;
  const auto plain = [](const Text& text) { return text.facts.verb != sql::Verb::Begin && !ends(text); };
  while (at < steps.size() && follows(steps[at].condition, at) && plain(texts[at])) ++at;
  if (at + 1 >= steps.size() || !follows(steps[at].condition, at) || texts[at].facts.verb != sql::Verb::Commit)
    return std::nullopt;
  const std::optional<Condition>& otherwise = steps[at + 1].condition;
  const bool rolls_back = otherwise && is_in_transaction(*otherwise, [at](const Condition& part) {
                            return is_not(part, Kind::Ok) && part.parts.front().step == at;
                          });
  if (!rolls_back || texts[at + 1].facts.verb != sql::Verb::Rollback || !ends(texts[at + 1])) return std::nullopt;
  return at;
}

}  // namespace rq::hrana
