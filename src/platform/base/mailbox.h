// Mailbox: a bounded many-to-one queue whose single reader takes everything that waits in one step.
//
// Any thread posts; exactly one thread takes. A post wakes the reader only if it sleeps, so a busy reader
// costs the writers one short lock each and no system call. Closing wakes the reader for good.
//
// post_soon() lets a thread that serves many clients in rounds wake the reader once a round: it leaves the waking to
// the thread's LateWaker. Only for mailboxes that outlive that thread.
//
// Waking a thread often costs more than what it then does. So a writer that holds no locks may do the work of a
// sleeping reader itself, as far as the mailbox's Substitute accepts it. The reader and its substitutes never run at
// the same time, and values are handled in the order in which they were posted.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <mutex>
#include <utility>
#include <vector>

namespace rq {

class Sleeper {
 public:
  virtual void wake() = 0;  // if it sleeps and has mail
  // The same, or does its work on this thread. The caller holds no locks.
  virtual void wake_or_substitute() = 0;

 protected:
  ~Sleeper() = default;
};

// Promises to call one of them soon, whatever comes.
class LateWaker {
 public:
  virtual void wake_later(Sleeper& sleeper) = 0;

 protected:
  ~LateWaker() = default;
};
inline thread_local LateWaker* late_waker = nullptr;  // of this thread; null: it wakes at once

template <class T>
class Mailbox final : public Sleeper {
 public:
  // Both functions may use the reader's state.
  class Substitute {
   public:
    virtual bool accepts(const std::vector<T>& values) = 0;  // called with the mailbox locked
    // True: wake the reader nevertheless, for example because its deadline is earlier now.
    virtual bool handle(std::vector<T>& values) noexcept = 0;

   protected:
    ~Substitute() = default;
  };

  explicit Mailbox(std::size_t capacity = SIZE_MAX) : capacity_(capacity) {}
  explicit Mailbox(Substitute& substitute) : capacity_(SIZE_MAX), substitute_(&substitute) {}

  // False: full or closed; the value is left with the caller.
  bool post(T&& value) {
    bool sleeps = false;
    {
      const std::lock_guard lock(mutex_);
      if (!push(std::move(value))) return false;
      sleeps = !substituting_ && std::exchange(sleeping_, false);
    }
    if (sleeps) ready_.notify_one();
    return true;
  }
  bool post_soon(T&& value) {
    if (late_waker == nullptr) return post(std::move(value));
    const Added added = add(std::move(value));
    if (added == Added::ToSleeper) late_waker->wake_later(*this);
    return added != Added::No;
  }
  // For a caller that holds no locks.
  bool post_or_handle(T&& value) {
    const Added added = add(std::move(value));
    if (added == Added::ToSleeper) wake_or_substitute();
    return added != Added::No;
  }
  void wake() override {
    {
      const std::lock_guard lock(mutex_);
      if (!sleeping_ || substituting_ || items_.empty()) return;
      sleeping_ = false;
    }
    ready_.notify_one();
  }
  void wake_or_substitute() override {
    if (substitute_ == nullptr) return wake();
    std::unique_lock lock(mutex_);
    if (!sleeping_ || substituting_) return;
    substituting_ = true;
    bool wake = false;
    for (int round = 0; round < kSubstituteRounds && !wake && sleeping_ && !items_.empty(); ++round) {
      if (!substitute_->accepts(items_)) break;
      handled_.swap(items_);
      lock.unlock();
      wake = substitute_->handle(handled_);
      handled_.clear();
      lock.lock();
    }
    substituting_ = false;
    if (!wake && sleeping_ && items_.empty()) return;
    sleeping_ = false;
    lock.unlock();
    ready_.notify_one();
  }

  // Replaces `out` by all waiting values, oldest first. Waits until there is one, the deadline passes, or the
  // mailbox is closed, or a substitute asks for it. False: closed and empty.
  template <class TimePoint>
  bool take(std::vector<T>& out, TimePoint deadline) {
    out.clear();
    std::unique_lock lock(mutex_);
    sleeping_ = items_.empty();
    ready_.wait_until(lock, deadline, [this] { return !sleeping_ || closed_; });
    sleeping_ = false;
    ready_.wait(lock, [this] { return !substituting_; });
    out.swap(items_);
    return !(closed_ && out.empty());
  }
  bool take(std::vector<T>& out) {  // without deadline, and only without a substitute
    out.clear();
    std::unique_lock lock(mutex_);
    while (items_.empty() && !closed_) {
      sleeping_ = true;
      ready_.wait(lock);
    }
    sleeping_ = false;
    out.swap(items_);
    return !(closed_ && out.empty());
  }
  bool try_take(std::vector<T>& out) {
    out.clear();
    const std::lock_guard lock(mutex_);
    out.swap(items_);
    return !out.empty();
  }

  void close() {
    {
      const std::lock_guard lock(mutex_);
      closed_ = true;
    }
    ready_.notify_all();
  }
  std::size_t size() const {
    const std::lock_guard lock(mutex_);
    return items_.size();
  }

 private:
  static constexpr int kSubstituteRounds = 3;  // then the reader takes over: the writer has work of its own

  enum class Added { No, Yes, ToSleeper };
  // A reader that sleeps goes on sleeping, so that whoever posts meanwhile wakes it.
  Added add(T&& value) {
    const std::lock_guard lock(mutex_);
    if (!push(std::move(value))) return Added::No;
    return sleeping_ && !substituting_ ? Added::ToSleeper : Added::Yes;
  }
  bool push(T&& value) {  // with the lock
    if (closed_ || items_.size() >= capacity_) return false;
    items_.push_back(std::move(value));
    return true;
  }

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable ready_;
  std::vector<T> items_;
  bool closed_ = false;
  bool sleeping_ = false;
  bool substituting_ = false;
  std::vector<T> handled_;  // by the substitute, without the lock
  const std::size_t capacity_;
  Substitute* const substitute_ = nullptr;
};

}  // namespace rq
