#include "database/forwarding.h"

#include "session/resend.h"

namespace rq::database {
namespace {

bool lost_the_leader(Errc code) {
  return code == Errc::Closed || code == Errc::Canceled || code == Errc::LeadershipLost;
}

}  // namespace

bool leaves_doubt(const Error& error, const pb::Request& request) {
  return error.effect != WriteEffect::None &&
         session::effect_of(error.effect, session::resend_of(request)) != WriteEffect::None;
}

NextStep after_local_failure(const Error& error, const pb::Request& request, bool parked) {
  if (error.code == Errc::LeadershipLost && request.has_once()) return {NextStep::What::Park, error};
  if (leaves_doubt(error, request)) return {NextStep::What::Tell, error};
  if (error.code == Errc::NotLeader) return {NextStep::What::Forward, error};
  if (error.code == Errc::TransferInProgress || error.code == Errc::NotReady ||
      (error.code == Errc::LeaderNotFound && parked))
    return {NextStep::What::Park, error};
  return {NextStep::What::Tell, error};
}

NextStep after_forwarding_failed(const Error& error, const pb::Request& request) {
  if ((awaits_leader(error.code) || lost_the_leader(error.code) || error.code == Errc::NotOpen) &&
      session::may_resend(error.effect, session::resend_of(request)))
    return {NextStep::What::Park, error};
  return {NextStep::What::Tell, error.code == Errc::Canceled ? Error{Errc::LeadershipLost, {}} : error};
}

bool lost_response(const Error& error, const pb::Request& request) {
  return lost_the_leader(error.code) && !session::may_resend(error.effect, session::resend_of(request));
}

bool repeats_after_lost_result(const Error& error, const pb::Request& request) {
  return (error.code == Errc::Unreachable || lost_the_leader(error.code)) &&
         session::resend_of(request) == session::Resend::Read;
}

Error told_after_waiting(Error last) {
  return last.code == Errc::NotLeader ? Error{Errc::LeaderNotFound, {}, last.effect} : std::move(last);
}

}  // namespace rq::database
