// A node answers HTTP before its store is open (while it recovers, or waits for its disk): every endpoint has an answer
// then.
#include <gtest/gtest.h>

#include <condition_variable>
#include <future>
#include <map>
#include <mutex>

#include "database/node.h"
#include "http/api.h"
#include "ops/counters.h"
#include "ops/metrics_page.h"
#include "ops/profiles.h"
#include "ops/status.h"
#include "transport/transport.h"

namespace rq::ops {
namespace {

class TestExchange final : public http::Exchange {
 public:
  void respond(http::Response&& response) override {
    const std::lock_guard lock(mutex_);
    answers_.push_back(std::move(response));
    answered_.notify_all();
  }
  bool client_gone() const override { return false; }
  void after(std::chrono::nanoseconds, std::function<void()>) override {}
  void on_net_thread(std::function<void()> work) override { work(); }
  // All there are, once there is one.
  std::vector<http::Response> answers() {
    std::unique_lock lock(mutex_);
    answered_.wait_for(lock, std::chrono::seconds(20), [this] { return !answers_.empty(); });
    return answers_;
  }
  bool is_answered() {
    const std::lock_guard lock(mutex_);
    return !answers_.empty();
  }

 private:
  std::mutex mutex_;  // guards answers_
  std::condition_variable answered_;
  std::vector<http::Response> answers_;
};

class BeforeOpen : public testing::Test {
 protected:
  BeforeOpen() {
    transport_ = *transport::Transport::listen(
        {.bind_addr = "127.0.0.1:0", .advertised_addr = "127.0.0.1:0", .self = RaftId{1}}, metrics_);
    node_ = std::make_unique<database::Node>(
        database::Identity{.node_id = "n1", .raft_id = RaftId{1}, .raft_addr = "a:1", .api_addr = "a:2"}, *transport_,
        nullptr, clock_, metrics_);
    api_ = std::make_unique<http::Api>(http::ApiOptions(), *node_, clock_, metrics_);
    server_ = *http::Server::listen("127.0.0.1:0", 1, {});
    add_debug_vars(*api_, metrics_, *node_, {"rqlited"});
    profiles_.add_to(*api_);
    add_metrics_page({.node = *node_, .api = *api_, .server = *server_, .workers = workers_, .counters = metrics_});
    add_status_page(*api_, workers_, metrics_, [this](JsonTree& tree) {
      put_process(tree, {}, clock_.wall());
      put_node(tree, config::Options(), *node_);
      api_->status(tree);
    });
  }
  ~BeforeOpen() override {
    api_->stop_queue(std::chrono::milliseconds(0));
    node_->close();
    transport_->stop();
  }

  struct Answer {
    int status = 0;
    std::string body;
    bool operator==(const Answer&) const = default;
    friend std::ostream& operator<<(std::ostream& out, const Answer& a) { return out << a.status << " " << a.body; }
  };
  Answer ask(const std::string& method, const std::string& target, const std::string& body = {}) {
    auto exchange = std::make_shared<TestExchange>();
    exchange->request = {.method = method,
                         .target = target,
                         .body = body,
                         .content_type = "application/json",
                         .has_content_length = true};
    if (!api_->open(exchange) && !exchange->is_answered()) api_->handle(exchange);  // as the server does
    const std::vector<http::Response> answers = exchange->answers();
    EXPECT_EQ(answers.size(), 1u) << method << " " << target;
    return answers.empty() ? Answer{} : Answer{answers[0].status, answers[0].body};
  }

