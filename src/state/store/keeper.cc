#include "store/keeper.h"

#include <algorithm>

#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "command/command.pb.h"

namespace rq::store {
namespace {

using std::chrono::milliseconds;
constexpr auto kLook = milliseconds(500);  // how often bytes on disk and the spare segment are looked at
constexpr auto kProposeAgain = std::chrono::seconds(60);
constexpr auto kReleaseEvery = std::chrono::seconds(3);

std::int64_t ms_since(SteadyTime begun, SteadyTime now) {
  return std::chrono::duration_cast<milliseconds>(now - begun).count();
}

// On a full disk, a large last segment can be removed only after a small one has followed it. Another program may take
// what is claimed, so half of the reserve is kept.
void claim_small_segment(DiskShare& disk, std::uint64_t log_bytes, std::uint64_t log_limit) {
  constexpr std::uint64_t kSegmentBytes = 1U << 20;
  const executor::Room room = disk.last_room();
  if (log_bytes / 4 > std::max(log_limit, kSegmentBytes) && room.here > -room.reserve / 2) disk.claim(kSegmentBytes);
}

}  // namespace

Keeper::Keeper(KeeperOptions options, io::Disk& disk, Clock& clock, Rng& rng, Metrics& metrics,
               executor::Executor& executor, replica::Replica& replica)
    : options_(std::move(options)), disk_(disk), clock_(clock), rng_(rng), metrics_(metrics), executor_(executor),
      replica_(replica) {}

void Keeper::start() {
  load_times();
  // The database may have been rebuilt from the log since.
  log_first_ = std::min(log_first_, executor_.durable_index());
  if (const Result<> withheld = replica_.withhold_log_before(log_first_); !withheld)
    log::warn("store",
              "cannot compact the Raft log; entries before the last snapshot remain available to other nodes: " +
                  withheld.error().text());
  unknown_before_ = executor_.applied_index() > Index{1};
  check_at_ = clock_.now() + jittered();
  const std::lock_guard lock(mutex_);
  started_ = true;
  loop_.wake_within(times_changed_ || !requests_.empty() ? Pause::zero() : kLook);
}

void Keeper::stop() {
  std::vector<Request> left;
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
    left.swap(requests_);
  }
  for (const Request& request : left) request.done(fail(Errc::NotOpen));
  loop_.stop();
}

void Keeper::snapshot(std::uint64_t trailing, std::function<void(Result<bool>)> done) {
  post({trailing, std::move(done)});
}

void Keeper::erase(Erasure erasure) {
  const Index index = erasure.index;
  const auto erase_rest = [this, erasure = std::move(erasure)](const Result<bool>& log_erased) {
    if (!log_erased) return erasure.done(fail(log_erased.error()));
    replica_.on_apply_thread(
        [this, erasure] { erasure.done(executor_.erase_through(erasure.index, erasure.undelivered)); },
        [erasure](const Error& why) { erasure.done(fail(why)); });
  };
  post({.trailing = 0, .done = erase_rest, .erased = index});
}

Result<bool> Keeper::erase_log(Index index) {
  if (executor_.applied_index() < index) return fail(Errc::Busy, "the node is still applying the log");
  if (erased_ < index) {
    erased_ = index;
    erased_segment_ = replica_.end_segment();
  }
  RQ_CHECK(take(1));
  RQ_TRY(const bool remains, disk_.exists(erased_segment_));
  if (remains)
    return fail(Errc::Busy, "the Raft log waits for another write, the history archive or a snapshot transfer");
  return true;
}

void Keeper::post(Request request) {
  {
    const std::lock_guard lock(mutex_);
    if (!stop_) {
      requests_.push_back(std::move(request));
      loop_.wake();
      return;
    }
  }
  request.done(fail(Errc::NotOpen));
}

Keeper::Facts Keeper::facts() const {
  const std::lock_guard lock(mutex_);
  Facts facts = facts_;
  if (options_.vacuum_every.count() > 0) {
    facts.last_vacuum = vacuum_at_;
    if (vacuum_at_) facts.next_vacuum = *vacuum_at_ + options_.vacuum_every;
  }
  return facts;
}

