// /db/backup, /db/load and /boot over a backend that does as it is told: what clients are answered, and when.
#include <gtest/gtest.h>

#include "http/api.h"
#include "http/test_backend.h"

namespace rq::http {
namespace {

class TwoPieces final : public ByteSource {
 public:
  explicit TwoPieces(std::vector<Result<Piece>> pieces) : pieces_(std::move(pieces)) {}
  void next(std::function<void(Result<Piece>)> done) override { done(pieces_.at(at_++)); }

 private:
  std::vector<Result<Piece>> pieces_;
  std::size_t at_ = 0;
};

class NeverReady final : public ByteSource {
 public:
  NeverReady(bool& given_up, std::function<void(Result<Piece>)>& done) : given_up_(given_up), done_(done) {}
  ~NeverReady() override { given_up_ = true; }
  void next(std::function<void(Result<Piece>)> done) override { done_ = std::move(done); }

 private:
  bool& given_up_;
  std::function<void(Result<Piece>)>& done_;
};

class ApiTransfer : public ::testing::Test {
 protected:
  // As the server does it: the head, the body in two pieces, the end.
  std::shared_ptr<FakeExchange> send(const std::string& method, const std::string& target, const std::string& body,
                                     const std::string& encoding = {}) {
    backend_.body.clear();
    auto exchange = std::make_shared<FakeExchange>(method, target);
    exchange->request.content_encoding = encoding;
    const auto sink = api_.open(exchange);
    if (!sink) {
      if (exchange->answers == 0) api_.handle(exchange);
      return exchange;
    }
    int taken = 0;
    for (const std::string& piece : {body.substr(0, body.size() / 2), body.substr(body.size() / 2)}) {
      if (piece.empty() || exchange->answers > 0) continue;
      sink->write(std::string(piece), [&] { --taken; });
      ++taken;
    }
    EXPECT_EQ(taken, 0);
    if (exchange->answers == 0) sink->end();
    EXPECT_EQ(exchange->answers, 1) << target;
    return exchange;
  }
  std::string status_and_body(const std::string& target, const std::string& body) {
    const auto exchange = send("POST", target, body);
    return std::to_string(exchange->answer.status) + " " + exchange->answer.body;
  }
  std::string get(const std::string& target) {
    const auto exchange = send("GET", target, "");
    return std::to_string(exchange->answer.status) + " " + exchange->answer.body;
  }

