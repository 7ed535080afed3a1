// For model_test.cc: the copies on a simulated disk. Each change of the disk is an event of its own, so that a crash
// can fall between any two.
#pragma once

#include "base/assert.h"
#include "coordination/test_network.h"

namespace rq::coordination::model {

class FakeCopy final : public StoredCopy, public OpenCopy {
 public:
  FakeCopy(Environment& env, const Machine& machine, DatabaseId id, std::function<void()> changed)
      : env_(env), world_(env.world), machine_(machine), disk_(env.disks.at(machine.name)), id_(id),
        changed_(std::move(changed)) {
    if (disk_.contains(id)) load();
  }

  // StoredCopy
  void begin(Step step, const Entry& entry, Done done) override {
    expect_idle();
    working_ = true;
    entry_ = entry;
    error_.clear();
    run(stages_of(step), std::move(done));
  }
  [[nodiscard]] bool exists() const override { return expect_idle(), disk_.contains(id_); }
  [[nodiscard]] const std::string& name() const override { return expect_idle(), entry_.name; }
  [[nodiscard]] std::string dir() const override { return label(id_); }
  [[nodiscard]] pb::Member applicant() const override {
    pb::Member member;
    member.set_raft_id(replica().id.value);
    member.set_node_id(machine_.name);
    member.set_read_replica(read_.learner);
    return member;
  }
  Copy facts() override {
    Copy copy{.recovery = read_.recovery, .learner = read_.learner, .open = if_open() != nullptr, .error = error_};
    if (!copy.open) {
      copy.last_term = last_term_;
      copy.last_index = last_index_;
      return copy;
    }
    const Replica& own = replica();
    for (const auto& [node, member] : own.record.members) {
      (member.voter ? copy.voters : copy.learners).insert(node);
      if (member.read_replica) copy.read_replicas.insert(node);
      copy.admitted |= member.id == own.id;
      if (own.leads() && own.reach(member.id) == nullptr) copy.silent.insert(node);
    }
    if (own.leads()) copy.leads = Term{own.term};
    copy.complete = copy.learner ? copy.admitted : own.record.votes(own.id);
    copy.max_bytes = own.record.max_bytes;
    return copy;
  }
  OpenCopy* if_open() override { return read_.replica && replica().running() ? this : nullptr; }
  void follow_addresses(const Status* /*status*/) override { expect_idle(); }

  // OpenCopy
  [[nodiscard]] log::Scope log_scope() const override { return {}; }
  [[nodiscard]] bool awaits_restore() const override { return false; }
  [[nodiscard]] Index applied() const override { return Index{replica().commit}; }
  [[nodiscard]] std::string backlog(Index /*index*/) const override {
    return world_.mishap(50) ? "the archive lags" : "";
  }
  [[nodiscard]] bool is_easy_to_transfer(const NodeId& /*to*/) const override { return true; }
  void add_member(const pb::Member& member, Done done) override {
    replica().join(member.node_id(), {RaftId{member.raft_id()}, member.read_replica()}, std::move(done));
  }
  void remove_member(const NodeId& node, Done done) override { replica().remove(node, std::move(done)); }
  void check_membership(RaftId raft_id, std::function<void(const Result<bool>&)> done) override {
    replica().propose({.kind = LogEntry::Kind::Attach}, [own = read_.replica, raft_id, done](const Result<>& result) {
      done(result ? Result<bool>(own->record.find(raft_id) != nullptr) : fail(result.error()));
    });
  }
  void set_quota(std::uint64_t bytes, std::function<void()> ended) override {
    replica().propose({.kind = LogEntry::Kind::Quota, .max_bytes = bytes}, [ended](const Result<>&) { ended(); });
  }
  void transfer_leadership(const NodeId& to, std::function<void()> ended) override {
    replica().transfer(to);
    ended ? ended() : world_.note(machine_.name, "spreads leaders", label(id_));
  }

 private:
  struct Stage {
    const char* name;
    void (FakeCopy::*run)();
  };

