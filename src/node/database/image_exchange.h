// ImageExchange: whole databases on their way between members of the cluster.
//
//   snapshots   a Snapshot message of the leader is held back until its image lies here, complete and durable; then
//               Raft sees it
//   states      a member whose machine can't go on from the log fetches the present state of another one; after an
//               upgrade of SQLite, that of the baseline, in a single attempt (store/gap.h)
//   loads       an image that a client gave to one member is spread to all, and the leader proposes it when a majority
//               has it on disk. Members that come late fetch it, or (when it is in use by then) the state behind it
//
// Threads: functions from any; each fetch has a thread of its own. stop() ends all; may be called twice. Crash: fetches
// go on from what was durable (image_fetch.h); what nobody needs any more is removed from the staging folder while the
// node runs.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/backoff.h"
#include "base/metrics.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "command/command.pb.h"
#include "database/image_fetch.h"
#include "database/image_server.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

struct ImageOptions {
  bool zstd = false;                       // -compress-snap-transport
  std::uint64_t bytes_per_second_max = 0;  // -snap-transport-rate; 0: no limit
};

class ImageExchange : public std::enable_shared_from_this<ImageExchange> {
 public:
  ImageExchange(const cluster::View& view, store::Store& store, transport::Transport& transport,
                cluster::PeerDoor& door, const Clock& clock, Metrics& metrics, ImageOptions options);
  ~ImageExchange();
  void stop();

  void receive(raft::Message&& snapshot);  // a Snapshot message for this member
  void state_wanted();                     // Replica::Events: repeated while it lasts

  using Loaded = std::function<void(Result<Index>)>;
  // Here leads: spreads the image that lies staged at the member `source`, then calls Store::load_image().
  void load(const pb::LoadImage& image, std::uint64_t if_version, const std::string& source_addr, RaftId source,
            SteadyTime deadline, Loaded done);
  void tidy();  // now and then: removes what nobody needs from the staging folder

  struct Progress {
    std::string what, from;
    std::uint64_t bytes = 0, received = 0;
  };
  std::vector<Progress> progress() const;  // fetches under way

 private:
  struct Spread;
  void start_install(raft::Message&& message, const ImageSource& source, std::uint64_t peer_key);
  void installed(const Result<>& result);
  Result<> make_room(const std::string& path, std::uint64_t bytes);
  Result<> room_for(const std::string& path, std::uint64_t bytes);
  void put_off_state();  // locked
  void copy_baseline();
  void fetch_state(const replica::Member& source, std::uint64_t peer_key,
                   const std::optional<store::CopyOrder>& order = std::nullopt);
  void stage_here(const pb::LoadImage& image, const std::string& source_addr, std::function<void(Result<>)> done);
  void spread_to(const std::shared_ptr<Spread>& spread, RaftId member, const std::string& addr);
  void spread_one(const std::shared_ptr<Spread>& spread, RaftId member, const Result<>& result);
  ImageFetchOptions fetch_options(std::uint64_t peer_key) const;
  void collect_over();  // locked: forgets fetches that ended

  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  const Clock& clock_;
  Metrics& metrics_;
  const ImageOptions options_;
  ImageServer server_;

  mutable std::mutex mutex_;             // guards the rest
  std::unique_ptr<ImageFetch> install_;  // of the snapshot in install_message_
  std::optional<raft::Message> install_message_;
  std::unique_ptr<ImageFetch> state_;
  bool asking_state_ = false;
  SteadyTime state_again_, state_fetched_;
  // The maximum is longer than other nodes keep a snapshot that nobody reads, or they would keep it forever.
  static constexpr std::chrono::seconds kStatePause{1}, kStatePauseMax{120};
  Backoff state_pauses_{2 * kStatePause, kStatePauseMax};  // they grow while none helps
  std::size_t state_turn_ = 0;
  std::map<std::string, std::unique_ptr<ImageFetch>> loads_;  // by name
  std::map<std::string, std::vector<std::function<void(Result<>)>>> load_waiters_;
  std::map<std::string, SteadyTime> seen_;  // files in the staging folder that may be left over
  bool stopped_ = false;
};

}  // namespace rq::database
