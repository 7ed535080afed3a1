// For model_test.cc: simulated time, machines and the network between them. Everything follows from the seed.
#pragma once

#include <cstdint>
#include <functional>
#include <iostream>
#include <map>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/scheduler.h"
#include "catalog/catalog.h"
#include "support/memory_disk.h"

namespace rq::coordination::model {

using namespace catalog;

using Ms = std::int64_t;
using Reached = std::map<std::string, int>;  // how often each situation occurred

struct Machine {
  NodeId name;
  bool up = false;
  int life = 0;  // grows with each crash
  Ms frozen_until = 0;
  int side = 0;  // of a partition
};

class World {
 public:
  World(std::uint64_t seed, bool trace, Reached& reached) : rng(seed), trace_(trace), reached_(reached) {}

  // An event is atomic: crashes happen between events.
  void after(Ms delay, std::function<void()> event) { events_.emplace(now + delay, std::move(event)); }
  // The event waits while the machine is frozen, and is lost if it crashes.
  void after(const Machine& machine, Ms delay, std::function<void()> event) {
    after(delay, [this, &machine, life = machine.life, event = std::move(event)]() mutable {
      if (machine.life != life) return;
      if (now >= machine.frozen_until) return event();
      after(machine, machine.frozen_until - now + between(0, 20), std::move(event));
    });
  }
  void drop_events() { events_.clear(); }
  void run_for(Ms time) {
    const Ms end = now + time;
    while (failure.empty() && !events_.empty() && events_.begin()->first <= end) {
      const auto event = events_.extract(events_.begin());
      now = event.key();
      event.mapped()();
      if (steps >= interrupt_at && interrupt) std::exchange(interrupt, nullptr)();
    }
    now = end;
  }

  Ms between(Ms low, Ms high) { return low + static_cast<Ms>(rng.below(static_cast<std::uint64_t>(high - low + 1))); }
  bool one_in(std::uint64_t n) { return rng.below(n) == 0; }
  bool mishap(std::uint64_t percent) { return !calm && rng.below(100) < percent; }
  Ms latency() { return mishap(3) ? between(100, 4'000) : between(1, 10); }
  template <class Range>
  auto& any_of(Range& range) {
    return *std::next(std::begin(range), static_cast<std::ptrdiff_t>(rng.below(std::size(range))));
  }
  static bool connected(const Machine& a, const Machine& b) { return a.up && b.up && a.side == b.side; }

  void note(const std::string& who, const std::string& what, const std::string& detail = {}) {
    ++reached_[what];
    if (trace_) std::cout << now << ' ' << who << ": " << what << ' ' << detail << '\n';
  }
  // Progress of the system, after which a scripted test crashes a node.
  void step(const Machine& machine, const std::string& what, const std::string& detail = {}) {
    ++steps;
    note(machine.name, what, detail);
  }
  void require(bool condition, const std::string& otherwise) {
    if (!condition && failure.empty()) failure = otherwise + " (at " + std::to_string(now) + " ms)";
  }

  testing::SeededRng rng;
  Ms now = 0;
  bool calm = true;     // no message is lost or late, and no disk is slow
  std::string failure;  // the first violation
  int steps = 0, interrupt_at = 0;
  std::function<void()> interrupt;  // runs once, after the event with that step

 private:
  const bool trace_;
  Reached& reached_;
  std::multimap<Ms, std::function<void()>> events_;
};

inline Ms to_ms(Pause time) { return std::chrono::ceil<std::chrono::milliseconds>(time).count(); }

// The clock and the threads of a process. Its tasks begin a little late.
class MachineScheduler final : public Scheduler, public Clock {
 public:
  MachineScheduler(World& world, const Machine& machine) : world_(world), machine_(machine) {}

  Ticket run_after(const char* /*name*/, Pause delay, std::function<void()> task) override {
    const Ticket ticket{now() + delay, ++last_number_};
    tasks_.emplace(ticket.number, std::move(task));
    world_.after(machine_, to_ms(delay) + world_.between(0, 20), [this, number = ticket.number] {
      if (const auto due = tasks_.extract(number)) due.mapped()();
    });
    return ticket;
  }
  void cancel(const Ticket& ticket) override { tasks_.erase(ticket.number); }
  [[nodiscard]] SteadyTime now() const override {
    return SteadyTime(std::chrono::hours(1) + std::chrono::milliseconds(world_.now));
  }
  [[nodiscard]] WallTime wall() const override { return WallTime(now().time_since_epoch()); }

 private:
  World& world_;
  const Machine& machine_;
  std::uint64_t last_number_ = 0;
  std::map<std::uint64_t, std::function<void()>> tasks_;
};

inline std::string label(DatabaseId id) { return "db" + std::to_string(id.value % 1000); }

}  // namespace rq::coordination::model
