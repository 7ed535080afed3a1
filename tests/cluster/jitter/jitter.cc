// For LD_PRELOAD (./dev jitter): a thread of rqlited that wakes up is often delayed, as on a busy machine. Races that a
// test run meets once in a hundred then occur in most runs. A thread loses at most a sixth of its time.
#include <dlfcn.h>
#include <pthread.h>
#include <sys/epoll.h>

#include <cerrno>
#include <chrono>
#include <random>
#include <string_view>
#include <thread>

namespace {

constexpr unsigned kDelayMaxMs = 50;

void maybe_delay() {
  using Clock = std::chrono::steady_clock;
  if (!std::string_view(program_invocation_short_name).starts_with("rqlited")) return;
  thread_local Clock::time_point not_before;
  thread_local std::minstd_rand random(static_cast<unsigned>(Clock::now().time_since_epoch().count()));
  if (Clock::now() < not_before || random() % 4 != 0) return;
  const std::chrono::milliseconds delay(random() % kDelayMaxMs);
  not_before = Clock::now() + 6 * delay;
  std::this_thread::sleep_for(delay);
}

int after_wait(int result, pthread_mutex_t* mutex) {
  if (result != 0) return result;
  pthread_mutex_unlock(mutex);
  maybe_delay();
  return pthread_mutex_lock(mutex);
}

template <class Function>
Function* original(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

}  // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
extern "C" int epoll_wait(int set, epoll_event* events, int events_max, int timeout_ms) {
  static auto* const wait = original<int(int, epoll_event*, int, int)>("epoll_wait");
  const int ready = wait(set, events, events_max, timeout_ms);
  if (ready > 0 && timeout_ms != 0) maybe_delay();
  return ready;
}

extern "C" int pthread_cond_wait(pthread_cond_t* condition, pthread_mutex_t* mutex) {
  static auto* const wait = original<int(pthread_cond_t*, pthread_mutex_t*)>("pthread_cond_wait");
  return after_wait(wait(condition, mutex), mutex);
}

extern "C" int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                                      const timespec* deadline) {
  static auto* const wait = original<int(pthread_cond_t*, pthread_mutex_t*, clockid_t, const timespec*)>(
      "pthread_cond_clockwait");
  return after_wait(wait(condition, mutex, clock, deadline), mutex);
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
