// HistoryService: the leader's side of the routes under /db/history.
//
// Threads: serve() and stop() from any; the work runs on `history-sync-N` and `rewind-0`.
// Crash behavior: a restore in place is one load, so it happens completely or not at all. It is never retried.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "base/workers.h"
#include "database/node.h"
#include "history/archiver.h"
#include "restore/catalog_archiver.h"
#include "restore/restorer.h"
#include "restore/undo_service.h"
#include "restore/verifier.h"

namespace rq::restore {

int history_status(const Error& error);  // of HTTP
pb::HistoryResponse response_of(int status, const JsonTree& tree);
// The effect is a field of the body, so that it also reaches the client through a follower of an earlier release.
pb::HistoryResponse history_error(int status, std::string_view text, WriteEffect effect);
// A failure that certainly left the database unchanged.
pb::HistoryResponse history_refusal(int status, std::string_view text);
// A refusal with status 503, marked as `interrupted` if the next leader may succeed.
pb::HistoryResponse history_unavailable(const Error& error);
// A restore that failed after it may have been proposed.
pb::HistoryResponse unconfirmed_restore(const Error& error);

class HistoryService {
 public:
  using Respond = std::function<void(pb::HistoryResponse)>;

  // `storage` is this object's own. `stopping` must be set before stop(). `catalog` is null except in `main`, and
  // `verifier` without -history-verify-int.
  HistoryService(database::Node& node, store::Store& store, history::Archiver& archiver,
                 std::unique_ptr<archive::Storage> storage, Restorer for_rewinds, Restorer for_undo,
                 const std::atomic<bool>& stopping, CatalogArchiver* catalog, const Verifier* verifier)
      : node_(node), store_(store), archiver_(archiver), storage_(std::move(storage)),
        restorer_(std::move(for_rewinds)), stopping_(stopping), catalog_(catalog), verifier_(verifier),
        undo_(node, store, archiver, std::move(for_undo), stopping) {}

  // Does not block. `respond` is called once, on any thread.
  void serve(const pb::HistoryRequest& request, const Respond& respond);
  void stop();

 private:
  struct Target;
  struct Running {
    std::string at;
    history::Progress progress;
  };

  pb::HistoryResponse show() const;
  void begin_restore(const pb::HistoryRequest& request, const Respond& respond);
  pb::HistoryResponse restore(const pb::HistoryRequest& request, const history::Point& point, history::TimelineId id);
  Result<> verify_undo();
  pb::HistoryResponse replace_database(const Target& target, const pb::HistoryRequest& request, bool needs_undo);
  void set_progress(const history::Progress& progress);

  database::Node& node_;
  store::Store& store_;
  history::Archiver& archiver_;
  const std::unique_ptr<archive::Storage> storage_;  // these two belong to `rewind-0`
  Restorer restorer_;
  const std::atomic<bool>& stopping_;
  CatalogArchiver* const catalog_;
  const Verifier* const verifier_;
  UndoService undo_;

  mutable std::mutex mutex_;  // guards running_
  std::optional<Running> running_;
  Workers syncs_{"history-sync", 8, 256}, rewinds_{"rewind", 1, 8};
};

}  // namespace rq::restore
