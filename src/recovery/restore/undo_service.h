// UndoService: the leader lists recent writes, previews the undo of some, and applies it (docs/design/0035-undo.md).
//
// `rqlited history` does the work in a child process. Its memory is reserved from the node's budget, and it is killed
// when that runs out or the disk gets short. A request appears in /activity, and ends early by its ID or cancel key.
// Nothing is kept between requests: applying plans again, so that its checks are as recent as possible.
//
// Threads: all functions from any; the work runs on `writes-N` and `undo-0`.
// Crash behavior: an undo is one transaction, and is never retried. The next start removes the files.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/json_tree.h"
#include "base/mutex.h"
#include "base/workers.h"
#include "database/node.h"
#include "history/archiver.h"
#include "restore/restorer.h"

namespace rq::restore {

inline bool is_about_writes(const pb::HistoryRequest& request) {
  return request.kind() == pb::HistoryRequest::WRITES || request.kind() == pb::HistoryRequest::UNDO;
}
// An undo that failed after it may have been proposed.
pb::HistoryResponse unconfirmed_undo(const Error& error);

class UndoService {
 public:
  // `stopping` must be set before stop().
  UndoService(database::Node& node, store::Store& store, history::Archiver& archiver, Restorer restorer,
              const std::atomic<bool>& stopping)
      : node_(node), store_(store), archiver_(archiver), restorer_(std::move(restorer)), stopping_(stopping) {}

  // Of the kinds WRITES and UNDO. Does not block. `respond` is called once, on any thread.
  void serve(const pb::HistoryRequest& request, const std::function<void(pb::HistoryResponse)>& respond);
  void status(JsonTree& tree) const;  // adds "undo" while one is planned or applied
  void stop();

 private:
  class Job;

  Result<history::TimelineId> sync(Job& job, history::Archiver::Goal goal);  // 0: nothing was written yet
  Result<pb::HistoryResponse> list(Job& job);
  Result<pb::HistoryResponse> undo(Job& job);
  void set_progress(std::optional<history::Progress> progress);

  database::Node& node_;
  store::Store& store_;
  history::Archiver& archiver_;
  Restorer restorer_;  // its directory belongs to `undo-0`
  const std::atomic<bool>& stopping_;

  mutable Mutex mutex_;
  std::optional<history::Progress> progress_ RQ_GUARDED_BY(mutex_);
  Workers lists_{"writes", 2, 8}, undos_{"undo", 1, 4};
};

}  // namespace rq::restore
