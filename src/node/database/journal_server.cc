#include "database/journal_server.h"

namespace rq::database {
namespace {

constexpr std::size_t kWaitingMax = 64;

}  // namespace

JournalServer::JournalServer(journal::Journal& journal, const Clock& clock, cluster::PeerDoor& door,
                             StoppedEntries stopped)
    : answers_(journal, clock, std::move(stopped)), workers_("journal", 1, kWaitingMax) {
  door.add<pb::ReadJournalRequest>(
      {.type = transport::CallType::ReadJournal,
       .serve = [this](pb::ReadJournalRequest& message, const cluster::PeerDoor::Responder& responder) {
         const bool taken = workers_.post([this, message, responder] { responder->reply(answers_.to(message)); });
         if (!taken) responder->reply(fail(Errc::Busy, "too many reads of the change log are in progress"));
       }});
}

}  // namespace rq::database
