#include "changes/delivery.h"

#include <gtest/gtest.h>
#include <rapidjson/document.h>
#include <sqlite3.h>

#include <cstdio>
#include <filesystem>
#include <thread>

#include "journal/test_rows.h"

namespace rq::changes {
namespace {

using namespace std::chrono_literals;

// A cluster of which one member after the other leads: all have the same journal.
class Cluster {
 public:
  explicit Cluster(Index after = Index{1}) : scribe_({}, after), newest_(after) {}

  Index insert(std::int64_t id, std::string_view table = "t") {
    const std::lock_guard lock(mutex_);
    newest_ = Index{newest_.value + 1};
    scribe_.entry(newest_, [&] { scribe_.insert(table, id, {{"id", id}}); });
    return newest_;
  }
  Index reset(const std::string& why) {
    const std::lock_guard lock(mutex_);
    newest_ = Index{newest_.value + 1};
    scribe_.entry(newest_, [&] { scribe_.files().note_reset(why); });
    return newest_;
  }
  Index note(Index delivered) {
    const std::lock_guard lock(mutex_);
    newest_ = Index{newest_.value + 1};
    scribe_.entry(newest_, [&] { scribe_.files().note_delivered({delivered}); });
    return newest_;
  }
  Index newest() const {
    const std::lock_guard lock(mutex_);
    return newest_;
  }
  journal::Journal& journal() { return scribe_.journal(); }

 private:
  mutable std::mutex mutex_;
  journal::test::Scribe scribe_;
  Index newest_;
};

// What the consumer has: elements as "INDEX.SEQ:ID,ID", "+" behind `more`, "!" for a reset, "=" for present rows.
class Consumer final : public Sink {
 public:
  Result<> send(const std::string& batch) override {
    const std::lock_guard lock(mutex_);
    ++tries_;
    if (refuse_ > 0) return --refuse_, fail(Errc::BadRequest, "refused");
    rapidjson::Document json;
    json.Parse(batch.c_str(), batch.size());
    EXPECT_FALSE(json.HasParseError()) << batch;
    for (const auto& element : json["payload"].GetArray()) {
      std::string text = std::to_string(element["index"].GetUint64()) + "." + std::to_string(element["seq"].GetInt());
      if (element.HasMember("reset")) text += "!";
      if (element.HasMember("snapshot")) text += "=";
      for (const auto& event : element["events"].GetArray())
        text += ":" + std::to_string(event["after"]["id"].GetInt64());
      if (element.HasMember("more")) text += "+";
      got_ += (got_.empty() ? "" : " ") + text;
    }
    ++batches_;
    return {};
  }
  void cancel() noexcept override {}

  void refuse(int tries) {
    const std::lock_guard lock(mutex_);
    refuse_ = tries;
  }
  std::string got() const {
    const std::lock_guard lock(mutex_);
    return got_;
  }
  int tries() const {
    const std::lock_guard lock(mutex_);
    return tries_;
  }
  int batches() const {
    const std::lock_guard lock(mutex_);
    return batches_;
  }

 private:
  mutable std::mutex mutex_;
  std::string got_;
  int refuse_ = 0, tries_ = 0, batches_ = 0;
};

class Node final : public Leadership {
 public:
  Node(Cluster& cluster, Consumer& consumer, CdcConfig config, std::string database = {})
      : cluster_(cluster), config_(std::move(config)), database_(std::move(database)),
        delivery_(config_, form_, consumer, *this, clock_, metrics_), thread_([this] { delivery_.run(); }) {}
  ~Node() override {
    delivery_.stop();
    thread_.join();
  }
  void lead(Term term) { term_ = term; }  // 0: another one does
  Delivery::Status status() const { return delivery_.status(); }
  std::int64_t count(const char* name) { return metrics_.counter("cdc.service", name).value(); }

  Term leads() const override { return term_; }
  journal::Journal& journal() override { return cluster_.journal(); }
  std::uint32_t history() const override { return 0; }
  Result<Index> note_delivered(const DeliveryRules::Note& note) override { return cluster_.note(note.upto); }
  Result<std::vector<sql::UncapturedTable>> uncaptured_tables() override { return {}; }
  Result<std::unique_ptr<PresentRows>> present_rows(const TableFilter& tables) override {
    return PresentRows::open(database_, clock_, cluster_.newest(), tables);
  }

