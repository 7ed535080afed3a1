#include "sim/network.h"

namespace rq::sim {

Instant Network::delay() {
  Instant delay = world_.between(settings_.net_delay / 2, settings_.net_delay * 3 / 2);
  if (!calm_ && world_.below(1000) < settings_.straggle_permille)
    delay += world_.between(Instant{0}, milliseconds(400));
  return delay;
}

void Network::send(unsigned from, unsigned to, std::function<void()> deliver) {
  if (!calm_ && (!reaches(from, to) || world_.below(1000) < settings_.drop_permille)) return;
  if (!calm_ && world_.below(1000) < settings_.duplicate_permille)
    world_.after(delay() + world_.between(Instant{0}, milliseconds(100)), deliver);
  world_.after(delay() + extra_[to], std::move(deliver));
}

void Network::send_entries(unsigned from, unsigned to, std::size_t bytes, std::function<void()> deliver) {
  if (calm_ || settings_.link_time_per_kib == Instant{0}) return send(from, to, std::move(deliver));
  Instant& busy_until = busy_until_[{from, to}];
  if (busy_until > world_.now() + milliseconds(3000)) return;  // the sender's queue is full
  busy_until = std::max(busy_until, world_.now()) + settings_.link_time_per_kib * std::int64_t(bytes) / 1024;
  world_.after(busy_until - world_.now(), [=, this, deliver = std::move(deliver)] { send(from, to, deliver); });
}

}  // namespace rq::sim
