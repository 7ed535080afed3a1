// Invariants
//   1. A Kind::Write is attempted again only after an attempt that certainly had no effect.
//   2. While an attempt that can commit is in doubt, no failure is reported as having no effect, unless the log has
//      decided that.
#include "routing/route.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "command/transaction.h"

namespace rq::routing {
namespace {

using Leader = Cluster::Leader;

constexpr int kReopensMax = 3;
// Most elections are over by then. A node that still has no leader may be on the wrong side of a partition.
constexpr auto kElectionTime = std::chrono::milliseconds(500);

constexpr const char* kResponseLost = "a response of the transaction was lost between nodes; retry the transaction";

// Whether the next leader may succeed. From this node's own store, the last codes mean that it is stopping.
bool is_transient(Errc code, State where) {
  if (awaits_leader(code) || code == Errc::LeadershipLost) return true;
  return where != State::Running && (lost_leader(code) || code == Errc::NotOpen);
}

}  // namespace

State Route::start(Need need) {
  RQ_ASSERT(state_ == State::Waiting || state_ == State::Reopening);
  switch (need) {
    case Need::Leader:
      return state_ = State::Forwarded;
    case Need::LeadersState:
      return state_ = has_waited() ? State::Forwarded : State::ReadingAsFollower;
    case Need::AnotherNode:
      return state_ = State::Relayed;
    case Need::ThisNode:
      break;
  }
  return state_ = State::Running;
}

State Route::responded(Response response) {
  RQ_ASSERT(state_ >= State::Running && state_ <= State::Resolving);
  if (response == Response::Refusal && in_doubt_) return report({Errc::LeadershipLost, {}});
  return state_ = State::Succeeded;
}

State Route::failed(Error error, const Request& request, const Cluster& cluster) {
  RQ_ASSERT(state_ >= State::Running && state_ <= State::Resolving);
  if (request.kind == Kind::Read) error.effect = WriteEffect::None;
  if (state_ == State::ReadingAsFollower) return state_ = State::Forwarded;
  if (state_ == State::Relayed) return relay_failed(std::move(error), request, cluster);
  if (command::ends_transaction(error.code)) return transaction_ended(std::move(error), request, cluster);
  if (error.effect != WriteEffect::None) return outcome_lost(std::move(error), request, cluster);
  return refused(std::move(error), request, cluster);
}

State Route::relay_failed(Error error, const Request& request, const Cluster& cluster) {
  if (error.effect != WriteEffect::None) {
    in_doubt_ = true;
    if (request.kind != Kind::IdempotentWrite) return report(std::move(error));
    if (cluster.now < request.begun + request.timeout) wait_from(cluster.now, request);
  }
  return state_ = cluster.has_copy ? State::Running : State::Relayed;
}

State Route::tried_all_nodes(const Request& request, const Cluster& cluster) {
  RQ_ASSERT(state_ == State::Relayed);
  wait_from(request.begun, request);
  Error why = without_effect(Errc::NotReady);
  return request.client_gone ? give_up(std::move(why), request) : wait(std::move(why), request, cluster);
}

// The client has seen nothing of a transaction that this request opens, so another one can take its place.
State Route::transaction_ended(Error how, const Request& request, const Cluster& cluster) {
  const bool by_accident = how.cause == Cause::Failover || how.cause == Cause::Disconnect;
  if (!request.may_reopen || how.effect != WriteEffect::None || !by_accident || request.client_gone ||
      reopened_ == kReopensMax)
    return report(std::move(how));
  ++reopened_;
  in_doubt_ = false;
  wait_from(cluster.now, request);
  return state_ = State::Reopening;
}

State Route::outcome_lost(Error error, const Request& request, const Cluster& cluster) {
  if (request.kind == Kind::Transaction) {
    if (!std::exchange(in_doubt_, true)) wait_from(cluster.now, request);
    return wait(std::move(error), request, cluster);
  }
  if (request.kind == Kind::IdempotentWrite && is_transient(error.code, state_)) {
    in_doubt_ = true;
    return wait(std::move(error), request, cluster);
  }
  if (state_ == State::Forwarded && request.watched && lost_leader(error.code)) return state_ = State::Resolving;
  if (in_doubt_ || (state_ != State::Running && error.code == Errc::Canceled)) error = {Errc::LeadershipLost, {}};
  return report(std::move(error));
}

State Route::refused(Error error, const Request& request, const Cluster& cluster) {
  const bool here = state_ == State::Running;
  if (here && error.code == Errc::NotLeader && cluster.leader == Leader::Other) return state_ = State::Forwarded;
  bool waits = is_transient(error.code, state_);
  if (request.kind == Kind::Transaction) {
    const bool drains = error.code == Errc::TransferInProgress && cluster.now < request.begun + request.timeout;
    wait_from(drains ? cluster.now : request.begun, request);
    waits = waits || in_doubt_;
  } else if (here && error.code == Errc::LeaderNotFound && !has_waited()) {
    // In a longer outage, clients are told immediately.
    waits = cluster.leader != Leader::Unknown || cluster.now < cluster.had_leader_at + kWaitMax;
  }
  return waits ? wait(std::move(error), request, cluster) : give_up(std::move(error), request);
}

State Route::wait(Error last, const Request& request, const Cluster& cluster) {
  if (!has_waited()) wait_from(cluster.now, request);
  const bool cut_off = last.code == Errc::Unreachable ||
                       (cluster.leader == Leader::Unknown && cluster.now >= cluster.had_leader_at + kElectionTime);
  const bool left_to_client = request.client_retries && (cut_off || request.client_gone);
  const bool stops = cluster.stopping && request.kind != Kind::Transaction;  // a shutdown lets transactions finish
  if (cluster.now >= wait_until_ || left_to_client || stops) return give_up(after_waiting(std::move(last)), request);
  return state_ = State::Waiting;
}

void Route::wait_from(SteadyTime time, const Request& request) {
  wait_until_ = std::max(wait_until_, time + std::min(kWaitMax, request.timeout));
}

State Route::give_up(Error why, const Request& request) {
  if (!in_doubt_) {
    why.effect = effect_of_refusal(why.code, request);
    return report(std::move(why));
  }
  // The transaction may still hold the write lock. A client that retries is better off ending it through another node.
  if (request.kind == Kind::Transaction && !request.may_commit && !request.may_be_resent && !request.client_retries)
    return report(command::rolled_back(Cause::Disconnect, kResponseLost));
  return report({Errc::LeadershipLost, {}});
}

State Route::report(Error error) {
  RQ_ASSERT(state_ != State::Failed && state_ != State::Succeeded);
  error_ = std::move(error);
  return state_ = State::Failed;
}

bool lost_leader(Errc code) {
  return code == Errc::Closed || code == Errc::Canceled || code == Errc::LeadershipLost || code == Errc::Unreachable;
}

bool blames_request(Errc code) {
  return code == Errc::BadRequest || code == Errc::Unauthorized || code == Errc::TooLarge || code == Errc::KeyReused ||
         code == Errc::DisallowedPragma || code == Errc::DeadlineExceeded || code == Errc::OpenTransaction ||
         code == Errc::Sql;
}

WriteEffect effect_of_refusal(Errc why, const Request& request) {
  if (!request.may_be_resent || request.kind == Kind::Read) return WriteEffect::None;
  // The secret may have been revoked after an earlier attempt.
  const bool never_ran = request.kind != Kind::Transaction && blames_request(why) && why != Errc::Unauthorized;
  return never_ran ? WriteEffect::None : WriteEffect::Unknown;
}

Error after_waiting(Error last) {
  if (last.code == Errc::NotLeader || last.code == Errc::Canceled) return {Errc::LeaderNotFound, {}, last.effect};
  return last;
}

}  // namespace rq::routing
