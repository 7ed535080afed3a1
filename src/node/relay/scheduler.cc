#include "relay/scheduler.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <span>
#include <vector>

#include "base/assert.h"
#include "base/contain.h"
#include "base/thread_name.h"

namespace rq::relay {

Scheduler::Scheduler(http::Server& server)
    : server_(server), threads_(server.net_threads()), epoll_(::epoll_create1(EPOLL_CLOEXEC)),
      wakeup_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  epoll_event event{.events = EPOLLIN, .data = {.fd = wakeup_}};
  RQ_ASSERT(::epoll_ctl(epoll_, EPOLL_CTL_ADD, wakeup_, &event) == 0);
}

Scheduler::~Scheduler() {
  stop();
  ::close(wakeup_);
  ::close(epoll_);
}

void Scheduler::post(unsigned thread, Work work) {
  if (!stopped_) server_.on_net_thread(thread, std::move(work));
}

void Scheduler::after(unsigned thread, std::chrono::nanoseconds delay, Work work) {
  const SteadyTime due = steady_now() + std::clamp<std::chrono::nanoseconds>(delay, {}, std::chrono::days(24));
  const std::lock_guard lock(mutex_);
  if (stopped_) return;
  start();
  const auto timer = timers_.emplace(due, Waiting{thread, std::move(work)});
  if (timer == timers_.begin()) wake();
}

bool Scheduler::when(unsigned thread, int socket, Event event, Work work) {
  epoll_event watched{.events = (event == Event::Readable ? EPOLLIN : EPOLLOUT) | EPOLLONESHOT, .data = {.fd = socket}};
  const std::lock_guard lock(mutex_);
  if (stopped_) return true;
  start();
  if (::epoll_ctl(epoll_, EPOLL_CTL_MOD, socket, &watched) != 0 &&
      ::epoll_ctl(epoll_, EPOLL_CTL_ADD, socket, &watched) != 0)
    return false;
  Waiting& waiting = sockets_[socket];
  waiting.thread = thread;
  waiting.work.swap(work);  // what it replaces is destroyed without the lock
  return true;
}

void Scheduler::forget(int socket) {
  decltype(sockets_)::node_type dropped;
  const std::lock_guard lock(mutex_);
  dropped = sockets_.extract(socket);
  ::epoll_ctl(epoll_, EPOLL_CTL_DEL, socket, nullptr);
}

void Scheduler::stop() {
  decltype(timers_) timers;
  decltype(sockets_) sockets;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    timers.swap(timers_);
    sockets.swap(sockets_);
  }
  wake();
  if (thread_.joinable()) thread_.join();
}

void Scheduler::start() {
  if (thread_.joinable()) return;
  thread_ = std::thread([this] {
    name_this_thread("relay");
    keep_running("relay", [this] { run(); });
  });
}

void Scheduler::wake() const { (void)::eventfd_write(wakeup_, 1); }

void Scheduler::run() {
  constexpr std::int64_t kLongestWaitMs = 60'000;
  std::array<epoll_event, 64> events{};
  std::int64_t wait_ms = 0;
  while (!stopped_) {
    const int count = ::epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), static_cast<int>(wait_ms));
    std::vector<Waiting> due;
    {
      const std::lock_guard lock(mutex_);
      for (const epoll_event& event : std::span(events).first(static_cast<std::size_t>(std::max(count, 0)))) {
        const int socket = event.data.fd;
        if (eventfd_t ignored = 0; socket == wakeup_) (void)::eventfd_read(wakeup_, &ignored);
        if (auto ready = sockets_.extract(socket)) due.push_back(std::move(ready.mapped()));
      }
      const SteadyTime now = steady_now();
      while (!timers_.empty() && timers_.begin()->first <= now)
        due.push_back(std::move(timers_.extract(timers_.begin()).mapped()));
      wait_ms = timers_.empty()
                    ? -1
                    : std::min(std::chrono::ceil<std::chrono::milliseconds>(timers_.begin()->first - now).count(),
                               kLongestWaitMs);
    }
    for (Waiting& waiting : due) post(waiting.thread, std::move(waiting.work));
  }
}

}  // namespace rq::relay
