// Streams: those that this node has given batons for. One request at a time has a stream, and each baton counts once.
//
// A stream costs nothing but its record: it stays for hours, and is then, or when there are too many, known by its
// baton alone. Only texts that the client stored are lost with the record. Threads: all functions from any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>

#include "base/clock.h"
#include "base/memory_budget.h"
#include "base/result.h"
#include "base/types.h"
#include "hrana/baton.pb.h"
#include "hrana/conversation.h"

namespace rq::hrana {

class Streams {
 public:
  struct Limits {
    std::size_t count = 100'000;
    std::size_t text_bytes = process_budget().scaled(256u << 20, 32);  // of what clients stored
    std::chrono::nanoseconds idle = std::chrono::hours(6);
  };
  // A stream on loan for one request.
  struct Taken {
    std::string id;
    std::uint64_t turn = 0;  // of its baton; 0: it had none
    Stream stream;
    // It is the request before once more, a COMMIT whose answer was lost: nothing is given back.
    bool repeats = false;
    bool may_be_resent = false;  // an earlier request may have had the same baton
    RaftId entry_node;
  };

  Streams(RaftId self, const Clock& clock, Rng& rng, Limits limits)
      : self_(self), clock_(clock), rng_(rng), limits_(limits) {}
  Streams(RaftId self, const Clock& clock, Rng& rng) : Streams(self, clock, rng, Limits()) {}

  Taken fresh(const EntryNode& entry);
  enum class Ends : std::uint8_t { No, Commit, Rollback };  // the request does that to its transaction and nothing else
  // Errc::BadRequest: the baton is another user's, was used before, or is in use; NotFound: the stream has expired.
  // A transaction cannot continue after a restart of the node that its client depends on.
  Result<Taken> take(const pb::Baton& baton, const std::string& user, Ends ends, const EntryNode& entry);
  enum class Turn : std::uint8_t { Next, Same };  // Same: the response has no baton, so the client keeps its last one
  // The baton for the next request. `commits`: Ends::Commit.
  pb::Baton give_back(const Taken& taken, Stream&& stream, const std::string& user, bool commits, Turn turn);
  // The client has closed it, or it is over. A COMMIT may be asked for again.
  void close(const Taken& taken, const std::string& user, bool commits);

  std::size_t count() const;

 private:
  struct Record {
    std::string user;
    std::uint64_t turn = 0, last = 0;  // of the baton that is good, and of the one before
    bool busy = false, closed = false, committed = false;
    Stream stream;
    std::size_t text_bytes = 0;
    SteadyTime used;
    RaftId entry_node;  // of the last request
    std::list<std::string>::iterator place;  // in order_
  };
  using Table = std::unordered_map<std::string, Record>;

  Record& record_of(const std::string& id);
  void forget(Table::iterator at);
  void make_room();

  const RaftId self_;
  const Clock& clock_;
  Rng& rng_;
  const Limits limits_;
  mutable std::mutex mutex_;  // guards all below, and rng_
  Table records_;
  std::list<std::string> order_;  // ids, those that were used last at the end
  std::size_t text_bytes_ = 0;
};

}  // namespace rq::hrana
