// A node's committer of concurrent transactions (transaction/committer.h), with events in place of its thread.
#include "command/unit.h"
#include "executor/settings.h"
#include "sim/node.h"

namespace rq::sim {

using transaction::Committer;

// Whatever has a turn or a pass of the gate also owns this object, which keeps the gate alive after the process ends.
class Node::Committing final : public Committer::Host, public std::enable_shared_from_this<Committing> {
 public:
  explicit Committing(Node& node)
      : node_(node), shared_(node.shared_), gate_(node.gate()),
        committer_(std::make_shared<Committer>(*gate_, node.clock_, *this, Committer::Limits{})) {}

  Committer& committer() { return *committer_; }

  void post(std::function<void()> work) override {
    World& world = shared_.world;
    const Instant delay = std::max(world.around(shared_.settings.committer_delay), node_.frozen_until_ - world.now());
    node_.guard(delay,
                [posted = Owned<std::function<void()>>{shared_from_this(), std::move(work)}] { posted.value(); });
  }

  Result<Committer::Snapshot> open_snapshot() override {
    struct Open {
      std::unique_ptr<sql::Reader> reader;
      std::unique_ptr<executor::PrivateView> view;
    };
    const auto open = std::make_shared<Open>();
    RQ_TRY(open->reader, node_.new_reader());
    RQ_CHECK(open->reader->begin_snapshot());
    open->view = executor::PrivateView::make({.clock = &node_.clock_});
    RQ_CHECK(open->view->begin(*open->reader, {.settings = node_.settings_, .counters = {}}));
    return Committer::Snapshot{
        .view = {open, open->view.get()}, .term = node_.applied_term_, .chains_units = chains_units()};
  }

  std::optional<Error> refusal() override {
    if (!node_.executor_->stopped() && !node_.quarantined_) return std::nullopt;
    return Error{Errc::Busy, "nothing is served here"};
  }

  void propose(std::vector<Committer::Unit> units) override {
    if (units.size() > 1) ++shared_.concurrent[ConcurrentCounts::SharedBatch];
    if (!chains_units()) ++shared_.concurrent[ConcurrentCounts::UnchainedBatch];
    if (!chains_units() && units.size() > 1) shared_.world.violated("a batch has units that apply cannot chain");
    const auto broken = std::make_shared<bool>(false);
    for (Committer::Unit& unit : units) propose(std::move(unit), broken);
  }

 private:
  template <class T>
  struct Owned {
    std::shared_ptr<Committing> owner;  // is destroyed last
    T value;
  };

  bool chains_units() const { return executor::apply_rules(node_.settings_) >= executor::kChainedUnits; }

  // `broken`: an earlier unit of the batch has had no effect.
  void propose(Committer::Unit unit, const std::shared_ptr<bool>& broken) {
    if (shared_.is(Mutant::IgnorePrevious)) unit.request.mutable_unit()->clear_previous();
    const auto call = std::make_shared<Call>();
    const Term term{unit.request.unit().term()};
    call->request = std::move(unit.request);
    call->done = [waiter = Owned<std::shared_ptr<executor::SqlWaiter>>{shared_from_this(), std::move(unit.waiter)},
                  term, broken](Result<command::Outcome> result) {
      if (!result) return waiter.value->failed(result.error());
      waiter.owner->count(command::fate_of(*result), term, *broken);
      waiter.value->applied(*std::move(result));
    };
    if (!shared_.world.one_in(shared_.settings.refuse_unit_one_in)) return node_.enter_log(call);
    ++shared_.concurrent[ConcurrentCounts::RefusedProposal];
    *broken = true;
    // The first certainly has no effect; with the second the gate has to wait for the end of the log.
    const Error why = shared_.world.one_in(2) ? without_effect(Errc::TooLarge) : Error{Errc::Busy, {}};
    node_.input([call, why] { call->failed(why); });
  }

  void count(command::Fate fate, Term term, bool& broken) {
    if (fate == command::Fate::Done) ++shared_.concurrent[ConcurrentCounts::Committed];
    if (fate == command::Fate::Refused) shared_.world.violated("a validated unit was refused when it was applied");
    if (fate != command::Fate::NeverDone || term != node_.driver_->engine().term()) return;
    ++shared_.concurrent[std::exchange(broken, true) ? ConcurrentCounts::LostPredecessor : ConcurrentCounts::Overtaken];
  }

  Node& node_;
  Shared& shared_;
  const std::shared_ptr<transaction::Gate> gate_;
  const std::shared_ptr<Committer> committer_;
};

void Node::begin_committer() {
  applied_term_ = {};
  committing_ = std::make_shared<Committing>(*this);
}

Committer& Node::committer() { return committing_->committer(); }

void Node::end_committer() {
  const std::shared_ptr<Committing> ended = std::exchange(committing_, nullptr);
  if (!ended) return;
  ended->committer().stop({Errc::Closed, {}});
  gate()->end_all({Errc::Closed, {}});
}

}  // namespace rq::sim
