// JournalAnswers: what a member answers others that read its journal (journal_exchange.h).
//
// An answer holds 1 MiB of rows at most; a larger piece comes in parts. Whoever reads on finds his place open for 30 s;
// later it is looked for anew. One thread at a time; reads files.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cluster/cluster.pb.h"
#include "journal/journal.h"

namespace rq::database {

// raft::StateMachine::stopped_entries() of this member; any thread.
using StoppedEntries = std::function<std::uint16_t()>;

class JournalAnswers {
 public:
  JournalAnswers(journal::Journal& journal, const Clock& clock, StoppedEntries stopped)
      : journal_(journal), clock_(clock), stopped_(std::move(stopped)) {}
  std::string to(const pb::ReadJournalRequest& request);  // a ReadJournalResponse

 private:
  struct Place {  // where somebody reads
    RaftId who;
    Index after;
    std::uint32_t number = 0;  // of `piece`, or of the next one that `reader` gives
    std::unique_ptr<journal::Reader> reader;
    std::optional<journal::Piece> piece;
    SteadyTime used;
  };
  Place take_place(const pb::ReadJournalRequest& request);
  static bool fill(Place& place, std::uint64_t offset, Index until, pb::ReadJournalResponse& out);

  journal::Journal& journal_;
  const Clock& clock_;
  const StoppedEntries stopped_;
  std::vector<Place> places_;
};

}  // namespace rq::database
