#include "http/idempotency_key.h"

#include <gtest/gtest.h>

#include "base/hex.h"
#include "command/outcome.h"
#include "http/body_parser.h"

namespace rq::http {
namespace {

std::string key_of(std::string_view value) {
  const Result<std::string> key = parse_idempotency_key(value);
  return key ? *key : "refused";
}

TEST(IdempotencyKey, IsAStringInQuotesOrBare) {
  const std::string uuid = "8e03978e-40d5-43e8-bc93-6894a57f9324";
  EXPECT_EQ(key_of("\"" + uuid + "\""), uuid);
  EXPECT_EQ(key_of(uuid), uuid);
  EXPECT_EQ(key_of(R"("a \"b\" \\ c")"), R"(a "b" \ c)");
  EXPECT_EQ(key_of("order:17/a=b+c~"), "order:17/a=b+c~");
  EXPECT_EQ(key_of(std::string(255, 'a')), std::string(255, 'a'));
  for (const std::string& bad :
       {std::string(), std::string("\"\""), std::string("\""), std::string("\"a"), std::string("a\""),
        std::string("a b"), std::string("'a'"), std::string("a, b"), std::string("\"a\", \"b\""),
        std::string("\"a\";p=1"), std::string("\"a\\\""), std::string("\"a\\n\""), std::string("\"\xc3\xa4\""),
        std::string("\"a\tb\""), std::string(256, 'a')})
    EXPECT_EQ(key_of(bad), "refused") << bad;
}

pb::Request request(std::string_view body) {
  pb::Request out;
  std::string text(body);
  EXPECT_TRUE(parse_statements(text, out));
  return out;
}
std::string digest(std::string_view body) { return once_of("", "k", request(body)).digest(); }

TEST(IdempotencyKey, TellsRequestsApart) {
  const std::string asked = digest(R"~([["INSERT INTO t VALUES(:a, :b)", {"a": 1, "b": "x"}]])~");
  EXPECT_EQ(digest(R"~([ ["INSERT INTO t VALUES(:a, :b)", {"b":"x","a":1}] ])~"), asked);
  EXPECT_NE(digest(R"~([["INSERT INTO t VALUES(:a, :b)", {"a": 1, "b": "y"}]])~"), asked);
  EXPECT_NE(digest(R"~([["INSERT INTO t VALUES(:a, :b)", {"a": 1.5, "b": "x"}]])~"), asked);
  EXPECT_NE(digest(R"~([["INSERT INTO t VALUES(?, ?)", 1, 2]])~"),
            digest(R"~([["INSERT INTO t VALUES(?, ?)", 2, 1]])~"));
  EXPECT_NE(digest(R"~(["ab", "c"])~"), digest(R"~(["a", "bc"])~"));
  pb::Request other = request(R"~(["a"])~");
  const std::string plain = once_of("", "k", other).digest();
  other.set_render(command::kPretty | command::kTimings | command::kRaftIndex);
  EXPECT_EQ(once_of("", "k", other).digest(), plain);  // around the results, made anew each time
  other.set_render(command::kAssociative);
  EXPECT_NE(once_of("", "k", other).digest(), plain);
}

TEST(IdempotencyKey, IsTheUsersOwn) {
  const pb::Request any = request(R"~(["a"])~");
  EXPECT_EQ(once_of("ada", "1", any).key(), once_of("ada", "1", any).key());
  EXPECT_NE(once_of("ada", "1", any).key(), once_of("bob", "1", any).key());
  EXPECT_NE(once_of("ada", "1", any).key(), once_of("ada1", "", any).key());
}

// Nodes of all versions must come to the same.
TEST(IdempotencyKey, HashesDoNotChange) {
  const pb::Once once = once_of("ada", "1", request(R"~([["INSERT INTO t VALUES(?, ?, ?, ?)", 1, 2.5, "x", null]])~"));
  EXPECT_EQ(hex_of(once.key()), "e91b8c742a2dfa4d82b3dccf3c003d97");
  EXPECT_EQ(hex_of(once.digest()), "c97fa2fc60b9e434efd17d32826495fe");
}

}  // namespace
}  // namespace rq::http
