#include "auth/sessions.h"

#include <gtest/gtest.h>

namespace rq::auth {
namespace {

using std::chrono::seconds;

constexpr std::string_view kUsers = R"([{"username":"ann","password":"a","perms":["query","ui"]}])";
constexpr std::string_view kId = "0123456789abcdef";
const WallTime kNow{seconds(1'700'000'000)};

SessionKey key_of(std::string_view users, std::uint64_t cluster_id = 7) {
  return SessionKey::derive(users, cluster_id);
}

TEST(Session, IsGoodUntilItEnds) {
  const SessionKey key = key_of(kUsers);
  const std::string token = key.token("ann", kId, kNow + seconds(60));
  EXPECT_TRUE(is_session(token));
  EXPECT_TRUE(key.is_good(token, "ann", kNow));
  EXPECT_TRUE(key.is_good(token, "ann", kNow + seconds(59)));
  EXPECT_FALSE(key.is_good(token, "ann", kNow + seconds(60)));
  EXPECT_EQ(end_of_session(token), kNow + seconds(60));
  EXPECT_EQ(id_of_session(token), kId);
}

TEST(Session, IsGoodOnAllNodesOfTheClusterWithTheSameUsers) {
  const std::string token = key_of(kUsers).token("ann", kId, kNow + seconds(60));
  const auto good = [&](std::string_view users, std::uint64_t cluster_id) {
    return key_of(users, cluster_id).is_good(token, "ann", kNow);
  };
  EXPECT_TRUE(good(R"([ {"username": "ann", "password": "a", "perms": ["query", "ui"]} ])", 7));
  EXPECT_FALSE(good(kUsers, 8));
  EXPECT_FALSE(good(R"([{"username":"ann","password":"b","perms":["query","ui"]}])", 7));
  EXPECT_FALSE(good(R"([{"username":"ann","password":"a ","perms":["query","ui"]}])", 7));
  EXPECT_FALSE(good(R"([{"username":"ann","password":"a","perms":["query"]}])", 7));
  EXPECT_FALSE(good(R"([{"username":"ann","password":"a","perms":["query","ui"]},{"username":"bob"}])", 7));
}

TEST(Session, NobodyMakesOneByHand) {
  const SessionKey key = key_of(kUsers);
  const std::string token = key.token("ann", kId, kNow + seconds(60));
  EXPECT_FALSE(key.is_good(token, "bob", kNow));
  std::string longer = token;
  longer.replace(longer.find('.') + 1, 1, "2");
  EXPECT_TRUE(is_session(longer));
  EXPECT_FALSE(key.is_good(longer, "ann", kNow));
  for (std::size_t i = 0; i < token.size(); ++i) {
    std::string other = token;
    other[i] = other[i] == 'x' ? 'y' : 'x';
    EXPECT_FALSE(key.is_good(other, "ann", kNow)) << other;
  }
  for (const char* none : {"", "session.", "session..", "session.1.", "session.1.0123456789abcdef.", "secret"})
    EXPECT_FALSE(is_session(none)) << none;
}

}  // namespace
}  // namespace rq::auth
