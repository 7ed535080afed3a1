// Batches: which steps run, and which of them can be handed to the session together. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "hrana/protocol.h"
#include "hrana/results.h"
#include "session/session.h"

namespace rq::hrana {

// What became of a step.
struct Outcome {
  enum class Went : std::uint8_t { Skipped, Well, Failed } went = Went::Skipped;
  std::string json = {};           // the error, or the value of get_autocommit
  session::Outcome executed = {};  // of a statement that succeeded
  WantRows rows = WantRows::Yes;
};

// An error as clients read it: {"message":..,"code":..}.
std::string error_json(std::string_view message, std::string_view code, WriteEffect effect = WriteEffect::None);

// Whether the body cannot change the database (session::only_reads()).
bool only_reads(const Body& body);

// The text of a step. `refusal`: why it can't be run, as error_json(); empty: it is one statement.
struct Text {
  session::Statement statement = {};
  std::string refusal = {};
};
Text examine(std::string_view sql);

// The values for the statement's variables, in the order of their places. Names may be written with or without their
// prefix; the exact one counts first. Errc::BadRequest: a variable has none. Unused values are ignored.
Result<google::protobuf::RepeatedPtrField<pb::Parameter>> arguments_of(const Text& text, const Statement& statement);

// Whether a step's turn has come; `before`: what became of those before it.
bool holds(const std::optional<Condition>& condition, std::span<const Outcome> before, bool autocommit);

// Steps that each run exactly if the one before succeeded.
struct Chain {
  std::size_t count = 1;
  // They are BEGIN to COMMIT, and the next step is a ROLLBACK for the case that COMMIT did not succeed. This is how
  // clients send a transaction in one batch.
  bool guarded = false;
};
// The chain that begins at step `first`, which runs. `nesting`: of the session before it.
Chain chain_at(std::span<const Step> steps, std::span<const Text> texts, std::size_t first, session::Nesting nesting);

}  // namespace rq::hrana
