// SlowLog: logs requests that took long, with their slowest statements and the plans of these (-slow-query-log
// DURATION). Values are hidden (sql/without_values.h), and parameters are left out.
//
// Line (component `slow`): `request was slow, took=1.2s kind=query level=weak where=pool statements=1 sql="..."
// plan="..." ran=1.1s`. At most kLinesMax lines in kWindow; the next one says how many were left out. Threads: took()
// from any; cheap when the request was fast. Statements are compiled on the thread that `explain_later` runs on.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "command/command.pb.h"
#include "command/progress.h"

namespace rq::store {

class SlowLog {
 public:
  static constexpr int kLinesMax = 10;
  static constexpr auto kWindow = std::chrono::seconds(10);

  // `explain` compiles a text. `explain_later` runs its argument soon, on a thread where explain() may block; false:
  // not now, the line is written without the compiler's help.
  struct Explained {
    std::string text;  // without values
    std::string plan;  // of the first statement; empty when there is none
  };
  using Explain = std::function<Explained(const std::string& sql)>;
  using Later = std::function<bool(std::function<void()>)>;
  SlowLog(std::chrono::nanoseconds threshold, const Clock& clock, Explain explain, Later explain_later);

  bool on() const { return threshold_.load().count() > 0; }
  void set_threshold(std::chrono::nanoseconds threshold) { threshold_ = threshold; }
  void took(const pb::Request& request, const command::Progress& progress, std::chrono::nanoseconds time,
            std::string_view where) {
    if (on() && time >= threshold_.load()) tell(request, progress, time, where);
  }
  std::int64_t count() const { return count_.load(std::memory_order_relaxed); }

 private:
  void tell(const pb::Request& request, const command::Progress& progress, std::chrono::nanoseconds time,
            std::string_view where);
  bool may_tell(std::uint64_t& left_out);

  std::atomic<std::chrono::nanoseconds> threshold_;  // 0: off
  const Clock& clock_;
  const Explain explain_;
  const Later explain_later_;
  std::atomic<std::int64_t> count_{0};
  std::mutex mutex_;  // guards all below
  SteadyTime window_began_;
  int lines_ = 0;
  std::uint64_t left_out_ = 0;
};

}  // namespace rq::store