Pause Keeper::pass() {
  std::unique_lock lock(mutex_);
  if (!started_) return Loop::kUntilWoken;
  const bool times_changed = std::exchange(times_changed_, false);
  std::vector<Request> requests = std::exchange(requests_, {});
  lock.unlock();
  if (times_changed) store_times();
  work(std::move(requests));
  return kLook;
}

void Keeper::work(std::vector<Request> requests) {
  follow_disk_budget();
  for (Request& request : requests) {
    if (request.erased) {
      request.done(erase_log(request.erased));
      continue;
    }
    Result<bool> taken = [&]() -> Result<bool> {
      RQ_TRY(const bool wrote, take(request.trailing == 0 ? options_.trailing() : request.trailing));
      if (request.trailing != 0) RQ_CHECK(withhold_log(request.trailing));
      return wrote;
    }();
    metrics_.counter("store", taken ? "num_user_snapshots" : "num_user_snapshots_failed").add(taken && !*taken ? 0 : 1);
    request.done(std::move(taken));
  }
  if (due()) {
    if (const Result<bool> taken = take(options_.trailing()); !taken && taken.error().code != Errc::NotOpen)
      log::warn("store", "snapshot failed: " + taken.error().text());
  }
  if (replica_.spare_wanted()) {
    if (options_.disk_share != nullptr) claim_small_segment(*options_.disk_share, replica_.log_bytes(), log_limit_);
    if (const Result<> made = replica_.prepare_spare(); !made)
      log::warn("store", "cannot preallocate the next Raft log segment: " + made.error().text());
  }
  propose_maintenance();
  if (executor_.can_shrink()) {
    const auto shrink = [&executor = executor_] {
      if (const Result<> done = executor.shrink(); !done)
        log::warn("store", "cannot shrink the database files: " + done.error().text());
    };
    replica_.on_apply_thread(shrink, [](const Error& /*apply_stopped*/) {});
  }
  if (options_.release_unused && clock_.now() >= release_at_) {
    release_at_ = clock_.now() + kReleaseEvery;
    replica_.on_apply_thread(options_.release_unused, [](const Error& /*apply_stopped*/) {});
  }
}

std::chrono::nanoseconds Keeper::jittered() {
  const auto interval = static_cast<std::uint64_t>(options_.interval.count());
  return std::chrono::nanoseconds(interval + rng_.next() % std::max<std::uint64_t>(interval, 1));
}

// The last index that the history archive allows to be cut.
Index Keeper::cut_limit() const {
  const Index needed = archived();
  const std::uint64_t bytes = replica_.log_bytes();
  if (bytes >= backlog_bytes_) return Index{UINT64_MAX};
  const Result<std::uint64_t> free = disk_.free_bytes(options_.dir);
  const std::uint64_t all = options_.disk_share != nullptr ? options_.disk_share->budget().log_bytes() : bytes;
  if (!free || all > (*free + all) / 4) return Index{UINT64_MAX};
  return Index{needed ? needed.value - 1 : 0};
}

void Keeper::follow_disk_budget() {
  if (options_.disk_share == nullptr) return;
  io::DiskBudget& budget = options_.disk_share->budget();
  const io::DiskBudget::State disk = options_.is_main ? budget.maintain() : budget.last();
  const io::DiskBudget::Log log{.bytes = replica_.log_bytes(), .is_main = options_.is_main, .quota = options_.quota()};
  const std::uint64_t limit = std::min(options_.log_bytes_max, budget.log_limit(options_.disk_share, log));
  if (limit < log_limit_ / 2) cut_for_limit_ = {};
  log_limit_ = limit;
  replica_.limit_segments(limit / 4);
  // Without a log that can grow, not even a DELETE can be committed.
  if (replica_.log_is_full()) budget.claim(disk.free + io::DiskBudget::kMargin);
  if (const std::optional<Error> error = replica_.apply_error(); error && error->code == Errc::NoSpace)
    budget.claim(io::DiskBudget::kMargin);
}

