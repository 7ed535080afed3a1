// The limits of a WebSocket connection, which are too large to reach in tests/cluster/web_socket_test.py.
#include "hrana/connection.h"

#include <gtest/gtest.h>

#include <deque>

namespace rq::hrana {
namespace {

// Holds every call until the test fails it.
class HeldBackend final : public session::Backend {
 public:
  void sql(std::shared_ptr<session::SqlCall> call) override { calls.push_back(std::move(call)); }
  bool supports_sessions() const override { return true; }
  std::deque<std::shared_ptr<session::SqlCall>> calls;
};

class FakeSocket final : public http::WebSocket {
 public:
  void send(Rope&& message) override { sent += std::move(message).to_string(); }
  bool congested() const override { return false; }
  void resume() override {}
  void close(http::CloseCode code, std::string_view) override {
    sent += "closed " + std::to_string(static_cast<int>(code));
  }
  void abort(http::CloseCode code, std::string_view reason) override { close(code, reason); }
  void post(std::function<void()> work) override { posted.push_back(std::move(work)); }

  std::string sent;
  std::deque<std::function<void()>> posted;
};

class HranaConnection : public ::testing::Test {
 protected:
  std::shared_ptr<Connection> connect() {
    const auto authenticate = [this](const std::string&, const auto& done) {
      done(Identity{.revoked = [this] { return revoked_; }});
    };
    auto connection = std::make_shared<Connection>(
        Connection::Context{.backend = backend_, .budget = budget_, .authenticate = authenticate}, socket_);
    connection->receive(R"({"type":"hello"})", {});
    EXPECT_FALSE(connection->wants_message());
    greeting_ = output();
    return connection;
  }
  // What was sent since the last call.
  std::string output() {
    for (; !socket_->posted.empty(); socket_->posted.pop_front()) socket_->posted.front()();
    return std::exchange(socket_->sent, {});
  }
  std::string request(Connection& connection, const std::string& type, const std::string& fields) {
    connection.receive(R"({"type":"request","request_id":1,"request":{"type":")" + type + "\"," + fields + "}}", {});
    return output();
  }
  std::string open(Connection& connection, int stream) {
    return request(connection, "open_stream", R"("stream_id":)" + std::to_string(stream));
  }
  std::string store(Connection& connection, int id, const std::string& sql) {
    return request(connection, "store_sql", R"("sql_id":)" + std::to_string(id) + R"(,"sql":")" + sql + "\"");
  }
  std::string execute(Connection& connection, const std::string& sql) {
    return request(connection, "execute", R"("stream_id":1,"stmt":{"sql":")" + sql + "\"}");
  }
  std::string fail_call() {
    const auto call = std::move(backend_.calls.at(0));
    backend_.calls.pop_front();
    call->done({.failure = without_effect(Errc::Busy)});
    return output();
  }
  static bool has(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

  HeldBackend backend_;
  SocketBudget budget_;
  const std::shared_ptr<FakeSocket> socket_ = std::make_shared<FakeSocket>();
  std::string greeting_;
  bool revoked_ = false;
};

TEST_F(HranaConnection, StopsReadingAtItsLimitsAndDropsQueuedRequestsWhenClosed) {
  budget_.limits = {.requests = 3, .request_bytes = 1000};
  const auto connection = connect();
  open(*connection, 1);
  execute(*connection, "SELECT 1 --" + std::string(1000, ' '));
  EXPECT_FALSE(connection->wants_message());
  fail_call();
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(connection->wants_message());
    execute(*connection, "SELECT 1");
  }
  EXPECT_FALSE(connection->wants_message());
  EXPECT_TRUE(has(fail_call(), "SQLITE_BUSY"));
  EXPECT_TRUE(connection->wants_message());
  connection->closed();
  EXPECT_TRUE(backend_.calls.at(0)->canceled());
  EXPECT_EQ(fail_call(), "");
  EXPECT_TRUE(backend_.calls.empty());
  EXPECT_FALSE(connection->busy());
}

