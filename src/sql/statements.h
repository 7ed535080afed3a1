// Statements: which SQL statements ran on this node, how often, and what they took; and which run now. Texts are told
// without their values: literals are `?`.
//
// A request of several statements says only what they took together: each gets an equal share.
// Bounded: of each thread's statements the kTexts that took most remain. Cheap: what a text is without its values is
// remembered. Threads: all functions from any; a thread has a place of its own to count in.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/clock.h"
#include "base/histogram.h"
#include "command/command.pb.h"
#include "command/outcome.h"

namespace rq::sql {

class Statements {
 public:
  static constexpr std::size_t kTexts = 500, kRemembered = 4096, kPlaces = 16, kTextBytes = 1000;

  explicit Statements(const Clock& clock) : clock_(clock), since_(clock.wall()) {}

  void ran(const pb::Request& request, const command::Outcome& outcome, std::chrono::nanoseconds took);

  struct Use {
    std::string text;
    pb::Request::Kind kind = pb::Request::EXECUTE;
    std::uint64_t calls = 0, errors = 0, rows = 0;
    std::chrono::nanoseconds sum{0}, longest{0};
    Histogram::Snapshot times;
  };
  std::vector<Use> uses() const;  // who took most comes first
  WallTime since() const { return since_; }

 private:
  struct List;

 public:
  // A request while it runs, or waits for its turn in the log. `request` and `user` outlive it, unchanged.
  class Running {
   public:
    Running(Statements& all, const pb::Request& request, std::string_view user, SteadyTime begun, bool can_cancel);
    ~Running();
    Running(const Running&) = delete;
    bool canceled() const { return canceled_.load(std::memory_order_relaxed); }

   private:
    friend class Statements;
    List& list_;
    const std::string_view text_, user_;
    const SteadyTime begun_;
    const bool can_cancel_;
    std::atomic<bool> canceled_{false};
    std::uint64_t id_ = 0;
    Running *before_ = nullptr, *behind_ = nullptr;  // in the list
  };
  struct Seen {
    std::uint64_t id = 0;
    std::string text, user;
    std::chrono::nanoseconds since{0};
    bool can_cancel = false;
  };
  std::vector<Seen> running() const;  // the oldest first
  bool cancel(std::uint64_t id);      // false: it isn't there any more, or can't be

 private:
  struct Entry {
    pb::Request::Kind kind = pb::Request::EXECUTE;
    std::uint64_t calls = 0, errors = 0, rows = 0;
    std::chrono::nanoseconds sum{0}, longest{0};
    std::array<std::uint32_t, Histogram::kBuckets> times{};
  };
  struct Place {
    mutable std::mutex mutex;                       // guards the others; nearly always free
    std::unordered_map<std::string, Entry> texts;   // kind, and the text without values
    std::unordered_map<std::size_t, Entry*> known;  // by the hash of a text as it came
  };
  // Every write is in one: nothing is copied, and threads that begin requests don't meet.
  struct alignas(64) List {
    std::mutex mutex;  // guards the others, and the places of all that are in the list
    Running* newest = nullptr;
    std::uint64_t last_id = 0;
  };
  static std::size_t own_number();  // of the calling thread: below kPlaces
  static Entry& entry_of(Place& place, const std::string& sql, pb::Request::Kind kind);
  static void make_room(Place& place);

  const Clock& clock_;
  const WallTime since_;
  std::array<Place, kPlaces> places_;
  mutable std::array<List, kPlaces> running_;
};

}  // namespace rq::sql
