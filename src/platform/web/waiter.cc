#include "web/waiter.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>

#include "base/go_text.h"

namespace rq::web {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kGlance(50);  // between two questions whether it is canceled

SteadyTime now() { return std::chrono::steady_clock::now(); }

}  // namespace

Waiter::Waiter(std::function<bool()> canceled)
    : asked_(std::move(canceled)), wake_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

Waiter::~Waiter() {
  if (wake_ >= 0) ::close(wake_);
}

void Waiter::cancel() noexcept {
  canceled_ = true;
  constexpr std::uint64_t kOne = 1;
  if (wake_ >= 0) (void)!::write(wake_, &kOne, sizeof kOne);
}

void Waiter::resume() {
  std::uint64_t count = 0;
  if (wake_ >= 0) (void)!::read(wake_, &count, sizeof count);
  canceled_ = false;
}

void Waiter::begin(Time whole, Time silence) {
  whole_ = whole;
  silence_ = silence;
  begun_ = moved_ = now();
}

void Waiter::moved() {
  if (silence_) moved_ = now();
}

bool Waiter::is_canceled() const { return canceled_ || (asked_ && asked_()); }

SteadyTime Waiter::deadline() const {
  SteadyTime at = SteadyTime::max();
  if (whole_) at = begun_ + *whole_;
  if (silence_) at = std::min(at, moved_ + *silence_);
  return at;
}

net::Patience Waiter::patience() const {
  return {.deadline = deadline(), .canceled = [this] { return is_canceled(); }};
}

Result<> Waiter::check() const {
  if (is_canceled()) return fail(Errc::Canceled, "interrupted");
  if (now() < deadline()) return {};
  return fail(Errc::Timeout, "no response within " + go_duration_text(whole_ ? *whole_ : *silence_));
}

Result<> Waiter::wait(int socket, short events) const {
  for (;;) {
    RQ_CHECK(check());
    std::array<pollfd, 2> fds{{{socket, events, 0}, {wake_, POLLIN, 0}}};
    const SteadyTime until = deadline();
    std::int64_t time = -1;  // for ever
    if (until != SteadyTime::max())
      time = std::clamp<std::int64_t>(std::chrono::ceil<milliseconds>(until - now()).count(), 0, INT_MAX);
    if (asked_ || wake_ < 0) time = time < 0 ? kGlance.count() : std::min<std::int64_t>(time, kGlance.count());
    if (::poll(fds.data(), fds.size(), static_cast<int>(time)) > 0 && fds[0].revents != 0 && fds[1].revents == 0)
      return {};
  }
}

}  // namespace rq::web
