#include "app/rqlited/signals.h"

#include <time.h>
#include <unistd.h>

#include <atomic>
#include <thread>
#include <utility>

#include "base/log.h"
#include "base/log_event.h"
#include "base/thread_name.h"
#include "ops/stacks.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

namespace rq::app {
namespace {

// Of our own: replace() was called. SIGRTMIN + 3 is that of ops/stacks.
const int kReplace = SIGRTMIN + 4;

std::atomic<int> stop_pauses{0};

}  // namespace

Signals::Signals() {
  for (const int number : {SIGPIPE, SIGXFSZ, SIGUSR1, SIGUSR2}) std::signal(number, SIG_IGN);
  sigemptyset(&set_);
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGQUIT, kReplace}) sigaddset(&set_, number);
  pthread_sigmask(SIG_BLOCK, &set_, nullptr);
}

void Signals::start(std::function<void()> on_stop, std::function<void()> on_hangup) {
  std::thread([this, on_stop = std::move(on_stop), on_hangup = std::move(on_hangup)] {
    name_this_thread("signals");
    run(on_stop, on_hangup);
  }).detach();
}

void Signals::run(const std::function<void()>& on_stop, const std::function<void()>& on_hangup) {
  for (bool told = false;;) {
    int number = 0;
    if (sigwait(&set_, &number) != 0) continue;
    if (number == kReplace) {
      std::vector<Replacement> wanted;
      {
        const std::lock_guard lock(mutex_);
        wanted.swap(replacements_);
      }
      for (Replacement& one : wanted) {
        if (!told) one.exec();
        one.failed.set_value();
      }
      continue;
    }
    switch (number) {
      case SIGHUP:
        log::info("rqlited", "received signal \"hangup\"");
        call(on_hangup);
        break;
      case SIGQUIT: {
        const std::string text = "SIGQUIT: quit\n\n" + ops::stacks_text();
        (void)!::write(STDERR_FILENO, text.data(), text.size());
        ::_exit(2);
      }
      default:
        log::info(log::Event::StopSignal, "rqlited",
                  number == SIGINT ? "received signal \"interrupt\"" : "received signal \"terminated\"");
        if (!std::exchange(told, true)) call(on_stop);
    }
  }
}

void Signals::call(const std::function<void()>& what) {
  const std::lock_guard lock(calls_mutex_);
  if (!over_) what();
}

void Signals::let_go() {
  const std::lock_guard lock(calls_mutex_);
  over_ = true;
}

void Signals::replace(std::function<void()> exec) {
  std::future<void> failed;
  {
    const std::lock_guard lock(mutex_);
    replacements_.push_back({std::move(exec), {}});
    failed = replacements_.back().failed.get_future();
  }
  ::kill(::getpid(), kReplace);
  failed.wait();
}

StopPause::StopPause() { ++stop_pauses; }
StopPause::~StopPause() { --stop_pauses; }

void limit_the_stop(std::chrono::milliseconds time, std::function<void()> instead) {
  std::thread([time, instead = std::move(instead)] {
#ifdef __SANITIZE_ADDRESS__
    // This thread still runs during the leak check. LeakSanitizer does not scan its thread-local storage if a finished
    // thread had the same ID.
    const __lsan::ScopedDisabler not_leaked;
#endif
    name_this_thread("stop-limit");
    constexpr std::chrono::milliseconds kSlice{100};
    constexpr timespec kSpan{0, std::chrono::nanoseconds(kSlice).count()};
    for (std::chrono::milliseconds left = time; left.count() > 0;) {
      ::nanosleep(&kSpan, nullptr);
      if (stop_pauses == 0) left -= kSlice;
    }
    log::error("rqlited", "graceful shutdown timed out, exiting");
    if (instead) return instead();
    ::_exit(1);
  }).detach();
}

}  // namespace rq::app
