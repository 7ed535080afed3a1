#include <gtest/gtest.h>

#include "relay/endless_body.h"
#include "relay/protocol.h"
#include "relay/retry_rules.h"

namespace rq::relay {
namespace {

TEST(ChunkDecoder, DecodesAtEverySplitAndEndsOnlyWithTheLastChunk) {
  const std::string_view framed = "3\r\na\r\n\r\n10\r\n0\r\n\r\n0123456789a\r\n0\r\n";
  for (std::size_t split = 0; split < framed.size(); ++split) {
    ChunkDecoder decoder;
    std::string out;
    decoder.add(framed.substr(0, split), out);
    EXPECT_FALSE(decoder.complete()) << split;
    decoder.add(framed.substr(split), out);
    EXPECT_TRUE(decoder.complete()) << split;
    EXPECT_EQ(out, "a\r\n0\r\n\r\n0123456789a") << split;
  }
}

using routing::Kind;

TEST(RetryRules, RepeatsOnlyReadsAndDeduplicatedWrites) {
  const auto resend = [](const char* method, const char* target, std::optional<std::string> key = {}) {
    return kind_of(
        {.method = method, .target = target, .body = R"(["DELETE FROM t"])", .idempotency_key = std::move(key)});
  };
  EXPECT_EQ(resend("GET", "/d/x/db/backup"), Kind::Read);
  EXPECT_EQ(resend("POST", "/d/x/db/query"), Kind::Read);
  EXPECT_EQ(resend("POST", "/db/%71uery"), Kind::Read);
  EXPECT_EQ(resend("GET", "/d/x/db/query?q=COMMIT&tx=x"), Kind::Write);
  EXPECT_EQ(resend("POST", "/d/x/db/execute?/db/query"), Kind::Write);
  EXPECT_EQ(resend("POST", "/d/x/db/request", "k"), Kind::IdempotentWrite);
  EXPECT_EQ(resend("POST", "/d/x/v2/pipeline", "k"), Kind::Write);
  EXPECT_EQ(resend("POST", "/d/x/db/session", "k"), Kind::Write);
}

TEST(RetryRules, ReadsTheStatementsOfEveryFrontEnd) {
  const auto reads = [](const char* target, const std::string& body) {
    return kind_of({.method = "POST", .target = target, .body = body}) == Kind::Read;
  };
  EXPECT_TRUE(reads("/d/x/db/request", R"(["SELECT 1", ["SELECT ?", 2]])"));
  EXPECT_FALSE(reads("/d/x/db/request", R"(["SELECT 1; DELETE FROM t"])"));
  EXPECT_FALSE(reads("/d/x/db/request", R"(["PRAGMA foreign_keys=ON"])"));
  EXPECT_TRUE(reads("/d/x/db/session", R"(["PRAGMA foreign_keys=ON; BEGIN; SELECT 1; COMMIT"])"));
  EXPECT_FALSE(reads("/d/x/db/session?session=s", R"(["SELECT 1; COMMIT"])"));
  EXPECT_FALSE(reads("/d/x/db/session?session=s", R"(["RELEASE s"])"));
  const auto stored = [](const std::string& sql, const std::string& id) {
    return R"({"requests":[{"type":"store_sql","sql_id":1,"sql":")" + sql +
           R"("},{"type":"execute","stmt":{"sql_id":)" + id + R"(}},{"type":"close"}]})";
  };
  EXPECT_TRUE(reads("/d/x/v2/pipeline", stored("SELECT 1", "1")));
  EXPECT_FALSE(reads("/d/x/v2/pipeline", stored("SELECT 1", "2")));
  EXPECT_FALSE(reads("/d/x/v2/pipeline", stored("DELETE FROM t", "1")));
  EXPECT_FALSE(reads("/d/x/v3/pipeline", R"({"requests":[{"type":"sequence","sql":"SELECT 1; DROP TABLE t"}]})"));
}

