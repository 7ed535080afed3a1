// The outcome of a forwarded request on its way back, in a pb::SqlResponse or pb::TransactionResponse. A request of a
// session gets the described outcome. Any other gets the rendered body, which the follower passes on unchanged.
// A large result stays on the leader until the follower fetches it (result_relay.h) and renders the body itself.
#pragma once

#include <functional>
#include <utility>

#include "base/result.h"
#include "cluster/cluster.pb.h"
#include "command/outcome.h"
#include "database/result_relay.h"
#include "session/backend.h"

namespace rq::database {

pb::SqlOutcome to_message(command::Outcome&& outcome);
// Errc::Corrupt: the ranges of a statement are not within its element, or that is not within the results.
Result<command::Outcome> from_message(pb::SqlOutcome&& message);

template <class Response>
void put_flags(const command::Outcome& outcome, Response& response) {
  response.set_top_level_error(!outcome.error.empty());
  if (!outcome.error.empty()) response.set_error_effect(std::string(effect_name(outcome.error_effect)));
  response.set_rolled_back(outcome.rolled_back);
}

template <class Response>
void put_outcome(const pb::Request& request, command::Outcome&& outcome, Response& response) {
  put_flags(outcome, response);
  if (request.has_session())
    *response.mutable_outcome() = to_message(std::move(outcome));
  else
    response.set_body(command::render_body(outcome, request.render()));
}

// Up to this size a result in memory travels in the response, which saves round trips.
inline constexpr std::size_t kInlineResultMax = Rope::kPieceBytes / 2;

// The node that forwarded a request.
struct Requester {
  cluster::PeerDoor::Responder responder;
  ResultRelay* relay = nullptr;  // null: an older version, which takes any result in one message
};

// Reserves memory for a forwarded request until it is answered. Errors: MemoryBudget::refuse().
Result<> reserve_for(const pb::Request& request, transport::Responder& responder);

// Calls `send` on a spill thread with all results of `outcome` in memory, or replaced by an error. Responds with
// Errc::TooLarge instead if they exceed the size of a message.
void gather_and_send(const cluster::PeerDoor::Responder& responder, std::uint32_t render, command::Outcome&& outcome,
                     std::function<void(command::Outcome&&)> send);

// Responds with `response` and `outcome` in it. Does not block.
template <class Response>
void send_outcome(const Requester& to, const pb::Request& request, command::Outcome&& outcome, Response response) {
  command::report_lost_results(outcome);
  if (outcome.spilled.size() <= kInlineResultMax && outcome.spilled.in_memory()) {
    (void)command::gather_results(outcome);  // in memory: it cannot fail
    put_outcome(request, std::move(outcome), response);
  } else if (to.relay != nullptr) {
    const pb::HeldResult held = to.relay->hold(command::take_results(outcome));
    put_flags(outcome, response);
    *response.mutable_outcome() = to_message(std::move(outcome));
    *response.mutable_outcome()->mutable_held() = held;
  } else {
    pb::Request form;
    form.set_render(request.render());
    if (request.has_session()) form.mutable_session();
    return gather_and_send(
        to.responder, form.render(), std::move(outcome),
        [to, form, response](command::Outcome&& gathered) { send_outcome(to, form, std::move(gathered), response); });
  }
  to.responder->reply(response.SerializeAsString());
}

// Completes an outcome whose results were held by the leader.
void put_fetched(Result<Rope>&& results, command::Outcome& outcome);

// Parses `bytes` into `response` and moves its outcome into `reply`. Returns false if they are malformed.
template <class Response>
bool take_outcome(const std::string& bytes, Response& response, session::SqlReply& reply) {
  if (!response.ParseFromString(bytes)) return false;
  reply.rendered = std::move(*response.mutable_body());
  reply.rendered_error = !reply.rendered.empty() && response.top_level_error();
  if (response.has_outcome()) {
    Result<command::Outcome> outcome = from_message(std::move(*response.mutable_outcome()));
    if (!outcome) return false;
    reply.outcome = *std::move(outcome);
  }
  reply.outcome.error_effect = effect_named(response.error_effect());
  reply.outcome.rolled_back = response.rolled_back();
  return true;
}

}  // namespace rq::database
