// Session: one interactive transaction on the node that leads. It carries out the states of the production
// transaction::Machine with events in place of threads, on the node's gate, committer and private views.
//
// It ends with the process, when it loses the write lock, and when its client is silent for too long.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "executor/private_view.h"
#include "sim/node.h"
#include "transaction/gate.h"
#include "transaction/machine.h"
#include "transaction/row_transaction.h"

namespace rq::sim {

class Session final : public Connected, public std::enable_shared_from_this<Session> {
 public:
  using Answer = std::function<void(const Result<command::Outcome>&)>;

  Session(Shared& shared, Node& node, transaction::Mode mode, std::string key);
  ~Session();

  // Before the first statement of Mode::ReadCommitted. It does nothing if the node's schema or settings forbid them.
  void use_row_locks();
  // One after the other. An error: the transaction is over, and had no effect. `locks`: FOR UPDATE.
  void run(std::string sql, Answer answer, bool locks = false);
  // An error: whoever asks what became of the key is told.
  void commit(Answer answer) { run("COMMIT", std::move(answer)); }
  void roll_back() { over({Errc::Canceled, {}}); }
  void let_go() override;
  Index since() const { return since_; }  // it began behind this index

 private:
  bool alive() const { return life_ == node_.life() && node_.up(); }
  void soon(std::function<void()> work, Instant later = Instant{0});
  void over(const Error& why);
  void answer(const Result<command::Outcome>& result);
  void advance();
  void resume(std::function<void()> event, Instant later = Instant{0});
  void lock();
  void confirm();
  void lock_tables();
  Result<> renew_view();
  Result<std::optional<Error>> move();
  void restore_view();
  void execute();
  void end_run(executor::PrivateView::Ran ran);
  void count_commit(const pb::Request& unit);
  void propose();
  void validate();
  void watch_client();

  Shared& shared_;
  Node& node_;
  const std::uint64_t life_;
  transaction::Machine machine_;
  const std::string key_;
  const std::shared_ptr<transaction::Gate> gate_;
  std::shared_ptr<transaction::Gate::Turn> turn_;
  std::optional<transaction::RowTransaction> rows_;
  Term term_;
  Index since_;
  std::unique_ptr<sql::Reader> reader_;
  std::unique_ptr<executor::PrivateView> view_;
  std::optional<transaction::Gate::Mark> mark_;
  std::optional<std::string> sql_;  // until it has run
  bool locks_ = false, has_yielded_ = false;
  command::Outcome outcome_;
  Answer answer_;
  std::optional<Error> over_;
  std::uint64_t requests_ = 0;
};

}  // namespace rq::sim
