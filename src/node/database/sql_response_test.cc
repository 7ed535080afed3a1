#include "database/sql_response.h"

#include <gtest/gtest.h>

namespace rq::database {
namespace {

command::Outcome example() {
  command::Outcome outcome{.results = R"({"cols":[1],"rows":[[2],[3]]},{"error":"no"})",
                           .raft_index = 9,
                           .elapsed = std::chrono::nanoseconds(5),
                           .counters = command::Counters{-1, 2, 3}};
  command::add_description(
      outcome, {.encoded = {0, 29}, .affected = 2, .rowid = 0, .more = true, .columns = {8, 3}, .all_rows = {20, 7}});
  command::add_description(outcome,
                           {.encoded = {30, 14}, .error = command::StatementError{2067, true, "no", 4, 0, true}});
  return outcome;
}

session::SqlReply forwarded(const pb::Request& request, command::Outcome outcome) {
  pb::SqlResponse sent;
  put_outcome(request, std::move(outcome), sent);
  pb::SqlResponse received;
  session::SqlReply reply;
  EXPECT_TRUE(take_outcome(sent.SerializeAsString(), received, reply));
  return reply;
}

TEST(SqlResponse, ARequestWithoutSessionGetsTheRenderedBody) {
  const session::SqlReply reply = forwarded({}, example());
  EXPECT_EQ(reply.rendered, command::render_body(example(), 0));
  EXPECT_TRUE(reply.outcome.statements.empty());
}

TEST(SqlResponse, ASessionGetsTheDescribedOutcome) {
  pb::Request request;
  request.mutable_session();
  command::Outcome sent = example();
  sent.error = "at the end";
  sent.error_code = 787;
  const session::SqlReply reply = forwarded(request, sent);
  const command::Outcome& outcome = reply.outcome;
  EXPECT_EQ(reply.rendered, "");
  EXPECT_EQ(
      std::tie(outcome.results, outcome.error, outcome.error_code, outcome.raft_index, outcome.elapsed,
               outcome.counters, outcome.failed),
      std::tie(sent.results, sent.error, sent.error_code, sent.raft_index, sent.elapsed, sent.counters, sent.failed));
  ASSERT_EQ(outcome.statements.size(), 2u);
  const command::StatementResult& first = outcome.statements[0];
  EXPECT_TRUE(!first.error && first.affected == 2 && first.rowid == 0 && first.more);
  EXPECT_EQ(outcome.results.substr(first.columns.begin, first.columns.size), "[1]");
  EXPECT_EQ(outcome.results.substr(first.all_rows.begin, first.all_rows.size), "[2],[3]");
  const command::StatementResult& second = outcome.statements[1];
  EXPECT_EQ(outcome.results.substr(second.encoded.begin, second.encoded.size), R"({"error":"no"})");
  const command::StatementError error = second.error.value_or(command::StatementError());
  EXPECT_TRUE(!second.rowid && error.code == 2067 && error.compiling && error.message == "no" && error.offset == 4);
  EXPECT_TRUE(error.took_effect);
}

TEST(SqlResponse, RangesOutsideTheResultsAreRefused) {
  for (int i = 0; i < 6; ++i) {
    for (const std::uint64_t wrong : {std::uint64_t{45}, UINT64_MAX}) {
      pb::SqlOutcome message = to_message(example());
      message.mutable_statements(0)->set_spans(i, wrong);
      EXPECT_FALSE(from_message(std::move(message))) << i;
    }
  }
  pb::SqlOutcome message = to_message(example());
  message.mutable_statements(1)->mutable_spans()->RemoveLast();
  EXPECT_FALSE(from_message(std::move(message)));
}

}  // namespace
}  // namespace rq::database
