// ClientTransfers: the database as a whole on its way out of this node or into it: backups for clients and for other
// nodes, bodies of /db/load and /boot.
//
// Backups between nodes are pulled: open -> id, read the next piece, close (backup_sessions.h). Limits: kBackupsMax
// backups, kUploadsMax uploads at a time; beyond them Errc::Busy. Threads: functions from any; completions on worker
// threads. stop() after the last call; may be called twice. Files: in the store's staging folder; what a crash left
// behind is removed by the constructor.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "backup/source.h"
#include "backup/stream.h"
#include "base/clock.h"
#include "base/metrics.h"
#include "cluster/peer_door.h"
#include "database/backup_sessions.h"
#include "http/backend.h"
#include "io/disk.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

class ClientTransfers {
 public:
  static constexpr int kBackupsMax = 16, kUploadsMax = 8;

  ClientTransfers(store::Store& store, cluster::PeerDoor& door, const Clock& clock, Metrics& metrics);
  ~ClientTransfers();
  void stop();

  struct Backup {  // as in http::BackupReply
    std::shared_ptr<ByteSource> source;
    std::uint64_t data_version = 0;
  };
  using Opened = std::function<void(Result<Backup>)>;
  void backup(const http::BackupQuery& query, Opened done);
  Result<std::shared_ptr<http::UploadWriter>> begin_upload(const http::UploadOptions& options);

  void discard(const std::string& name);  // of a staged image that nobody will load
  // Files in the staging folder that are looked after here.
  static bool keeps(std::string_view name);

  // Opens a backup that another node pulls piece by piece; its sender may have it.
  void open_session(const pb::BackupOpenRequest& message, cluster::PeerDoor::Responder responder);
  void tidy() { sessions_.tidy(); }  // now and then

  struct Progress {
    std::uint64_t bytes = 0;
    bool checking = false;
  };
  std::vector<Progress> uploads() const;  // under way
  std::optional<WallTime> last_backup() const;

 private:
  class Writer;
  struct Incoming;
  void read_session(const pb::BackupReadRequest& message, cluster::PeerDoor::Responder responder);
  // null: none is free
  static std::shared_ptr<void> take_place(const std::shared_ptr<std::atomic<int>>& taken, int max);

  store::Store& store_;
  const Clock& clock_;
  Metrics& metrics_;
  io::Disk& disk_;
  SystemRng rng_;
  const std::string staging_dir_;
  const std::shared_ptr<std::atomic<int>> backups_ = std::make_shared<std::atomic<int>>(0),
                                          uploads_ = std::make_shared<std::atomic<int>>(0);

  BackupSessions sessions_;
  mutable std::mutex mutex_;  // guards incoming_ and last_backup_
  mutable std::list<std::weak_ptr<Incoming>> incoming_;
  std::optional<WallTime> last_backup_;
  Workers workers_;  // ends before anything its tasks use
};

pb::BackupOpenRequest backup_message(const http::BackupQuery& query);
// A backup of the node at `addr`. `timeout` bounds each call. Errors: what the node answers, Unreachable, Timeout ...
void open_remote_backup(transport::Transport& transport, const Clock& clock, const std::string& addr,
                        const pb::BackupOpenRequest& message, std::chrono::nanoseconds timeout,
                        ClientTransfers::Opened done);

}  // namespace rq::database
