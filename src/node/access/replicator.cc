// Invariants
//   1. A member that is missing from Outcome::pending has the change on its disk, and enforces it.
//   2. `users_` has every change that was committed before `confirmed_at_`, unless that leader had just been deposed.
#include "access/replicator.h"

#include <algorithm>
#include <utility>

#include "access/token_uses.h"
#include "base/assert.h"
#include "base/audit_log.h"

namespace rq::access {
namespace {

constexpr auto kRetryPause = std::chrono::milliseconds(20);
constexpr auto kFetchEvery = std::chrono::seconds(1), kCallTime = std::chrono::seconds(2);
constexpr auto kChangeTime = std::chrono::seconds(10);
constexpr auto kExchangeUsesEvery = std::chrono::seconds(10);
// A node that was pending when a token was issued must not call that token wrong.
constexpr auto kCurrentFor = std::chrono::seconds(3);
static_assert(kCurrentFor < Replicator::kWait);

constexpr const char* kNotUpgraded = "users cannot be changed until all nodes have been upgraded";

bool is_final(Errc code) {
  return code == Errc::BadRequest || code == Errc::NotFound || code == Errc::AlreadyExists ||
         code == Errc::Unauthorized || code == Errc::Unsupported || code == Errc::TooLarge;
}

bool may_have_committed(const Error& error) {
  return error.effect != WriteEffect::None && error.code != Errc::NotLeader && error.code != Errc::Busy;
}

Response with_version(std::uint64_t version) {
  Response response;
  response.set_version(version);
  return response;
}

}  // namespace

Replicator::Replicator(Options options, Group& group, auth::ReplicatedUsers* users, const Clock& clock)
    : options_(std::move(options)), group_(group), users_(users), clock_(clock), next_fetch_(clock.now()) {
  if (users_ != nullptr) users_->set_freshness(auth::Freshness::Starting);
}

// ---- on the node that the administrator has reached

void Replicator::change(Change change, pb::Credentials user, Done done) {
  RQ_ASSERT(users_ != nullptr);
  Request request{.deadline = clock_.now() + kChangeTime, .done = std::move(done)};
  request.call.set_kind(Call::CHANGE);
  *request.call.mutable_change() = std::move(change);
  *request.call.mutable_user() = std::move(user);
  if (users_->current().number != 0) return submit(request);
  // Later, such a node is only reported as pending, so that it cannot block a revocation.
  probe_members([this, request](const Versions& versions) {
    for (const auto& [node, version] : versions)
      if (!version && version.error().code == Errc::Unsupported)
        return request.done(fail_without_effect(Errc::Unsupported,
                                                std::string(kNotUpgraded) + " and run with -auth; check node " + node));
    submit(request);
  });
}

void Replicator::submit(const Request& request) {
  if (clock_.now() >= request.deadline)
    return request.done(request.in_doubt ? fail(Errc::Timeout,
                                                "no quorum has confirmed the change, which may still take effect; "
                                                "check the users when the cluster has a leader")
                                         : fail_without_effect(Errc::Timeout,
                                                               "no leader has accepted the change, so the users are "
                                                               "unchanged; retry when the cluster has a quorum"));
  const std::optional<NodeId> leader = group_.leader();
  if (!leader) return retry([this, request] { submit(request); });
  group_.send(*leader, request.call, kCallTime, [this, next = request](const Result<Response>& response) mutable {
    if (response) return await_members({*response, group_.members()}, clock_.now() + kWait, next.done);
    if (is_final(response.error().code)) return next.done(fail(response.error()));
    next.in_doubt = next.in_doubt || may_have_committed(response.error());
    retry([this, next] { submit(next); });
  });
}

void Replicator::await_members(const Outcome& outcome, SteadyTime deadline, const Done& done) {
  probe(outcome.pending, Call(), [this, next = outcome, deadline, done](const Versions& versions) mutable {
    for (const auto& [node, response] : versions)
      if (response && response->version() >= next.committed.version()) next.pending.erase(node);
    if (next.pending.empty() || clock_.now() >= deadline) return done(next);
    retry([this, next, deadline, done] { await_members(next, deadline, done); });
  });
}

void Replicator::probe_members(std::function<void(const Versions&)> done) {
  RQ_ASSERT(users_ != nullptr);
  Call call;
  report_uses(*users_, *call.mutable_uses());
  probe(group_.members(), call, [this, done = std::move(done)](const Versions& versions) {
    for (const auto& [node, response] : versions)
      if (response) learn_uses(*users_, response->uses());
    done(versions);
  });
}

void Replicator::probe(const std::set<NodeId>& nodes, const Call& call, std::function<void(const Versions&)> done) {
  if (nodes.empty()) return done({});
  const auto state = std::make_shared<std::pair<Versions, decltype(done)>>(Versions(), std::move(done));
  for (const NodeId& node : nodes)
    group_.send(node, call, kCallTime, [state, node, count = nodes.size()](Result<Response> response) {
      auto& [versions, report] = *state;
      versions.emplace(node, std::move(response));
      if (versions.size() == count) report(versions);
    });
}

// ---- for other members

void Replicator::receive(const Call& call, const Reply& reply) {
  if (call.kind() != Call::PROBE && !group_.leads()) return reply(fail_without_effect(Errc::NotLeader));
  const Group::Stored stored = group_.stored();
  Response response = with_version(stored.version);
  if (users_ != nullptr && call.has_uses()) {
    learn_uses(*users_, call.uses());
    report_uses(*users_, *response.mutable_uses());
  }
  if (call.kind() == Call::FETCH) {
    if (stored.version > call.version()) response.set_value(*stored.value);
    return reply(response);
  }
  if (users_ == nullptr) return reply(fail_without_effect(Errc::Unsupported, "the node runs without -auth"));
  if (call.kind() != Call::CHANGE) return reply(response);
  if (!group_.upgraded()) return reply(fail_without_effect(Errc::Unsupported, kNotUpgraded));
  group_.authorize(call.user(), [this, call, reply](const Result<pb::Author>& administrator) {
    // This comes first, because the earlier attempt may have revoked its own caller.
    if (const auto current = users_->current(); has_applied(*current.access, call.change()))
      return reply(with_version(current.number));
    administrator ? commit(call, *administrator, reply) : reply(fail(administrator.error()));
  });
}

void Replicator::commit(const Call& call, const pb::Author& administrator, const Reply& reply) {
  const Change& change = call.change();
  if (committing_) return reply(fail_without_effect(Errc::Busy));
  const auth::ReplicatedUsers::Version current = users_->current();
  const std::shared_ptr<const auth::CredentialStore> file = group_.file();
  const std::int64_t now_ms = unix_ms(clock_.wall());
  const Result<auth::Access> next = apply(*current.access, change, {*file, options_.join_as, now_ms});
  if (!next) return reply(fail(without_effect(next.error())));
  Response response = with_version(current.number + 1);
  response.set_created(change.kind() == Change::PUT_USER &&
                       file->with(*current.access, now_ms).find(change.name()) == nullptr);
  committing_ = true;
  group_.commit({response.version(), std::make_shared<const std::string>(encode(*next))},
                [this, reply, response, call, administrator](const Result<>& committed) {
                  committing_ = false;
                  if (!committed) return reply(fail(committed.error()));
                  log::audit(log::Audited::Change, describe(call.change()),
                             {administrator.user(), administrator.token_id(), call.user().address()});
                  reply(response);
                });
}

// ---- staying current

std::chrono::nanoseconds Replicator::pass() {
  if (users_ == nullptr) return std::chrono::nanoseconds::max();
  const SteadyTime now = clock_.now();
  while (!retries_.empty() && retries_.begin()->first <= now) retries_.extract(retries_.begin()).mapped()();
  if (!member_since_ && !group_.members().empty()) member_since_ = now;
  if (now >= next_fetch_) fetch();
  users_->set_freshness(freshness(now));
  return std::min({now + kFetchEvery, next_fetch_, retries_.empty() ? SteadyTime::max() : retries_.begin()->first}) -
         now;
}

// The response has the users too, so a node whose log lags or whose disk is full still learns of a revocation.
void Replicator::fetch() {
  const auto fetched = [this, sent = clock_.now()](const Result<Response>& response) {
    if (response && !response->value().empty()) users_->follow(response->version(), response->value());
    if (response) learn_uses(*users_, response->uses());
    // A leader of an earlier release proves that the cluster keeps no users.
    const bool confirmed = response || response.error().code == Errc::Unsupported;
    if (confirmed) confirmed_at_ = sent;
    const bool awaited = users_->freshness() == auth::Freshness::Starting;
    next_fetch_ = clock_.now() + (confirmed ? kFetchEvery : kRetryPause * (awaited ? 1 : 5));
  };
  const std::optional<NodeId> leader = group_.leader();
  if (!leader) return fetched(fail(Errc::LeaderNotFound));
  Call call;
  call.set_kind(Call::FETCH);
  call.set_version(users_->current().number);
  if (!confirmed_at_ || clock_.now() >= next_exchange_) {
    report_uses(*users_, *call.mutable_uses());
    next_exchange_ = clock_.now() + kExchangeUsesEvery;
  }
  next_fetch_ = SteadyTime::max();
  group_.send(*leader, std::move(call), kCallTime, fetched);
}

auth::Freshness Replicator::freshness(SteadyTime now) const {
  using enum auth::Freshness;
  const bool limited = options_.max_age.count() != 0;
  if (!confirmed_at_) {
    if (!member_since_ || now < *member_since_ + kWait) return Starting;
    return limited || group_.is_new() ? Refused : Unconfirmed;
  }
  const auto age = now - *confirmed_at_;
  if (limited && age > options_.max_age) return Refused;
  return age > kCurrentFor ? Unconfirmed : Current;
}

void Replicator::retry(std::function<void()> work) { retries_.emplace(clock_.now() + kRetryPause, std::move(work)); }

}  // namespace rq::access
