// What the page is shown: of nodes that answer, that are silent, and that don't know the question.
#include "console/state.h"

#include <gtest/gtest.h>
#include <rapidjson/document.h>
#include <rapidjson/stringbuffer.h>
#include <rapidjson/writer.h>

#include "console/live.h"

namespace rq::console {
namespace {

NodeNow node(std::uint64_t id, pb::Sample::Role role, std::uint64_t term = 5) {
  NodeNow out{.member = {.raft_id = RaftId{id},
                         .node_id = "n" + std::to_string(id),
                         .raft_addr = "r:" + std::to_string(id),
                         .api_addr = "h:" + std::to_string(id)},
              .voter = true,
              .error = {},
              .version = "10"};
  pb::Sample sample;
  sample.set_role(role);
  sample.set_term(term);
  sample.set_last(100);
  sample.set_commit(100);
  sample.set_applied(100);
  out.sample = sample;
  return out;
}

void add_peer(NodeNow& leader, std::uint64_t id, std::uint64_t match, std::uint32_t silent_ms) {
  pb::Sample::Peer& peer = *leader.sample->add_peers();
  peer.set_id(id);
  peer.set_match(match);
  peer.set_silent_ms(silent_ms);
  peer.set_heard(true);
}

struct Shown {
  explicit Shown(const std::vector<NodeNow>& nodes) {
    std::string text;
    append_state(text, 1000, nodes);
    json.Parse(text.c_str());
    EXPECT_FALSE(json.HasParseError()) << text;
  }
  const rapidjson::Value& node(std::string_view id) const {
    for (const auto& one : json["nodes"].GetArray())
      if (one["id"].GetString() == id) return one;
    static const rapidjson::Value none;
    return none;
  }
  rapidjson::Document json;
};

TEST(State, AFollowerLagsByWhatTheLeaderKnowsAndWhatItHasntApplied) {
  std::vector<NodeNow> nodes{node(1, pb::Sample::LEADER), node(2, pb::Sample::FOLLOWER)};
  add_peer(nodes[0], 2, 90, 10);
  nodes[1].sample->set_applied(97);
  nodes[1].sample->set_voted_for(1);
  const Shown shown(nodes);
  EXPECT_STREQ(shown.json["leader"].GetString(), "n1");
  EXPECT_EQ(shown.node("n2")["lag"].GetInt(), 10);
  EXPECT_EQ(shown.node("n1")["lag"].GetInt(), 0);
  EXPECT_STREQ(shown.node("n2")["voted_for"].GetString(), "n1");
}

TEST(State, ASilentNodeIsDownAndItsLagIsTheLeadersWord) {
  std::vector<NodeNow> nodes{node(1, pb::Sample::LEADER), node(2, pb::Sample::FOLLOWER), node(3, pb::Sample::FOLLOWER)};
  add_peer(nodes[0], 2, 100, 10);
  add_peer(nodes[0], 3, 40, 700);
  nodes[2].sample.reset();
  nodes[2].error = "doesn't answer";
  const Shown shown(nodes);
  EXPECT_STREQ(shown.node("n3")["role"].GetString(), "down");
  EXPECT_EQ(shown.node("n3")["lag"].GetInt(), 60);
  EXPECT_EQ(shown.json["quorum"]["up"].GetInt(), 2);
  EXPECT_EQ(shown.json["quorum"]["tolerates"].GetInt(), 0);
}

TEST(State, AHangingNodeLagsAndCountsForNoMajority) {
  std::vector<NodeNow> nodes{node(1, pb::Sample::LEADER), node(2, pb::Sample::FOLLOWER)};
  add_peer(nodes[0], 2, 40, 3000);
  nodes[1].sample.reset();
  nodes[1].hangs = true;
  const Shown shown(nodes);
  EXPECT_STREQ(shown.node("n2")["role"].GetString(), "unknown");
  EXPECT_EQ(shown.node("n2")["lag"].GetInt(), 60);
  EXPECT_EQ(shown.node("n2")["lag_ms"].GetInt(), 3000);
  EXPECT_EQ(shown.json["quorum"]["up"].GetInt(), 1);
  nodes[0].sample->mutable_peers(0)->set_match(0);  // a new leader
  nodes[1].had = 30;
  EXPECT_EQ(Shown(nodes).node("n2")["lag"].GetInt(), 70);
}

TEST(State, ANodeOfAnOlderVersionIsThereIfTheLeaderHearsIt) {
  std::vector<NodeNow> nodes{node(1, pb::Sample::LEADER), node(2, pb::Sample::FOLLOWER)};
  add_peer(nodes[0], 2, 100, 10);
  nodes[1].sample.reset();
  nodes[1].error = "older";
  nodes[1].ask_others = true;
  EXPECT_STREQ(Shown(nodes).node("n2")["role"].GetString(), "follower");
  nodes[0].sample->mutable_peers(0)->set_silent_ms(5000);
  EXPECT_STREQ(Shown(nodes).node("n2")["role"].GetString(), "down");
}

TEST(State, ALeaderThatSaysNothingIsWhomTheOthersFollow) {
  std::vector<NodeNow> nodes{node(1, pb::Sample::LEADER), node(2, pb::Sample::FOLLOWER), node(3, pb::Sample::FOLLOWER)};
  nodes[0].sample.reset();
  nodes[0].ask_others = true;
  for (const std::size_t i : {1, 2}) {
    nodes[i].sample->set_leader(1);
    nodes[i].sample->set_has_contact(true);
    nodes[i].sample->set_contact_ms(100);
  }
  EXPECT_STREQ(Shown(nodes).json["leader"].GetString(), "n1");
  EXPECT_STREQ(Shown(nodes).node("n1")["role"].GetString(), "leader");
  EXPECT_EQ(Shown(nodes).json["quorum"]["up"].GetInt(), 3);
  for (const std::size_t i : {1, 2}) nodes[i].sample->set_contact_ms(5000);
  EXPECT_TRUE(Shown(nodes).json["leader"].IsNull());
  EXPECT_STREQ(Shown(nodes).node("n1")["role"].GetString(), "down");
  nodes[1] = node(2, pb::Sample::LEADER, 6);  // the next one
  nodes[2].sample->set_contact_ms(100);       // and who hasn't heard of it yet
  EXPECT_STREQ(Shown(nodes).json["leader"].GetString(), "n2");
  EXPECT_STREQ(Shown(nodes).node("n1")["role"].GetString(), "down");
}

TEST(State, OfTwoWhoThinkTheyLeadTheNewerTermCounts) {
  const std::vector<NodeNow> nodes{node(1, pb::Sample::LEADER, 4), node(2, pb::Sample::LEADER, 5)};
  const Shown shown(nodes);
  EXPECT_STREQ(shown.json["leader"].GetString(), "n2");
  EXPECT_EQ(shown.json["term"].GetInt(), 5);
}

TEST(State, NamesStayText) {
  std::vector<NodeNow> nodes{node(1, pb::Sample::FOLLOWER)};
  nodes[0].member.node_id = "</script>\"\n\xff";
  const Shown shown(nodes);
  EXPECT_STREQ(shown.json["nodes"][0]["id"].GetString(), "</script>\"\n\xef\xbf\xbd");
  EXPECT_TRUE(shown.json["leader"].IsNull());
}

// As lib/past.js reads it.
void put_whole(std::string& out, const rapidjson::Value& row, const rapidjson::Value& shapes) {
  if (!row.IsArray()) {
    rapidjson::StringBuffer text;
    rapidjson::Writer<rapidjson::StringBuffer> writer(text);
    row.Accept(writer);
    out += text.GetString();
    return;
  }
  const unsigned count = row.Size() - 1;
  const int shape = row[count].GetInt();
  out += shape < 0 ? '[' : '{';
  for (unsigned i = 0; i < count; ++i) {
    if (i > 0) out += ',';
    if (shape >= 0) out.append("\"").append(shapes[static_cast<unsigned>(shape)][i].GetString()).append("\":");
    put_whole(out, row[i], shapes);
  }
  out += shape < 0 ? ']' : '}';
}

TEST(State, WithShapesSaysTheSameInLess) {
  std::vector<NodeNow> nodes{node(1, pb::Sample::LEADER), node(2, pb::Sample::FOLLOWER), node(3, pb::Sample::FOLLOWER)};
  add_peer(nodes[0], 2, 90, 10);
  pb::Sample::Sent& sent = *nodes[0].sample->add_sent();
  sent.set_to(2);
  sent.set_append(7);
  nodes[2].sample.reset();
  std::string whole, rows, names, again;
  append_state(whole, 1000, nodes);
  Shapes shapes;
  append_state(rows, 1000, nodes, &shapes);
  shapes.append(names);
  rapidjson::Document row, known;
  ASSERT_FALSE(row.Parse(rows.c_str()).HasParseError()) << rows;
  ASSERT_FALSE(known.Parse(names.c_str()).HasParseError()) << names;
  put_whole(again, row, known);
  EXPECT_EQ(again, whole);
  EXPECT_LT(rows.size(), whole.size() / 3);
}

// Clocks that differ by an hour, and a node that began later.
TEST(History, SamplesOfOneSecondStandTogetherWhateverTheClocksSay) {
  std::vector<Answer> answers;
  for (const std::int64_t clock : {0, 3'600'000}) {
    Answer answer{.member = node(answers.size() + 1, pb::Sample::FOLLOWER).member, .voter = true};
    pb::LookResponse said;
    for (std::int64_t i = clock == 0 ? 0 : 3; i < 5; ++i) {
      pb::Sample& sample = *said.add_samples();
      sample.set_wall_ms(clock + 100'500 + i * 1000);
      sample.set_applied(static_cast<std::uint64_t>(i));
    }
    answer.said = said;
    answers.push_back(std::move(answer));
  }
  std::string text = "[";
  append_history(text, answers, 500'500);
  rapidjson::Document json;
  json.Parse((text + "]").c_str());
  ASSERT_FALSE(json.HasParseError()) << text;
  ASSERT_EQ(json.Size(), 5u);
  EXPECT_EQ(json[4]["at"].GetInt64(), 500'000);
  for (unsigned i = 0; i < 5; ++i) {
    EXPECT_EQ(json[i]["nodes"][0]["applied"].GetUint(), i);
    EXPECT_EQ(json[i]["nodes"][1].HasMember("applied"), i >= 3) << i;
    if (i < 3) continue;
    EXPECT_EQ(json[i]["nodes"][1]["applied"].GetUint(), i);
  }
}

// A node that was started anew, or is gone, remembers nothing; one that was paused goes on.
TEST(History, WhatANodeForgotTheOthersRemember) {
  std::vector<Answer> answers;
  for (const std::uint64_t id : {1, 2, 3}) answers.push_back({.member = node(id, pb::Sample::FOLLOWER).member});
  pb::LookResponse leader, paused;
  for (std::int64_t i = 0; i < 20; ++i) {
    NodeNow now = node(1, pb::Sample::LEADER);
    add_peer(now, 2, 100, i < 10 ? 10 : static_cast<std::uint32_t>(i - 10) * 1000);
    add_peer(now, 3, 100, 10);
    now.sample->set_wall_ms(100'500 + i * 1000);
    *leader.add_samples() = *now.sample;
    if (i > 1 && i < 16) continue;
    now = node(3, pb::Sample::FOLLOWER);
    now.sample->set_wall_ms(100'500 + i * 1000);
    *paused.add_samples() = *now.sample;
  }
  answers[0].said = leader;
  answers[2].said = paused;
  std::string text = "[";
  append_history(text, answers, 500'500);
  rapidjson::Document json;
  json.Parse((text + "]").c_str());
  ASSERT_FALSE(json.HasParseError()) << text;
  ASSERT_EQ(json.Size(), 20u);
  const auto role = [&json](unsigned second, unsigned of) {
    return std::string(json[second]["nodes"][of]["role"].GetString());
  };
  EXPECT_EQ(role(0, 1), "follower");
  EXPECT_EQ(role(10, 1), "follower");
  EXPECT_EQ(role(12, 1), "down");
  EXPECT_EQ(role(19, 1), "down");
  EXPECT_EQ(role(1, 2), "follower");
  EXPECT_EQ(role(5, 2), "unknown");
  EXPECT_EQ(role(15, 2), "down");
  EXPECT_EQ(role(16, 2), "follower");
}

}  // namespace
}  // namespace rq::console
