#include "database/sql_response.h"

#include "base/memory_budget.h"
#include "base/spill.h"
#include "command/counters.h"

namespace rq::database {
namespace {

using command::Span;

constexpr std::size_t kMessageMax = 512U << 20;  // of the transport
constexpr std::string_view kNoMemory =
    "the leader has too little memory to send them to a node of an older version; send such requests to the leader";

void put_statement(const command::StatementResult& statement, pb::SqlOutcome::Statement& message) {
  const auto add = [&message](Span span) {
    message.add_spans(span.begin);
    message.add_spans(span.size);
  };
  add(statement.encoded);
  add(statement.columns);
  add(statement.all_rows);
  message.set_affected(statement.affected);
  message.set_inserts(statement.rowid.has_value());
  message.set_rowid(statement.rowid.value_or(0));
  message.set_more(statement.more);
  if (!statement.error) return;
  pb::SqlOutcome::Error& error = *message.mutable_error();
  error.set_code(statement.error->code);
  error.set_compiling(statement.error->compiling);
  error.set_message(statement.error->message);
  error.set_offset(statement.error->offset);
  error.set_took_effect(statement.error->took_effect);
}

bool contains(Span outer, Span inner) {
  return inner.begin >= outer.begin && inner.size <= outer.size && inner.begin - outer.begin <= outer.size - inner.size;
}

std::optional<command::StatementResult> statement_in(const pb::SqlOutcome::Statement& message, Span results) {
  if (message.spans_size() != 6) return std::nullopt;
  const auto span = [&message](int i) { return Span{message.spans(2 * i), message.spans(2 * i + 1)}; };
  command::StatementResult statement{.encoded = span(0),
                                     .affected = message.affected(),
                                     .more = message.more(),
                                     .columns = span(1),
                                     .all_rows = span(2)};
  if (!contains(results, statement.encoded)) return std::nullopt;
  for (const Span part : {statement.columns, statement.all_rows})
    if (!contains(part.size == 0 ? results : statement.encoded, part)) return std::nullopt;
  if (message.inserts()) statement.rowid = message.rowid();
  if (const pb::SqlOutcome::Error& error = message.error(); message.has_error())
    statement.error = command::StatementError{.code = error.code(),
                                              .compiling = error.compiling(),
                                              .message = error.message(),
                                              .offset = error.offset(),
                                              .took_effect = error.took_effect()};
  return statement;
}

}  // namespace

pb::SqlOutcome to_message(command::Outcome&& outcome) {
  pb::SqlOutcome message;
  message.set_results(std::move(outcome.results));
  for (const command::StatementResult& statement : outcome.statements)
    put_statement(statement, *message.add_statements());
  message.set_error(std::move(outcome.error));
  message.set_error_code(outcome.error_code);
  message.set_raft_index(outcome.raft_index);
  message.set_elapsed_ns(outcome.elapsed.count());
  if (outcome.counters) command::put(*outcome.counters, *message.mutable_counters());
  return message;
}

Result<command::Outcome> from_message(pb::SqlOutcome&& message) {
  command::Outcome outcome{.results = std::move(*message.mutable_results()),
                           .error = std::move(*message.mutable_error()),
                           .raft_index = message.raft_index(),
                           .elapsed = std::chrono::nanoseconds(message.elapsed_ns()),
                           .error_code = message.error_code()};
  if (message.has_counters()) outcome.counters = command::counters_in(message.counters());
  const Span results{0, message.has_held() ? message.held().size() : outcome.results.size()};
  for (const pb::SqlOutcome::Statement& one : message.statements()) {
    std::optional<command::StatementResult> statement = statement_in(one, results);
    if (!statement) return fail(Errc::Corrupt, "a statement's ranges are outside the results");
    command::add_description(outcome, *std::move(statement));
  }
  return outcome;
}

Result<> reserve_for(const pb::Request& request, transport::Responder& responder) {
  std::size_t items = 0;
  for (const pb::Statement& statement : request.statements())
    items += (statement.packed_parameters().empty() ? 1 : 2) + static_cast<std::size_t>(statement.parameters_size());
  return responder.reserve_for(items);
}

void gather_and_send(const cluster::PeerDoor::Responder& responder, std::uint32_t render, command::Outcome&& outcome,
                     std::function<void(command::Outcome&&)> send) {
  post_spill_io([responder, render, outcome = std::move(outcome), send = std::move(send)]() mutable {
    // The results, the body, the message and its frames. Indentation typically triples all but the first.
    const std::size_t copies = (render & command::kPretty) != 0 ? 10 : 4;
    const std::size_t size = command::results_size(outcome);
    if (size > kMessageMax)
      return responder->reply(
          fail(Errc::TooLarge, "the response is too large to forward; send the request directly to the leader"));
    MemoryBudget::Reservation memory(process_budget(), MemoryBudget::Use::Work);
    const Result<> gathered = memory.try_resize(copies * size) ? command::gather_results(outcome)
                                                               : fail(Errc::TooLarge, std::string(kNoMemory));
    if (!gathered) command::replace_lost_results(outcome, gathered.error());
    send(std::move(outcome));
  });
}

void put_fetched(Result<Rope>&& results, command::Outcome& outcome) {
  if (results)
    outcome.spilled = *std::move(results);
  else
    command::replace_lost_results(outcome, results.error());
}

}  // namespace rq::database
