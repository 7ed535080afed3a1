// The sender of changes of a node (-cdc-config): the product's decisions (changes/delivery_rules.h) and its way to the
// records that other members have (database/journal_reader.h), done in virtual time as changes/delivery does them.
#include "changes/delivery_rules.h"
#include "changes/present_rows.h"
#include "cluster/test_peers.h"
#include "database/capture_rules.h"
#include "database/journal_answers.h"
#include "database/journal_reader.h"
#include "replica/holds.h"
#include "sim/node.h"
#include "sim/receiver.h"

namespace rq::sim {
namespace {

using changes::DeliveryRules;

constexpr Instant kLook = milliseconds(100), kPoll = milliseconds(5), kUselessEvery = milliseconds(50);
constexpr Instant kSendTime = seconds(1), kEntryTime = seconds(5), kSwitchEvery = seconds(1);
constexpr auto kCaptureKept = std::chrono::minutes(10);
constexpr auto kSearch = std::chrono::seconds(10);  // a member that doesn't answer is waited for so long

changes::CdcConfig config_of(const Settings& settings) {
  changes::CdcConfig config{.tables = is_delivered,
                            .batch_max = settings.delivery_batch,
                            .batch_delay = milliseconds(20),
                            .position_interval = settings.delivery_interval,
                            .snapshot = settings.delivery_snapshot};
  config.retry.min = milliseconds(50);
  return config;
}

class MarkWaiter final : public executor::SqlWaiter {
 public:
  explicit MarkWaiter(std::function<void(const Result<Index>&)> done) : done_(std::move(done)) {}
  void applied(command::Outcome&& outcome) override { done_(Index{outcome.raft_index}); }
  void failed(const Error& error) override { done_(fail(error)); }

 private:
  const std::function<void(const Result<Index>&)> done_;
};

struct OpenRows final : Connected {
  void let_go() override { rows.reset(); }
  std::unique_ptr<changes::PresentRows> rows;
};

}  // namespace

class Node::Sender final : public cluster::View, public cluster::CallsOnly {
 public:
  explicit Sender(Node& node)
      : node_(node), self_(node.member()), config_(config_of(node.shared_.settings)),
        form_{.render = {.tables = is_delivered}, .node_id = node.node_id_},
        rules_(config_, form_, node.clock_, node.shared_.metrics),
        answers_(node.executor_->journal(), node.clock_, stopped_entries()) {
    if (node.read_replica_) return;
    look();
    look_at_capture();
  }

  // All that is committed was looked at, and the log knows how much of it was delivered.
  bool at_rest() const { return leads() && journal().held().on && rested_at_ == node_.applied() && !unnoted_since_; }

  // ---- what the reader of the journal asks
  const replica::Member& self() const override { return self_; }
  std::optional<Leader> leader() const override { return std::nullopt; }
  bool has_leader() const override { return false; }
  bool leads() const override { return node_.serves_weak(); }
  std::vector<replica::Member> members() const override { return node_.driver_->record().members.all(); }
  raft::ConfState conf() const override { return node_.driver_->conf(); }
  std::uint64_t cluster_id() const override { return node_.shared_.cluster_id; }
  std::uint32_t history() const override { return 0; }
  bool is_called(std::uint64_t id) const override { return id == cluster_id(); }
  bool is_member(std::uint64_t id, RaftId) const override { return is_called(id); }
  bool wait_until(SteadyTime, const std::function<bool()>& condition) override { return condition(); }
  bool stopping() const override { return false; }

  void call(const std::string& address, transport::CallType, std::string payload, transport::Patience patience,
            std::function<void(Result<std::string>)> done) override {
    const auto once = [kept = std::make_shared<decltype(done)>(std::move(done))](Result<std::string> answer) {
      if (const auto told = std::exchange(*kept, nullptr)) told(std::move(answer));
    };
    node_.guard(node_.clock_.instant_of(patience.deadline) - node_.world_.now(), [once] { once(fail(Errc::Timeout)); });
    Node* const target = node_.shared_.at_address(address);
    if (target == nullptr || !target->up())
      return node_.guard(milliseconds(1), [once] { once(fail(Errc::Unreachable)); });
    node_.shared_.network.send(node_.slot_, target->slot_, [&node = node_, target, payload, once, life = node_.life_] {
      pb::ReadJournalRequest request;
      if (!target->up() || target->sender_ == nullptr || !request.ParseFromString(payload)) return;
      const std::string answer = target->sender_->answers_.to(request);
      node.shared_.network.send(target->slot_, node.slot_, [&node, life, once, answer] {
        if (node.life_ == life) once(answer);
      });
    });
  }

