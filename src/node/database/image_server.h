// ImageServer: gives pieces of database images to other members: of states that the machine holds fast (snapshots) and
// of files that were staged for a load.
//
// Only members are served: PeerDoor sees to it. Pieces are read on the loop `images`; what waits is
// bounded (Errc::Busy). A state that was held by hold() is let go when nobody read from it for a minute; those of
// Raft's snapshots are the driver's business, which hears of every piece (Replica::snapshot_used()). Threads: functions
// from any. stop(): what waits is answered with Errc::Closed; may be called twice.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "base/clock.h"
#include "base/loop.h"
#include "base/result.h"
#include "cluster/peer_door.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

inline constexpr std::size_t kImagePieceBytes = 1u << 20;  // a multiple of each page size
std::uint64_t piece_checksum(std::string_view bytes, std::uint64_t offset);
// A pb::ReadImageResponse.
std::string packed_piece(std::string bytes, std::uint64_t offset, bool zstd);

class ImageServer {
 public:
  ImageServer(store::Store& store, const Clock& clock, cluster::PeerDoor& door);
  ~ImageServer() { stop(); }
  void stop();

 private:
  struct Request {
    pb::ReadImageRequest message;
    cluster::PeerDoor::Responder responder;
  };
  Pause pass();
  void read(pb::ReadImageRequest&& message, cluster::PeerDoor::Responder responder);
  void hold_when_applied(const pb::HoldStateRequest& request, cluster::PeerDoor::Responder responder);
  void hold(bool checked, cluster::PeerDoor::Responder responder);
  Result<std::string> piece(const pb::ReadImageRequest& message);
  Result<std::string> staged_piece(const std::string& name, std::uint64_t offset, std::size_t size);
  void let_go(SteadyTime now);

  store::Store& store_;
  const Clock& clock_;

  std::mutex mutex_;  // guards the rest
  std::deque<Request> requests_;
  std::map<std::uint64_t, SteadyTime> held_;  // by hold(): id -> read last
  bool stop_ = false;
  Loop loop_{{"images", low_priority_threads()}, [this] { return pass(); }};
};

// A name that can only mean a file in the staging folder.
bool is_staged_name(std::string_view name);

}  // namespace rq::database
