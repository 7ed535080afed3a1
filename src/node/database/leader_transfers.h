// LeaderTransfers: backups and loads for the clients of any node. The leader makes them: here if this node leads, else
// they are asked of it, and the bytes pass through this node.
//
// Threads: functions from any; completions as ClientTransfers and ImageExchange call them, or the transport.
#pragma once

#include <functional>
#include <string>

#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "database/client_transfers.h"
#include "database/image_exchange.h"
#include "http/backend.h"

namespace rq::database {

class LeaderTransfers {
 public:
  LeaderTransfers(const cluster::View& view, store::Store& store, ClientTransfers& transfers, ImageExchange& images,
                  transport::Transport& transport, cluster::PeerDoor& door, const Clock& clock, Metrics& metrics);

  // As http::Backend::backup() and load_image() say.
  void backup(const http::BackupQuery& query, const session::Routing& routing,
              std::function<void(http::BackupReply&&)> done);
  using Loaded = std::function<void(Result<Index> result, std::string served_by)>;
  void load(const pb::LoadImage& image, std::uint64_t if_version, const session::Routing& routing, Loaded loaded);

 private:
  void serve_load(const pb::LoadRequest& message, cluster::PeerDoor::Responder responder);
  Result<> check_leads() const;

  const cluster::View& view_;
  store::Store& store_;
  ClientTransfers& transfers_;
  ImageExchange& images_;
  transport::Transport& transport_;
  const Clock& clock_;
  Metrics& metrics_;
};

}  // namespace rq::database
