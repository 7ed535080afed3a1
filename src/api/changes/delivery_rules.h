// What change capture (delivery.h) sends next, from where on, and when the position in the log moves. Without threads,
// sockets and waiting: Delivery does what each step says and tells how it went, and so does the simulator (tests/sim).
//
//   begin() -> Step; read(), sent(), noted(), paused(): the outcome of that step -> the next one
//
// As soon as the node doesn't lead any more the step under way is dropped; begin() is for when it leads again.
//
// Invariants
//   1. delivered() moves only past what the receiver has accepted. It moves past a batch that was dropped, as the
//      configuration allows, only after the receiver has accepted a reset.
//   2. A position in the log is never ahead of delivered(), but for entries that told nothing.
//   3. Between the entry that says kUnfinished and the one behind the last row, nobody reads the journal.
//   4. An entry is sent in parts (batch.h) only after the log says so. Parts have higher `seq` than the whole element:
//      a later leader that sent the rest of the entry as a whole would have it ignored as a duplicate.
//
// One thread at a time, but delivered() and record_soon() from any. Memory: a batch (4 MiB, or one piece of the journal
// if that is larger).
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/result.h"
#include "changes/batch.h"
#include "changes/cdc_config.h"
#include "journal/journal.h"

namespace rq::changes {

class DeliveryRules {
 public:
  // The position in the log while the present rows are sent. No entry of a client has this index.
  static constexpr Index kUnfinished{1};

  struct ReadJournal {            // the next piece; then read()
    std::optional<Index> behind;  // by a new reader that begins behind this index; none: by the one there is
    std::chrono::milliseconds patience{0};
  };
  struct ReadRows {     // the next of the present rows; then read()
    bool anew = false;  // as they are now
  };
  struct Send {  // text(); then sent()
    std::uint64_t elements = 0;
    std::uint64_t failed = 0;  // tries so far
    bool divisible = false;    // Errc::TooLarge leads to smaller requests
  };
  struct Note {  // by an entry of the log; then noted()
    Index upto;  // 0: it says nothing, its index is wanted
    bool split = false;  // the entry after `upto` is sent in parts
  };
  struct Pause {  // then paused()
    std::chrono::nanoseconds time;
  };
  struct End {  // try begin() again a little later
    std::optional<Error> why;
  };
  using Step = std::variant<ReadJournal, ReadRows, Send, Note, Pause, End>;

  // All of it outlives this.
  DeliveryRules(const CdcConfig& config, const BatchForm& form, const Clock& clock, Metrics& metrics)
      : config_(config), form_(form), clock_(clock),
        dropped_(metrics.counter("cdc.service", "dropped_failed_to_send")) {}

  // This node leads, and has applied all that was committed before; `held` and `history` are as of then.
  Step begin(const journal::Held& held, std::uint32_t history);
  Step read(Result<journal::Piece> piece);
  // An error: the receiver may have it or not. Nothing is sent for `retry_after`.
  Step sent(const Result<>& taken, std::chrono::nanoseconds retry_after = {});
  Step noted(const Result<Index>& entry);
  Step paused() const;
  // The node stops while it leads.
  std::optional<Note> last_note() { return position_due(true); }
  // Once this index is delivered, the position is noted immediately, even if no entry had changes.
  void record_soon(Index index) { wanted_ = index.value; }

  const std::string& text() const { return request_.text; }
  Index delivered() const { return Index{delivered_}; }  // all up to it, as far as this node knows

 private:
  enum class Part : std::uint8_t { Changes, Reset, Rows };

  void read_behind(Index index);
  Step next_batch();
  Step read_on();
  Step change_read(journal::Piece&& piece);
  Step row_read(journal::Piece&& piece);
  Step send();
  Step next_request();
  Step failed();
  Step drop();
  std::size_t request_bytes_max() const;
  bool batch_is_full() const;
  Note note_of(Index upto);
  Step taken();
  Step batch_done();
  Step begin_anew(const std::string& why);
  Step all_sent_anew(Index behind);
  std::optional<Note> position_due(bool now);

  const CdcConfig& config_;
  const BatchForm& form_;
  const Clock& clock_;
  Counter& dropped_;

  Part part_ = Part::Changes;
  std::atomic<std::uint64_t> delivered_{0}, wanted_{0};
  Index noted_;   // the position in the log, as far as known
  Index noting_;  // the entry under way says it
  SteadyTime note_again_, hurry_again_;
  bool worth_noting_ = false;
  std::uint32_t history_ = 0;

  std::optional<Batch> batch_;   // is being made
  int looked_at_ = 0;            // pieces for it
  SteadyTime until_;             // it waits for more
  Index read_;                   // all up to this one was read
  std::optional<Index> behind_;  // where the next reader begins
  bool sent_part_ = false;       // of the entry being read: its last piece must follow
  std::string reset_;            // was read and not yet acted on
  std::optional<Error> lost_;    // reading ended

  Batch::Request request_;  // is being sent
  std::uint64_t failed_ = 0;
  SteadyTime first_try_;
  SteadyTime not_before_;  // no request is sent earlier
  // The last element that was dropped, as a reset that the receiver has yet to accept.
  std::optional<ElementHead> gap_;

  Index split_;                // the entry that is sent in parts
  bool noting_split_ = false;  // the entry under way announces the next one
  struct Refusal {             // by Errc::TooLarge
    std::size_t bytes = SIZE_MAX;
    Index index;
    SteadyTime at;
  };
  Refusal refused_request_, refused_element_;

  std::string why_anew_;
  Index rows_index_;
  bool last_row_ = false;
  SteadyTime rows_begun_;
  WallTime rows_committed_{};
};

}  // namespace rq::changes
