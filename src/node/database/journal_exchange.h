// JournalExchange: the journal of changes as all members together hold it. Who sends or streams changes reads it here.
//
// A reader gets the records of this member's journal. Those that are missing here (it got an image of the database, or
// its disk is smaller) come from another member that has them, and behind them this one's follow, without gap or
// repetition: pieces are equal on all members. Where nobody has what comes next stands one piece with `reset` and
// `missing`, at the index behind which all is there again; its `committed` is 0. A member that doesn't answer is waited
// for, 10 s at most: it may have what the others lack.
//
// So next() never ends with Errc::NotFound. It waits where capture is off; Io and Corrupt are told when a file is
// damaged and nobody else has its records.
//
// held() tells of this member's records: what lies before `after` may still come from others. `delivered` is 0 when it
// was noted before a recovery of a lost majority: since then indexes may mean other entries (View::history()).
//
// Threads: as journal.h says; look() on the cluster thread. Readers end with Errc::Canceled when the node stops; they
// must be gone before it is.
#pragma once

#include <cstdint>
#include <memory>

#include "base/clock.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "database/journal_reader.h"
#include "database/journal_server.h"
#include "journal/journal.h"
#include "transport/transport.h"

namespace rq::database {

class JournalExchange final : public journal::Journal {
 public:
  // `own`: of this member.
  JournalExchange(const cluster::View& view, journal::Journal& own, transport::Transport& transport,
                  cluster::PeerDoor& door, const Clock& clock, const StoppedEntries& stopped)
      : view_(view), own_(own), transport_(transport), clock_(clock), stopped_(stopped),
        server_(own, clock, door, stopped) {}
  void look();  // logs now and then that the journal is full
  void stop() { server_.stop(); }

  journal::Held held() const override;
  std::unique_ptr<journal::Reader> read(Index after) override {
    return std::make_unique<JournalReader>(view_, own_, transport_, clock_, stopped_, after);
  }

 private:
  const cluster::View& view_;
  journal::Journal& own_;
  transport::Transport& transport_;
  const Clock& clock_;
  const StoppedEntries stopped_;
  JournalServer server_;
  std::uint64_t dropped_told_ = 0;  // these two: cluster thread
  SteadyTime tell_again_;
};

}  // namespace rq::database
