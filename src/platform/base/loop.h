// Loop: the background work of one object. It runs what has been posted, and then one pass of its owner, which returns
// how long to pause. Nothing runs before the first wake() or post().
//
// A loop has no thread between its passes (scheduler.h). Its passes and posted work run one at a time and see each
// other's writes, so state that only they use needs no mutex. They may block without delaying any other loop. While
// they run, the thread has the loop's name and the log scope of the loop's constructor.
//
// Declare it after everything that its work uses, or call stop() in the owner's destructor.
//
// Threads: any, but a loop must not call its own stop().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "base/scheduler.h"

namespace rq {

class Loop {
 public:
  static constexpr Pause kUntilWoken = Pause::max();
  enum class OnException : std::uint8_t {
    Continue,  // with another pass, shortly afterward
    Restart,   // the process, because the owner's state may be half changed (contain.h)
  };
  struct Options {
    const char* name;  // at most 15 characters
    Scheduler& scheduler = shared_threads();
    OnException on_exception = OnException::Continue;
  };

  Loop(const Options& options, std::function<Pause()> pass);
  ~Loop() { stop(); }
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;

  bool post(std::function<void()> work);  // false: it is dropped, because the loop is stopping
  void wake();                            // a pass begins after this call, unless the loop stops
  void wake_within(Pause delay);          // the same, unless one begins earlier anyway

  // Nothing more begins, and posted work that has not begun is dropped. stop() also waits for what is running. Both may
  // be repeated.
  void request_stop();
  void stop();

  [[nodiscard]] bool stopping() const;  // for a pass that takes long

 private:
  struct State;
  const std::shared_ptr<State> state_;  // shared with its task, which does nothing if it runs after the destructor
};

}  // namespace rq