 private:
  using Step = DeliveryRules::Step;
  using Next = std::optional<Step>;  // none: it comes later

  journal::Journal& journal() const { return node_.executor_->journal(); }
  database::StoppedEntries stopped_entries() const {
    return [&node = node_] { return node.driver_->holds().stopped_entries(); };
  }
  SteadyTime now() const { return node_.clock_.now(); }
  bool is(Mutant mutant) const { return node_.shared_.is(mutant); }
  // A stopped process does nothing.
  void soon(Instant delay, std::function<void()> work) {
    node_.guard(delay, [this, work = std::move(work)]() mutable {
      const Instant frozen = node_.frozen_until_ - node_.world_.now();
      frozen.count() > 0 ? soon(frozen, std::move(work)) : work();
    });
  }

  // As Delivery::goes_on().
  bool goes_on() const { return leads() && node_.driver_->status().term == term_; }

  void look() {
    if (!busy_ && leads()) {
      busy_ = true;
      term_ = node_.driver_->status().term;
      journal::Held held = journal().held();
      if (is(Mutant::StartAtNewest)) held.delivered = held.newest;
      if (is(Mutant::ForgetPosition)) held.delivered = {};
      unnoted_since_.reset();
      go_on(rules_.begin(held, 0));
    }
    soon(kLook, [this] { look(); });
  }

  void go_on(Next step) {
    while (step && goes_on() && !node_.world_.violation())
      step = std::visit([this](const auto& what) { return act(what); }, *step);
    if (!step || goes_on()) return;
    act(DeliveryRules::End{});
  }

  Next act(const DeliveryRules::End&) {
    busy_ = false;
    ++waiting_;
    reader_.reset();
    rows_.reset();
    return std::nullopt;
  }

  Next act(const DeliveryRules::ReadJournal& read) {
    if (unnoted_since_ && taken_at_ - *unnoted_since_ >= config_.position_interval)
      node_.world_.violated(node_.node_id_ + " delivers for longer than the interval and notes no position");
    if (read.behind) {
      rows_.reset();
      read_to_ = *read.behind;
      read_at_ = now();
      reader_ = is(Mutant::OwnJournalOnly) ? journal().read(read_to_)
                                           : std::make_unique<database::JournalReader>(
                                                 *this, journal(), *this, node_.clock_, stopped_entries(), read_to_);
    }
    return poll(now() + read.patience);
  }

  Next poll(SteadyTime until) {
    Result<journal::Piece> piece = reader_->next(milliseconds(0));
    const bool nothing = !piece && piece.error().code == Errc::DeadlineExceeded;
    if (nothing && now() < until) {
      soon(kPoll, [this, until, number = ++waiting_] {
        if (number == waiting_) goes_on() ? go_on(poll(until)) : void(act(DeliveryRules::End{}));
      });
      return std::nullopt;
    }
    if (nothing) rested_at_ = read_to_;
    if (!nothing && (!piece || piece->missing)) must_be_gone();
    if (piece) {
      read_at_ = now();
      if (piece->last) read_to_ = piece->index;
    }
    return rules_.read(std::move(piece));
  }

  // What follows is given up: no member may have it that could have said so.
  void must_be_gone() {
    if (now() - read_at_ >= kSearch) return;
    for (const auto& other : node_.shared_.nodes) {
      if (!other->up() || other->journal_damaged_ || other->disk_may_fail()) continue;
      if (node_.driver_->record().members.find(other->raft_id_) == nullptr) continue;
      const journal::Held held = other->executor_->journal().held();
      // Entry 1 is the bootstrap snapshot, which every new member has and which holds no changes.
      if (held.on && held.after <= read_to_ && held.newest > std::max(read_to_, Index{1}))
        node_.world_.violated(node_.node_id_ + " says that changes behind " + std::to_string(read_to_.value) +
                              " are missing, and " + other->node_id_ + " has them");
    }
  }

  Next act(const DeliveryRules::ReadRows& read) {
    if (!read.anew) return next_rows();
    soon(node_.own_.apply_delay, [this, number = ++waiting_] {
      if (number != waiting_) return;
      rows_ = std::make_shared<OpenRows>();
      auto rows = changes::PresentRows::open("/data/db.sqlite", node_.clock_, node_.applied(), config_.tables,
                                             node_.vfs_->name());
      if (!rows) return go_on(rules_.read(fail(rows.error())));
      rows_->rows = *std::move(rows);
      node_.connect(rows_);
      go_on(next_rows());
    });
    return std::nullopt;
  }
  Next next_rows() { return rules_.read(rows_->rows ? rows_->rows->next() : fail(Errc::Canceled)); }

