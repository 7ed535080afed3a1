// Session: one transaction that a client holds open, as the node that leads serves it: a private view of its database,
// the gate for what it uses and writes, one unit in the log (docs/design/0019-transactions.md).
// A concurrent one writes without the gate, and its COMMIT goes to the node's committer.
//
// It ends with the process; when the gate takes its turn away; when its client is silent for too long.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "executor/private_view.h"
#include "sim/node.h"
#include "transaction/gate.h"

namespace rq::sim {

class Session final : public Connected, public std::enable_shared_from_this<Session> {
 public:
  using Answer = std::function<void(const Result<command::Outcome>&)>;

  enum class Kind : std::uint8_t { Deferred, Immediate, Concurrent };

  Session(Shared& shared, Node& node, Kind kind, std::string key);
  ~Session();

  // One after the other. An error: the transaction is over, and had no effect.
  void run(std::string sql, Answer answer);
  // An error: whoever asks what became of the key is told.
  void commit(Answer answer);
  void roll_back() { over({Errc::Canceled, {}}); }
  void let_go() override;
  Index since() const { return since_; }  // it began behind this index

 private:
  bool alive() const { return life_ == node_.life() && node_.up(); }
  void soon(std::function<void()> work, Instant later = Instant{0});
  void over(const Error& why);
  void answer(const Result<command::Outcome>& result);
  void know_leadership();
  Result<> renew_view();
  void find_uses();
  void take_turn();
  void hold();
  void move();
  Result<executor::PrivateView::Ran> run_in_view(const std::string& sql);
  void execute();
  void commit_concurrently(Answer answer);
  void watch_client();

  Shared& shared_;
  Node& node_;
  const std::uint64_t life_;
  Kind kind_;
  bool fell_back_ = false;  // it was concurrent, and has become a locking one
  const std::string key_;
  const std::shared_ptr<transaction::Gate> gate_;
  std::shared_ptr<transaction::Gate::Turn> turn_;
  bool has_turn_ = false;
  Term term_;
  Index since_;
  std::unique_ptr<sql::Reader> reader_;
  std::unique_ptr<executor::PrivateView> view_;
  std::optional<transaction::Gate::Mark> mark_;
  sql::TableUse uses_;  // of all statements so far
  std::string sql_;
  Answer answer_;
  std::optional<Error> over_;
  std::uint64_t requests_ = 0;
};

}  // namespace rq::sim
