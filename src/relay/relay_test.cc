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

TEST(RetryRules, RepeatsOnlyReadsAndDeduplicatedWrites) {
  const auto retry = [](const char* method, const char* target, std::optional<std::string> key = {}) {
    return retry_of({.method = method, .target = target, .idempotency_key = std::move(key)});
  };
  EXPECT_EQ(retry("GET", "/d/x/db/backup"), Retry::Read);
  EXPECT_EQ(retry("POST", "/d/x/db/query"), Retry::Read);
  EXPECT_EQ(retry("POST", "/db/%71uery"), Retry::Read);
  EXPECT_EQ(retry("GET", "/d/x/db/query?q=1&tx=begin"), Retry::Never);
  EXPECT_EQ(retry("POST", "/d/x/db/execute?/db/query"), Retry::Never);
  EXPECT_EQ(retry("POST", "/d/x/db/request", "k"), Retry::Idempotent);
  EXPECT_EQ(retry("POST", "/d/x/v2/pipeline", "k"), Retry::Never);
  EXPECT_EQ(retry("POST", "/d/x/db/session", "k"), Retry::Never);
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