TEST_F(HranaConnection, SendsNothingAndRunsNothingAfterRevocation) {
  const auto connection = connect();
  open(*connection, 1);
  execute(*connection, "SELECT 1");
  execute(*connection, "SELECT 2");
  revoked_ = true;
  EXPECT_FALSE(has(fail_call() + execute(*connection, "SELECT 3"), "response"));
  EXPECT_TRUE(backend_.calls.empty());
}

TEST_F(HranaConnection, ConnectionsShareTheNodesLimitsAndReturnWhatTheyHeld) {
  budget_.limits = {.streams = 2, .all_connections = 2, .all_streams = 3, .all_text_bytes = 10};
  const auto first = connect(), second = connect(), third = connect();
  EXPECT_TRUE(has(greeting_, "hello_error") && has(greeting_, "closed 1013")) << greeting_;
  EXPECT_FALSE(has(open(*first, 1) + open(*first, 2) + open(*second, 1), "error"));
  EXPECT_TRUE(has(open(*second, 2), "too many open streams"));
  EXPECT_TRUE(has(request(*second, "close_stream", R"("stream_id":2)"), "response_ok"));
  EXPECT_TRUE(has(request(*second, "close_stream", R"("stream_id":1)"), "response_ok"));
  EXPECT_TRUE(has(open(*first, 3), "too many open streams"));
  EXPECT_FALSE(has(store(*first, 1, "1234") + store(*first, 2, "5678"), "error"));
  EXPECT_TRUE(has(store(*first, 3, "901"), "SQL_STORE_TOO_LARGE"));
  EXPECT_TRUE(has(store(*second, 1, "901"), "SQL_STORE_TOO_LARGE"));
  request(*first, "close_sql", R"("sql_id":1)");
  EXPECT_TRUE(has(store(*second, 1, "901"), "response_ok"));
  for (const auto& connection : {first, second, third}) connection->closed();
  EXPECT_EQ(output(), "");
  EXPECT_EQ(budget_.connections + budget_.streams + budget_.text_bytes, 0U);
}

TEST_F(HranaConnection, StoresALimitedNumberOfTexts) {
  const auto connection = connect();
  for (int id = 0; id < static_cast<int>(kTextsMax); ++id) ASSERT_TRUE(has(store(*connection, id, "x"), "response_ok"));
  EXPECT_TRUE(has(store(*connection, -1, "x"), "SQL_STORE_TOO_LARGE"));
}

TEST_F(HranaConnection, QueuedRequestsCountAgainstTheMemoryBudget) {
  const auto connection = connect();
  open(*connection, 1);
  const std::string sql = "SELECT 1 --" + std::string(kUnreservedBytes * 2 / 3, ' ');
  execute(*connection, sql);
  execute(*connection, sql);
  EXPECT_EQ(process_budget().stats().buffers, kUnreservedBytes);
  MemoryBudget::Reservation others(process_budget(), MemoryBudget::Use::Buffer);
  others.force_resize(process_budget().stats().capacity);
  EXPECT_TRUE(connection->wants_message());
  execute(*connection, sql);
  EXPECT_FALSE(connection->wants_message());
  fail_call();
  EXPECT_TRUE(connection->wants_message());
  fail_call();
  fail_call();
  others.release();
  EXPECT_EQ(process_budget().stats().buffers, 0U);
}

TEST_F(HranaConnection, StoredSqlCannotMakeARequestLargerThanItsLimit) {
  budget_.limits.expanded_bytes = 1000;
  const auto connection = connect();
  open(*connection, 1);
  store(*connection, 1, "SELECT 1 --" + std::string(600, ' '));
  const std::string step = R"({"stmt":{"sql_id":1}})";
  EXPECT_TRUE(has(request(*connection, "batch", R"("stream_id":1,"batch":{"steps":[)" + step + "," + step + "]}"),
                  "SQLITE_TOOBIG"));
  EXPECT_TRUE(backend_.calls.empty());
}

}  // namespace
}  // namespace rq::hrana
