// What the main thread does: it waits for the start, then for a signal or a failed disk, and lets a new process take
// the place of this one.
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "app/rqlited/heap.h"
#include "app/rqlited/server.h"
#include "base/backoff.h"
#include "base/contain.h"
#include "base/log.h"
#include "base/thread_name.h"
#include "import/placement.h"
#include "store/disk_watch.h"

namespace rq::app {
namespace {

constexpr auto kLookEvery = std::chrono::milliseconds(250);  // for a failed disk
// A process whose start met a disk error lives so long before the next one tries; doubled each time.
constexpr Backoff kStartAgain(std::chrono::seconds(2), std::chrono::seconds(32));
// Any other process lives at least so long before the next one takes its place: disks may fail again and again.
constexpr auto kAgeMin = std::chrono::seconds(5);
constexpr unsigned kCrashPause = 1;                          // s, between a crash and the next process
constexpr auto kStartEnds = std::chrono::milliseconds(400);  // for the start to notice a signal to stop

}  // namespace

void Server::on_stop_signal() {
  limit_the_stop();
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  if (phase_ >= Phase::Edges) main_.node().cancel_waits();
}

void Server::on_hangup() {
  if (phase_ < Phase::Edges) return;
  node_tls_.reload();
  http_tls_.reload();
  if (authority_) (void)authority_->reload();
}

int Server::run() {
  say_what_starts();
  set_memory_limit(options_.memory_limit);
  prepare_parts();
  if (legacy_) main_.metrics().counter("store", "num_disk_failures").add(legacy_->disk_failures);
  signals_.start([this] { on_stop_signal(); }, [this] { on_hangup(); });
  set_crash_handler([this] {
    ::sleep(kCrashPause);  // a crash that comes again at once must not keep a processor busy
    Legacy next = next_legacy();
    next.blameless = {};  // the entry under way may be to blame: its start counts (executor/attempt.h)
    next.blameless_in.clear();
    signals_.replace([this, next] { replace_process(arguments_, next); });
  });
  // On a thread of its own: whatever it waits for, a signal to stop is answered.
  starter_ = std::thread([this] {
    name_this_thread("start");
    Result<> result = start();
    const std::lock_guard lock(mutex_);
    start_result_ = std::move(result);
    changed_.notify_all();
  });
  {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return start_result_ || stopping_; });
    if (stopping_ && !changed_.wait_for(lock, kStartEnds, [this] { return start_result_.has_value(); })) {
      lock.unlock();
      leave_start();
    }
  }
  starter_.join();
  if (!*start_result_) return start_failed(start_result_->error());
  if (upgraded_) begin_anew("the data directory is ready");
  phase_ = Phase::Running;
  return watch();
}

// Ends the process although the start still hangs, in a long recovery or at a silent address. Before the store has
// started nothing is lost by it.
void Server::leave_start() {
  int code = 0;
  if (phase_ >= Phase::Cluster) {
    log::error("rqlited", "clustering failure: failed to join cluster: join operation canceled");
    (void)stop();
    code = 1;
  } else {
    log::info("rqlited", "stopped during startup");
  }
  std::fflush(nullptr);
  ::_exit(code);
}

// A member whose disk fails, or is full, waits until it takes writes again. Any other error ends the process: the
// operator has to act.
int Server::start_failed(const Error& error) {
  start_loan_.reset();
  if (stopping_ && error.code == Errc::Canceled && phase_ < Phase::Cluster) return stop();
  const bool disk = error.code == Errc::Io || error.code == Errc::NoSpace;
  if (phase_ < Phase::Cluster && (!disk || !preexisting_)) die(error.detail);
  if (phase_ < Phase::Cluster) {
    if (const auto path = forbidden_path(options_.data_dir))
      die(error.detail + " (no permission to read and write " + *path + ")");
    if (phase_ < Phase::Edges) {
      identity_.raft_id = RaftId{rng_.next() | 1};  // of no member: this process talks to no other node
      start_edges(false);
      phase_ = Phase::Edges;
    }
    log::error("rqlited", error.detail + "; this node will restart when the disk is writable again");
    main_.node().set_disk_failure(error.detail);
    return watch();
  }
  if (main_.store()->disk_failure()) return watch();
  log::error("rqlited", error.detail);
  (void)stop();
  return 1;
}

