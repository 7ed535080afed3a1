// Waiter: how long a client's exchange may wait for a socket, and what ends it before.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <optional>

#include "base/clock.h"
#include "base/result.h"
#include "net/names.h"

namespace rq::web {

class Waiter {
 public:
  using Time = std::optional<std::chrono::nanoseconds>;  // nullopt: for ever

  // `canceled`: as in Client::Settings.
  explicit Waiter(std::function<bool()> canceled);
  ~Waiter();
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;

  // Any thread, signal handlers too.
  void cancel() noexcept;
  void resume();

  // The time runs from now: `whole` for all that is waited, `silence` since the last moved().
  void begin(Time whole, Time silence);
  void moved();

  // Until the socket can do one of `events` (as poll() names them). Errc::Timeout, Canceled.
  Result<> wait(int socket, short events) const;
  // The same limits for a look-up and a connection.
  net::Patience patience() const;
  // Why it waits no more. Without value: it still may.
  Result<> check() const;

 private:
  SteadyTime deadline() const;
  bool is_canceled() const;

  const std::function<bool()> asked_;
  const int wake_;  // an eventfd that is readable once canceled; -1: the system gave none
  std::atomic<bool> canceled_{false};
  Time whole_, silence_;
  SteadyTime begun_, moved_;
};

}  // namespace rq::web
