// DeliveryRules against a receiver that deduplicates as the manual says, under seeded faults: a size limit that may
// change, responses that get lost, Retry-After, dropped batches, log entries of unknown outcome, and failovers between
// any two steps. Rows are numbered in commit order, so the receiver can tell when one is skipped without a reset.
#include <gtest/gtest.h>
#include <rapidjson/document.h>

#include <memory>
#include <utility>

#include "changes/delivery_rules.h"
#include "journal/test_rows.h"

namespace rq::changes {
namespace {

using namespace std::chrono_literals;
using Rules = DeliveryRules;

struct Faults {
  bool failovers = false, drops = false, limit_changes = false, several_pieces = false;
  std::size_t configured_bytes = SIZE_MAX;
};

class Model final : public Clock {
 public:
  Model(std::uint64_t seed, const Faults& faults)
      : faults_(faults), rng_(seed), scribe_({.piece_weight = faults.several_pieces ? 3000U : 1U << 20}) {
    config_.batch_max = 1 + rng_.below(6);
    config_.batch_bytes_max = faults.configured_bytes;
    config_.retry.tries_max = faults.drops ? 1 + rng_.below(2) : 0;
    append([] {});  // a leader's first entry
    for (int i = 0; i < 25; ++i) write();
  }
  SteadyTime now() const override { return time_; }
  WallTime wall() const override { return {}; }