  static std::vector<Stage> stages_of(Step step) {
    constexpr Stage kCreate{"create", &FakeCopy::create}, kOpen{"open", &FakeCopy::open};
    constexpr Stage kShutDown{"shut down", &FakeCopy::shut_down};
    switch (step) {
      case Step::Create:
        return {kCreate, kOpen};
      case Step::Found:
        return {kCreate, {"found", &FakeCopy::make_only_voter}, kOpen};
      case Step::Open:
        return {kOpen};
      case Step::Recover:
        return {{"recover", &FakeCopy::note_recovery}, kOpen};
      case Step::Close:
        return {{"close", &FakeCopy::close}};
      case Step::Trash:
        return {kShutDown, {"trash", &FakeCopy::trash}};
      case Step::Delete:
        return {kShutDown, {"delete", &FakeCopy::erase}};
    }
    return {};
  }
  void run(std::vector<Stage> stages, Done done) {
    world_.after(machine_, world_.latency(), [this, stages = std::move(stages), done = std::move(done)]() mutable {
      world_.step(machine_, stages.front().name, label(id_));
      (this->*stages.front().run)();
      stages.erase(stages.begin());
      if (!stages.empty() && error_.empty()) return run(std::move(stages), std::move(done));
      working_ = false;
      done(error_.empty() ? Result<>() : fail(Errc::Io, error_));
    });
  }
  void expect_idle() const {
    if (working_) world_.require(false, label(id_) + " was used during a step");
  }
  [[nodiscard]] Replica& replica() const { return expect_idle(), *read_.replica; }

  // At most once for each object: a copy that stays unreadable is not modelled.
  bool fails() {
    if (!world_.mishap(5) || std::exchange(has_failed_, true)) return false;
    error_ = "too many open files";
    return true;
  }
  void load() {
    Directory& directory = disk_.at(id_);
    const bool recovering = std::exchange(directory.recovering, false);
    read_ = directory;
    if (recovering) make_only_voter();
    last_term_ = {};
    last_index_ = {};
  }
  void create() {
    RQ_ASSERT(!disk_.contains(id_));
    read_ = {.recovery = entry_.recovery, .learner = entry_.learners.contains(machine_.name)};
    if (fails()) return;
    read_.replica = std::make_shared<Replica>(env_.replicas, machine_, id_);
    read_.replica->recovery = entry_.recovery;
    read_.replica->stalled_until = world_.now + (world_.mishap(20) ? world_.between(0, 5'000) : 0);
    disk_[id_] = read_;
  }
  void make_only_voter() {
    Replica& own = *read_.replica;
    own.recovery = read_.recovery;
    const RaftId id{world_.rng.next()};
    own.reconfigure(world_.rng.next(), {{machine_.name, {.id = id, .voter = true}}});
    env_.invariants.founded(own);
  }
  void open() {
    load();
    if (!fails() && read_.recovery == entry_.recovery) read_.replica->start(changed_);
  }
  void note_recovery() { disk_.at(id_) = {.replica = read_.replica, .recovery = entry_.recovery, .recovering = true}; }
  void shut_down() { read_.replica->stop(); }
  void close() {
    shut_down();
    load();
    if (fails()) return;
    const Log& log = read_.replica->log;
    last_term_ = Term{log.empty() ? 0 : log.back()->term};
    last_index_ = Index{log.size()};
  }
  void trash() {
    env_.invariants.trashed(id_, disk_.at(id_));
    disk_.erase(id_);
  }
  void erase() {
    env_.invariants.deleted(id_, disk_.at(id_));
    disk_.erase(id_);
  }

  Environment& env_;
  World& world_;
  const Machine& machine_;
  Disk& disk_;
  const DatabaseId id_;
  const std::function<void()> changed_;
  Entry entry_;     // of the last step
  Directory read_;  // as it was last read or written
  Term last_term_;
  Index last_index_;
  std::string error_;
  bool working_ = false, has_failed_ = false;
};

class FakeCopies final : public CopyStore {
 public:
  FakeCopies(Environment& env, const Machine& machine, std::function<void()> changed)
      : env_(env), machine_(machine), changed_(std::move(changed)) {}

  Result<Copies> load() override {
    Copies copies;
    for (const auto& [id, directory] : env_.disks.at(machine_.name)) copies.emplace(id, add(id));
    return copies;
  }
  std::unique_ptr<StoredCopy> add(DatabaseId id) override {
    return std::make_unique<FakeCopy>(env_, machine_, id, changed_);
  }
  void begin_emptying_trash(bool /*disk_is_short*/) override {}
  [[nodiscard]] bool disk_is_short() const override { return false; }
  [[nodiscard]] bool is_degraded() const override { return false; }
  [[nodiscard]] std::uint64_t effective_quota(std::uint64_t bytes) const override { return bytes; }

 private:
  Environment& env_;
  const Machine& machine_;
  const std::function<void()> changed_;
};

}  // namespace rq::coordination::model
