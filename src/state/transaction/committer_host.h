// CommitterHost: what the committer (transaction/committer.h) needs of a real node: a thread, a snapshot and the log.
//
// Threads: owns the thread `committer-0`, which starts with the first batch.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "base/workers.h"
#include "ledger/ledger.h"
#include "replica/replica.h"
#include "sql/read_pool.h"
#include "transaction/committer.h"
#include "transaction/views.h"

namespace rq::transaction {

class CommitterHost final : public Committer::Host {
 public:
  struct Node {
    replica::Replica& replica;
    sql::ReadPool& pool;
    Views& views;
    std::function<ledger::Registers()> settings;
    std::function<std::optional<Error>()> refuses, refuses_writes;
    std::function<void(std::vector<Committer::Unit>)> propose;
  };
  explicit CommitterHost(Node node) : node_(std::move(node)) {}

  void post(std::function<void()> work) override { thread_.post(std::move(work)); }
  Result<Committer::Snapshot> open_snapshot() override;
  std::optional<Error> refusal() override;
  void propose(std::vector<Committer::Unit> units) override { node_.propose(std::move(units)); }

  // After Committer::stop(). Waits for the batch in progress.
  void stop() { thread_.stop(); }

 private:
  const Node node_;
  Workers thread_{"committer", 1};
};

}  // namespace rq::transaction
