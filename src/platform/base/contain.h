// contained(): the last place on a thread where an exception can arrive.
//
// Our own errors are values (Result). What is thrown comes out of a library that met what it wasn't made for, or is
// std::bad_alloc. Nobody's input may end the process by it, so each thread has one place that catches: what the thread
// was about ends there, the exception is counted (num_exceptions in /debug/vars and /metrics) and logged, and the
// thread goes on. Threads whose state is of no use when it is half changed (consensus, log, the writer of the database)
// do as after a crash instead: the next start reads from the disk what is true.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

namespace rq {

// For use within a handler. `where`: the thread's name.
void note_exception(const char* where) noexcept;
std::int64_t exceptions_noted();

// What take_as_crash() does in place of std::abort(): a new process takes the place of this one. Set once, at start;
// may return, when it can't be done.
void set_crash_handler(std::function<void()> handler);
[[noreturn]] void take_as_crash(const char* where) noexcept;
void pause_after_exception();

// False: an exception ended `work`.
template <class Work>
bool contained(const char* where, Work&& work) noexcept {
  try {
    std::forward<Work>(work)();
    return true;
  } catch (...) {
    note_exception(where);
    return false;
  }
}

// The loop of a thread that can begin again: until it returns by itself.
template <class Loop>
void keep_running(const char* where, Loop&& loop) noexcept {
  while (!contained(where, loop)) pause_after_exception();
}

// The loop of a thread whose state must be whole.
template <class Loop>
void run_or_crash(const char* where, Loop&& loop) noexcept {
  if (!contained(where, std::forward<Loop>(loop))) take_as_crash(where);
}

}  // namespace rq
