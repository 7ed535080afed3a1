// Signals of the process (docs/reference/commands.md#signals): SIGINT and SIGTERM stop it gracefully, SIGHUP reloads,
// SIGQUIT prints the stack of every thread and ends it with code 2; SIGPIPE, SIGXFSZ, SIGUSR1 and SIGUSR2 are ignored.
#pragma once

#include <chrono>
#include <csignal>
#include <functional>
#include <future>
#include <mutex>
#include <vector>

namespace rq::app {

class Signals {
 public:
  Signals();  // blocks them: before any thread is made, all inherit it
  // Takes them from now on, on a thread of its own. `on_stop` is called once; what comes later is only logged.
  void start(std::function<void()> on_stop, std::function<void()> on_hangup);
  // From now on none of the two is called any more; one that runs ends first.
  void let_go();
  // Calls `exec` between two signals: none gets lost, the process that takes this one's place finds what comes from
  // then on. Returns when there is none: exec failed, or a signal to stop came first. From any thread, after start().
  void replace(std::function<void()> exec);

 private:
  struct Replacement {
    std::function<void()> exec;
    std::promise<void> failed;
  };
  void run(const std::function<void()>& on_stop, const std::function<void()>& on_hangup);
  void call(const std::function<void()>& what);
  sigset_t set_{};
  std::mutex mutex_;  // guards replacements_
  std::vector<Replacement> replacements_;
  std::mutex calls_mutex_;  // held during a call; guards over_
  bool over_ = false;
};

// A graceful stop has five seconds, whatever hangs: then the process ends with code 1, or does `instead`. What was
// acknowledged is on the disks of a majority by then; the next start replays the log.
inline constexpr std::chrono::milliseconds kStopMax{4800};
void limit_the_stop(std::chrono::milliseconds time = kStopMax, std::function<void()> instead = nullptr);

// While one exists, the time of limit_the_stop() does not pass. For a step that has a longer limit of its own.
class StopPause {
 public:
  StopPause();
  ~StopPause();
  StopPause(const StopPause&) = delete;
  StopPause& operator=(const StopPause&) = delete;
};

}  // namespace rq::app
