#include "shell/interrupt.h"

#include <atomic>

namespace rq::shell {
namespace {

// A signal handler can reach nothing else.
std::atomic<bool> interrupt_received{false};
std::atomic<web::Client*> client_to_cancel{nullptr};

void receive_interrupt(int /*signal*/) {
  interrupt_received = true;
  if (web::Client* const client = client_to_cancel) client->cancel();
}

}  // namespace

InterruptScope::InterruptScope() { catch_signal(static_cast<int>(SA_RESTART | SA_RESETHAND)); }

InterruptScope::InterruptScope(web::Client& http, Blocked blocked) {
  client_to_cancel = &http;
  catch_signal(0);
  if (blocked == Blocked::Stays) return;
  sigset_t mask = previous_mask_;
  ::sigdelset(&mask, SIGINT);
  ::pthread_sigmask(SIG_SETMASK, &mask, nullptr);
}

InterruptScope::~InterruptScope() {
  ::pthread_sigmask(SIG_SETMASK, &previous_mask_, nullptr);
  ::sigaction(SIGINT, &previous_action_, nullptr);
  client_to_cancel = nullptr;
}

void InterruptScope::catch_signal(int flags) {
  struct sigaction action {};
  action.sa_handler = receive_interrupt;
  action.sa_flags = flags;
  ::sigaction(SIGINT, &action, &previous_action_);
  ::pthread_sigmask(SIG_BLOCK, nullptr, &previous_mask_);
}

bool interrupted() { return interrupt_received; }

void clear_interrupt() { interrupt_received = false; }

bool ignores_interrupts() {
  struct sigaction action {};
  return ::sigaction(SIGINT, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

void exit_if_interrupted() {
  if (interrupted()) static_cast<void>(std::raise(SIGINT));
}

}  // namespace rq::shell
