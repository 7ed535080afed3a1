// JournalServer: gives the records of this member's journal to other members, which lack them (journal_exchange.h).
//
// Files are read on the worker `journal-0`; what waits is bounded (Errc::Busy). stop() may be called twice.
#pragma once

#include "base/clock.h"
#include "base/workers.h"
#include "cluster/peer_door.h"
#include "database/journal_answers.h"
#include "journal/journal.h"

namespace rq::database {

class JournalServer {
 public:
  JournalServer(journal::Journal& journal, const Clock& clock, cluster::PeerDoor& door, StoppedEntries stopped);
  ~JournalServer() { stop(); }
  void stop() { workers_.stop(); }

 private:
  JournalAnswers answers_;  // own thread
  Workers workers_;
};

}  // namespace rq::database
