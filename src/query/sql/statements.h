// Statements: which SQL statements ran on this node, how often and for how long; and which run or wait now. No text
// leaves it with its values (sql/without_values.h).
//
// A statement's time is the time that SQLite spent on it, without waiting for a connection, a lock or the log.
// Bounded: of each thread's statements the kTexts that took most remain. Cheap: what a text is without its values is
// remembered. Threads: all functions from any; a thread has a place of its own to count in.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/histogram.h"
#include "base/result.h"
#include "command/command.pb.h"
#include "command/outcome.h"
#include "command/progress.h"
#include "sql/without_values.h"

namespace rq::sql {

class Statements {
 public:
  static constexpr std::size_t kTexts = 500, kRemembered = 4096, kPlaces = 16, kTextBytes = 1000;
  static constexpr std::size_t kRawBytes = 16384;  // of a text that is copied to be shown: it still has its values

  explicit Statements(const Clock& clock);
  ~Statements();

  // Counts the statements that `progress` has seen run. If it has seen none, a request of one statement that has a
  // result is counted with `took`: VACUUM and COMMIT do not report their progress.
  void ran(const pb::Request& request, const command::Progress& progress, const command::Outcome& outcome,
           std::chrono::nanoseconds took, std::string_view user = {});

  // What one statement of one user has cost since the last take_recent().
  struct Recent {
    static constexpr std::chrono::microseconds kRoundTrip{250};  // assumed for each request
    std::string user;
    std::string shape;    // Shape::text, so it may have values
    std::string example;  // a complete text with its values, for the query plan; empty while it has cost little
    std::uint64_t calls = 0, requests = 0, rows = 0, scanned = 0;
    std::chrono::nanoseconds sum{0}, longest{0};
    std::chrono::nanoseconds cost() const { return sum + kRoundTrip * static_cast<std::int64_t>(requests); }
  };
  std::vector<Recent> take_recent();  // by cost, the largest first
  bool has_recent() const;

  struct Use {
    std::string text;
    pb::Request::Kind kind = pb::Request::EXECUTE;
    std::uint64_t calls = 0, errors = 0, rows = 0;
    std::chrono::nanoseconds sum{0}, longest{0};
    Histogram::Snapshot times;
  };
  std::vector<Use> uses(const Redactor& redact) const;  // by total time, the largest first
  WallTime since() const { return since_; }

  // What a request waits for while none of its statements runs.
  enum class Waits : std::uint8_t {
    Connection,  // a thread and a connection of the read pool
    Lock,        // the write lock, which an interactive transaction holds
    Log,         // its entry to be committed and applied
    Apply,       // earlier entries to be applied, for its read consistency level
  };
  // A statement of a request. No two requests of a process have the same number.
  struct Id {
    std::uint64_t request = 0;
    int statement = 0;  // for cancel() also command::Progress::kAll
    bool operator==(const Id&) const = default;
  };

 private:
  struct List;

 public:
  // Lists a request while it runs or waits. `request`, `user` and `progress` outlive it; the first two do not change.
  // `can_cancel`: whoever runs it polls canceled(). False for a write, which only the log can stop.
  class Running {
   public:
    Running(Statements& all, const pb::Request& request, std::string_view user, SteadyTime begun, bool can_cancel,
            command::Progress* progress, std::uint64_t cancel_key = 0);
    ~Running();
    Running(const Running&) = delete;
    bool canceled() const { return progress_->canceled(); }
    void waits_for(Waits what) { waits_.store(what, std::memory_order_relaxed); }
    bool can_cancel() const { return can_cancel_; }
    // A write can be canceled between these two calls, and must check canceled() after the second.
    void begin_lock_wait();
    void end_lock_wait();

   private:
    friend class Statements;
    List& list_;
    const pb::Request& request_;
    const std::string_view user_;
    const SteadyTime begun_;
    const bool can_cancel_;
    command::Progress* const progress_;
    const std::uint64_t cancel_key_;
    std::atomic<Waits> waits_{Waits::Connection};
    bool in_lock_wait_ = false;  // guarded by the list's mutex
    std::uint64_t number_ = 0;
    Running *older_ = nullptr, *newer_ = nullptr;  // in the list
  };
  struct Seen {
    Id id;
    std::string text, user;
    int statements = 0;                // of its request
    std::optional<Waits> waits;        // nullopt: it runs
    std::chrono::nanoseconds time{0};  // since the statement began to run; if it waits, since the request arrived
    bool can_cancel = false;
  };
  struct Listing {
    std::vector<Seen> seen;  // those that run come first; then by time, the longest first
    std::size_t omitted = 0;
  };
  Listing running(std::size_t count_max, const Redactor& redact) const;
  // Errc::NotFound: that statement has ended. Errc::Unsupported: it is a write that does not wait for a lock.
  Result<> cancel(Id id);
  static constexpr const char* kCannotCancel =
      "this write cannot be canceled while it waits; once it is being applied, cancel it by its new ID in the list";

  // Makes is_interrupted() true for the requests with this key (command::Options), also for those that arrive later,
  // and returns the state of the write that has it. Another key may displace this one, so clients repeat the call.
  enum class Write : std::uint8_t { None, Waiting, Applying };
  Write interrupt(std::uint64_t cancel_key);
  bool is_interrupted(std::uint64_t cancel_key) const {
    return cancel_key != 0 && interrupted_[cancel_key % interrupted_.size()] == cancel_key;
  }

 private:
  struct Place;
  // Every write is in one: nothing is copied, and threads that begin requests don't meet.
  struct alignas(64) List {
    std::mutex mutex;  // guards the others, and the places of all that are in the list
    Running* newest = nullptr;
    std::uint64_t last_number = 0;
  };

  const Clock& clock_;
  const WallTime since_;
  std::vector<Place> places_;
  mutable std::array<List, kPlaces> running_;
  std::array<std::atomic<std::uint64_t>, 64> interrupted_{};
};

}  // namespace rq::sql
