// Archiver: keeps the history archive up to date while this node is the leader. When its leadership ends, it still
// archives the writes that it has acknowledged, because there may be no next leader. It archives nothing to a storage
// that the guard of the configuration refuses.
//
// Threads: `history` writes segments; `history-base` takes bases, packs and expires. Each has its own Storage, and
// nothing that serves clients ever waits for them. Public functions may be called from any thread.
// Crash behavior: nothing is stored locally; the next leader reads the archive and continues.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "archive/config.h"
#include "archive/storage.h"
#include "base/loop.h"
#include "history/base_taker.h"
#include "history/continuity.h"
#include "history/inventory.h"
#include "history/replay.h"
#include "history/store_log.h"
#include "history/writer.h"

namespace rq::history {

// Whether work ended because this node stopped or lost leadership, which is no fault of the archive.
bool is_interruption(const Error& error);

class Archiver {
 public:
  struct Options {
    archive::HistoryConfig config;
    std::string release;
    std::function<AgreedScrub()> agreed_scrub;
    // Whether to archive a database that was never written, because other archives are found through this one.
    std::function<bool()> even_if_empty = nullptr;
    // Called on the archiver's thread, repeatedly, while Status::needs_timeline_id holds.
    std::function<void()> found_other_timelines = [] {};
  };
  // The archive is opened when this node first leads. A failure of that is retried like any other.
  static std::unique_ptr<Archiver> start(Options options, store::Store& store, const Clock& clock);
  Archiver(const Archiver&) = delete;
  Archiver& operator=(const Archiver&) = delete;
  ~Archiver() { stop(); }
  // For a shutdown: waits until the acknowledged writes are archived, which needs no other node. It gives up if the
  // storage fails, and all calls together wait for at most four seconds.
  void flush();
  // After the store was interrupted: also flushes the write that was being applied. May be called twice.
  void stop();

  struct Status {
    bool leader = false;  // the rest is empty on other nodes
    std::optional<Timeline> timeline;
    std::chrono::milliseconds unrestorable{0};  // the age of the oldest write that is not restorable
    std::string error;
    std::optional<Progress> base_upload;
    std::uint64_t missing_files = 0;
    std::string damage;              // why some retained states are not restorable; empty: none is known
    bool needs_timeline_id = false;  // a restore of `latest` fails without it
    bool contested_by_own = false;   // as in Writer
    std::optional<Range> gap;        // last_gap(), for a day after its end
  };
  Status status() const;
  // Until then nothing is archived.
  bool has_content() const { return !store_.is_untouched() || (options_.even_if_empty && options_.even_if_empty()); }

  enum class Goal : std::uint8_t { Archived, Restorable };
  // Waits until this holds for all writes that were acknowledged before the call. Restorable includes a check that the
  // files for that exist. Errc::Timeout, whose detail says what is missing; Errc::NotLeader; Errc::Canceled.
  Result<> sync(Goal goal, SteadyTime deadline);
  // Does not block. If it is false, the next segment is written without waiting for the interval.
  bool has_archived(Index index);

  // A replay to this state has failed because of a file. Its ranges are no longer reported, and a new base is taken.
  void note_damage(TimelineId id, Index index, const std::string& why);
  // Has the nodes hash their databases, and waits for the majority. Errc::Busy: another hash or a base is in progress;
  // Errc::Timeout: there was no verdict; otherwise the errors of a write.
  Result<AgreedScrub> agree_on_hash();

 private:
  Archiver(Options options, store::Store& store, const Clock& clock);
  bool has_work() const { return log_.leads() && has_content(); }
  bool pause(std::chrono::nanoseconds time);
  void report(std::string& slot, const std::string& what, const Result<>& result);
  bool reached(Goal goal, Index index) const;

  [[nodiscard]] std::optional<Error> refusal() const;
  void await_last_entry();

  void write_segments();
  bool has_unfinished_term();
  void begin_leading();
  Result<> confirm_storage();
  bool note_step(const Result<bool>& more, Index final);
  Result<bool> write_segment(Writer& writer);
  Result<bool> step_and_check(Writer& writer, bool requested);
  void await_next_segment(SteadyTime due);
  void note_missing(Inventory found);
  void attach_damage();

  struct Upkeep;
  void keep_up();
  std::optional<Timeline> await_timeline();
  Result<> take_base_if_due(const Timeline& timeline, Upkeep& upkeep);
  Result<> tidy_if_due(const Timeline& timeline, Upkeep& upkeep);
  Result<> check_all_files(const Timeline& timeline);
  void refresh();

  const Options options_;
  store::Store& store_;
  const Clock& clock_;
  SystemRng rng_;
  std::atomic<bool> stopping_{false};
  StoreLog log_;
  std::unique_ptr<archive::Storage> log_storage_, base_storage_;
  SteadyTime others_at_, files_at_;  // of the thread `history`: when it looks for those next
  std::mutex scrub_mutex_;           // held from a scrub to its verdict, which a later scrub would supersede

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  bool leading_ = false;
  bool contested_ = false, contested_by_own_ = false;  // these three as in Writer
  std::optional<Mark> previous_end_;
  std::optional<Timeline> timeline_;
  bool current_ = false;  // the last step succeeded, and saw all changes of `history-base`
  bool refresh_wanted_ = false, step_wanted_ = false;
  std::int64_t restorable_until_ms_ = 0;  // all writes before this time are
  std::string log_error_, base_error_, tidy_error_;
  std::uint64_t checks_wanted_ = 0, checks_done_ = 0;  // of the files, for sync()
  Inventory missing_;                                  // the last one of all files
  std::uint64_t inventories_ = 0;                      // how often it was set
  Index finished_;                                     // the entries up to here are archived, or left to another leader
  std::uint64_t failures_ = 0;                         // of the steps since the last that succeeded
  std::optional<SteadyTime> step_began_;               // of the one in progress
  std::optional<SteadyTime> flush_until_;              // from the first flush() on
  std::vector<Damage> unreadable_;                     // from note_damage()
  std::optional<Progress> base_upload_;
  // Each has one pass, until stop(). The writer wakes the other when this node first leads.
  Loop base_loop_{{"history-base", low_priority_threads()}, [this] { return keep_up(), Loop::kUntilWoken; }};
  Loop writer_loop_{{"history"}, [this] { return write_segments(), Loop::kUntilWoken; }};
};

}  // namespace rq::history