int Server::watch() {
  const int in_vain = legacy_ ? legacy_->starts_in_vain : 0;
  bool failed = phase_ < Phase::Cluster;
  store::DiskWatch disk(disk_, clock_, options_.data_dir + "/staging",
                        begun_ + (failed ? kStartAgain.after(static_cast<unsigned>(in_vain)) : kAgeMin),
                        lock_ ? &disk_budget_ : nullptr);
  Heap heap;
  while (!wait_for_stop(kLookEvery)) {
    if (io::mapping_is_stuck()) begin_anew("the index of a WAL is not writable: the disk is full or has failed");
    heap.look(clock_.now());
    const bool marked = all_marked();
    if (phase_ >= Phase::Cluster && !failed) {
      const std::optional<std::string> failure = disk_failure();
      if (!failure) {
        if (old_files_) tell_of_old_files();
        if (main_.node().wants_new_start())
          begin_anew("the recovered cluster has advanced since this node applied the peers file");
        look_after_reads();
        continue;
      }
      failed = true;
      log::error("rqlited", "disk failure; this node will restart when the disk is writable again: " + *failure);
      main_.metrics().counter("store", "num_disk_failures").add();
      main_.node().set_disk_failure(*failure);
    }
    if (marked && disk.works_again()) begin_anew("the disk is writable again");
  }
  return stop();
}

// The databases share the disk, so a failure in one restarts the process.
std::optional<std::string> Server::disk_failure() {
  std::optional<std::string> failure = main_.store()->detect_disk_failure();
  for (const auto& database : databases_->open_here())
    if (!failure) failure = database->store()->detect_disk_failure();
  return failure;
}

bool Server::all_marked() const {
  const auto marked = [](const auto& database) { return database->store()->integrity().is_marked(); };
  return !main_.store() || (marked(&main_) && std::ranges::all_of(databases_->open_here(), marked));
}

void Server::look_after_reads() {
  const auto look = [this](hosting::Database& database) {
    const log::InScope entered(database.log_scope());
    database.store()->look_after_reads(
        [&] { return !stopping_ && database.node().store_if_open() != nullptr && !database.store()->disk_failure(); });
  };
  look(main_);
  for (const auto& database : databases_->open_here()) look(*database);
}

// They are the way back until this node has applied an entry of the new cluster.
void Server::tell_of_old_files() {
  if (!main_.store()->applied_term()) return;
  old_files_ = false;
  log::info("import", "this node no longer needs rqlite's files: " + options_.data_dir + "/" + import::kSetAside +
                          " may be removed");
}

// What the next process has to know, whatever ends this one.
Legacy Server::next_legacy() {
  Legacy next = legacy_.value_or(Legacy{});
  next.disk_failures = main_.metrics().counter("store", "num_disk_failures").value();
  return next;
}

// Lets a new process take the place of this one. What was written and not synced may be lost, and only a start finds
// out what the disk has.
void Server::begin_anew(const char* why) {
  log::info("rqlited", std::string(why) + "; restarting this node");
  // Asked before the stop, which closes them.
  std::map<std::uint64_t, Index> begun = next_legacy().blameless_in;
  if (databases_) {
    for (const auto& database : databases_->open_here())
      begun[database->info().id.value] = database->store()->apply_status().begun;
  }
  const auto replace = [this, &begun] {
    signals_.replace([this, &begun] {
      Legacy next = next_legacy();
      next.blameless_in = begun;
      next.starts_in_vain = phase_ < Phase::Cluster && !upgraded_ ? next.starts_in_vain + 1 : 0;
      if (main_.store()) next.blameless = main_.store()->apply_status().begun;
      replace_process(arguments_, next);
    });
  };
  limit_the_stop(kStopMax, [this, replace] {
    replace();
    if (!stopping_) ::_exit(1);
  });
  (void)stop(Stop::ForAMoment);
  replace();
  ::_exit(stopping_ ? 0 : 1);
}

}  // namespace rq::app
