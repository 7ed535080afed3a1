// Feed: tells many listeners at the same time what the journal says (GET /db/changes). One thread, `changes`, reads the
// journal, renders what was committed once for all who ask the same, and sends it from shared buffers.
//
//   - Each listener gets the records behind its position in order, none twice, none left out. Where the journal lacks
//     some it is told `reset`, and goes on with what is new.
//   - A listener whose position is retracted (journal/retractions.h), now or later, is also told `reset`.
//   - What is new is sent every `pace`, all of it in one write. After `heartbeat` without anything there is an id.
//   - All listeners together take a twentieth of the processors at most. Where that isn't enough they get more at a
//     time, and later: writes come first.
//   - A listener that lags reads on from the journal: nobody waits for it. One that takes nothing for `stall` is cut
//     off, and so is one that has lost its access (http::Outlet::revoked()).
//   - stop(), and the end of capture, end all answers as they should end: clients come back, perhaps to another node.
//
// Threads: all functions from any. The journal is used by the thread `changes` alone, which must not wait in it.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/clock.h"
#include "changes/chunk.h"
#include "http/outlet.h"
#include "journal/journal.h"
#include "journal/retractions.h"

namespace rq::changes {

// What a listener asked for. Those who ask the same are served together.
struct Wish {
  bool lines = false;               // of JSON; else server-sent events
  std::vector<std::string> tables;  // in lower case, sorted; empty: all
  bool operator==(const Wish&) const = default;
};

struct Listener {
  Wish wish;
  Index after;        // tell what is behind it
  std::string reset;  // tell first why all before that isn't known; empty: it is
  std::optional<journal::Stamp> stamp;  // of the id that `after` comes from; none: it does not come from an id
};

struct FeedOptions {
  std::uint32_t history = 0;                          // in each id
  std::function<journal::Retractions()> retractions;  // of this node, as of now; unset: there are none
  std::size_t listeners_max = 10'000;
  std::chrono::milliseconds pace{10}, heartbeat{10'000}, stall{10'000};
  std::size_t batch_bytes = 1u << 20;   // read in one go; a single piece may be larger
  std::size_t round_bytes = 32u << 20;  // sent in one go to all who ask the same, about
  std::size_t kept_bytes = 256u << 20;  // of what slow listeners haven't got yet; beyond it they read it once more
  std::size_t own_bytes = 512u << 20;   // that each of them holds for itself, together; beyond it some are cut off
};

class Feed {
 public:
  Feed(journal::Journal& journal, Clock& clock, FeedOptions options);
  ~Feed();

  // A place for one listener, kept as long as this is. Null: all are taken.
  std::shared_ptr<void> take_seat();
  void add(std::unique_ptr<http::Outlet> outlet, Listener listener, std::shared_ptr<void> seat);
  void stop();  // within half a second; may be called twice

  struct Facts {
    std::uint64_t listeners = 0, sent_bytes = 0, cut_off = 0, resets = 0;
  };
  Facts facts() const;

 private:
  struct Door;  // what the thread shares with others
  class Room;   // what it has for itself
  const FeedOptions options_;
  const std::shared_ptr<Door> door_;
  std::thread thread_;
};

}  // namespace rq::changes