 private:
  Cluster& cluster_;
  const CdcConfig config_;
  const std::string database_;
  const BatchForm form_{.node_id = "n"};
  SystemClock clock_;
  Metrics metrics_;
  std::atomic<Term> term_{Term{1}};
  Delivery delivery_;
  std::thread thread_;
};

template <class Condition>
bool becomes(Condition condition) {
  const SystemClock clock;
  const SteadyTime end = clock.now() + 20s;
  while (!condition())
    if (clock.now() > end)
      return false;
    else
      std::this_thread::yield();
  return true;
}

CdcConfig quick() {
  CdcConfig config{.batch_max = 3, .batch_delay = 0ms, .position_interval = 0ms};
  config.retry.min = 1ms;
  return config;
}

TEST(DeliveryTest, SendsWhatWasThereAndWhatComesInOrder) {
  Cluster cluster;
  Consumer consumer;
  for (int i = 1; i <= 4; ++i) cluster.insert(i);  // at 2 to 5
  Node node(cluster, consumer, quick());
  ASSERT_TRUE(becomes([&] { return consumer.got() == "2.0:1 3.0:2 4.0:3 5.0:4"; })) << consumer.got();
  EXPECT_EQ(consumer.batches(), 2);
  ASSERT_TRUE(becomes([&] { return cluster.journal().held().delivered >= Index{5}; }));
  const Index next = cluster.insert(5);
  ASSERT_TRUE(becomes([&] { return consumer.got().ends_with(" " + std::to_string(next.value) + ".0:5"); }));
  ASSERT_TRUE(becomes([&] { return cluster.journal().held().delivered == next; }));
  const Index newest = cluster.newest();
  ASSERT_TRUE(becomes([&] { return node.status().behind == 0; }));
  EXPECT_EQ(cluster.newest(), newest);  // the entry that notes a position is no reason for another one
  EXPECT_EQ(node.count("num_events_tx_ok"), 5);
}

TEST(DeliveryTest, TheNextLeaderGoesOnFromThePositionInTheLog) {
  Cluster cluster;
  Consumer consumer;
  CdcConfig rarely = quick();
  rarely.position_interval = 1h;
  Node first(cluster, consumer, rarely);
  cluster.insert(1);  // at 2; noted at 3
  ASSERT_TRUE(becomes([&] { return cluster.journal().held().delivered == Index{2}; }));
  cluster.insert(2);
  ASSERT_TRUE(becomes([&] { return consumer.got() == "2.0:1 4.0:2"; }));
  first.lead(Term{});
  cluster.insert(3);
  Node second(cluster, consumer, quick());
  // What wasn't noted comes again, nothing is missing.
  ASSERT_TRUE(becomes([&] { return consumer.got() == "2.0:1 4.0:2 4.0:2 5.0:3"; })) << consumer.got();
}

TEST(DeliveryTest, ALeaderOfBeforeSendsNothingAndGoesOnWhenItLeadsAgain) {
  Cluster cluster;
  Consumer consumer;
  Node node(cluster, consumer, quick());
  consumer.refuse(1'000'000);
  cluster.insert(1);
  ASSERT_TRUE(becomes([&] { return node.status().failed > 2; }));
  EXPECT_EQ(node.status().error, "refused");
  node.lead(Term{});
  ASSERT_TRUE(becomes([&] { return !node.status().leads; }));
  int tries = 0;
  ASSERT_TRUE(becomes([&] { return std::exchange(tries, consumer.tries()) == consumer.tries(); }));
  consumer.refuse(0);
  node.lead(Term{3});
  ASSERT_TRUE(becomes([&] { return consumer.got() == "2.0:1"; })) << consumer.got();
}

// A process that was stopped for a while, say.
TEST(DeliveryTest, WhatAnotherLeaderDeliveredMeanwhileDoesNotComeAgain) {
  Cluster cluster;
  Consumer consumer;
  Node node(cluster, consumer, quick());
  consumer.refuse(1'000'000);
  cluster.insert(1);
  ASSERT_TRUE(becomes([&] { return node.status().failed > 2; }));
  ASSERT_TRUE(cluster.note(Index{2}));
  node.lead(Term{3});
  int tries = 0;
  ASSERT_TRUE(becomes([&] { return std::exchange(tries, consumer.tries()) == consumer.tries(); }));
  consumer.refuse(0);
  cluster.insert(2);
  ASSERT_TRUE(becomes([&] { return !consumer.got().empty(); }));
  EXPECT_EQ(consumer.got(), "4.0:2");
}

TEST(DeliveryTest, DropsOnlyWhatTheConfigurationAllows) {
  Cluster cluster;
  Consumer consumer;
  CdcConfig config = quick();
  config.batch_max = 1;
  config.retry.tries_max = 2;
  consumer.refuse(2);
  cluster.insert(1);
  cluster.insert(2);
  Node node(cluster, consumer, config);
  ASSERT_TRUE(becomes([&] { return consumer.got() == "3.0!:2"; })) << consumer.got();
  EXPECT_EQ(node.count("dropped_failed_to_send"), 1);
  EXPECT_EQ(node.count("num_events_tx_failed"), 2);
  EXPECT_EQ(node.count("retries"), 1);
}

TEST(DeliveryTest, WhoMissesChangesIsToldToReadAnew) {
  Cluster cluster(Index{50});  // of before, the journal knows nothing
  Consumer consumer;
  cluster.insert(1);
  Node node(cluster, consumer, quick());
  ASSERT_TRUE(becomes([&] { return consumer.got() == "52.0!"; })) << consumer.got();  // an entry made for it
  ASSERT_TRUE(becomes([&] { return cluster.journal().held().delivered == Index{52}; }));
  const Index loaded = cluster.reset("the database was replaced");
  const Index next = cluster.insert(2);
  const std::string end = " " + std::to_string(loaded.value) + ".0! " + std::to_string(next.value) + ".0:2";
  ASSERT_TRUE(becomes([&] { return consumer.got() == "52.0!" + end; })) << consumer.got();
}

class SnapshotTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::filesystem::remove_all(dir_);
    std::filesystem::create_directories(dir_);
    auto connection = sql::Connection::open(sql::Purpose::Writer, {.path = path_});
    ASSERT_TRUE(connection);
    writer_ = *std::move(connection);
    ASSERT_TRUE(
        writer_->run("PRAGMA journal_mode=WAL; CREATE TABLE t(id INTEGER PRIMARY KEY, v, twice AS (v * 2));"
                     "CREATE TABLE w(id PRIMARY KEY) WITHOUT ROWID; CREATE TABLE other(id);"
                     "INSERT INTO t VALUES(1, 'a'), (2, NULL); INSERT INTO w VALUES(7); INSERT INTO other "
                     "VALUES(8);"));
    config_ = quick();
    config_.snapshot = true;
    config_.tables = [](std::string_view table) { return table != "other"; };
  }
  void TearDown() override { std::filesystem::remove_all(dir_); }

