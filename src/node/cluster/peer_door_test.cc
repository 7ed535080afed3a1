#include "cluster/peer_door.h"

#include <gtest/gtest.h>

#include "cluster/membership.h"
#include "cluster/test_peers.h"

namespace rq::cluster {
namespace {

using transport::CallType;

constexpr std::uint64_t kCluster = 77;

// Knows ann (who may remove nodes) and bob (who may query). Who has the password "slow" is known only when his hash was
// computed.
class TwoUsers final : public auth::Authority {
 public:
  auth::Caller anybody() const override { return {users_, nullptr}; }
  std::optional<auth::Caller> identify(std::string_view username, std::string_view password) override {
    if (password == "slow" && !computed_) return std::nullopt;
    return auth::Caller(users_, users_->find(username));
  }
  void identify(const std::string&, const std::string&, std::function<void(Result<auth::Caller>)> done) override {
    waiting.push_back(std::move(done));
  }
  void compute() {
    computed_ = true;
    for (const auto& done : std::exchange(waiting, {})) done(anybody());
  }
  std::string password_of(std::string_view) const override { return {}; }
  auth::ReplicatedUsers& replicated() override { return replicated_; }
  std::shared_ptr<const auth::CredentialStore> file() const override { return users_; }
  bool has_had_table_grants() const override { return false; }
  bool reload() override { return true; }
  void reload_if_changed() override {}
  void stop() override {}

  std::vector<std::function<void(Result<auth::Caller>)>> waiting;

 private:
  auth::ReplicatedUsers replicated_{[] {}};
  const std::shared_ptr<const auth::CredentialStore> users_ = std::make_shared<const auth::CredentialStore>(
      *auth::CredentialStore::parse(R"([{"username":"ann","password":"a","perms":["remove"]},
                                        {"username":"bob","password":"b","perms":["query"]}])"));
  bool computed_ = false;
};

class PeerDoorTest : public testing::Test {
 protected:
  PeerDoorTest() {
    replica::MembershipRecord record{.cluster_id = kCluster};
    record.members.put({.raft_id = RaftId{1}, .node_id = "n1"});
    record.members.put({.raft_id = RaftId{2}, .node_id = "n2"});
    membership_.set(record, {.voters = {RaftId{1}, RaftId{2}}});
  }

  void add_remove(PeerDoor& door) {
    door.add<pb::RemoveNodeRequest>({.type = CallType::RemoveNode,
                                     .counter = counted("num_remove_node_req"),
                                     .may = needs("remove"),
                                     .serve = [this](pb::RemoveNodeRequest& message, PeerDoor::Responder responder) {
                                       served_.push_back(message.node_id());
                                       responder->reply(std::string("done"));
                                     }});
  }
  static std::string remove_by(const std::string& user, const std::string& password) {
    pb::RemoveNodeRequest message;
    message.set_node_id("n2");
    message.mutable_credentials()->set_username(user);
    message.mutable_credentials()->set_password(password);
    return message.SerializeAsString();
  }
  static std::shared_ptr<NotedAnswer> call(PeerDoor& door, CallType type, const std::string& payload) {
    auto responder = std::make_shared<NotedAnswer>();
    door.receive(type, payload, responder);
    return responder;
  }
  // The code, or Errc::Internal with "nothing": not answered.
  static Error refusal(const std::shared_ptr<NotedAnswer>& responder) {
    if (!responder->answer) return {Errc::Internal, "nothing"};
    return *responder->answer ? Error{Errc::Internal, "served"} : responder->answer->error();
  }
  std::int64_t removals_counted() { return metrics_.counter("cluster", "num_remove_node_req").value(); }