TEST(RetryRules, AnIdCoversOneWriteThatNothingPrecedes) {
  const auto covered = [](const char* target, const std::string& body) {
    return needs_write_id({.method = "POST", .target = target, .body = body});
  };
  EXPECT_TRUE(covered("/d/x/db/request", R"(["SELECT 1", "DELETE FROM t", "DELETE FROM u"])"));
  for (const char* target : {"/d/x/db/execute?queue", "/d/x/db/execute?tx=begin", "/d/x/db/load", "/d/x/leader"})
    EXPECT_FALSE(covered(target, R"(["DELETE FROM t"])")) << target;
  for (const std::string sql :
       {"DELETE FROM t; SELECT 1", "PRAGMA foreign_keys=1; BEGIN; SELECT 1; DELETE FROM t; END"})
    EXPECT_TRUE(covered("/d/x/db/session", "[\"" + sql + "\"]")) << sql;
  for (const std::string sql : {"SELECT 1; DELETE FROM t", "DELETE FROM t; DELETE FROM u", "BEGIN; DELETE FROM t",
                                "BEGIN; ROLLBACK; DELETE FROM t; COMMIT"})
    EXPECT_FALSE(covered("/d/x/db/session", "[\"" + sql + "\"]")) << sql;
  const std::string batch = R"("requests":[{"type":"store_sql","sql_id":1,"sql":"DELETE FROM t"},{"type":"batch",)"
                            R"("batch":{"steps":[{"stmt":{"sql":"BEGIN"}},{"stmt":{"sql_id":1}},)"
                            R"({"stmt":{"sql":"COMMIT"}},{"stmt":{"sql":"ROLLBACK"}}]}}]})";
  EXPECT_TRUE(covered("/d/x/v2/pipeline", "{" + batch));
  EXPECT_FALSE(covered("/d/x/v2/pipeline", R"({"baton":"b",)" + batch));
}

TEST(RetryRules, ABeginWithTheClientsIdIsNoRead) {
  EXPECT_EQ(kind_of({.method = "POST", .target = "/db/session?transaction_id=a", .body = R"(["BEGIN"])"}), Kind::Write);
}

TEST(RetryRules, ARefusedRequestMayBeTheResendOfAWrite) {
  const auto unknown = [](const std::string& target, const char* body, std::optional<std::string> key = {}) {
    return effect_of_refusal({.method = "POST", .target = target, .body = body, .idempotency_key = std::move(key)}) ==
           WriteEffect::Unknown;
  };
  EXPECT_FALSE(unknown("/d/x/db/execute", R"(["DELETE FROM t"])"));
  EXPECT_TRUE(unknown("/d/x/db/execute", R"(["DELETE FROM t"])", "k"));
  EXPECT_TRUE(unknown("/d/x/db/session", R"(["DELETE FROM t"])", "k"));
  EXPECT_TRUE(unknown("/d/x/db/session?request_number=2&repeat", R"(["DELETE FROM t"])", "k"));
  EXPECT_FALSE(unknown("/d/x/db/session?request_number=1", R"(["DELETE FROM t"])", "k"));
  EXPECT_FALSE(unknown("/d/x/db/session", R"(["SELECT 1"])", "k"));
  EXPECT_FALSE(unknown("/d/x/db/execute?tx=begin", R"(["DELETE FROM t", "COMMIT"])"));
  EXPECT_TRUE(unknown("/d/x/db/execute?tx=" + std::string(32, 'a') + "-1", R"(["DELETE FROM t", "COMMIT"])"));
  EXPECT_FALSE(unknown("/db/session?session=s", R"(["BEGIN; DELETE FROM t; COMMIT"])"));
  EXPECT_TRUE(unknown("/db/session?session=s", R"(["ROLLBACK"])"));
  EXPECT_TRUE(unknown("/v3/pipeline", R"({"baton":"b","requests":[{"type":"execute","stmt":{"sql":"COMMIT"}}]})"));
}

TEST(RequestHead, KeepsEmptyHeadersApartFromAbsentOnes) {
  http::Request request{.method = "GET", .target = "/\xff", .origin = "", .last_event_id = "7"};
  request.mutable_rare().range = "bytes=1-";
  wire::RequestHead head, parsed;
  fill(head, request);
  ASSERT_TRUE(parsed.ParseFromString(head.SerializeAsString()));
  const http::Request copy = request_of(parsed);
  EXPECT_EQ(copy.target, request.target);
  EXPECT_EQ(copy.origin, "");
  EXPECT_EQ(copy.last_event_id, "7");
  EXPECT_EQ(copy.idempotency_key, std::nullopt);
  EXPECT_EQ(copy.rare().range, "bytes=1-");
}

}  // namespace
}  // namespace rq::relay