  const std::string dir_ = ::testing::TempDir() + "delivery_test." + std::to_string(::getpid());
  const std::string path_ = dir_ + "/db.sqlite";
  std::unique_ptr<sql::Connection> writer_;
  CdcConfig config_;
};

TEST_F(SnapshotTest, ThePresentRowsComeFirstThenWhatFollows) {
  Cluster cluster;
  Consumer consumer;
  cluster.insert(1);  // is in the database
  Node node(cluster, consumer, config_, path_);
  ASSERT_TRUE(becomes([&] { return consumer.got() == "3.0! 3.1=:1:2:7+ 3.2="; })) << consumer.got();
  ASSERT_TRUE(becomes([&] { return cluster.journal().held().delivered == Index{3}; }));
  const Index next = cluster.insert(3);
  ASSERT_TRUE(becomes([&] { return consumer.got().ends_with(" " + std::to_string(next.value) + ".0:3"); }));
}

TEST_F(SnapshotTest, ALeaderThatFindsThemHalfSentBeginsAnew) {
  Cluster cluster;
  Consumer consumer;
  cluster.insert(1);
  cluster.note(Index{2});
  cluster.note(DeliveryRules::kUnfinished);
  Node node(cluster, consumer, config_, path_);
  ASSERT_TRUE(becomes([&] { return consumer.got() == "5.0! 5.1=:1:2:7+ 5.2="; })) << consumer.got();
}

TEST_F(SnapshotTest, TheyComeAgainAfterALoad) {
  Cluster cluster;
  Consumer consumer;
  cluster.insert(1);
  cluster.note(Index{2});
  Node node(cluster, consumer, config_, path_);
  cluster.insert(3);  // at 4
  cluster.reset("the database was replaced");
  ASSERT_TRUE(becomes([&] { return consumer.got().ends_with("="); })) << consumer.got();
  EXPECT_TRUE(consumer.got().starts_with("4.0:3 ")) << consumer.got();
  EXPECT_NE(consumer.got().find("! "), std::string::npos) << consumer.got();
  EXPECT_NE(consumer.got().find("=:1:2:7+ "), std::string::npos) << consumer.got();
}

}  // namespace
}  // namespace rq::changes
