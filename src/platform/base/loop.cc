// Invariants
//   1. At most one task of the scheduler has the number `task`; the others do nothing when they run.
//   2. While a pass runs, no task is scheduled: `wanted` collects the wishes, and the pass schedules its successor.
//   3. Work and passes are called and destroyed without the lock.
#include "base/loop.h"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/contain.h"
#include "base/log_scope.h"

namespace rq {
namespace {

constexpr auto kPauseAfterException = std::chrono::milliseconds(100);

}  // namespace

struct Loop::State : std::enable_shared_from_this<State> {
  using Work = std::vector<std::function<void()>>;
  State(const Options& given_options, std::function<Pause()> given_pass)
      : options(given_options), pass(std::move(given_pass)) {}

  // With the lock.
  void schedule(Pause delay) {
    if (stopping || delay == kUntilWoken) return;
    if (runner != std::thread::id()) {
      wanted = std::min(wanted, delay);
      return;
    }
    if (ticket && due_now) return;
    const std::uint64_t number = ++last_task;
    Scheduler::Ticket fresh = options.scheduler.run_after(options.name, delay,
                                                          [self = shared_from_this(), number] { self->run(number); });
    if (ticket && delay > Pause::zero() && ticket->due <= fresh.due) return options.scheduler.cancel(fresh);
    if (ticket) options.scheduler.cancel(*ticket);
    ticket = fresh;
    task = number;
    due_now = delay <= Pause::zero();
  }

  void run(std::uint64_t number) {
    std::unique_lock lock(mutex);
    if (number != task || stopping) return;
    ticket.reset();
    runner = std::this_thread::get_id();
    do {
      wanted = kUntilWoken;
      Work work = std::exchange(posted, {});
      lock.unlock();
      const Pause pause = run_once(std::move(work));
      lock.lock();
      wanted = std::min(wanted, pause);
    } while (wanted <= Pause::zero() && !stopping);
    runner = {};
    changed.notify_all();
    if (!contained(options.name, [this] { schedule(wanted); })) take_as_crash(options.name);
  }

  Pause run_once(Work work) {
    const log::InScope entered(scope);
    const auto guarded = [this](const auto& step) {
      if (!contained(options.name, step) && options.on_exception == OnException::Restart) take_as_crash(options.name);
    };
    for (std::function<void()>& one : work) guarded([&one] { std::exchange(one, nullptr)(); });
    Pause pause = kPauseAfterException;
    guarded([&] { pause = pass(); });
    return pause;
  }

  const Options options;
  const std::function<Pause()> pass;
  const log::Scope scope = log::Scope::current();
  std::atomic<bool> stopping{false};

  std::mutex mutex;  // guards the members below
  std::condition_variable changed;
  Work posted;
  std::thread::id runner;  // of the pass that is running
  Pause wanted = kUntilWoken;
  std::optional<Scheduler::Ticket> ticket;  // of the task that is scheduled
  bool due_now = false;                     // that task
  std::uint64_t task = 0, last_task = 0;
};

Loop::Loop(const Options& options, std::function<Pause()> pass)
    : state_(std::make_shared<State>(options, std::move(pass))) {}

bool Loop::post(std::function<void()> work) {
  const std::lock_guard lock(state_->mutex);
  if (stopping()) return false;
  state_->posted.push_back(std::move(work));
  state_->schedule(Pause::zero());
  return true;
}

void Loop::wake() { wake_within(Pause::zero()); }

void Loop::wake_within(Pause delay) {
  const std::lock_guard lock(state_->mutex);
  state_->schedule(delay);
}

void Loop::request_stop() {
  state_->stopping = true;
  State::Work dropped;
  const std::lock_guard lock(state_->mutex);
  dropped.swap(state_->posted);
  if (const auto ticket = std::exchange(state_->ticket, std::nullopt)) state_->options.scheduler.cancel(*ticket);
}

void Loop::stop() {
  request_stop();
  std::unique_lock lock(state_->mutex);
  RQ_ASSERT(state_->runner != std::this_thread::get_id());
  state_->changed.wait(lock, [this] { return state_->runner == std::thread::id(); });
}

bool Loop::stopping() const { return state_->stopping; }

}  // namespace rq
