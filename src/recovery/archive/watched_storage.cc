#include "archive/watched_storage.h"

#include <condition_variable>
#include <csignal>
#include <mutex>
#include <utility>

#include "archive/storage_errors.h"
#include "base/contain.h"
#include "base/workers.h"

namespace rq::archive {
namespace {

using Step = std::function<Result<>()>;

// What the caller and the I/O thread share.
struct Channel {
  std::unique_ptr<Storage> inner;  // used by the I/O thread
  std::mutex mutex;                // guards all below
  std::condition_variable changed;
  bool running = false;   // the I/O thread is in a call
  bool attended = false;  // the caller still waits for that call
  bool canceled = false;
  std::uint64_t progress = 0;  // counts signs of it
  const Step* step = nullptr;  // for the caller to run
  Result<> step_result;
  std::function<void()> nested;  // a call that the step has made, until the I/O thread has completed it

  // Called by the I/O thread, which waits for as long as `work` can be in use.
  Result<> run_on_caller(const Step& work) {
    std::unique_lock lock(mutex);
    step = &work;
    changed.notify_all();
    for (;;) {
      changed.wait(lock, [this] { return step == nullptr || !attended || nested; });
      if (!nested) return std::exchange(step, nullptr) == nullptr ? step_result : fail(Errc::Canceled);
      lock.unlock();
      contained("archive-io", nested);
      lock.lock();
      nested = nullptr;
      changed.notify_all();
    }
  }

  // The result may be called after `function` is gone, and then fails.
  template <class... Arguments>
  std::function<Result<>(Arguments...)> on_caller(const std::function<Result<>(Arguments...)>& function) {
    return [this, &function](Arguments... arguments) { return run_on_caller([&] { return function(arguments...); }); };
  }
};

// Ends the attendance on every way out of a call, including an exception of a source or sink.
class Attendance {
 public:
  Attendance(Channel& channel, std::unique_lock<std::mutex>& lock) : channel_(channel), lock_(lock) {
    channel_.attended = true;
  }
  Attendance(const Attendance&) = delete;
  Attendance& operator=(const Attendance&) = delete;
  ~Attendance() {
    if (!lock_.owns_lock()) lock_.lock();
    channel_.attended = false;
    channel_.changed.notify_all();
  }

 private:
  Channel& channel_;
  std::unique_lock<std::mutex>& lock_;
};

class CallersSource final : public backup::Source {
 public:
  CallersSource(Channel& channel, backup::Source& source) : channel_(channel), source_(source) {}
  Result<Piece> next() override {
    Piece piece;
    RQ_CHECK(channel_.run_on_caller([&]() -> Result<> {
      RQ_TRY(piece, source_.next());
      return {};
    }));
    return piece;
  }
  void cancel() override {}

 private:
  Channel& channel_;
  backup::Source& source_;
};

// The thread may start before the process has blocked the signals that it waits for.
void block_process_signals() {
  sigset_t signals;
  ::sigfillset(&signals);
  for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT}) ::sigdelset(&signals, fault);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

class WatchedStorage final : public Storage {
 public:
  WatchedStorage(std::string location, std::chrono::milliseconds stall_timeout)
      : location_(std::move(location)), stall_timeout_(stall_timeout) {}
  WatchedStorage(const WatchedStorage&) = delete;
  WatchedStorage& operator=(const WatchedStorage&) = delete;
  ~WatchedStorage() override {
    std::unique_lock lock(channel_->mutex);
    // A call that was only canceled needs a moment to remove its temporary file.
    if (channel_->changed.wait_for(lock, std::chrono::milliseconds(500), [this] { return !channel_->running; })) return;
    [[maybe_unused]] const Workers* const blocked = thread_.release();  // joining it could take forever
  }

  Result<> open(OpenStorage open_inner) {
    return call<void>("", [open_inner = std::move(open_inner)](Channel& channel) -> Result<> {
      block_process_signals();
      RQ_TRY(channel.inner, open_inner([&channel] {
               const std::lock_guard lock(channel.mutex);
               ++channel.progress;
               channel.changed.notify_all();
             }));
      return {};
    });
  }

