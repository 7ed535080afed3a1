// Ctrl-C while the shell waits for a server. Used by the main thread.
#pragma once

#include <csignal>
#include <cstdint>

#include "web/client.h"

namespace rq::shell {

// While one exists, SIGINT sets interrupted() instead of ending the process. They can be nested.
class InterruptScope {
 public:
  enum class Blocked : std::uint8_t { Stays, Delivered };  // a SIGINT that the caller has blocked

  // For a command that works between its requests. A second SIGINT outside a request ends the process.
  InterruptScope();
  // SIGINT also cancels the exchange of `http`.
  InterruptScope(web::Client& http, Blocked blocked);
  ~InterruptScope();
  InterruptScope(const InterruptScope&) = delete;
  InterruptScope& operator=(const InterruptScope&) = delete;

 private:
  void catch_signal(int flags);

  struct sigaction previous_action_ {};
  sigset_t previous_mask_{};
};

bool interrupted();  // since clear_interrupt()
void clear_interrupt();

// Whether SIGINT is ignored, as in a background job of a script.
bool ignores_interrupts();

// Ends the process with SIGINT if it was interrupted, so that a calling script stops too.
void exit_if_interrupted();

}  // namespace rq::shell
