// What headers and answers of SQL requests become, over a backend that does as it is told.
#include <gtest/gtest.h>

#include "http/api.h"
#include "http/idempotency_key.h"
#include "http/test_backend.h"

namespace rq::http {
namespace {

class ApiSql : public ::testing::Test {
 protected:
  std::string post(const std::string& target, std::optional<std::string> key,
                   std::string body = R"~(["INSERT INTO t VALUES(1)"])~") {
    auto exchange = std::make_shared<FakeExchange>("POST", target);
    exchange->request.body = std::move(body);
    exchange->request.idempotency_key = std::move(key);
    backend_.sql_request = {};
    backend_.sql_transaction = {};
    api_.handle(exchange);
    EXPECT_EQ(exchange->answers, 1);
    headers_ = exchange->answer.headers;
    return std::to_string(exchange->answer.status) + " " + exchange->answer.body;
  }
  std::string headers_;  // of the last answer
  FakeBackend backend_;
  SystemClock clock_;
  Metrics metrics_;
  Api api_{{}, backend_, clock_, metrics_};
};

TEST_F(ApiSql, AKeyGoesWithWhatMayWrite) {
  post("/db/execute", "\"k\"");
  const pb::Once once = backend_.sql_request.once();
  EXPECT_EQ(once.key().size(), 16u);
  EXPECT_EQ(once.digest().size(), 16u);
  post("/db/execute?pretty&timings", "k");
  EXPECT_EQ(backend_.sql_request.once().SerializeAsString(), once.SerializeAsString());
  post("/db/request", "k");
  EXPECT_EQ(backend_.sql_request.once().key(), once.key());
  EXPECT_NE(backend_.sql_request.once().digest(), once.digest());
  post("/db/execute", std::nullopt);
  EXPECT_FALSE(backend_.sql_request.has_once());
  post("/db/query", "k");
  EXPECT_FALSE(backend_.sql_request.has_once());
}

TEST_F(ApiSql, WhatIsToBeSentAgainHasAnotherStatusWithAKey) {
  for (const Errc code : {Errc::LeadershipLost, Errc::Timeout, Errc::NotOpen, Errc::TransferInProgress, Errc::Closed}) {
    const Error error{code, "why"};
    backend_.sql_reply = {.failure = error};
    EXPECT_EQ(post("/db/execute", "a"), "503 " + error.text() + "\n");
    EXPECT_EQ(post("/db/execute", std::nullopt).substr(0, 14), "200 {\"results\"");
  }
  backend_.sql_reply = {.failure = Error{Errc::DisallowedPragma, {}}};
  EXPECT_EQ(post("/db/execute", "a").substr(0, 4), "200 ");
  backend_.sql_reply = {.failure = Error{Errc::NotLeader, {}}, .redirect_to = "http://other"};
  EXPECT_EQ(post("/db/execute?redirect", "a").substr(0, 4), "301 ");
}

TEST_F(ApiSql, KeysThatCantBeMeantAreRefused) {
  EXPECT_EQ(post("/db/execute", "").find("400 Idempotency-Key is not valid"), 0u);
  EXPECT_EQ(post("/db/execute", "a, b").find("400 Idempotency-Key is not valid"), 0u);
  EXPECT_EQ(post("/db/execute?queue", "a"),
            "400 Idempotency-Key cannot be used with a queued write; remove the header or the queue parameter\n");
  EXPECT_TRUE(backend_.sql_request.statements().empty());
  backend_.sql_reply = {.failure = Error{Errc::KeyReused, {}}};
  EXPECT_EQ(post("/db/execute", "a"), "422 the Idempotency-Key was used for another request\n");
}

TEST_F(ApiSql, ATicketGoesInByTheParameterAndOutByAHeader) {
  backend_.sql_reply.transaction.ticket = "7-ab-1";
  EXPECT_EQ(post("/db/execute?tx=BEGIN", std::nullopt, "[]").substr(0, 4), "200 ");
  EXPECT_EQ(backend_.sql_transaction.ticket, "begin");
  EXPECT_NE(headers_.find("X-Rqlite-Transaction: 7-ab-1\r\n"), std::string::npos);
  EXPECT_EQ(post("/db/request?tx=7-ab-1", std::nullopt, "").substr(0, 4), "200 ");
  EXPECT_EQ(backend_.sql_transaction.ticket, "7-ab-1");
  backend_.sql_reply.transaction.ticket.clear();
  post("/db/execute?tx=7-ab-1", std::nullopt, R"(["COMMIT"])");
  EXPECT_EQ(headers_.find("X-Rqlite-Transaction"), std::string::npos);
}

// Above all: what was meant for a transaction never runs without one.
TEST_F(ApiSql, ATicketThatDoesntCountIsAnError) {
  EXPECT_EQ(post("/db/execute?tx=", std::nullopt), "400 tx is empty; use tx=begin or a transaction ID\n");
  EXPECT_EQ(post("/db/execute?tx=begin", "key").substr(0, 4), "400 ");
  EXPECT_EQ(post("/db/execute?queue&tx=begin", std::nullopt).substr(0, 4), "400 ");
  EXPECT_TRUE(backend_.sql_request.statements().empty());
  for (const Errc code : {Errc::TransactionTimeout, Errc::TransactionLost}) {
    backend_.sql_reply = {.failure = without_effect(code, "why")};
    EXPECT_EQ(post("/db/execute?tx=7-ab-1", std::nullopt), "409 why\n");
    backend_.sql_reply = {.failure = Error{code, "why"}};  // it may have been committed
    EXPECT_EQ(post("/db/execute?tx=7-ab-1", std::nullopt), "500 why\n");
  }
  backend_.sql_reply = {.failure = Error{Errc::LeadershipLost, {}}};
  EXPECT_EQ(post("/db/execute?tx=7-ab-1", std::nullopt).substr(0, 4), "503 ");
}

}  // namespace
}  // namespace rq::http