  StillClock clock_;
  Metrics metrics_;
  TwoUsers users_;
  Membership membership_{{.raft_id = RaftId{1}, .node_id = "n1"}, clock_};
  std::vector<std::string> served_;
};

TEST_F(PeerDoorTest, AUserMayWhatHisPermissionsSay) {
  PeerDoor door(membership_, &users_, metrics_);
  add_remove(door);
  door.open();
  EXPECT_EQ(refusal(call(door, CallType::RemoveNode, remove_by("bob", "b"))), without_effect(Errc::Unauthorized));
  EXPECT_EQ(refusal(call(door, CallType::RemoveNode, remove_by("", ""))), without_effect(Errc::Unauthorized));
  EXPECT_TRUE(served_.empty());
  EXPECT_EQ(removals_counted(), 2);  // also what is refused
  const auto answered = call(door, CallType::RemoveNode, remove_by("ann", "a"));
  EXPECT_EQ(**answered->answer, "done");
  EXPECT_EQ(served_, std::vector<std::string>{"n2"});
}

TEST_F(PeerDoorTest, WithoutACredentialsFileEverybodyMay) {
  PeerDoor door(membership_, nullptr, metrics_);
  add_remove(door);
  door.open();
  call(door, CallType::RemoveNode, remove_by("", ""));
  EXPECT_EQ(served_.size(), 1u);
}

TEST_F(PeerDoorTest, APasswordThatTakesLongIsCheckedElsewhereAndTheCallCountedOnce) {
  PeerDoor door(membership_, &users_, metrics_);
  add_remove(door);
  door.open();
  const auto answered = call(door, CallType::RemoveNode, remove_by("ann", "slow"));
  EXPECT_FALSE(answered->answer);
  EXPECT_TRUE(served_.empty());
  EXPECT_EQ(removals_counted(), 0);
  users_.compute();
  EXPECT_TRUE(answered->answer);
  EXPECT_EQ(served_.size(), 1u);
  EXPECT_EQ(removals_counted(), 1);
}

TEST_F(PeerDoorTest, WhenTooManyPasswordsWaitTheCallerIsTold) {
  PeerDoor door(membership_, &users_, metrics_);
  add_remove(door);
  door.open();
  const auto answered = call(door, CallType::RemoveNode, remove_by("ann", "slow"));
  users_.waiting.front()(fail(Errc::Busy, "too many"));
  EXPECT_EQ(refusal(answered), (Error{Errc::Busy, "too many"}));
}

TEST_F(PeerDoorTest, WhatIsForMembersIsForMembersOfThisCluster) {
  PeerDoor door(membership_, &users_, metrics_);
  int served = 0;
  door.add<pb::SkipRequest>(
      {.type = CallType::Skip, .serve = [&](pb::SkipRequest&, const PeerDoor::Responder& responder) {
         ++served;
         responder->reply(std::string());
       }});
  door.open();
  const auto skip_by = [&](std::uint64_t cluster, std::uint64_t raft_id) {
    pb::SkipRequest message;
    message.mutable_reader()->set_peer_key(cluster);
    message.mutable_reader()->set_raft_id(raft_id);
    return refusal(call(door, CallType::Skip, message.SerializeAsString())).code;
  };
  EXPECT_EQ(skip_by(kCluster, 3), Errc::Unauthorized);
  EXPECT_EQ(skip_by(0, 2), Errc::Unauthorized);
  EXPECT_EQ(skip_by(kCluster + 1, 3), Errc::Unauthorized);
  EXPECT_EQ(skip_by(kCluster + 1, 2), Errc::NotReady);  // the caller may have applied the secret first
  EXPECT_EQ(refusal(call(door, CallType::Skip, "")).code, Errc::Unauthorized);
  EXPECT_EQ(served, 0);
  skip_by(kCluster, 2);
  EXPECT_EQ(served, 1);

  replica::MembershipRecord record{.cluster_id = kCluster};
  record.secret = {.peer_key = kCluster + 1};
  record.members.put({.raft_id = RaftId{2}, .node_id = "n2"});
  membership_.set(record, {.voters = {RaftId{2}}});
  EXPECT_EQ(skip_by(kCluster, 2), Errc::NotReady);  // this node has applied it first
  EXPECT_EQ(skip_by(kCluster, 3), Errc::Unauthorized);
  EXPECT_EQ(skip_by(kCluster + 2, 2), Errc::Unauthorized);
  EXPECT_EQ(served, 1);
}

// Unauthorized would tell the caller that it has been removed.
TEST_F(PeerDoorTest, ANodeThatKnowsNoMembersYetDoesNotRejectTheCaller) {
  const Membership starting({.raft_id = RaftId{1}, .node_id = "n1"}, clock_);
  PeerDoor door(starting, &users_, metrics_);
  door.add<pb::SkipRequest>({.type = CallType::Skip, .serve = [](pb::SkipRequest&, const PeerDoor::Responder&) {}});
  door.open();
  EXPECT_EQ(refusal(call(door, CallType::Skip, "")), without_effect(Errc::NotOpen));
}

TEST_F(PeerDoorTest, WhatCantBeReadIsRefusedAndNotCounted) {
  PeerDoor door(membership_, &users_, metrics_);
  add_remove(door);
  door.open();
  EXPECT_EQ(refusal(call(door, CallType::RemoveNode, "\xff")),
            without_effect(Errc::BadRequest, "malformed RPC request"));
  EXPECT_EQ(removals_counted(), 0);
}

TEST_F(PeerDoorTest, UnknownCallsAreToldApartFromThoseThatComeTooEarly) {
  PeerDoor door(membership_, &users_, metrics_);
  EXPECT_EQ(refusal(call(door, CallType::RemoveNode, remove_by("ann", "a"))).code, Errc::NotOpen);
  add_remove(door);
  call(door, CallType::RemoveNode, remove_by("ann", "a"));  // what is there before the rest is served
  EXPECT_EQ(served_.size(), 1u);
  door.open();
  EXPECT_EQ(refusal(call(door, CallType{200}, "")), without_effect(Errc::Unsupported, "unknown call"));
  door.close();
  EXPECT_EQ(refusal(call(door, CallType::RemoveNode, remove_by("ann", "a"))).code, Errc::NotOpen);
}

TEST_F(PeerDoorTest, ANumberMeansOneCall) {
  PeerDoor door(membership_, &users_, metrics_);
  add_remove(door);
  EXPECT_DEATH(add_remove(door), "");
}

}  // namespace
}  // namespace rq::cluster