  Result<> create(const std::string& name, std::string_view bytes) override {
    return call<void>(
        name, [name, copy = std::string(bytes)](Channel& channel) { return channel.inner->create(name, copy); });
  }
  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max, backup::Source& source,
               const Check& before_commit) override {
    return call<void>(name, [name, metadata, bytes_max, &source, &before_commit](Channel& channel) {
      CallersSource callers(channel, source);
      return channel.inner->put(name, metadata, bytes_max, callers, channel.on_caller(before_commit));
    });
  }
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    return call<void>(to, [from, to, &before_commit](Channel& channel) {
      return channel.inner->copy(from, to, channel.on_caller(before_commit));
    });
  }
  Result<> get(const std::string& name, Timeout timeout, const Found& found, const Sink& sink) override {
    return call<void>(name, [name, timeout, &found, &sink](Channel& channel) {
      return channel.inner->get(name, timeout, channel.on_caller(found), channel.on_caller(sink));
    });
  }
  Result<StoredFile> head(const std::string& name, Timeout timeout) override {
    return call<StoredFile>(name, [name, timeout](Channel& channel) { return channel.inner->head(name, timeout); });
  }
  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout timeout) override {
    return call<std::vector<StoredFile>>(
        prefix, [prefix, timeout](Channel& channel) { return channel.inner->list_prefix(prefix, timeout); });
  }
  Result<> remove(const std::string& name) override {
    return call<void>(name, [name](Channel& channel) { return channel.inner->remove(name); });
  }
  void cancel() override {
    channel_->inner->cancel();
    const std::lock_guard lock(channel_->mutex);
    channel_->canceled = true;
    channel_->changed.notify_all();
  }

 private:
  // `work` may outlive this call. It uses the caller's objects only within run_on_caller().
  template <class T>
  Result<T> call(const std::string& name, std::function<Result<T>(Channel&)> work) {
    const auto result = std::make_shared<Result<T>>(fail(Errc::Internal, "exception while accessing " + location_));
    RQ_CHECK(run(name, [result, work = std::move(work)](Channel& channel) { *result = work(channel); }));
    return std::move(*result);
  }

  Result<> run(const std::string& name, std::function<void(Channel&)> work) {
    Channel& channel = *channel_;
    std::unique_lock lock(channel.mutex);
    if (channel.attended) {  // so this call comes from a step, for which the I/O thread is waiting
      const auto completed = [&channel] { return !channel.nested; };
      RQ_CHECK(wait(lock, name, completed));
      channel.nested = [&channel, work = std::move(work)] { work(channel); };
      channel.changed.notify_all();
      return wait(lock, name, completed);
    }
    RQ_CHECK(wait(lock, name, [&channel] { return !channel.running; }));
    const Attendance attendance(channel, lock);
    channel.running = thread_->post([shared = channel_, work = std::move(work)] {
      contained("archive-io", [&] { work(*shared); });
      const std::lock_guard finished(shared->mutex);
      shared->running = false;
      shared->changed.notify_all();
    });
    for (;;) {
      RQ_CHECK(wait(lock, name, [&channel] { return !channel.running || channel.step != nullptr; }));
      if (!channel.running) return {};
      const Step& step = *channel.step;
      lock.unlock();
      Result<> result = step();
      lock.lock();
      channel.step_result = std::move(result);
      channel.step = nullptr;
      channel.changed.notify_all();
    }
  }

  Result<> wait(std::unique_lock<std::mutex>& lock, const std::string& name, const std::function<bool()>& ready) {
    const Channel& channel = *channel_;
    while (!channel.canceled && !ready()) {
      const auto woken = [&, before = channel.progress] {
        return channel.canceled || ready() || channel.progress != before;
      };
      if (!channel_->changed.wait_for(lock, stall_timeout_, woken))
        return fail(Errc::Timeout, "cannot access " + location_ + "/" + name + ": " + stall_text(stall_timeout_));
    }
    return channel.canceled ? fail(Errc::Canceled) : Result<>();
  }

  const std::string location_;
  const std::chrono::milliseconds stall_timeout_;
  const std::shared_ptr<Channel> channel_ = std::make_shared<Channel>();
  std::unique_ptr<Workers> thread_ = std::make_unique<Workers>("archive-io", 1);
};

}  // namespace

Result<std::unique_ptr<Storage>> open_watched_storage(OpenStorage open, std::string location,
                                                      std::chrono::milliseconds stall_timeout) {
  auto storage = std::make_unique<WatchedStorage>(std::move(location), stall_timeout);
  RQ_CHECK(storage->open(std::move(open)));
  return std::unique_ptr<Storage>(std::move(storage));
}

}  // namespace rq::archive