  void run() {
    Rules::Step step = elect();
    for (int steps = 0; idle_ < 5 && !::testing::Test::HasFailure(); ++steps) {
      ASSERT_LT(steps, 20'000) << "delivery makes no progress";
      calm_ = steps > 400;
      if (faults_.limit_changes && one_in(30)) limit_ = one_in(2) ? SIZE_MAX : 400 + rng_.below(3000);
      step = faults_.failovers && one_in(12) ? elect()
                                             : std::visit([this](const auto& what) { return act(what); }, step);
    }
    EXPECT_TRUE(received_ == written_ || may_skip_) << "rows after " << received_ << " are missing";
  }
  int repeated() const { return repeated_; }
  int resets() const { return resets_; }
  int refused() const { return refused_; }

 private:
  bool one_in(std::uint64_t n) { return !calm_ && rng_.below(n) == 0; }
  Index append(const std::function<void()>& work) {
    newest_ = newest_.next();
    scribe_.entry(newest_, work);
    return newest_;
  }
  void write() {
    append([this] {
      for (std::uint64_t rows = 1 + rng_.below(one_in(3) ? 90 : 4); rows > 0; --rows) {
        scribe_.insert("t", ++written_, {{"a", std::int64_t{1}}});
        if (one_in(4)) scribe_.insert("other", 1, {{"a", std::int64_t{1}}});
      }
    });
  }
  Rules::Step elect() {
    quiet_until_ = {};
    rules_ = std::make_unique<Rules>(config_, form_, *this, metrics_);
    return rules_->begin(scribe_.journal().held(), 0);
  }

  Rules::Step act(const Rules::ReadJournal& read) {
    if (read.behind) reader_ = scribe_.journal().read(*read.behind);
    Result<journal::Piece> piece = reader_->next(0ms);
    if (!piece) time_ += read.patience;
    idle_ = piece ? 0 : idle_ + 1;
    return rules_->read(std::move(piece));
  }
  Rules::Step act(const Rules::Send& send) {
    idle_ = 0;
    const std::string& text = rules_->text();
    EXPECT_GE(time_, quiet_until_) << "Retry-After";
    EXPECT_LE(send.elements, config_.batch_max);
    if (text.size() > limit_) return ++refused_, rules_->sent(fail(Errc::TooLarge));
    if (one_in(15)) {
      quiet_until_ = time_ + 30s;
      return rules_->sent(fail(Errc::BadRequest), 30s);
    }
    if (one_in(6)) return rules_->sent(fail(Errc::Unreachable));
    if (!faults_.failovers) {
      EXPECT_LE(text.size(), config_.batch_bytes_max);
    }
    receive(text);
    return rules_->sent(one_in(8) ? fail(Errc::Timeout) : Result<>());
  }
  Rules::Step act(const Rules::Note& note) {
    const bool lost = faults_.failovers && one_in(8), unknown = faults_.failovers && one_in(8);
    if (lost) return rules_->noted(fail(Errc::Timeout));
    const Index entry = append([&] { scribe_.files().note_delivered({note.upto, 0, note.split}); });
    return rules_->noted(unknown ? fail(Errc::Timeout) : Result<Index>(entry));
  }
  Rules::Step act(const Rules::Pause& pause) {
    time_ += pause.time;
    return rules_->paused();
  }
  template <class Other>
  Rules::Step act(const Other& step) {
    ADD_FAILURE() << "unexpected step";
    return step;
  }

  void receive(const std::string& text) {
    rapidjson::Document json;
    ASSERT_FALSE(json.Parse(text.c_str()).HasParseError()) << text;
    for (const auto& element : json["payload"].GetArray()) {
      const std::pair position(element["index"].GetUint64(), element["seq"].GetUint64());
      if (position <= seen_) continue;
      seen_ = position;
      if (element.HasMember("reset")) {
        may_skip_ = true;
        ++resets_;
      }
      for (const auto& event : element["events"].GetArray()) {
        const std::int64_t row = event["new_row_id"].GetInt64();
        ASSERT_TRUE(row <= received_ + 1 || may_skip_) << "row " << row << " follows row " << received_;
        repeated_ += row <= received_ ? 1 : 0;
        received_ = row;
        may_skip_ = false;
      }
    }
  }

  const Faults faults_;
  rq::test::SeededRng rng_;
  journal::test::Scribe scribe_;
  SteadyTime time_{1h}, quiet_until_;
  Metrics metrics_;
  CdcConfig config_;
  const BatchForm form_{.render = {.tables = [](std::string_view table) { return table == "t"; }}};
  std::unique_ptr<Rules> rules_;
  std::unique_ptr<journal::Reader> reader_;
  Index newest_{1};
  bool calm_ = false, may_skip_ = false;
  int idle_ = 0, repeated_ = 0, resets_ = 0, refused_ = 0;
  std::size_t limit_ = 1500;
  std::int64_t written_ = 0, received_ = 0;
  std::pair<std::uint64_t, std::uint64_t> seen_;
};

struct Totals {
  int repeated = 0, resets = 0, refused = 0;
};
Totals run_seeds(const Faults& faults) {
  Totals totals;
  for (std::uint64_t seed = 1; seed <= 150 && !::testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Model model(seed, faults);
    model.run();
    totals.repeated += model.repeated();
    totals.resets += model.resets();
    totals.refused += model.refused();
  }
  return totals;
}

TEST(DeliveryModel, OneLeaderDeliversEachRowOnceThroughASizeLimit) {
  const Totals totals = run_seeds({.several_pieces = true});
  EXPECT_GT(totals.refused, 0);
  EXPECT_EQ(totals.repeated, 0);
  EXPECT_EQ(totals.resets, 0);
}

TEST(DeliveryModel, AConfiguredLimitIsNeverExceeded) {
  const Totals totals = run_seeds({.several_pieces = true, .configured_bytes = 1024});
  EXPECT_EQ(totals.refused, 0);
  EXPECT_EQ(totals.repeated, 0);
}

TEST(DeliveryModel, AnotherLeaderMakesTheSameParts) { EXPECT_EQ(run_seeds({.failovers = true}).repeated, 0); }

TEST(DeliveryModel, NoRowIsSkippedWhenTheLimitChangesBetweenLeaders) {
  EXPECT_EQ(run_seeds({.failovers = true, .limit_changes = true, .several_pieces = true}).resets, 0);
}

TEST(DeliveryModel, AResetReportsEachDroppedBatch) {
  EXPECT_GT(run_seeds({.failovers = true, .drops = true, .limit_changes = true, .several_pieces = true}).resets, 0);
}

}  // namespace
}  // namespace rq::changes
