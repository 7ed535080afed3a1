// An executor and, as on a leader, a private view of its database, for tests.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "executor/private_view.h"
#include "executor/test_rig.h"

namespace rq::executor::test {

inline std::string key_of(const std::string& key) { return key + std::string(16 - key.size(), '-'); }

class Settings final : public Listener {
 public:
  void settings_changed(const ledger::Registers& registers) override { now = registers; }
  ledger::Registers now;
};

// An executor, and a leader's connections to its database.
class Node {
 public:
  explicit Node(PrivateView::Options options = {}) : options_(options) { rig_.options().listener = &settings_; }
  void open() {
    rig_.open();
    Result<std::unique_ptr<sql::Reader>> reader = sql::Reader::open(
        {.path = "/data/db.sqlite", .vfs = rig_.options().base_vfs, .clock = &rig_.clock()});
    ASSERT_TRUE(reader) << reader.error().text();
    reader_ = *std::move(reader);
    options_.clock = &rig_.clock();
    view_ = PrivateView::make(options_);
  }
  void reopen() {
    view_.reset();
    reader_.reset();
    rig_.close();
    open();
  }
  void begin(const sql::Counters& counters = {}) {
    ASSERT_TRUE(reader_->begin_snapshot());
    const Result<> begun = view_->begin(*reader_, {settings_.now, counters});
    ASSERT_TRUE(begun) << begun.error().text();
  }
  void end() {
    view_->end();
    reader_->end_snapshot();
  }
  PrivateView::Ran run(const pb::Request& request, const PrivateView::Limits& limits = {}, bool setting = false) {
    const std::string seed = "seed" + std::to_string(++runs_) + std::string(12, '.');
    Result<PrivateView::Ran> ran = view_->run(request, {test::kWallMs + runs_ * 1000, seed.substr(0, 16)}, limits,
                                              setting);
    EXPECT_TRUE(ran) << ran.error().text();
    return ran ? *std::move(ran) : PrivateView::Ran{};
  }
  std::string show(const std::string& sql) { return run(mixed({sql})).outcome.results; }
  pb::Request unit(const std::string& key = "k") { return view_->unit(Term{1}, key_of(key)); }

  test::Rig& rig() { return rig_; }
  PrivateView& view() { return *view_; }
  const ledger::Registers& settings() const { return settings_.now; }

 private:
  Settings settings_;
  PrivateView::Options options_;
  test::Rig rig_;
  std::unique_ptr<sql::Reader> reader_;
  std::unique_ptr<PrivateView> view_;
  std::int64_t runs_ = 0;
};

// One more private view of a node's database, with a snapshot of its own.
class OtherView {
 public:
  explicit OtherView(Node& node) : node_(node), view_(PrivateView::make({.clock = &node.rig().clock()})) {
    Result<std::unique_ptr<sql::Reader>> reader = sql::Reader::open(
        {.path = "/data/db.sqlite", .vfs = node.rig().options().base_vfs, .clock = &node.rig().clock()});
    EXPECT_TRUE(reader) << reader.error().text();
    if (reader) reader_ = *std::move(reader);
  }
  void begin(const sql::Counters& counters = {}) {
    end();
    ASSERT_TRUE(reader_->begin_snapshot());
    begun_ = true;
    const Result<> begun = view_->begin(*reader_, {node_.settings(), counters});
    ASSERT_TRUE(begun) << begun.error().text();
  }
  void end() {
    view_->end();
    if (std::exchange(begun_, false)) reader_->end_snapshot();
  }
  PrivateView::Ran run(const pb::Request& request, const PrivateView::Context& context, bool setting = false) {
    Result<PrivateView::Ran> ran = view_->run(request, context, {}, setting);
    EXPECT_TRUE(ran) << ran.error().text();
    return ran ? *std::move(ran) : PrivateView::Ran{.outcome = {}, .went = PrivateView::Went::Lost};
  }
  PrivateView::Transcript take_transcript() {
    PrivateView::Transcript transcript = view_->take_transcript();
    end();
    return transcript;
  }
  PrivateView& operator*() { return *view_; }
  PrivateView* operator->() { return view_.get(); }

 private:
  Node& node_;
  std::unique_ptr<sql::Reader> reader_;
  const std::unique_ptr<PrivateView> view_;
  bool begun_ = false;
};

// Of the statement with this number.
inline PrivateView::Context context_of(int number, bool concurrent = true) {
  return {.wall_ms = kWallMs + std::int64_t{number} * 1000,
          .seed = key_of("seed" + std::to_string(number)),
          .concurrent = concurrent};
}

}  // namespace rq::executor::test
