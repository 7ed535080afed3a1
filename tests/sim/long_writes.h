// LongWrites: clients whose statements run long or never end, the operator who stops them, and the checks of the hold
// and release protocol (replica/holds.h). The statements are cheap; a comment in them says how much virtual time a node
// must spend on them (node_holds.cc).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "raft/supervisor.h"
#include "sim/node.h"

namespace rq::sim {

class LongWrites {
 public:
  struct Statement {
    raft::Run::Progress place;
    std::uint64_t row = 0;            // that it inserts
    std::optional<Instant> duration;  // on an average node; none: endless
  };

  explicit LongWrites(Shared& shared) : shared_(shared), world_(shared.world) {}
  void start();
  void check(Node& node);  // against a node that has applied everything

  // The node begins a long statement. True: it has been partitioned, and should be fast.
  bool begins(Node& node, Term term);
  void committed(const raft::Entry& entry);
  void proposed(Node& leader, const raft::Entry& entry);
  void applied(Node& node);
  std::vector<Statement> statements_of(Index index) const;
  // The node shows a long write that no leader has confirmed, so its state may differ from the others'.
  bool is_unconfirmed(Node& node) const;

 private:
  void write();
  void read();
  void operate();
  void isolate(Node& node);
  void depose(Node& leader);
  void skip(Node& leader, Index index);
  std::vector<std::uint64_t> rows_stopped_by(const raft::Entry& entry) const;

  Shared& shared_;
  World& world_;
  std::uint64_t rows_ = 0;
  Index seen_;
  std::map<Term, const Node*> holders_;  // leaders that have held an entry
  std::map<Index, std::vector<Statement>> entries_;
  std::set<std::uint64_t> logged_, confirmed_;  // rows of long statements
  std::map<std::uint64_t, Index> stopped_;      // such rows, and the release that stopped each
  std::set<std::uint64_t> present_, absent_;    // rows, as clients were told
};

// Whether the statement is one that a stop makes fail.
bool is_listed(const raft::Stops& stops, raft::StatementId statement);

}  // namespace rq::sim
