#include "database/forwarding.h"

namespace rq::database {

bool had_no_effect(Errc code) {
  return code == Errc::NotLeader || code == Errc::LeaderNotFound || code == Errc::TransferInProgress ||
         code == Errc::NotReady || code == Errc::Unreachable;
}

bool is_open(Errc code) { return code == Errc::Closed || code == Errc::Canceled || code == Errc::LeadershipLost; }

NextStep after_local_failure(const Error& error, const pb::Request& request, bool parked) {
  if (error.code == Errc::LeadershipLost && request.has_once()) return {NextStep::What::Park, error};
  if (error.code == Errc::NotLeader) return {NextStep::What::Forward, error};
  if (error.code == Errc::TransferInProgress || error.code == Errc::NotReady ||
      (error.code == Errc::LeaderNotFound && parked))
    return {NextStep::What::Park, error};
  return {NextStep::What::Tell, error};
}

NextStep after_forwarding_failed(const Error& error, const pb::Request& request) {
  const bool repeatable = (request.kind() == pb::Request::QUERY || request.has_once()) && is_open(error.code);
  if (had_no_effect(error.code) || repeatable) return {NextStep::What::Park, error};
  return {NextStep::What::Tell, error.code == Errc::Canceled ? Error{Errc::LeadershipLost, {}} : error};
}

bool repeats_after_lost_result(const Error& error, const pb::Request& request) {
  return request.kind() == pb::Request::QUERY && (error.code == Errc::Unreachable || is_open(error.code));
}

Error told_after_waiting(Error last) {
  return last.code == Errc::NotLeader ? Error{Errc::LeaderNotFound, {}} : std::move(last);
}

}  // namespace rq::database