  FakeBackend backend_;
  SystemClock clock_;
  Metrics metrics_;
  Api api_{{}, backend_, clock_, metrics_};
  const std::string image_ = "SQLite format 3" + std::string(100, '\0');
};

// Its time is over while the queue is still full.
TEST_F(ApiTransfer, AnAnsweredRequestDoesNotWaitForTheQueue) {
  struct Timers final : FakeExchange {
    using FakeExchange::FakeExchange;
    void after(std::chrono::nanoseconds, std::function<void()> work) override { timers.push_back(std::move(work)); }
    std::vector<std::function<void()>> timers;
  };
  Api api{{.queue = {.capacity = 0}}, backend_, clock_, metrics_};
  const auto exchange = std::make_shared<Timers>("POST", "/db/execute?queue&wait&timeout=1s");
  exchange->request.body = R"(["DELETE FROM t"])";
  api.handle(exchange);
  ASSERT_EQ(exchange->timers.size(), 2u);  // the end of its time, the next try
  std::exchange(exchange->timers[0], nullptr)();
  EXPECT_EQ(exchange->answer.status, 408);
  std::exchange(exchange->timers[1], nullptr)();
  EXPECT_EQ(exchange->timers.size(), 2u);
  EXPECT_EQ(exchange->answers, 1);
}

TEST_F(ApiTransfer, BackupUnderstandsItsParameters) {
  backend_.backup_reply.failure = Error{Errc::Busy, "x"};
  get("/db/backup");
  EXPECT_EQ(backend_.asked.format, BackupQuery::Format::Binary);
  EXPECT_FALSE(backend_.asked.vacuum || backend_.asked.compress || backend_.asked.here);
  get("/db/backup/anything?fmt=SQL&tables=%20a%20,,b,&compress=false&noleader");
  EXPECT_EQ(backend_.asked.format, BackupQuery::Format::Sql);
  EXPECT_EQ(backend_.asked.tables, (std::vector<std::string>{"a", "b"}));
  EXPECT_TRUE(backend_.asked.compress && backend_.asked.here);
  get("/db/backup?fmt=Delete&vacuum");
  EXPECT_TRUE(backend_.asked.format == BackupQuery::Format::Delete && backend_.asked.vacuum);
  get("/db/backup?fmt=bogus");
  EXPECT_EQ(backend_.asked.format, BackupQuery::Format::Binary);
}

TEST_F(ApiTransfer, BackupOfOnePieceHasALengthLongerOnesAStream) {
  backend_.backup_reply.source = std::make_shared<TwoPieces>(std::vector<Result<Piece>>{Piece{"all", true}});
  auto exchange = send("GET", "/db/backup?fmt=sql", "");
  EXPECT_EQ(exchange->answer.body, "all");
  EXPECT_EQ(exchange->answer.more, nullptr);
  EXPECT_NE(exchange->answer.headers.find("Content-Type: application/sql\r\n"), std::string::npos);
  backend_.backup_reply.source = std::make_shared<TwoPieces>(
      std::vector<Result<Piece>>{Piece{"part", false}, Piece{"rest", true}});
  exchange = send("GET", "/db/backup", "");
  EXPECT_EQ(exchange->answer.body, "part");
  EXPECT_NE(exchange->answer.more, nullptr);
  EXPECT_NE(exchange->answer.headers.find("Content-Type: application/octet-stream\r\n"), std::string::npos);
}

TEST_F(ApiTransfer, BackupThatNobodyWaitsForIsGivenUp) {
  bool given_up = false;
  std::function<void(Result<Piece>)> done;
  backend_.backup_reply.source = std::make_shared<NeverReady>(given_up, done);
  const auto exchange = send("GET", "/db/backup?vacuum", "");
  std::exchange(exchange->later, nullptr)();
  EXPECT_FALSE(given_up);
  exchange->gone = true;
  std::exchange(exchange->later, nullptr)();
  EXPECT_TRUE(given_up);
  EXPECT_EQ(exchange->later, nullptr);
  done(fail(Errc::Canceled));
  EXPECT_EQ(exchange->answers, 1);
}

TEST_F(ApiTransfer, BackupThatFailsBeforeItsFirstByteIsAnError) {
  backend_.backup_reply.source = std::make_shared<TwoPieces>(std::vector<Result<Piece>>{fail(Errc::Corrupt, "page 7")});
  EXPECT_EQ(get("/db/backup").substr(0, 4), "500 ");
  const std::vector<std::pair<Error, std::string>> cases = {
      {{Errc::LeaderNotFound, {}}, "503 leader not found\n"},
      {{Errc::Unauthorized, "remote backup not authorized"}, "401 remote backup not authorized\n"},
      {{Errc::BadRequest, "invalid backup format"}, "500 invalid backup format\n"},
      {{Errc::NotOpen, {}}, "500 store not open\n"}};
  for (const auto& [error, wanted] : cases) {
    backend_.backup_reply = {.failure = error};
    EXPECT_EQ(get("/db/backup"), wanted);
  }
  backend_.backup_reply = {.failure = Error{Errc::LeaderNotFound, {}}};
  EXPECT_EQ(get("/db/backup?redirect"), "500 leader not found\n");
  backend_.backup_reply = {.redirect_to = "http://l:4001"};
  const auto exchange = send("GET", "/db/backup?redirect&fmt=sql", "");
  EXPECT_EQ(exchange->answer.status, 301);
  EXPECT_NE(exchange->answer.headers.find("Location: http://l:4001/db/backup?redirect&fmt=sql\r\n"), std::string::npos);
  EXPECT_EQ(get("/db/backup?timeout=abc"), "400 timeout is not a valid duration\n");
}

TEST_F(ApiTransfer, LoadOfAnImageStagesItAndThenReplacesTheDatabase) {
  const auto exchange = send("POST", "/db/load?pretty", image_);
  EXPECT_EQ(exchange->answer.body, "{\n    \"results\": []\n}");
  EXPECT_NE(
      exchange->answer.headers.find("Content-Type: text/plain; charset=utf-8\r\nX-Rqlite-Served-By: leader:2\r\n"),
      std::string::npos);
  EXPECT_EQ(backend_.body, image_);
  EXPECT_EQ(backend_.staged, "load-1");
  EXPECT_EQ(backend_.writers, 0);
  EXPECT_FALSE(backend_.options.images_only);
  EXPECT_EQ(backend_.options.encoding, "");
  send("POST", "/db%2Floa%64?encoding=gbk", image_);
  EXPECT_EQ(backend_.options.encoding, "gbk");
  EXPECT_EQ(backend_.loads, 2);
}

TEST_F(ApiTransfer, LoadOfTextIsOneStatementOfALoadRequest) {
  EXPECT_EQ(status_and_body("/db/load", "CREATE TABLE t(a); INSERT INTO t VALUES(1)"), "200 {\"results\":[{}]}");
  EXPECT_TRUE(backend_.sql_request.load());
  ASSERT_EQ(backend_.sql_request.statements_size(), 1);
  EXPECT_EQ(backend_.sql_request.statements(0).sql(), "CREATE TABLE t(a); INSERT INTO t VALUES(1)");
  send("POST", "/db/load", "");
  EXPECT_EQ(backend_.sql_request.statements_size(), 0);
  backend_.sql_reply = {.failure = Error{Errc::Unauthorized, "remote load not authorized"}};
  EXPECT_EQ(status_and_body("/db/load", "SELECT 1"), "401 remote load not authorized\n");
}

TEST_F(ApiTransfer, LoadSaysWhatIsWrong) {
  const std::vector<std::pair<Error, std::string>> bodies = {
      {{Errc::Corrupt, "invalid SQLite data: Tree 2"}, "500 error swapping databases: invalid SQLite data: Tree 2\n"},
      {{Errc::TooLarge, "SQL text is longer"}, "413 SQL text is longer\n"},
      {{Errc::BadRequest, "invalid gzip data"}, "400 invalid gzip data\n"},
      {{Errc::Sql, "line 1, column 2: no UTF-8"}, "200 {\"results\":[],\"error\":\"line 1, column 2: no UTF-8\"}"},
      {{Errc::NoSpace, "write: no space left on device"}, "500 write: no space left on device\n"}};
  for (const auto& [error, wanted] : bodies) {
    backend_.write_error = error;
    EXPECT_EQ(status_and_body("/db/load", image_), wanted);
    backend_.write_error.reset();
    backend_.finish_error = error;
    EXPECT_EQ(status_and_body("/db/load", image_), wanted);
    backend_.finish_error.reset();
  }
  EXPECT_EQ(backend_.loads, 0);
  const std::vector<std::pair<Error, std::string>> loads = {
      {{Errc::LeaderNotFound, {}}, "503 leader not found\n"},
      {{Errc::Unauthorized, {}}, "401 remote load not authorized\n"},
      {{Errc::Timeout, "timeout"}, "500 timeout\n"}};
  for (const auto& [error, wanted] : loads) {
    backend_.load_error = error;
    EXPECT_EQ(status_and_body("/db/load", image_).substr(0, 4), wanted.substr(0, 4));
  }
  EXPECT_EQ(backend_.writers, 0);
}

TEST_F(ApiTransfer, AFailedLoadReportsTheEffectOfItsError) {
  const auto has_effect = [this](const char* target, const std::string& effect) {
    return send("POST", target, image_)->answer.headers.find("X-Rqlite-Effect: " + effect + "\r\n") !=
           std::string::npos;
  };
  for (const char* target : {"/db/load", "/boot"}) {
    backend_.load_error = Error{Errc::Timeout, {}};
    EXPECT_TRUE(has_effect(target, "unknown"));
    backend_.load_error = without_effect(Errc::Timeout);
    EXPECT_TRUE(has_effect(target, "none"));
    backend_.begin_error = Error{Errc::Busy, "too many uploads at a time"};
    EXPECT_TRUE(has_effect(target, "none"));
    backend_.begin_error.reset();
  }
}

TEST_F(ApiTransfer, LoadIsRefusedBeforeItsBody) {
  backend_.url = fail(Errc::LeaderNotFound);
  EXPECT_EQ(status_and_body("/db/load", image_), "503 leader not found\n");
  EXPECT_EQ(status_and_body("/db/load?redirect", image_), "500 leader not found\n");
  backend_.url = std::string("http://l:4001");
  const auto exchange = send("POST", "/db/load?redirect", image_);
  EXPECT_EQ(exchange->answer.status, 301);
  EXPECT_NE(exchange->answer.headers.find("Location: http://l:4001/db/load?redirect\r\n"), std::string::npos);
  backend_.begin_error = Error{Errc::NotOpen, {}};
  EXPECT_EQ(status_and_body("/db/load", image_), "500 store not ready\n");
  backend_.begin_error = Error{Errc::Busy, "too many uploads at a time"};
  EXPECT_EQ(status_and_body("/db/load", image_), "503 too many uploads at a time\n");
  EXPECT_EQ(backend_.body, "");
  EXPECT_EQ(get("/db/load"), "405 ");
  EXPECT_EQ(status_and_body("/db/load?timeout=x", image_), "400 timeout is not a valid duration\n");
}

TEST_F(ApiTransfer, BootTakesOnlyImagesOnALoneLeader) {
  EXPECT_EQ(status_and_body("/boot", image_), "200 ");
  EXPECT_TRUE(backend_.options.images_only);
  backend_.finish_error = Error{Errc::Truncated, "EOF"};
  EXPECT_EQ(status_and_body("/boot", "short"), "503 EOF\n");
  backend_.finish_error.reset();
  backend_.write_error = Error{Errc::Corrupt, "invalid SQLite data"};
  EXPECT_EQ(status_and_body("/boot", image_), "400 invalid SQLite data\n");
  backend_.write_error.reset();
  for (const char* why : {"not leader", "not single-node"}) {
    backend_.boot = fail(Errc::BadRequest, why);
    EXPECT_EQ(status_and_body("/boot?redirect", image_), std::string("503 ") + why + "\n");
    EXPECT_LT(backend_.body.size(), image_.size());  // said as soon as it is known
  }
  EXPECT_EQ(backend_.loads, 1);
  EXPECT_EQ(status_and_body("/boot/", image_), "404 ");
}

TEST_F(ApiTransfer, ALoadTakesNoKey) {
  for (const char* target : {"/db/load", "/boot"}) {
    const auto exchange = std::make_shared<FakeExchange>("POST", target);
    exchange->request.idempotency_key = "k";
    EXPECT_FALSE(api_.open(exchange));
    EXPECT_EQ(exchange->answer.status, 400);
  }
}

}  // namespace
}  // namespace rq::http
