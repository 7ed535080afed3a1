// The outcome of a forwarded request on its way back, in a pb::SqlResponse or pb::TransactionResponse. A request of a
// session gets the described outcome. Any other gets the rendered body, which the follower passes on unchanged. Pure.
#pragma once

#include <utility>

#include "base/result.h"
#include "cluster/cluster.pb.h"
#include "command/outcome.h"
#include "session/backend.h"

namespace rq::cluster {

pb::SqlOutcome to_message(command::Outcome&& outcome);
// Errc::Corrupt: the ranges of a statement are not within its element, or that is not within the results.
Result<command::Outcome> from_message(pb::SqlOutcome&& message);

template <class Response>
void put_outcome(const pb::Request& request, command::Outcome&& outcome, Response& response) {
  response.set_top_level_error(!outcome.error.empty());
  if (request.has_session())
    *response.mutable_outcome() = to_message(std::move(outcome));
  else
    response.set_body(command::render_body(outcome, request.render()));
}

// Parses `bytes` into `response` and moves its outcome into `reply`. Returns false if they are malformed.
template <class Response>
bool take_outcome(const std::string& bytes, Response& response, session::SqlReply& reply) {
  if (!response.ParseFromString(bytes)) return false;
  reply.rendered = std::move(*response.mutable_body());
  if (!response.has_outcome()) return true;
  Result<command::Outcome> outcome = from_message(std::move(*response.mutable_outcome()));
  if (!outcome) return false;
  reply.outcome = *std::move(outcome);
  return true;
}

}  // namespace rq::cluster