bool Keeper::due() {
  const Index applied = executor_.applied_index();
  if (replica_.log_bytes() > log_limit_) {
    const Index cuttable = std::min(applied, cut_limit());
    if (std::exchange(cut_for_limit_, cuttable) < cuttable) return true;
  }
  if (applied <= applied_taken_) return false;
  if (replica_.log_bytes() > log_limit_ / 2 && std::min(applied, cut_limit()).value > cut_applied_.load() + 64)
    return true;
  const SteadyTime now = clock_.now();
  if (now < check_at_) return false;
  check_at_ = now + jittered();
  if (options_.log_entries != 0 && applied.value - applied_taken_.value >= options_.log_entries) return true;
  return options_.wal_bytes != 0 && executor_.status().wal_bytes >= options_.wal_bytes;
}

// Durable first, then the log: what is cut is in the database for good.
Result<bool> Keeper::take(std::uint64_t trailing) {
  const SteadyTime begun = clock_.now();
  const executor::Status status = executor_.status();
  // Nor is it known here what the process before had made durable.
  const bool wrote = status.commits != commits_taken_ || unknown_before_;
  const auto failed = [&](const Error& error) {
    metrics_.counter("store", "num_snapshots_failed").add();
    return fail(error);
  };
  if (options_.disk_share != nullptr) options_.disk_share->claim(64 << 10);  // for the ledger
  if (const Result<> synced = executor_.make_durable(); !synced) return failed(synced.error());
  const SteadyTime synced_at = clock_.now();
  const Index limit = cut_limit();
  const Result<Index> first = replica_.cut_log(std::min(executor_.durable_index(), limit), trailing, log_limit_);
  if (!first) return failed(first.error());
  applied_taken_ = status.applied;
  cut_applied_ = std::min(status.applied, limit).value;
  commits_taken_ = status.commits;
  unknown_before_ = false;
  if (!wrote) return false;
  replica_.on_apply_thread([this] { executor_.begin_checkpoint(); });
  metrics_.counter("store", "num_snapshots").add();
  metrics_.counter("store", "num_snapshots_incremental").add();
  metrics_.counter("store", "snapshot_sync_duration").set(ms_since(begun, synced_at));
  metrics_.counter("store", "snapshot_create_duration").set(ms_since(begun, clock_.now()));
  const std::lock_guard lock(mutex_);
  facts_.index = status.applied;
  facts_.term = replica_.applied_term();
  facts_.taken = clock_.wall();
  times_changed_ = true;
  loop_.wake();
  return true;
}

// Only whole segments leave the disk, so a short log would otherwise not be compacted at all.
Result<> Keeper::withhold_log(std::uint64_t trailing) {
  const Index end = executor_.durable_index().next();
  if (end.value <= trailing) return {};
  const Index first{end.value - trailing};
  RQ_CHECK(replica_.withhold_log_before(first));
  if (first <= log_first_) return {};
  log_first_ = first;
  store_times();
  return {};
}

// ---- VACUUM and optimize

void Keeper::propose_maintenance() {
  if (!replica_.may_serve_weak()) return;
  const WallTime now = clock_.wall();
  std::optional<WallTime> vacuum, optimize;
  {
    const std::lock_guard lock(mutex_);
    vacuum = vacuum_at_;
    optimize = optimize_at_;
  }
  const auto is_due = [&](std::chrono::nanoseconds every, const std::optional<WallTime>& last, SteadyTime& again) {
    if (every.count() <= 0 || !last || now - *last < every || clock_.now() < again) return false;
    again = clock_.now() + kProposeAgain;  // until its entry is applied, or was lost
    return true;
  };
  if (is_due(options_.vacuum_every, vacuum, vacuum_again_)) propose(executor::Maintenance::Vacuum);
  if (is_due(options_.optimize_every, optimize, optimize_again_)) propose(executor::Maintenance::Optimize);
}

