#include "database/result_relay.h"

#include <gtest/gtest.h>

#include "base/memory_budget.h"
#include "base/spill.h"
#include "cluster/membership.h"
#include "cluster/test_peers.h"
#include "database/sql_response.h"

namespace rq::database {
namespace {

// One relay that fetches from itself. The test carries each call to the door, or fails it.
class ResultRelays : public ::testing::Test {
 protected:
  void SetUp() override {
    door_.open();
    for (int i = 0; text_.size() < 1'200'000; ++i) text_ += std::to_string(i);  // three chunks
    held_ = relay_.hold(Rope(text_));
  }
  void fetch() {
    fetched_.reset();
    relay_.fetch(
        "leader", held_, [this] { return canceled_; }, [this](Result<Rope> bytes) { fetched_ = std::move(bytes); });
  }
  Result<std::string> serve(const std::string& payload) {
    const auto responder = std::make_shared<cluster::NotedAnswer>();
    door_.receive(transport::CallType::ReadResult, payload, responder);
    wait_for_spill_io();
    return responder->answer.value_or(fail(Errc::Internal));
  }
  // Answers the one call that is waiting.
  void step(const std::optional<Result<std::string>>& instead = std::nullopt) {
    ASSERT_EQ(transport_.calls.size(), 1U);
    const cluster::NotedTransport::Call call = std::exchange(transport_.calls, {}).front();
    call.answer(instead ? *instead : serve(call.payload));
    wait_for_spill_io();
  }
  Result<std::string> finish() {
    while (!transport_.calls.empty()) step();
    RQ_TRY(Rope bytes, std::exchange(fetched_, std::nullopt).value_or(fail(Errc::Internal)));
    return std::move(bytes).to_string();
  }
  void let_pass(std::chrono::seconds time) {
    clock_.time += time;
    relay_.tidy();
  }
  void cancel() { canceled_ = true; }
  const std::string& text() const { return text_; }
  const pb::HeldResult& held() const { return held_; }

 private:
  cluster::StillClock clock_;
  Metrics metrics_;
  cluster::Membership membership_{{}, clock_};
  cluster::PeerDoor door_{membership_, nullptr, metrics_};
  cluster::NotedTransport transport_;
  ResultRelay relay_{transport_, door_, clock_};
  std::string text_;
  pb::HeldResult held_;
  bool canceled_ = false;
  std::optional<Result<Rope>> fetched_;
};

TEST_F(ResultRelays, AResultIsFetchedOneChunkAtATimeAndThenDropped) {
  fetch();
  EXPECT_TRUE(finish() == text());
  fetch();
  EXPECT_EQ(finish().error().code, Errc::NotFound);
}

TEST_F(ResultRelays, AResultExpiresOnlyWhenNobodyReadsIt) {
  fetch();
  let_pass(ResultRelay::kIdle);
  step();
  let_pass(ResultRelay::kIdle);
  step();
  let_pass(ResultRelay::kIdle + std::chrono::seconds(1));
  EXPECT_EQ(finish().error().code, Errc::NotFound);
}

TEST_F(ResultRelays, AFetchSurvivesAChangeOfTheLeader) {
  fetch();
  step();
  step(fail(Errc::Canceled));
  EXPECT_TRUE(finish() == text());
}

TEST_F(ResultRelays, APartIsNeverDelivered) {
  fetch();
  step();
  for (int i = 0; i < 4; ++i) step(fail(Errc::Closed));
  EXPECT_EQ(finish().error().code, Errc::Closed);
  fetch();
  step("too short");
  EXPECT_EQ(finish().error().code, Errc::Corrupt);
}

TEST_F(ResultRelays, AClientThatLeavesFreesTheResult) {
  fetch();
  cancel();
  EXPECT_EQ(finish().error().code, Errc::Canceled);
  pb::ReadResultRequest request;
  request.set_id(held().id());
  request.set_size(1);
  EXPECT_EQ(serve(request.SerializeAsString()).error().code, Errc::NotFound);
}

TEST_F(ResultRelays, RangesOutsideTheResultAreRefused) {
  using Range = std::pair<std::uint64_t, std::uint64_t>;
  for (const auto& [offset, size] : {Range{held().size(), 1}, Range{UINT64_MAX, 2}, Range{0, held().size()}}) {
    pb::ReadResultRequest request;
    request.set_id(held().id());
    request.set_offset(offset);
    request.set_size(size);
    EXPECT_EQ(serve(request.SerializeAsString()).error().code, Errc::BadRequest);
  }
}

TEST(FetchedResults, AnOlderFollowerGetsTheWholeBodyIfMemoryAllows) {
  const auto body = [] {
    const auto responder = std::make_shared<cluster::NotedAnswer>();
    command::Outcome outcome{.results = "2", .spilled = Rope(std::string(kInlineResultMax + 1, '1'))};
    send_outcome({responder, nullptr}, {}, std::move(outcome), pb::SqlResponse());
    wait_for_spill_io();
    pb::SqlResponse response;
    EXPECT_TRUE(response.ParseFromString(responder->answer.value_or("").value_or("")));
    return response.body();
  };
  EXPECT_TRUE(body() == "{\"results\":[" + std::string(kInlineResultMax + 1, '1') + "2]}");
  const std::size_t limit = process_budget().stats().limit;
  process_budget().set_limit(kInlineResultMax);
  EXPECT_TRUE(body().starts_with(R"({"results":[],"error":"the request was executed, but)"));
  process_budget().set_limit(limit);
}

TEST(FetchedResults, AFailureSaysThatTheStatementsHaveRun) {
  command::Outcome plain;
  put_fetched(fail(Errc::Busy, "busy"), plain);
  EXPECT_TRUE(plain.error.starts_with("the request was executed, but"));
  command::Outcome described;
  command::add_description(described, {.encoded = {0, 1'000'000}, .affected = 3});
  put_fetched(fail(Errc::Closed), described);
  const command::StatementResult& statement = described.statements.at(0);
  EXPECT_TRUE(statement.error && statement.error->took_effect);
  EXPECT_EQ(statement.encoded.size, 0U);
  EXPECT_EQ(statement.affected, 3);
}

}  // namespace
}  // namespace rq::database
