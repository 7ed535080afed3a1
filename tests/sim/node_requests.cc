// Requests of clients at a node: served here, parked or forwarded, as the server decides.
#include "replica/holds.h"
#include "session/resend.h"
#include "sim/node.h"

namespace rq::sim {

void Node::read_now(const std::shared_ptr<Call>& call) {
  if (!reader_) return call->failed(without_effect(Errc::NotOpen));  // the database is being exchanged
  if (quarantined_) return call->failed(without_effect(Errc::Busy, "in quarantine"));
  if (executor_->stopped()) return call->failed(without_effect(Errc::Busy, "the disk failed under the database"));
  if (world_.seed >= kThirdGeneration && call->way == Call::Way::Local && judged(applied()))
    shared_.found(shared_.checks.state(applied(), content_hash()));
  command::Outcome outcome;
  (void)reader_->run(call->request, outcome, {});
  call->finish(std::move(outcome));
}

void Node::release_reads() {
  for (auto& [index, read] : std::exchange(reads_waiting_, {})) {
    if (read.may_run(index, applied(), clock_.now()))
      read.done(std::min(index, applied()));
    else
      reads_waiting_.emplace_back(index, std::move(read));
  }
}

void Node::wait_applied(Index index, replica::ReadDone done) {
  reads_waiting_.emplace_back(index, replica::TimedRead{.done = std::move(done)});
}

void Node::reads(Index index, std::vector<replica::TimedRead>&& reads) {
  for (replica::TimedRead& read : reads) {
    // Safety must not depend on the wait for the commit index, which would hide most violations.
    if (read.patient_until != SteadyTime::max() && index.value % 2 == 0) read.patient_until = clock_.now();
    if (shared_.is(Mutant::QueryBeforeOwnTerm)) read.sufficient = {};
    if (read.may_run(index, applied(), clock_.now()) || shared_.is(Mutant::ReadBeforeApplied)) {
      read.done(std::min(index, applied()));
    } else {
      read.done = while_leading(std::move(read.done));
      reads_waiting_.emplace_back(index, std::move(read));
    }
  }
}

void Node::serve(const std::shared_ptr<Call>& call) {
  if (!up()) return;
  const bool has_follower_reads = learns_outcomes() || shared_.is(Mutant::FollowerReadsEarly) ||
                                  shared_.is(Mutant::FollowerSkipsConfirmation);
  const bool as_follower = has_follower_reads && call->way == Call::Way::Linearizable && !leads() && driver_->leader();
  call->route.start(as_follower ? routing::Need::LeadersState : routing::Need::ThisNode);
  advance(call);
}

// As database::Dispatcher.
void Node::advance(const std::shared_ptr<Call>& call, const std::shared_ptr<Watch>& watch) {
  using routing::State;
  switch (call->route.state()) {
    case State::Running: {
      auto job = std::make_shared<Call>();
      job->way = call->way;
      job->request = call->request;
      job->done = [this, call, life = life_](Result<command::Outcome> result) {
        life == life_ && up() ? attempt_ended(call, std::move(result)) : call->finish(std::move(result));
      };
      return run(job);
    }
    case State::ReadingAsFollower:
      return read_as_follower(call);
    case State::Forwarded:
      return forward(call);
    case State::Resolving:
      return resolve(call, watch, world_.now() + std::chrono::duration_cast<Instant>(routing::kWaitMax));
    case State::Waiting:
      return guard(std::chrono::duration_cast<Instant>(routing::kPause), [this, call] {
        if (call->done) serve(call);  // else its client has gone
      });
    case State::Failed:
      return call->failed(call->route.error());
    case State::Reopening:
    case State::Relayed:
    case State::Succeeded:
      return world_.violated("a request is in an unexpected state");
  }
}

void Node::attempt_ended(const std::shared_ptr<Call>& call, Result<command::Outcome> result,
                         const std::shared_ptr<Watch>& watch) {
  if (result) {
    call->route.responded();
    return call->finish(std::move(result));
  }
  using Leader = routing::Cluster::Leader;
  const Leader leader = leads() ? Leader::Self : driver_->leader() ? Leader::Other : Leader::Unknown;
  routing::Request request{.kind = session::kind_of(call->request), .watched = watch != nullptr};
  if (shared_.is(Mutant::ForwardOpenWrite) && call->route.state() == routing::State::Forwarded)
    request.kind = routing::Kind::IdempotentWrite;
  call->route.failed(result.error(), request, {.now = SteadyTime(world_.now()), .leader = leader});
  advance(call, watch);
}

// As the store does: here, or not at all.
void Node::run(const std::shared_ptr<Call>& call) {
  if (call->way == Call::Way::Local) return guard(Instant{50}, [this, call] { read_now(call); });
  if (call->way == Call::Way::Log) {
    if (shared_.is(Mutant::OnlyAcknowledgementsWait)) delay_acknowledgement(*call);
    // The committer may outlast a term, so it must also know of a write that arrives just before an election is won.
    const bool gated = shared_.settings.transactions && !call->request.read_only() &&
                       (leads() || shared_.settings.concurrent);
    return gated ? pass_gate(call) : enter_log(call);
  }
  input([this, call] {
    if (!leads()) return call->failed(without_effect(driver_->leader() ? Errc::NotLeader : Errc::LeaderNotFound));
    if (shared_.is(Mutant::WeakAsLinearizable)) return read_now(call);
    const auto done = [this, call](const Result<Index>& index) {
      if (!index) return call->failed(index.error());
      read_now(call);
    };
    // The full barrier, as for a transaction that may write. Only it waits long enough for that mutant.
    if ((world_.seed % 8 == 0 && !shared_.settings.stresses_leases) || shared_.is(Mutant::ReadAfterHold))
      return driver_->read_index(done, clock_.now() + milliseconds(2000));
    confirm_query(done);
  });
}

// Two copies that are under way together have keys of their own; a later one has the key of the first that was applied.
void Node::decide_early(pb::Request& request) {
  if (!request.has_once() || request.once().batch() != 0) return;
  const std::string asked = request.once().key();
  std::string& key = *request.mutable_once()->mutable_key();
  if (const auto known = shared_.keys_known.find(asked); known != shared_.keys_known.end()) {
    key = known->second;
    return;
  }
  const std::string number = std::to_string(shared_.keys_asked.size());
  key.replace(key.size() - number.size(), number.size(), number);
  shared_.keys_asked[key] = asked;
}

// For two mutants: the proposals as a node takes them that remembers too early, or not enough.
std::vector<std::string> Node::forget_keys(const raft::Entry& entry, std::vector<std::string_view>& proposals) {
  std::vector<std::string> changed;
  const bool early = shared_.is(Mutant::RememberBeforeCommit), images = shared_.is(Mutant::ForgetKeysWithImage);
  if (!early && !images && !shared_.is(Mutant::ForgetKeysAtStart) && !shared_.is(Mutant::DecideEarly)) return changed;
  changed.reserve(proposals.size());
  for (std::string_view& bytes : proposals) {
    pb::Proposal proposal;
    if (!proposal.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || !proposal.request().has_once())
      continue;
    pb::Request& request = *proposal.mutable_request();
    const std::string key = request.once().key();
    if (early) {
      if (keys_begun_.insert(key).second) continue;
      request.clear_statements();
    } else if (shared_.is(Mutant::DecideEarly)) {
      if (const auto asked = shared_.keys_asked.find(key); asked != shared_.keys_asked.end())
        shared_.keys_known.try_emplace(asked->second, key);
      continue;
    } else {
      const Index first = shared_.keys_done.try_emplace(key, entry.index).first->second;
      if (first > (images ? image_index_ : start_index_) || first == entry.index) continue;
      request.mutable_once()->mutable_key()->front() ^= 1;
    }
    bytes = changed.emplace_back(proposal.SerializeAsString());
  }
  return changed;
}

// A call over a connection: the answer comes, or the news that nobody listens there or that the process has ended, or
// nothing.
void Node::forward(const std::shared_ptr<Call>& call) {
  const RaftId leader = driver_->leader();
  if (!leader || leader == raft_id_) return attempt_ended(call, fail_without_effect(Errc::LeaderNotFound));
  Node* target = shared_.at_address(address_of(leader));
  if (target == nullptr || target == this || !target->up())
    return attempt_ended(call, fail_without_effect(Errc::Unreachable));
  const auto answered = std::make_shared<bool>(false);
  const bool watched = learns_outcomes() && call->way == Call::Way::Log && !call->request.has_once();
  const std::shared_ptr<Watch> watch = watched ? forwarded_->watch(driver_->engine().term()) : nullptr;
  const auto answer = [this, call, answered, watch, life = life_](const Result<command::Outcome>& result) {
    if (std::exchange(*answered, true) || life != life_) return;
    attempt_ended(call, result, watch);
  };
  auto there = std::make_shared<Call>();
  there->way = call->way;
  there->request = call->request;
  if (watch) {
    there->request.set_tag(watch->tag());
    there->term = watch->term();
    // The follower may give up on a leader that goes on to commit the write.
    if (world_.one_in(16))
      guard(world_.between(Instant{0}, milliseconds(20)), [answer] { answer(fail(Errc::Canceled)); });
  }
  there->done = [this, target, answer](Result<command::Outcome> result) {
    auto kept = std::make_shared<Result<command::Outcome>>(std::move(result));
    shared_.network.send(target->slot(), slot_, [answer, kept] { answer(*kept); });
  };
  auto once = std::make_shared<bool>(false);
  shared_.network.send(slot_, target->slot(), [target, there, once, life = target->life_] {
    if (!std::exchange(*once, true) && target->up() && target->life_ == life) target->run(there);
  });
  watch_connection(*target, target->life_, answered, [answer] { answer(fail(Errc::Closed)); });
}

bool Node::learns_outcomes() const {
  const std::uint64_t seed = world_.seed;
  return shared_.mutant == Mutant::None && (seed >= kTenthGeneration || (seed >= kHoldSeeds && seed < kHoldSeedsEnd));
}

// As database::LostResponses. It asks again until the client has a response or has gone.
void Node::resolve(const std::shared_ptr<Call>& call, const std::shared_ptr<Watch>& watch, Instant until) {
  if (!call->done) return;
  if (world_.now() >= until) return attempt_ended(call, fail(Errc::LeadershipLost));
  const auto over = std::make_shared<bool>(false);
  guard(milliseconds(100), [this, call, watch, until, over] {
    if (!std::exchange(*over, true)) resolve(call, watch, until);
  });
  const auto decide = [this, call, watch, over](const executor::Barrier& barrier) {
    using Verdict = executor::ForwardedWrites::Verdict;
    const Verdict verdict = watch->verdict(barrier);
    if (verdict == Verdict::Pending || std::exchange(*over, true)) return;
    world_.note(node_id_ + " has verdict " + std::to_string(static_cast<int>(verdict)) + " on a forwarded write");
    if (verdict == Verdict::Applied) return attempt_ended(call, watch->take_outcome());
    if (verdict == Verdict::Unknown) return attempt_ended(call, fail(Errc::LeadershipLost));
    attempt_ended(call, fail_without_effect(Errc::LeaderNotFound));
  };
  const auto pass = [this, decide, life = life_](const executor::Barrier& barrier) {
    if (life != life_ || !up()) return;
    if (applied() >= barrier.commit) return decide(barrier);
    wait_applied(barrier.commit, [decide, barrier](const Result<Index>& index) {
      if (index) decide(barrier);
    });
  };
  Node* const target = driver_->leader() == raft_id_ ? this : shared_.at_address(address_of(driver_->leader()));
  if (target == nullptr) return;
  if (target == this) return serve_barrier(pass);
  shared_.network.send(slot_, target->slot(), [this, target, pass] {
    if (!target->up()) return;
    target->serve_barrier([this, target, pass](const executor::Barrier& barrier) {
      shared_.network.send(target->slot(), slot_, [pass, barrier] { pass(barrier); });
    });
  });
}

void Node::serve_barrier(const std::function<void(const executor::Barrier&)>& done) {
  input([this, done] {
    const auto read = [this, done, term = driver_->holds().leader_term()](const Result<Index>& index) {
      if (index && term && term == driver_->holds().leader_term())
        done({term, *index, std::max(*index, driver_->holds().commit())});
    };
    driver_->read_index(read, clock_.now() + milliseconds(1000));
  });
}

void Node::watch_connection(Node& target, std::uint64_t life, const std::shared_ptr<bool>& answered,
                            const std::function<void()>& ended) {
  guard(milliseconds(100), [this, &target, life, answered, ended] {
    if (*answered) return;
    if (!target.up() || target.life_ != life) return ended();
    watch_connection(target, life, answered, ended);
  });
}

}  // namespace rq::sim
