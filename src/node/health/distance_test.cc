#include "health/distance.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <utility>

#include "health/findings.h"
#include "health/test_cluster.h"

namespace rq::health {
namespace {

class DistanceTest : public ::testing::Test, public TestCluster {
 public:
  void exchange(std::size_t rounds, std::int64_t to_n1_ms, std::int64_t between_others_ms = 1) {
    for (std::size_t step = 0; step < 3 * rounds; ++step) {
      const std::size_t from = (step % 3) + 1;
      node(from).clear_links();
      for (const std::size_t to : {(from % 3) + 1, ((from + 1) % 3) + 1}) {
        links[{from, to}].add(1000 * (from == 1 || to == 1 ? to_n1_ms : between_others_ms), node(from), node(to));
        *node(from).add_links() = links[{from, to}].link();
      }
    }
  }
  void elect_n1() {
    copy(2).set_leads(false);
    copy(1).set_leads(true);
  }
  [[nodiscard]] bool has_finding() const {
    return std::ranges::count(diagnose(cluster), "leader_distant", &Finding::code) != 0;
  }

  std::map<std::pair<std::size_t, std::size_t>, RoundTrips> links;
};

TEST_F(DistanceTest, OnlyALargeAndLastingDifferenceCounts) {
  exchange(RoundTrips::kRecent - 1, 80);
  EXPECT_FALSE(is_distant(cluster));
  exchange(1, 80);
  EXPECT_TRUE(is_distant(cluster));
  EXPECT_FALSE(has_finding());
  elect_n1();
  EXPECT_TRUE(has_finding());
  exchange(20, 80, 40);
  EXPECT_FALSE(is_distant(cluster));
  exchange(20, 9, 1);
  EXPECT_FALSE(is_distant(cluster) || has_finding());
}

TEST_F(DistanceTest, TheLoadOfALeaderIsAFindingButMovesNothing) {
  exchange(1, 1);
  elect_n1();
  exchange(20, 80);
  EXPECT_FALSE(is_distant(cluster));
  EXPECT_TRUE(has_finding());
}

TEST_F(DistanceTest, TheCloserVotersMustBeAQuorumAndWillingToLead) {
  exchange(20, 80);
  node(2).set_avoids_leading(true);
  EXPECT_TRUE(is_distant(cluster));
  node(3).set_avoids_leading(true);
  EXPECT_FALSE(is_distant(cluster));
  node(2).set_avoids_leading(false);
  stop(3);
  EXPECT_FALSE(is_distant(cluster));
  node(1).set_distant(true);
  EXPECT_TRUE(is_distant(cluster));
}

}  // namespace
}  // namespace rq::health
