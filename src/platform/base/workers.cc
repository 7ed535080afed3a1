#include "base/workers.h"

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <utility>
#include <vector>

#include "base/contain.h"
#include "base/log_scope.h"

namespace rq {

struct Workers::State {
  void run(std::size_t number) {
    std::unique_lock lock(mutex);
    --starting;
    while (!tasks.empty()) {
      std::function<void()> task = std::move(tasks.front());
      tasks.pop_front();
      lock.unlock();
      (void)contained(name.c_str(), [&] { std::exchange(task, nullptr)(); });
      lock.lock();
    }
    busy[number] = false;
    ended.notify_all();
  }

  const std::string name;
  const std::size_t waiting_max;
  Scheduler& scheduler;
  std::vector<bool> busy;  // by the number of a thread; this and the members below are guarded by the mutex
  std::mutex mutex;
  std::condition_variable ended;
  std::deque<std::function<void()>> tasks;
  std::size_t starting = 0;  // threads that are busy, but have not taken a task yet
  bool stopping = false;
};

Workers::Workers(std::string name, unsigned threads_max, std::size_t waiting_max, Scheduler& scheduler)
    : state_(new State{std::move(name), waiting_max, scheduler, std::vector<bool>(threads_max)}) {}

bool Workers::post(std::function<void()> task) {
  State& state = *state_;
  const std::lock_guard lock(state.mutex);
  if (state.stopping || state.tasks.size() >= state.waiting_max) return false;
  state.tasks.emplace_back(log::in_scope(log::Scope::current(), std::move(task)));
  const auto free = std::find(state.busy.begin(), state.busy.end(), false);
  if (free == state.busy.end() || state.starting >= state.tasks.size()) return true;
  const auto number = static_cast<std::size_t>(free - state.busy.begin());
  state.scheduler.run_after((state.name + "-" + std::to_string(number)).c_str(), Pause::zero(),
                            [state = state_, number] { state->run(number); });
  *free = true;
  ++state.starting;
  return true;
}

void Workers::stop() {
  std::unique_lock lock(state_->mutex);
  state_->stopping = true;
  state_->ended.wait(lock, [this] { return std::count(state_->busy.begin(), state_->busy.end(), true) == 0; });
}

}  // namespace rq