  SystemClock clock_;
  Metrics metrics_;
  std::unique_ptr<transport::Transport> transport_;
  std::unique_ptr<database::Node> node_;
  std::unique_ptr<http::Api> api_;
  std::unique_ptr<http::Server> server_;
  Profiles profiles_{{}};
  Workers workers_{"ops", 1, 10};
};

TEST_F(BeforeOpen, SqlSaysThatTheStoreIsNotOpen) {
  const Answer not_open{200, R"({"results":[],"error":"store not open"})"};
  EXPECT_EQ(ask("POST", "/db/execute", R"x(["CREATE TABLE t(v)"])x"), not_open);
  EXPECT_EQ(ask("POST", "/db/request", R"(["SELECT 1"])"), not_open);
  for (const char* level : {"none", "weak", "strong", "linearizable", "auto"})
    EXPECT_EQ(ask("GET", std::string("/db/query?q=SELECT%201&level=") + level), not_open) << level;
  EXPECT_EQ(ask("POST", "/db/execute?queue", R"x(["CREATE TABLE t(v)"])x"), (Answer{503, "leader not found\n"}));
  const Answer queued = ask("POST", "/db/execute?queue&noleader", R"x(["CREATE TABLE t(v)"])x");
  EXPECT_EQ(queued.status, 200);
  EXPECT_TRUE(queued.body.starts_with("{\"results\":[],\"sequence_number\":")) << queued;
  EXPECT_EQ(ask("POST", "/db/load", "CREATE TABLE t(v)"), not_open);
}

TEST_F(BeforeOpen, OperationsSayWhatIsMissing) {
  const std::map<std::pair<std::string, std::string>, Answer> expected = {
      {{"GET", "/nodes"}, {503, "store nodes: store not open\n"}},
      {{"GET", "/leader"}, {503, "leader not found\n"}},
      {{"POST", "/leader"}, {503, "stepdown: store not open\n"}},
      {{"POST", "/leader?wait"}, {503, "stepdown: store not open\n"}},
      {{"POST", "/snapshot"}, {503, "store not open\n"}},
      {{"POST", "/reap"}, {503, "store not open\n"}},
      {{"POST", "/boot"}, {503, "store not open\n"}},
      {{"GET", "/db/backup"}, {500, "store not open\n"}},
      {{"GET", "/readyz"}, {503, "[+]node ok\n[+]leader does not exist"}},
      {{"GET", "/readyz?sync"}, {503, "[+]node ok\n[+]leader does not exist"}},
      {{"GET", "/readyz?noleader"}, {200, "[+]node ok"}},
  };
  for (const auto& [request, answer] : expected)
    EXPECT_EQ(ask(request.first, request.second), answer) << request.first << " " << request.second;
  EXPECT_EQ(ask("DELETE", "/remove", R"({"id":"n2"})"), (Answer{500, "store not open\n"}));
  EXPECT_EQ(ask("DELETE", "/remove", "{}").status, 400);
}

TEST_F(BeforeOpen, StatusHasWhatIsKnown) {
  const Answer status = ask("GET", "/status");
  EXPECT_EQ(status.status, 200);
  std::vector<std::string> members;  // at top level, in order
  int depth = 0;
  for (std::size_t i = 0; i < status.body.size(); ++i) {
    const char c = status.body[i];
    if (c == '"') {
      const std::size_t end = status.body.find('"', i + 1);
      if (depth == 1 && end + 1 < status.body.size() && status.body[end + 1] == ':')
        members.push_back(status.body.substr(i + 1, end - i - 1));
      i = end;
    }
    depth += c == '{' ? 1 : c == '}' ? -1 : 0;
  }
  EXPECT_EQ(members, (std::vector<std::string>{"build", "http", "memory", "node", "os", "runtime", "store"}));
  EXPECT_EQ(ask("GET", "/status?key=store"), (Answer{200, "{\"open\":false}"}));
}

TEST_F(BeforeOpen, EverythingElseAnswersToo) {
  for (const char* target : {"/debug/vars", "/debug/pprof/", "/metrics", "/debug/vars?key=http"})
    EXPECT_EQ(ask("GET", target).status, 200) << target;
  EXPECT_EQ(ask("GET", "/nosuch").status, 404);
}

// A disk that hangs: whoever asks then waits, up to a number of requests.
TEST_F(BeforeOpen, PagesThatNeedTheDiskWaitInABoundedQueue) {
  std::promise<void> disk_hangs, disk_works;
  workers_.post([&disk_hangs, works = disk_works.get_future().share()] {
    disk_hangs.set_value();
    works.wait();
  });
  disk_hangs.get_future().wait();
  std::vector<std::shared_ptr<TestExchange>> waiting;
  for (int i = 0; i < 10; ++i) {
    waiting.push_back(std::make_shared<TestExchange>());
    waiting.back()->request = {.method = "GET", .target = i % 2 == 0 ? "/status?key=store" : "/metrics"};
    api_->handle(waiting.back());
    ASSERT_FALSE(waiting.back()->is_answered());
  }
  for (const char* target : {"/status", "/metrics"})
    EXPECT_EQ(ask("GET", target), (Answer{503, "too many requests wait for the disk\n"}));
  disk_works.set_value();
  for (const auto& exchange : waiting) EXPECT_EQ(exchange->answers().at(0).status, 200);
  EXPECT_EQ(ask("GET", "/status?key=store").status, 200);
}

}  // namespace
}  // namespace rq::ops
