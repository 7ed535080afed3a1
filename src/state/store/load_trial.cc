#include "store/load_trial.h"

#include <array>
#include <future>

#include "base/log.h"
#include "base/strings.h"
#include "executor/schema_check.h"
#include "ledger/recovery.h"
#include "sql/soundness.h"
#include "store/held_vfs.h"

namespace rq::store {
namespace {

constexpr std::size_t kPageBytesMax = 65536;
constexpr std::array<char, 16> kSeed{};
constexpr auto kLookAtStop = std::chrono::milliseconds(50);

// Keeps what the executor answers: an error of the whole text.
class Answer final : public executor::SqlWaiter {
 public:
  void applied(command::Outcome&& outcome) override { error = std::move(outcome.error); }
  void failed(const Error& why) override { error = why.text(); }
  std::string error;
};

std::uint64_t page_bytes_of(std::string_view page1) {
  const std::uint64_t bytes = big_endian(page1.substr(16, 2));
  return bytes == 1 ? kPageBytesMax : bytes;
}

// Held until the end of a scope.
class Held {
 public:
  Held(raft::StateMachine& machine, raft::MachineSnapshot snapshot)
      : machine_(machine), snapshot_(std::move(snapshot)) {}
  ~Held() { machine_.release(snapshot_.id); }
  Held(const Held&) = delete;
  const raft::MachineSnapshot& operator*() const { return snapshot_; }

 private:
  raft::StateMachine& machine_;
  const raft::MachineSnapshot snapshot_;
};

}  // namespace

bool LoadTrial::needed(const pb::Request& request) { return request.load() && executor::edits_schema(request); }

void LoadTrial::begin(std::string proposal, std::function<void(Result<>)> done) {
  const auto run = [this, done](const std::string& text) { done(stop_ ? Result<>(fail(Errc::NotOpen)) : judge(text)); };
  if (worker_.post(std::bind_front(run, std::move(proposal)))) return;
  done(stop_ ? fail(Errc::NotOpen)
             : fail(Errc::Busy, "too many loads that edit the schema directly are in progress; retry later"));
}

void LoadTrial::stop() {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
    if (running_ != nullptr) running_->interrupt();
  }
  worker_.stop();
}

Result<> LoadTrial::judge(const std::string& proposal) {
  const auto promise = std::make_shared<std::promise<Result<raft::MachineSnapshot>>>();
  auto future = promise->get_future();
  hold_([promise](Result<raft::MachineSnapshot> held) { promise->set_value(std::move(held)); });
  while (future.wait_for(kLookAtStop) != std::future_status::ready)
    if (stop_) return fail(Errc::NotOpen);  // a replica that ends may drop what it was asked for
  Result<raft::MachineSnapshot> snapshot = fail(Errc::NotOpen);
  try {
    snapshot = future.get();
  } catch (const std::future_error&) {
  }  // dropped
  if (!snapshot) return fail(snapshot.error());
  const Held held(machine_, *std::move(snapshot));
  const Result<std::string> found = damage(*held, &proposal);
  // What was there before isn't the text's fault.
  const Result<std::string> before = found && !found->empty() ? damage(*held, nullptr)
                                                              : Result<std::string>(std::string());
  if (const Result<> cleared = clear(); !cleared)
    log::warn("store", "cannot remove the temporary files of a trial load: " + cleared.error().text());
  if (!found) return fail(found.error());
  if (!before) return fail(before.error());
  if (found->empty() || !before->empty()) return {};
  return fail(Errc::Sql, "the SQL was not loaded because it would corrupt the database: " + *found);
}

// Of the state behind the proposal, if there is one. Empty: none.
Result<std::string> LoadTrial::damage(const raft::MachineSnapshot& held, const std::string* proposal) {
  RQ_TRY(const std::string page1, machine_.read_image(held.id, 0, kPageBytesMax));
  if (page1.size() < 512) return fail(Errc::Corrupt, "the database has no first page");
  RQ_TRY(const auto vfs, HeldVfs::install("unix", machine_, held, page_bytes_of(page1)));
  RQ_CHECK(put_in_place(held));
  executor::Options options{.disk = &disk_,
                            .clock = &clock_,
                            .dir = dir_,
                            .base_vfs = vfs->name(),
                            .wal_bytes_soft = UINT64_MAX,
                            .wal_bytes_hard = UINT64_MAX,
                            .checkpoint_inline = true};
  RQ_TRY(const auto executor, executor::Executor::open(std::move(options)));
  if (proposal != nullptr) {
    {
      const std::lock_guard lock(mutex_);
      if (stop_) return fail(Errc::NotOpen);
      running_ = executor.get();
    }
    const auto listener = std::make_shared<Answer>();
    const std::string_view bytes = *proposal;
    const std::shared_ptr<raft::Waiter> waiter = listener;
    const std::int64_t now = unix_ms(clock_.wall());
    const Result<> applied = executor->apply({.index = held.index.next(),
                                              .term = held.term,
                                              .wall_ms = now,
                                              .seed = {kSeed.data(), kSeed.size()},
                                              .proposals = {&bytes, 1},
                                              .waiters = {&waiter, 1}});
    {
      const std::lock_guard lock(mutex_);
      running_ = nullptr;
    }
    if (!applied && applied.error().code == Errc::Corrupt) return applied.error().text();
    if (!applied) return fail(applied.error());
    // refused as a whole: it needn't enter the log for that
    if (!listener->error.empty()) return fail(Errc::Sql, listener->error);
  }
  const auto connection = sql::Connection::open(sql::Purpose::Image, {.path = ledger::paths_in(dir_).database,
                                                                      .vfs = vfs->name(),

                                                                      .clock = &clock_,
                                                                      .statements_cached = 0});
  if (!connection)
    return connection.error().code == Errc::Corrupt ? connection.error().text()
                                                    : Result<std::string>(fail(connection.error()));
  RQ_TRY(sql::Soundness seen, sql::check_soundness(**connection, {.cancellation = this}));
  return std::move(seen.damage);
}

// A file of the right size with nothing in it but the header that recovery looks at.
Result<> LoadTrial::put_in_place(const raft::MachineSnapshot& held) {
  RQ_CHECK(clear());
  RQ_CHECK(disk_.make_dirs(dir_));
  const std::string image = dir_ + "/image";
  {
    RQ_TRY(const std::string page1, machine_.read_image(held.id, 0, kPageBytesMax));
    RQ_TRY(const auto file, disk_.open(image, io::OpenMode::CreateNew));
    RQ_CHECK(file->write_at(held.bytes - 1, std::string_view("\0", 1)));
    RQ_CHECK(file->write_at(0, std::string_view(page1).substr(0, page_bytes_of(page1))));
  }
  // The position of change capture can follow the line.
  RQ_TRY(const ledger::Line line, ledger::decode(std::string_view(held.data).substr(0, ledger::kLineBytes)));
  return ledger::install(disk_, ledger::paths_in(dir_), image, line.position);
}

Result<> LoadTrial::clear() { return io::remove_with_files(disk_, dir_); }

}  // namespace rq::store
