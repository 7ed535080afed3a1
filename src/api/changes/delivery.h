// Delivery: what was committed, out of the journal to a Sink, in order, by the leader of the moment
// (docs/develop/changes.md).
//
// The position (all up to this index is delivered) is in the log, so all members know it. Who becomes leader goes on
// from there: what the one before had delivered since the position was noted comes again, nothing is left out.
//
// When changes are missing (the journal doesn't hold them any more, or all of the database was replaced) the consumer
// is told to read its tables anew: an element with `reset`. It has the index of an entry made for it, which is above
// all that any leader has sent. With CdcConfig::snapshot the present rows follow, and then what came behind them. Until
// they are all there the position in the log is kUnfinished: whoever leads by then begins the rows anew.
//
// What is sent and when the position moves is decided by DeliveryRules; here it is done. Threads: run() is a thread's
// work; stop() and status() come from any.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/result.h"
#include "changes/batch.h"
#include "changes/cdc_config.h"
#include "changes/delivery_rules.h"
#include "changes/present_rows.h"
#include "changes/sink.h"
#include "journal/journal.h"
#include "sql/captured_tables.h"

namespace rq::changes {

// What delivery needs of the node.
class Leadership {
 public:
  virtual ~Leadership() = default;
  // The term in which this node leads, has applied all that was committed before, and heard from a majority lately; 0:
  // it doesn't. Cheap; any thread.
  virtual Term leads() const = 0;
  virtual journal::Journal& journal() = 0;
  virtual std::uint32_t history() const = 0;  // as consumers see it; 0: none
  // Makes an entry that says so (0: that says nothing), and waits until it is applied here, for some seconds at most.
  // The value: its index. Errc::Unsupported: `split`, and a member is too old for it.
  virtual Result<Index> note_delivered(const DeliveryRules::Note& note) = 0;
  virtual Result<std::vector<sql::UncapturedTable>> uncaptured_tables() = 0;
  virtual Result<std::unique_ptr<PresentRows>> present_rows(const TableFilter& tables) = 0;
};

class Delivery {
 public:
  // All of it outlives this.
  Delivery(const CdcConfig& config, const BatchForm& form, Sink& sink, Leadership& leadership, const Clock& clock,
           Metrics& metrics);

  void run();  // until stop()
  void stop();

  // Any thread. False: what is being sent is of no use any more. Another one may have led and delivered since it was
  // begun, also where this node leads again.
  bool goes_on() const { return !stopping_ && leadership_.leads() == term_.load(); }

  // Any thread. Whether the position in the log has reached the index. If not, it is recorded as soon as it can be.
  bool has_recorded(Index index);

  struct Status {
    bool leads = false;
    Index delivered;           // as far as this node knows
    std::uint64_t behind = 0;  // of the leader: entries that it has not looked at yet
    std::uint64_t failed = 0;  // tries of the batch under way
    std::string error;         // of the newest try; empty: it went well
    std::vector<std::string> uncaptured;  // tables that the filter selects and that cannot be captured
  };
  Status status() const;

 private:
  using Step = DeliveryRules::Step;

  void lead();
  Step act(const DeliveryRules::ReadJournal& read);
  Step act(const DeliveryRules::ReadRows& read);
  Step act(const DeliveryRules::Send& send);
  Step act(const DeliveryRules::Note& note);
  Step act(const DeliveryRules::Pause& pause);
  Step act(const DeliveryRules::End& end) { return end; }
  void set_reader(std::unique_ptr<journal::Reader> reader);
  void check_filter();
  void pause(std::chrono::nanoseconds time);
  void note_success();
  void note_failure(std::uint64_t failed, const Error& error);

  const CdcConfig& config_;
  Sink& sink_;
  Leadership& leadership_;
  struct Counters {
    Counter &ok, &failed, &bytes, &retries;
  } counters_;

  // of the thread in run()
  DeliveryRules rules_;
  std::unique_ptr<journal::Reader> reader_;
  std::unique_ptr<PresentRows> rows_;
  std::string told_;

  std::atomic<Term> term_{};  // in which it delivers
  std::atomic<bool> stopping_{false};
  mutable std::mutex mutex_;  // guards all below, and reader_ against stop()
  std::condition_variable stopped_;
  std::uint64_t failed_ = 0;
  std::string error_;
  std::vector<std::string> uncaptured_;
};

}  // namespace rq::changes
