#include "ops/fatal_signals.h"

#include <link.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <span>
#include <string_view>

#include "base/signal_stack.h"
#include "ops/stacks.h"
#include "ops/symbols.h"

namespace rq::ops {
namespace {

struct FatalSignal {
  int number;
  std::string_view name;
};
constexpr std::array<FatalSignal, 5> kFatalSignals{
    {{SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"}, {SIGILL, "SIGILL"}, {SIGFPE, "SIGFPE"}, {SIGABRT, "SIGABRT"}}};
constexpr unsigned kReportSeconds = 2;

std::uintptr_t program_base = 0;
std::atomic<int> reported_signal{0};

// A line that is built without the heap and written with one call, so that other threads' lines don't split it.
class Line {
 public:
  Line& text(std::string_view text) {
    size_ += text.copy(buffer_.data() + size_, buffer_.size() - 1 - size_);
    return *this;
  }
  Line& hex(std::uintptr_t value) {
    std::array<char, 2 * sizeof value> digits{};
    const char* const end = std::to_chars(digits.begin(), digits.end(), value, 16).ptr;
    return text("0x").text({digits.data(), end});
  }
  void write() {
    buffer_[size_] = '\n';
    (void)!::write(STDERR_FILENO, buffer_.data(), size_ + 1);
  }

 private:
  std::array<char, 1024> buffer_{};
  std::size_t size_ = 0;
};

[[noreturn]] void die_of_reported_signal(int /*ignored*/ = 0) {
  const int number = reported_signal;
  (void)std::signal(number, SIG_DFL);
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, number);
  ::pthread_sigmask(SIG_UNBLOCK, &set, nullptr);
  (void)std::raise(number);
  ::_exit(128 + number);  // process 1 of a container is immune to its own signals
}

void write_heading(int number, const siginfo_t& info) {
  std::array<char, 17> thread{};
  ::prctl(PR_GET_NAME, thread.data());
  Line line;
  line.text("fatal signal ").text(std::ranges::find(kFatalSignals, number, &FatalSignal::number)->name);
  line.text(" in thread ").text(thread.data());
  if (info.si_code > 0) line.text(", fault address ").hex(reinterpret_cast<std::uintptr_t>(info.si_addr));
  line.write();
}

// Keeps the log lines of other threads out of the report. The wait is bounded: the lock's owner may never continue.
void silence_log() {
  constexpr timespec kPause{.tv_nsec = 1'000'000};
  for (int tries = 0; tries < 500 && ::ftrylockfile(stderr) != 0; ++tries) ::nanosleep(&kPause, nullptr);
}

void on_fatal_signal(int number, siginfo_t* info, void* context) {
  if (int none = 0; !reported_signal.compare_exchange_strong(none, number)) {
    for (;;) ::pause();  // the first report ends the process, or its alarm does
  }
  (void)std::signal(SIGALRM, die_of_reported_signal);
  ::alarm(kReportSeconds);
  silence_log();
  write_heading(number, *info);

  Stack stack;
  capture_interrupted(stack, context);
  const std::span frames(stack.addresses.data(), stack.depth);
  Line offsets;
  offsets.text("stack offsets:");
  for (const std::uintptr_t address : frames) offsets.text(" ").hex(address - program_base);
  offsets.write();

  // Not async-signal-safe: the crash may have left the heap locked or corrupt. The alarm bounds the former.
  Symbols symbols;
  for (const std::uintptr_t address : frames) Line().text("    ").text(symbols.name(address)).write();
  die_of_reported_signal();
}

}  // namespace

void report_fatal_signals() {
  ::dl_iterate_phdr(
      [](dl_phdr_info* program, std::size_t, void*) {
        program_base = program->dlpi_addr;
        return 1;  // the program itself comes first
      },
      nullptr);
  prepare_capture();
  use_signal_stack();
  struct sigaction action {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (const FatalSignal& signal : kFatalSignals) {
    struct sigaction current {};
    if (::sigaction(signal.number, nullptr, &current) == 0 && current.sa_handler == SIG_DFL)
      ::sigaction(signal.number, &action, nullptr);
  }
}

}  // namespace rq::ops
