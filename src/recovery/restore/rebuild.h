// Rebuild: notices that this cluster has started empty although an earlier one left data in its history archive or
// among its backups, and carries out POST /rebuild.
//
// With -production, every empty node holds `main` until it has seen that the storage has no such data, or until the
// cluster has content. Both choices of the operator are a load, of the restored database or of an empty one, so the
// decision is replicated and durable. Any other cluster serves, and its leader only reports what it finds.
//
// The leader of a waiting cluster restores the users without a request. Otherwise the administrator's token would be
// unknown, and a revoked password from the users file could make the decision.
//
// Threads: the loop `rebuild` uses the storage; `rebuild-hold` never waits for it. Public functions from any.
// Crash behavior: nothing is stored locally. A rebuild that is interrupted before its load can be repeated.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "archive/storage.h"
#include "base/loop.h"
#include "restore/archived_users.h"
#include "restore/first_load.h"
#include "restore/procedure.h"

namespace rq::restore {

using EarlierData = std::optional<pb::health::EarlierData>;

// The history archive or the backups. The functions block.
struct Origin {
  bool has_backups = false;
  std::function<std::unique_ptr<archive::Storage>()> open;  // sends no request
  std::function<Result<EarlierData>(archive::Storage&)> find;
  std::function<Result<ArchivedUsers>(archive::Storage&)> users;  // of what find() has found
  std::function<Result<Image>(archive::Storage&, const pb::HistoryRequest&)> build;
  std::function<void()> clean = [] {};  // removes what build() has made outside downloads_directory()
};

pb::HistoryResponse rebuild_failure(const Error& error);

class Rebuild {
 public:
  using Respond = std::function<void(pb::HistoryResponse)>;

  // Before the store is started, and after a Procedure has begun, if there is one. The preferred origin is the first.
  Rebuild(const Procedure::Context& context, std::vector<Origin> origins, bool production);
  Rebuild(const Rebuild&) = delete;
  Rebuild& operator=(const Rebuild&) = delete;
  ~Rebuild() { stop(); }
  void stop();  // after `stopping` is set

  // On the leader. Does not block. `respond` is called on any thread, unless the node stops first.
  void serve(const pb::HistoryRequest& request, const Respond& respond);
  // The archive has turned out to have timelines of others, so its volume may have been mounted after the search.
  void note_other_timelines();
  [[nodiscard]] bool waits() const { return holding_; }
  void describe(pb::health::Copy& copy) const;

 private:
  Pause release_if_loaded();
  void release();
  Pause search();
  EarlierData find();
  void adopt_users();
  Result<Image> run(const pb::HistoryRequest& request);
  Result<Image> build(const pb::HistoryRequest& request);
  std::shared_ptr<archive::Storage> open(const Origin& origin);

  const Procedure::Context context_;
  const std::vector<Origin> origins_;
  FirstLoad first_load_{context_.node, context_.store, context_.stopping};  // of `rebuild-hold`
  SteadyTime search_at_;                                                    // these two of `rebuild`
  const Origin* users_from_ = nullptr;  // null: there is nothing to adopt until the next search
  std::atomic<bool> holding_{false}, rebuilding_{false}, others_noted_{false};

  mutable std::mutex mutex_;  // guards the next two
  EarlierData earlier_;
  std::weak_ptr<archive::Storage> in_use_;
  Loop hold_loop_{{"rebuild-hold"}, [this] { return release_if_loaded(); }};
  Loop loop_{{"rebuild"}, [this] { return search(); }};
};

}  // namespace rq::restore
