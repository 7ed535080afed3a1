// Auditor: what database/proof does in the server around each node's ProofBook, as events: it asks, answers
// and acts on what the book finds; who differs hands over or gives its state up. Where nobody can tell, its operator
// looks and trusts a node.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "database/proof_book.h"
#include "sim/node.h"

namespace rq::sim {

class Auditor {
 public:
  explicit Auditor(Shared& shared) : shared_(shared), world_(shared.world) {}

  void begin();
  // From here on at_peace() is true only when a scrub later than this call has found all members equal.
  void demand();
  bool at_peace() const { return !demanded_ || proven_; }

 private:
  void tick();
  void lead(Node& leader);
  void judge(Node& leader);
  void ask(Node& leader, Node& member, const std::vector<Index>& indexes);
  void propose_when_due(Node& leader);
  void close_gap(Node& leader);
  void close_gap_unchecked(Node& leader);
  void obey(Node& member, const database::GapPlan& plan);
  void hand_over(Node& node, RaftId to, const std::string& why);
  database::ProofAnswer answer_of(const Node& node, const std::vector<Index>& indexes) const;
  void check(Node& node);
  void differs(Node& node, const std::string& why);
  void operate(Node& leader);
  void conclude(Node& leader);
  Node* worth_trust(Node& leader) const;
  std::vector<Node*> members() const;

  Shared& shared_;
  World& world_;
  bool demanded_ = false, proven_ = false;
  Index demanded_at_;
  bool trusted_ = false;      // an operator chose: who is sound may have to give its state up
  Node* to_trust_ = nullptr;  // as soon as it leads
  std::pair<database::GapPlan::Step, RaftId> step_noted_;
  std::map<Node*, Instant> hand_over_again_;
};

}  // namespace rq::sim