  Next act(const DeliveryRules::Send&) {
    const auto position = journal().held().delivered;
    rested_at_ = Index{};
    if (is(Mutant::ConfirmEarly)) {
      node_.shared_.receiver->post(rules_.text(), position, [](const Result<>&) {});
      return rules_.sent({});
    }
    const std::uint64_t number = ++waiting_;
    node_.shared_.receiver->post(rules_.text(), position,
                                 [&node = node_, life = node_.life_, number](const Result<>& taken) {
                                   if (node.life_ == life) node.sender_->answered(number, taken);
                                 });
    soon(kSendTime, [this, number] { answered(number, fail(Errc::Timeout)); });
    watch_leadership(number);
    return std::nullopt;
  }

  void answered(std::uint64_t number, const Result<>& taken) {
    soon(Instant{0}, [this, number, taken] {
      if (number != waiting_) return;
      ++waiting_;
      if (!taken && !goes_on()) return void(act(DeliveryRules::End{}));
      if (taken) {
        taken_at_ = now();
        if (!unnoted_since_) unnoted_since_ = taken_at_;
      }
      go_on(rules_.sent(taken));
    });
  }

  // Who leads no more doesn't wait for an answer.
  void watch_leadership(std::uint64_t number) {
    soon(kUselessEvery, [this, number] {
      if (number != waiting_) return;
      goes_on() ? watch_leadership(number) : void(act(DeliveryRules::End{}));
    });
  }

  Next act(const DeliveryRules::Note& note) {
    unnoted_since_.reset();
    pb::JournalMark mark;
    mark.set_delivered(note.upto.value);
    const std::uint64_t number = ++waiting_;
    propose(mark, [&node = node_, life = node_.life_, number](const Result<Index>& entry) {
      if (node.life_ == life) node.sender_->noted(number, entry);
    });
    soon(kEntryTime, [this, number] { noted(number, fail(Errc::Timeout)); });
    return std::nullopt;
  }

  void noted(std::uint64_t number, const Result<Index>& entry) {
    soon(Instant{10}, [this, number, entry] {
      if (number == waiting_) go_on(rules_.noted(entry));
    });
  }

  Next act(const DeliveryRules::Pause& pause) {
    soon(std::chrono::duration_cast<Instant>(pause.time), [this, number = ++waiting_] {
      if (number == waiting_) go_on(rules_.paused());
    });
    return std::nullopt;
  }

  void propose(const pb::JournalMark& mark, std::function<void(const Result<Index>&)> done) {
    pb::Proposal proposal;
    *proposal.mutable_journal() = mark;
    node_.input([this, bytes = proposal.SerializeAsString(), waiter = std::make_shared<MarkWaiter>(std::move(done))] {
      if (!node_.leads()) return waiter->failed({Errc::NotLeader, {}});
      node_.driver_->propose({.bytes = bytes, .alone = true, .waiter = waiter});
    });
  }

  // As cluster/capture_switch does.
  void look_at_capture() {
    soon(kSwitchEvery, [this] { look_at_capture(); });
    Node* const leader = node_.shared_.at_address(node_.address_of(node_.driver_->leader()));
    if (leader == nullptr) return;
    node_.shared_.network.send(node_.slot_, leader->slot_, [leader] {
      if (leader->leads() && leader->sender_) leader->sender_->capture_.wanted(leader->clock_.now());
    });
    if (capture_.due(node_.leads(), journal().held().on, now()) != database::CaptureRules::Switch::On) return;
    pb::JournalMark mark;
    mark.set_capture(2);
    propose(mark, [](const Result<Index>&) {});
  }

  Node& node_;
  const replica::Member self_;
  const changes::CdcConfig config_;
  const changes::BatchForm form_;
  DeliveryRules rules_;
  database::JournalAnswers answers_;  // for other members
  database::CaptureRules capture_{kCaptureKept};

  bool busy_ = false;          // it leads, and a step is under way
  Term term_;                  // in which it delivers
  std::uint64_t waiting_ = 0;  // number of the outcome that counts
  std::unique_ptr<journal::Reader> reader_;
  std::shared_ptr<OpenRows> rows_;
  Index read_to_;
  Index rested_at_;  // all up to it was looked at, and nothing followed
  SteadyTime read_at_, taken_at_;
  std::optional<SteadyTime> unnoted_since_;  // the receiver has something since then that no position tells of
};

void Node::begin_sender() {
  if (shared_.settings.delivery) sender_ = std::make_shared<Sender>(*this);
}

bool Node::delivered_all() const { return !sender_ || sender_->at_rest(); }

}  // namespace rq::sim
