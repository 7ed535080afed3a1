#include "http/write_queue.h"

#include <gtest/gtest.h>

#include <future>
#include <mutex>

#include "http/test_backend.h"

namespace rq::http {
namespace {

class Queue : public ::testing::Test {
 protected:
  // Told when its batch is written: "ok", or the error.
  std::future<std::string> add(const std::string& sql, const Credentials& who = {}) {
    google::protobuf::RepeatedPtrField<pb::Statement> statements;
    statements.Add()->set_sql(sql);
    auto told = std::make_shared<std::promise<std::string>>();
    const auto done = [told](const Result<WriteQueue::Applied>& result) {
      told->set_value(result ? "ok" : result.error().text());
    };
    EXPECT_TRUE(queue_->add(statements, who, done));
    return told->get_future();
  }
  static std::string texts(const pb::Request& request) {
    std::string out;
    for (const pb::Statement& statement : request.statements()) out += statement.sql();
    return out;
  }
  void SetUp() override {
    backend_.on_sql = [this](const pb::Request& request) {
      const std::lock_guard lock(mutex_);
      sent_.push_back(request);
      if (sent_.size() > failures_.size()) return SqlReply{};
      return SqlReply{.failure = Error{failures_[sent_.size() - 1], {}}};
    };
    queue_ = std::make_unique<WriteQueue>(
        QueueOptions{.name = "n1", .batch_size = 2, .timeout = std::chrono::milliseconds(20)}, backend_, clock_,
        metrics_);
  }
  void TearDown() override { queue_.reset(); }

  FakeBackend backend_;
  SystemClock clock_;
  Metrics metrics_;
  std::mutex mutex_;  // guards the two below
  std::vector<Errc> failures_;
  std::vector<pb::Request> sent_;
  std::unique_ptr<WriteQueue> queue_;
};

TEST_F(Queue, ABatchIsSentAgainAsItIs) {
  failures_ = {Errc::LeadershipLost, Errc::Unauthorized};  // it may be done; then another leader doesn't know the user
  auto first = add("a"), second = add("b"), third = add("c");
  EXPECT_EQ(first.get(), "ok");
  EXPECT_EQ(second.get(), "ok");
  EXPECT_EQ(third.get(), "ok");
  const std::lock_guard lock(mutex_);
  ASSERT_EQ(sent_.size(), 4u);
  for (std::size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(texts(sent_[i]), "ab") << i;
    EXPECT_EQ(sent_[i].once().SerializeAsString(), sent_[0].once().SerializeAsString()) << i;
  }
  EXPECT_EQ(texts(sent_[3]), "c");
  EXPECT_EQ(sent_[3].once().key(), sent_[0].once().key());
  EXPECT_GT(sent_[3].once().batch(), sent_[0].once().batch());
}

TEST_F(Queue, AShutdownKeepsRetryingWhileThereIsALeader) {
  failures_.assign(7, Errc::LeadershipLost);  // more than the quick retries, and the attempt before stop()
  auto written = add("a");
  EXPECT_TRUE(queue_->stop(std::chrono::minutes(5)));
  EXPECT_EQ(written.get(), "ok");
  EXPECT_EQ(sent_.size(), 8u);
}

TEST_F(Queue, AShutdownWithoutALeaderGivesUp) {
  backend_.knows_leader = false;
  failures_.assign(100, Errc::LeadershipLost);
  auto written = add("a");
  EXPECT_FALSE(queue_->stop(std::chrono::minutes(5)));
  EXPECT_NE(written.get(), "ok");
  EXPECT_LT(sent_.size(), 20u) << "the retries slow down";
}

TEST_F(Queue, CallersHaveKeysOfTheirOwn) {
  EXPECT_EQ(add("a", {"ada", "1"}).get(), "ok");
  EXPECT_EQ(add("b", {"ada", "2"}).get(), "ok");
  EXPECT_EQ(add("c", {"ada", "1"}).get(), "ok");
  const std::lock_guard lock(mutex_);
  ASSERT_EQ(sent_.size(), 3u);
  EXPECT_EQ(sent_[0].once().key(), sent_[2].once().key());
  EXPECT_NE(sent_[0].once().key(), sent_[1].once().key());
}

}  // namespace
}  // namespace rq::http
