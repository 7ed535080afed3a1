#include "base/json_tree.h"

#include <gtest/gtest.h>

namespace rq {
namespace {

std::string text(const JsonTree* tree) {
  std::string out;
  if (tree != nullptr) tree->write(out);
  return out;
}

class JsonTreeTest : public testing::Test {
 protected:
  JsonTreeTest() {
    tree_["store"]["raft"]["state"] = "Leader";
    tree_["store"]["nodes"].set_raw(R"([{"id":"n1"}])");
    tree_["store"]["open"];
    tree_["build"]["a<b"] = 7;
    tree_["store"]["ready"] = true;  // written by another one, later
  }
  JsonTree tree_;
};

TEST_F(JsonTreeTest, MembersAreSortedWhoeverWroteThemFirst) {
  EXPECT_EQ(text(&tree_), R"({"build":{"a\u003cb":7},"store":{"nodes":[{"id":"n1"}],"open":{},)"
                          R"("raft":{"state":"Leader"},"ready":true}})");
}

TEST_F(JsonTreeTest, FindGivesThePartThatAKeyNames) {
  EXPECT_EQ(tree_.find(""), &tree_);
  EXPECT_EQ(text(tree_.find("store.raft")), R"({"state":"Leader"})");
  EXPECT_EQ(text(tree_.find("store.raft.")), R"({"state":"Leader"})");
  EXPECT_EQ(text(tree_.find("build.a<b")), "7");
  EXPECT_EQ(text(tree_.find("store.raft.state.below")), R"("Leader")");
  EXPECT_EQ(text(tree_.find("store.nodes.id")), R"([{"id":"n1"}])");
  for (const char* missing : {".", "no.such", "store.open.x", "store.raft.State", "store..raft"})
    EXPECT_EQ(tree_.find(missing), nullptr) << missing;
}

}  // namespace
}  // namespace rq
