#include "database/journal_exchange.h"

#include "base/log.h"

namespace rq::database {
namespace {

constexpr auto kTellAgain = std::chrono::minutes(10);

}  // namespace

journal::Held JournalExchange::held() const {
  journal::Held held = own_.held();
  if (held.delivered_history != view_.history()) {
    held.delivered = {};
    held.split = false;
  }
  return held;
}

void JournalExchange::look() {
  const journal::Held held = own_.held();
  const SteadyTime now = clock_.now();
  if (held.dropped == dropped_told_ || now < tell_again_) return;
  log::warn("journal", "the change log is full, dropping the oldest changes: bytes=" + std::to_string(held.bytes) +
                           " entries=" + std::to_string(held.dropped - dropped_told_) +
                           " first_index=" + std::to_string(held.after.next().value));
  dropped_told_ = held.dropped;
  tell_again_ = now + kTellAgain;
}

}  // namespace rq::database
