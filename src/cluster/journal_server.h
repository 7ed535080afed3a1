// JournalServer: gives the records of this member's journal to other members, which lack them (journal_exchange.h).
//
// Files are read on an own thread, `journal-0`, which is there from the first request on; what waits is bounded
// (Errc::Busy). stop() may be called twice.
#pragma once

#include "base/clock.h"
#include "base/workers.h"
#include "cluster/journal_answers.h"
#include "cluster/peer_door.h"
#include "journal/journal.h"

namespace rq::cluster {

class JournalServer {
 public:
  JournalServer(journal::Journal& journal, const Clock& clock, PeerDoor& door, StoppedEntries stopped);
  ~JournalServer() { stop(); }
  void stop() { workers_.stop(); }

 private:
  JournalAnswers answers_;  // own thread
  Workers workers_;
};

}  // namespace rq::cluster
