// Carries out the steps of routing::FollowerRead on a simulated node, as database::FollowerReads does on a real one.
#include "replica/holds.h"
#include "routing/follower_read.h"
#include "sim/node.h"

namespace rq::sim {

class Node::FollowerRead : public std::enable_shared_from_this<FollowerRead> {
 public:
  using Step = routing::FollowerRead::Step;
  using Position = routing::FollowerRead::Position;

  FollowerRead(Node& node, std::shared_ptr<Call> call) : node_(node), life_(node.life_), call_(std::move(call)) {}

  void take(Step step) {
    if (!call_ || node_.life_ != life_ || !node_.up()) return;
    if (step == Step::Confirm && node_.shared_.is(Mutant::FollowerSkipsConfirmation)) step = Step::Deliver;
    switch (step) {
      case Step::AskLeader:
      case Step::Confirm:
        return ask_leader(step);
      case Step::CatchUp:
        return catch_up();
      case Step::Read:
        return node_.guard(read_delay(), [self = shared_from_this()] { self->read(); });
      case Step::Deliver:
        return node_.attempt_ended(std::exchange(call_, nullptr), std::move(outcome_));
      case Step::Forward:
        return node_.attempt_ended(std::exchange(call_, nullptr), fail_without_effect(Errc::NotLeader));
    }
  }

 private:
  static Position position_of(Node& node) {
    const replica::Holds::Position position = node.driver_->holds().position();
    return {position.applied, position.visible, position.stopped_entries};
  }

  // Of the net thread. Meanwhile this node can get ahead of the leader.
  Instant read_delay() { return node_.world_.around(milliseconds(node_.world_.one_in(4) ? 200 : 1)); }

  void ask_leader(Step step) {
    Node* const leader = node_.shared_.at_address(node_.address_of(node_.driver_->leader()));
    if (leader == nullptr || leader == &node_) return take(Step::Forward);
    node_.shared_.network.send(node_.slot_, leader->slot_, [self = shared_from_this(), leader, step] {
      if (leader->up()) leader->input([self, leader, step] { self->serve_round(*leader, step); });
    });
  }

  void serve_round(Node& leader, Step step) {
    const Term term = leader.driver_->holds().leader_term();
    const auto respond = [self = shared_from_this(), &leader, step, term](const Result<Index>& confirmed) {
      if (!confirmed || !leader.serves_weak() || term != leader.driver_->holds().leader_term()) return;
      leader.shared_.network.send(leader.slot_, self->node_.slot_, [self, step, term, position = position_of(leader)] {
        self->heard(step, term, position);
      });
    };
    if (step == Step::Confirm) return respond(Index{});
    leader.driver_->confirm_query(respond, leader.clock_.now() + milliseconds(250), node_.raft_id_);
  }

  void heard(Step step, Term term, const Position& leader) {
    if (node_.life_ != life_ || !node_.up() || !responses_.insert(step).second) return;
    wanted_ = leader.visible;
    take(term == node_.driver_->engine().term() ? steps_.heard(leader) : Step::Forward);
  }

  void catch_up() {
    const auto applied = [self = shared_from_this()](const Result<Index>& index) {
      self->take(index ? self->steps_.caught_up(position_of(self->node_).stopped_entries) : Step::Forward);
    };
    if (node_.applied() >= wanted_ || node_.shared_.is(Mutant::FollowerReadsEarly)) return applied(wanted_);
    node_.wait_applied(wanted_, applied);
  }

  void read() {
    if (!call_) return;
    const auto job = std::make_shared<Call>();
    job->way = call_->way;
    job->request = call_->request;
    job->done = [this](Result<command::Outcome> result) {
      if (!result || result->failed != 0) return take(Step::Forward);
      outcome_ = *std::move(result);
      take(steps_.has_read(position_of(node_).visible));
    };
    node_.read_now(job);
  }

  Node& node_;
  const std::uint64_t life_;
  std::shared_ptr<Call> call_;  // null: it has left this state
  routing::FollowerRead steps_{Index{}};
  std::set<Step> responses_;  // the network duplicates them
  Index wanted_;
  command::Outcome outcome_;
};

void Node::read_as_follower(const std::shared_ptr<Call>& call) {
  const auto read = std::make_shared<FollowerRead>(*this, call);
  guard(milliseconds(500), [read] { read->take(FollowerRead::Step::Forward); });
  read->take(FollowerRead::Step::AskLeader);
}

}  // namespace rq::sim