namespace {

class MaintenanceWaiter final : public executor::SqlWaiter {
 public:
  MaintenanceWaiter(Metrics& metrics, const Clock& clock, bool vacuum)
      : metrics_(metrics), clock_(clock), vacuum_(vacuum), begun_(clock.now()) {}
  void applied(command::Outcome&& outcome) override {
    const bool good = outcome.error.empty() && outcome.failed == 0;
    const std::string name = vacuum_ ? "vacuum" : "optimize";
    metrics_.counter("store", "num_auto_" + name + (good ? "s" : "s_failed")).add();
    const auto took = std::chrono::duration_cast<milliseconds>(clock_.now() - begun_);
    metrics_.counter("store", "auto_" + name + "_duration").set(took.count());
    if (good)
      log::info("store", "database " + name + (vacuum_ ? "ed" : "d") + " in " + std::to_string(took.count()) + "ms");
    else
      log::warn("store", "automatic " + name + " failed: " + outcome.error + outcome.results);
  }
  void failed(const Error& error) override {
    metrics_.counter("store", vacuum_ ? "num_auto_vacuums_failed" : "num_auto_optimizes_failed").add();
    log::warn("store", std::string("automatic ") + (vacuum_ ? "vacuum" : "optimize") + " failed: " + error.text());
  }

 private:
  Metrics& metrics_;
  const Clock& clock_;
  const bool vacuum_;
  const SteadyTime begun_;
};

}  // namespace

void Keeper::propose(executor::Maintenance kind) {
  const bool vacuum = kind == executor::Maintenance::Vacuum;
  auto waiter = std::make_shared<MaintenanceWaiter>(metrics_, clock_, vacuum);
  if (const Result<> room = vacuum ? options_.room_for_vacuum() : Result<>(); !room)
    return waiter->failed(room.error());
  pb::Proposal proposal;
  pb::Request& request = *proposal.mutable_request();
  request.set_kind(pb::Request::EXECUTE);
  request.set_maintenance(static_cast<std::uint32_t>(kind));
  request.add_statements()->set_sql(vacuum ? "VACUUM" : "PRAGMA optimize");
  options_.propose(proposal, std::move(waiter));
}

void Keeper::maintained(executor::Maintenance kind, WallTime sealed) {
  const std::lock_guard lock(mutex_);
  (kind == executor::Maintenance::Vacuum ? vacuum_at_ : optimize_at_) = sealed;
  times_changed_ = true;
  loop_.wake();
}

void Keeper::load_times() {
  const std::string path = options_.dir + "/maintenance.json";
  const JsonDocument document(io::read_file(disk_, path, 4096).value_or(""));
  const auto time = [&](const char* name) -> std::optional<WallTime> {
    const std::optional<std::int64_t> ms = document[name].as<std::int64_t>();
    return ms ? std::optional(WallTime(milliseconds(*ms))) : std::nullopt;
  };
  const WallTime now = clock_.wall();
  const std::lock_guard lock(mutex_);
  vacuum_at_ = time("last_vacuum_ms");
  optimize_at_ = time("last_optimize_ms");
  const auto number = [&](const char* name) { return document[name].as<std::uint64_t>().value_or(0); };
  log_first_ = Index{number("log_first")};
  const Index index{number("snapshot_index")};
  if (const auto taken = time("snapshot_ms"); taken && index <= executor_.applied_index())
    facts_ = {
        .index = index, .term = Term{number("snapshot_term")}, .taken = *taken, .last_vacuum = {}, .next_vacuum = {}};
  // The period begins with the first start that has the flag; a clock that went back must not put it off for long.
  for (const auto& [every, last] :
       {std::pair{options_.vacuum_every, &vacuum_at_}, std::pair{options_.optimize_every, &optimize_at_}}) {
    if (every.count() <= 0 || (*last && **last <= now)) continue;
    *last = now;
    times_changed_ = true;
  }
}

void Keeper::store_times() {
  JsonObject file;
  {
    const std::lock_guard lock(mutex_);
    if (vacuum_at_) file.number("last_vacuum_ms", unix_ms(*vacuum_at_));
    if (optimize_at_) file.number("last_optimize_ms", unix_ms(*optimize_at_));
    file.number_if_any("log_first", log_first_.value);
    if (facts_.index) {
      file.number("snapshot_index", facts_.index.value);
      file.number("snapshot_term", facts_.term.value);
      file.number("snapshot_ms", unix_ms(facts_.taken));
    }
  }
  if (const auto written = io::write_file_atomically(disk_, options_.dir + "/maintenance.json", file.json()); !written)
    log::warn("store", "maintenance.json: " + written.error().text());
}

}  // namespace rq::store
