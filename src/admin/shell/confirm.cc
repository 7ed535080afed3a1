#include "shell/confirm.h"

#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <optional>
#include <string>

#include "shell/statement.h"

namespace rq::shell {
namespace {

// Returns nothing at the end of the input, or when a signal that `mask` allows is handled.
std::optional<std::string> read_line(const sigset_t& mask) {
  pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
  std::string line;
  char byte = 0;
  while (::ppoll(&input, 1, nullptr, &mask) == 1 && ::read(STDIN_FILENO, &byte, 1) == 1) {
    if (byte == '\n') return line;
    line += byte;
  }
  return std::nullopt;
}

}  // namespace

bool confirm(std::string_view question, std::string_view word) {
  // SIGINT is blocked outside ppoll(), so that a Ctrl-C directly after the question is not lost.
  sigset_t interrupt{};
  sigset_t previous_mask{};
  ::sigemptyset(&interrupt);
  ::sigaddset(&interrupt, SIGINT);
  ::pthread_sigmask(SIG_BLOCK, &interrupt, &previous_mask);
  struct sigaction action {};
  struct sigaction previous_action {};
  action.sa_handler = [](int) {};
  ::sigaction(SIGINT, &action, &previous_action);

  ::tcflush(STDIN_FILENO, TCIFLUSH);
  std::fputs((std::string(question) + "Type " + std::string(word) + " to confirm: ").c_str(), stderr);
  const std::optional<std::string> line = read_line(previous_mask);
  if (!line) std::fputs("\n", stderr);

  ::pthread_sigmask(SIG_SETMASK, &previous_mask, nullptr);
  ::sigaction(SIGINT, &previous_action, nullptr);
  return line && trimmed(*line) == word;
}

}  // namespace rq::shell
