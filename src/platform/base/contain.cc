#include "base/contain.h"

#include <cxxabi.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <exception>
#include <memory>
#include <string>
#include <thread>
#include <typeinfo>

#include "base/log.h"

namespace rq {
namespace {

constexpr std::int64_t kLogEveryMs = 1000;
constexpr auto kPause = std::chrono::milliseconds(100);

std::atomic<std::int64_t> noted{0}, logged_at_ms{-kLogEveryMs}, unlogged{0};

std::function<void()>& crash_handler() {
  static std::function<void()> handler;
  return handler;
}

std::string text_of_current() {
  const std::type_info* type = abi::__cxa_current_exception_type();
  int status = 0;
  const std::unique_ptr<char, void (*)(void*)> name(
      type == nullptr ? nullptr : abi::__cxa_demangle(type->name(), nullptr, nullptr, &status), std::free);
  std::string text = name ? name.get() : "unknown exception";
  try {
    throw;
  } catch (const std::exception& error) {
    text.append(": ").append(error.what());
  } catch (...) {  // of no standard type: its name is all there is
  }
  return text;
}

// At most one line a second: whoever causes one exception can cause many.
bool may_log() {
  const std::int64_t now = std::chrono::duration_cast<std::chrono::milliseconds>(
                               std::chrono::steady_clock::now().time_since_epoch())
                               .count();
  std::int64_t last = logged_at_ms.load();
  return now - last >= kLogEveryMs && logged_at_ms.compare_exchange_strong(last, now);
}

}  // namespace

void note_exception(const char* where) noexcept {
  noted.fetch_add(1, std::memory_order_relaxed);
  try {
    if (!may_log()) return void(unlogged.fetch_add(1));
    const std::int64_t silent = unlogged.exchange(0);
    log::error("rqlited",
               std::string("exception caught, thread=") + where + ": " + text_of_current() +
                   (silent == 0 ? "" : "; and " + std::to_string(silent) + " more since the last such line"));
  } catch (...) {  // no memory for a line: the counter has it
  }
}

std::int64_t exceptions_noted() { return noted.load(std::memory_order_relaxed); }

void set_crash_handler(std::function<void()> handler) { crash_handler() = std::move(handler); }

void take_as_crash(const char* where) noexcept {
  (void)contained(where, [where] {
    log::error("rqlited",
               std::string("thread ") + where +
                   " failed and may have left its state inconsistent; restarting this node, as after a crash");
    if (crash_handler()) crash_handler()();
  });
  std::abort();
}

void pause_after_exception() { std::this_thread::sleep_for(kPause); }

}  // namespace rq
