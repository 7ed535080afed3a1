// Tests of proposals.h and requests.h.
#include "history/requests.h"

#include <gtest/gtest.h>

#include <limits>

#include "history/proposals.h"
#include "history/test_entries.h"

namespace rq::history {
namespace {

pb::Proposal random_proposal(test::SeededRng& rng) {
  const auto maybe = [&rng] { return rng.below(2) == 0; };
  pb::Proposal proposal;
  if (rng.below(5) == 0) return maybe() ? fixture::marker_proposal() : fixture::load_proposal("\x40\x01");
  pb::Request& request = *proposal.mutable_request();
  request.set_kind(static_cast<pb::Request::Kind>(rng.below(3)));
  for (std::uint64_t count = rng.below(3); count > 0; --count) {
    pb::Statement& statement = *request.add_statements();
    statement.set_sql("\x40\x01" + std::string(rng.below(300), '\x40'));  // looks like the field read_only
    if (maybe()) statement.add_parameters()->mutable_value()->set_real(1.5);
  }
  request.set_transaction(maybe());
  request.set_db_timeout_ns(maybe() ? -1 : 0);
  request.set_read_only(maybe());
  request.set_load(maybe());
  if (maybe()) request.mutable_once()->set_key("\x40\x01");
  if (maybe()) request.mutable_session()->set_writes(true);
  return proposal;
}

TEST(HistoryProposals, AgreeWithAFullParse) {
  test::SeededRng rng(1);
  pb::Proposal placeholder;
  placeholder.mutable_request()->set_read_only(true);
  for (int round = 0; round < 1000; ++round) {
    std::vector<pb::Proposal> proposals(1 + rng.below(4));
    for (pb::Proposal& proposal : proposals) proposal = random_proposal(rng);
    const std::string payload = fixture::group_of(proposals, round - 5, rng);
    const replica::GroupView group = replica::read_group(payload).value();
    const std::string stored = without_reads(payload, group);
    const replica::GroupView kept = replica::read_group(stored).value();
    ASSERT_EQ(kept.proposals.size(), proposals.size());
    ASSERT_EQ(kept.seed, group.seed);
    ASSERT_EQ(kept.wall_ms, group.wall_ms);
    for (std::size_t i = 0; i < proposals.size(); ++i) {
      const bool read = proposals[i].request().read_only();
      ASSERT_EQ(is_write(group.proposals[i]), proposals[i].has_request() && !read);
      ASSERT_EQ(kept.proposals[i], (read ? placeholder : proposals[i]).SerializeAsString());
    }
    const bool control = proposals.size() == 1 && !proposals[0].has_request();
    ASSERT_EQ(control_proposal(group).SerializeAsString(), control ? proposals[0].SerializeAsString() : "");
  }
}

TEST(HistoryRequests, ListsWritesWithTheirPositionsAndStops) {
  test::SeededRng rng(1);
  pb::HistoryEntry stored;
  stored.set_payload(fixture::group_of({fixture::request_of("SELECT 1", true), fixture::request_of("DELETE FROM a"),
                                        fixture::request_of("DELETE FROM b")},
                                       0, rng));
  stored.add_stops()->set_proposal(2);
  const Cursor::Entry entry{.stored = &stored, .group = replica::read_group(stored.payload()).value()};
  const std::vector<Write> writes = writes_of(entry).value();
  ASSERT_EQ(writes.size(), 2U);
  EXPECT_EQ(writes[0].position, 1);
  EXPECT_EQ(json_members(writes[0]), R"("statements":[{"sql":"DELETE FROM a","parameters":[]}])");
  EXPECT_EQ(json_members(writes[1]), R"("statements":[{"sql":"DELETE FROM b","parameters":[]}],"stopped":true)");
  stored.set_skipped(true);
  EXPECT_TRUE(writes_of(entry).value()[0].stopped);
}

TEST(HistoryRequests, ShowsEveryKindOfParameter) {
  Write write;
  pb::Statement& statement = *write.request.add_statements();
  statement.set_sql("INSERT\n\"x\"");
  statement.add_parameters()->mutable_value()->set_integer(-7);
  statement.add_parameters()->mutable_value()->set_real(-std::numeric_limits<double>::infinity());
  statement.add_parameters()->mutable_value()->set_text("it's");
  statement.add_parameters()->mutable_value()->set_blob("\xff\x01");
  statement.add_parameters();
  EXPECT_EQ(to_text(statement), R"(INSERT\n"x"  -- -7, -9e999, 'it''s', x'ff01', NULL)");
  EXPECT_EQ(json_members(write),
            R"("statements":[{"sql":"INSERT\n\"x\"","parameters":[-7,-9e999,"it's",{"base64":"/wE="},null]}])");
  statement.mutable_parameters()->DeleteSubrange(1, 3);
  statement.mutable_parameters(0)->set_name("id");
  EXPECT_EQ(to_text(statement), R"(INSERT\n"x"  -- id = -7, NULL)");
  EXPECT_EQ(json_members(write), R"("statements":[{"sql":"INSERT\n\"x\"","parameters":{"id":-7,"2":null}}])");
}

TEST(HistoryRequests, EscapesWhatATerminalWouldInterpret) {
  EXPECT_EQ(printable("a\x1b[2J\r\x7f\xc2\x9b\t\xc2\xa3\xc3\xa9"), "a\\x1b[2J\\x0d\\x7f\\u009b\t\xc2\xa3\xc3\xa9");
}

TEST(HistoryRequests, DistinguishesARestoreFromALoad) {
  pb::HistoryEvent event;
  event.set_name("load-1");
  EXPECT_EQ(kind_of(event), "load");
  event.set_name(load_name({TimelineId{1}, Index{9}}, 2));
  EXPECT_EQ(kind_of(event), "restore");
  EXPECT_EQ(describe(event), "the database was restored to index 9 of timeline 0000000000000001");
}

}  // namespace
}  // namespace rq::history
