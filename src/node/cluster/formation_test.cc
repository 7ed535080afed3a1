// What Formation adds to its rules: the disk has a promise before anybody hears of it.
#include "cluster/formation.h"

#include <gtest/gtest.h>

#include <future>

#include "cluster/membership.h"
#include "cluster/test_peers.h"
#include "discovery/fixed_names.h"
#include "support/memory_disk.h"

namespace rq::cluster {
namespace {

using namespace std::chrono_literals;
using Verdict = FoundingAnswer::Verdict;

class Nobody final : public CallsOnly {  // is reached
 public:
  void call(const std::string&, transport::CallType, std::string, transport::Patience,
            std::function<void(Result<std::string>)> done) override {
    done(fail(Errc::Unreachable, "dial tcp h:1: connect: connection refused"));
  }
};

class PromisedAnswer final : public transport::Responder {
 public:
  ~PromisedAnswer() override {
    if (!answered_) answer.set_value(fail(Errc::Closed));
  }
  void reply(Result<std::string> payload) override {
    answered_ = true;
    answer.set_value(std::move(payload));
  }
  std::string peer() const override { return "test"; }
  std::promise<Result<std::string>> answer;

 private:
  bool answered_ = false;
};

class FormationTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(disk_.make_dirs("/data")); }
  void TearDown() override { membership_.close(); }

  std::future<Result<Formation::End>> run() {
    return std::async(std::launch::async, [this] {
      discovery::FixedNames names({});
      return Formation(membership_, transport_, calls_, disk_, clock_, rng_,
                       {.expect = 2, .timeout = 1min, .data_dir = "/data"},
                       {.found = [](const auto&, const auto&) { return Result<>(); }, .durable = [] { return true; }})
          .run(&names);
    });
  }
  // As n2, which founds a cluster; again until this node has looked around.
  Verdict ask_for_promise() {
    const FoundingQuestion question{.from = {.node = {.raft_id = RaftId{2}, .node_id = "n2", .raft_addr = "h2:1"},
                                             .state = Standing::State::Promised},
                                    .claim = claim_};
    for (;;) {
      auto responder = std::make_shared<PromisedAnswer>();
      std::future<Result<std::string>> answer = responder->answer.get_future();
      door_.receive(transport::CallType::Founding, encode(question, {}), std::exchange(responder, nullptr));
      const Result<std::string> bytes = answer.get();
      if (!bytes && bytes.error().code == Errc::NotOpen) continue;  // it hasn't begun
      const Result<FoundingAnswer> said = bytes ? decode_founding_answer(*bytes) : fail(bytes.error());
      if (!said) return Verdict::None;
      if (said->verdict != Verdict::Later) return said->verdict;
    }
  }

  const Founding claim_{
      .cluster_id = 5, .founder = RaftId{2}, .members = {{RaftId{1}, "n1", "h1:1"}, {RaftId{2}, "n2", "h2:1"}}};
  SystemClock clock_;
  SystemRng rng_;
  Metrics metrics_;
  test::MemoryDisk disk_;
  Nobody transport_;
  Membership membership_{{.raft_id = RaftId{1}, .node_id = "n1", .raft_addr = "h1:1"}, clock_};
  PeerDoor door_{membership_, nullptr, metrics_};
  FoundingCalls calls_{door_, membership_};
};

TEST_F(FormationTest, APromiseIsDurableWhenItIsTold) {
  std::future<Result<Formation::End>> end = run();
  EXPECT_EQ(ask_for_promise(), Verdict::Granted);
  test::SeededRng rng(1);
  disk_.lose_power(rng, test::MemoryDisk::Loss::All);
  EXPECT_EQ(read_founding(disk_, "/data").value(), claim_);
  membership_.stop_waits();
  EXPECT_EQ(end.get().error().code, Errc::Canceled);
}

TEST_F(FormationTest, APromiseThatTheDiskDoesNotTakeIsNotTold) {
  disk_.fail_syncs(Errc::Io);
  std::future<Result<Formation::End>> end = run();
  EXPECT_EQ(ask_for_promise(), Verdict::None);
  EXPECT_EQ(end.get().error().code, Errc::Io);
}

}  // namespace
}  // namespace rq::cluster
