// Batches: which steps run, and which of them are a whole transaction. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "hrana/protocol.h"
#include "sql/statement_facts.h"

namespace rq::hrana {

// What became of a step.
struct Outcome {
  enum class Went : std::uint8_t { Skipped, Well, Failed } went = Went::Skipped;
  std::string json;  // the statement's result, or the error
};

// An error as clients read it: {"message":..,"code":..}.
std::string error_json(std::string_view message, std::string_view code);

// The text of a step. `refusal`: why it can't be run, as error_json(); empty: it is one statement.
struct Text {
  std::string_view sql;
  sql::StatementFacts facts = {};
  std::string refusal = {};
};
Text examine(std::string_view sql);

// The values for the statement's variables, in the order of their places. Names may be written with or without their
// prefix; the exact one counts first. Errc::BadRequest: a variable has none, or a positional value has no variable.
// Unused named values are ignored.
Result<google::protobuf::RepeatedPtrField<pb::Parameter>> arguments_of(const Text& text, const Statement& statement);

// Whether a step's turn has come; `before`: what became of those before it.
bool holds(const std::optional<Condition>& condition, std::span<const Outcome> before, bool autocommit);

// Whether step `at` runs exactly if the one before it went well, as long as the transaction is open.
bool follows(const std::optional<Condition>& condition, std::size_t at);

// What clients send for a transaction that is whole in one batch: BEGIN; each statement if the one before it went well;
// COMMIT likewise; ROLLBACK if that didn't. The value: the step of its COMMIT; the one behind it is the ROLLBACK.
// nullopt: what begins at `begin` is something else.
std::optional<std::size_t> end_of_whole(std::span<const Step> steps, std::span<const Text> texts, std::size_t begin);

}  // namespace rq::hrana
