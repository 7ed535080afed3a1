// MainMember: the database `main` as `coordination` sees it: its Raft group, and the RPCs between its members.
//
// Threads: any; listen() before the transport starts.
#pragma once

#include "coordination/agent.h"
#include "hosting/database.h"

namespace rq::hosting {

class MainMember final : public coordination::MainGroup, public coordination::Network {
 public:
  explicit MainMember(Database& main) : main_(main) {}

  // Passes the RPCs of members, and changes of the group, to `agent`.
  void listen(coordination::Agent& agent);

  // MainGroup
  [[nodiscard]] const catalog::NodeId& self() const override { return main_.node().identity().node_id; }
  [[nodiscard]] std::uint64_t cluster_id() const override { return main_.node().view().cluster_id(); }
  [[nodiscard]] std::vector<Member> members() const override;
  [[nodiscard]] std::optional<catalog::NodeId> leader() const override;
  [[nodiscard]] Term leading_term() const override;
  [[nodiscard]] EncodedCatalog applied_catalog() const override;
  [[nodiscard]] bool supports_databases() const override;
  [[nodiscard]] bool awaits_restore() const override { return main_.store()->held(); }
  void commit(EncodedCatalog catalog, coordination::Done done) override;
  void remove_member(const catalog::NodeId& node, coordination::Done done) override;

  // Network
  void send(const catalog::NodeId& node, pb::catalog::Call call, std::chrono::nanoseconds timeout,
            std::function<void(Result<pb::catalog::Response>)> done) override;

 private:
  Database& main_;
};

}  // namespace rq::hosting
