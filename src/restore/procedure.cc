#include "restore/procedure.h"

#include "base/contain.h"
#include "base/log.h"
#include "base/log_scope.h"
#include "base/thread_name.h"
#include "restore/first_load.h"
#include "store/store.h"

namespace rq::restore {
namespace {

constexpr std::chrono::seconds kFirstRetry{1}, kLongestRetry{300};
constexpr auto kQueuePoll = std::chrono::milliseconds(100);

// Another node may have the flag, the configuration or the disk space that this one lacks.
void let_another_copy_try(database::Node& node, store::Store& store) {
  std::vector<RaftId> others;
  for (const RaftId voter : node.view().conf().voters)
    if (voter != node.identity().raft_id) others.push_back(voter);
  if (others.empty()) return;
  store.transfer_leadership(others[SystemRng().next() % others.size()], node.clock().now() + std::chrono::seconds(2),
                            [](const Result<>& /*transferred*/) {});
}

}  // namespace

DatabaseRestore::DatabaseRestore(database::Node& node, store::Store& store, RestoreQueue& queue,
                                 const std::atomic<bool>& stopping, Source source)
    : node_(node), store_(store), queue_(queue), stopping_(stopping), source_(std::move(source)) {
  store_.hold(true);
  store_.expect_long_hold();
  thread_ = start_thread([this] {
    name_this_thread("restore");
    keep_running("restore", [this] { run(); });
    if (!store_.is_untouched()) store_.hold(false);
  });
}

void DatabaseRestore::join() {
  if (thread_.joinable()) thread_.join();
}

void DatabaseRestore::status(JsonTree& tree) const {
  if (!store_.is_untouched()) return;
  const std::lock_guard lock(mutex_);
  tree["restore"]["error"] = error_;
}

void DatabaseRestore::run() {
  FirstLoad first(node_, store_, stopping_);
  const auto pause = [this](std::chrono::nanoseconds time) {
    (void)node_.view().wait_until(node_.clock().now() + time, [this] { return stopping_ || !store_.is_untouched(); });
  };
  for (std::chrono::seconds retry = kFirstRetry; first.await_turn() == FirstLoad::Turn::Leader;) {
    if (!queue_.main_is_restored() || !queue_.slots.try_acquire()) {
      pause(kQueuePoll);
      continue;
    }
    Result<> outcome = fail(Errc::Internal, "an exception ended the restore");
    contained("restore", [&] { outcome = attempt(); });
    queue_.slots.release();
    source_.clean();
    if (outcome || stopping_) continue;
    report(outcome.error());
    if (outcome.error().code != Errc::Corrupt) let_another_copy_try(node_, store_);
    pause(std::exchange(retry, std::min(2 * retry, kLongestRetry)));
  }
}

// Also succeeds if another node has to continue.
Result<> DatabaseRestore::attempt() {
  RQ_TRY(const Image built, source_.build());
  FirstLoad first(node_, store_, stopping_);
  if (!store_.may_serve_weak() || !store_.is_untouched()) return {};
  const std::optional<Result<Index>> loaded = first.load(built.path, built.image, built.pragmas);
  if (!loaded) return {};
  RQ_CHECK(*loaded);
  log::info("databases", "restored " + built.description);
  return {};
}

void DatabaseRestore::report(const Error& error) {
  log::error("databases",
             "cannot restore this database, retrying; it serves no requests until that succeeds, a file is "
             "loaded into it, or it is dropped: " +
                 error.text());
  const std::lock_guard lock(mutex_);
  error_ = error.text();
}

}  // namespace rq::restore
