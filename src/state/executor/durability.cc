// Syncs, checkpoints, and whole states that go out and come in (sql_executor.h).

#include "base/log.h"
#include "executor/image_digest.h"
#include "executor/settings.h"
#include "executor/sql_executor.h"
#include "executor/staged_image.h"
#include "ledger/effect.h"
#include "sql/image_reader.h"

namespace rq::executor {
namespace {

constexpr std::uint64_t kSettleBytesMax = 64u << 20;  // what a stop may still have to write
constexpr std::uint64_t kRestBytesMax = 1u << 20;     // of the WAL: moved by the apply thread itself
constexpr std::chrono::milliseconds kNoGap{0}, kStuckGapMin{200}, kStuckGapMax{5000};  // between passes in vain

// how long readers are waited for, so that the WAL can begin anew
constexpr auto kDrainMax = std::chrono::milliseconds(20);
constexpr auto kDrainPause = std::chrono::seconds(1);  // behind a try in vain

std::string encode_position(const Position& position) {
  const auto line = ledger::encode({ledger::Line::Kind::Epoch, {}, {}, position});
  return {line.data(), line.size()};
}

// What else a member that gets the state can't know from its log: up to where changes were delivered. Not there while
// that is nowhere: members of older versions take the position alone.
std::string encode_delivered(const journal::Held& held) {
  if (!held.delivered) return {};
  const auto bytes = journal::encode(journal::Delivered{held.delivered, held.delivered_history, held.split});
  return {bytes.data(), bytes.size()};
}

journal::Delivered decode_delivered(const raft::MachineSnapshot& snapshot) {
  if (snapshot.data.size() <= ledger::kLineBytes) return {};
  return journal::decode_delivered(std::string_view(snapshot.data).substr(ledger::kLineBytes));
}

Result<Position> decode_position(const raft::MachineSnapshot& snapshot) {
  RQ_TRY(const ledger::Line line, ledger::decode(std::string_view(snapshot.data).substr(0, ledger::kLineBytes)));
  RQ_CHECK(require_known_rules(line.position));
  if (line.position.index != snapshot.index) return fail(Errc::Corrupt, "snapshot of another index");
  return line.position;
}

}  // namespace

Result<> SqlExecutor::settle() {
  RQ_CHECK(sync());
  if (shim_->wal_bytes() == 0 || shim_->wal_bytes() > kSettleBytesMax) return {};
  RQ_CHECK(checkpointer_->empty_wal());
  return {};
}

Result<> SqlExecutor::shrink() {
  const SteadyTime now = options_.clock->now();
  if (!can_shrink() || !writer_ || checkpointer_->busy() || now < next_pass_) return {};
  can_shrink_ = false;  // an error is not retried: the next ordinary checkpoint has nearly the same effect
  claim_for_checkpoint();
  if (Result<> moved = checkpoint(); !moved) {
    next_pass_ = now + kStuckGapMax;
    return moved;
  }
  const auto wal_bytes = static_cast<std::int64_t>(shim_->wal_bytes());
  RQ_TRY(const bool emptied, checkpointer_->empty_wal());
  if (emptied && options_.space != nullptr) options_.space->freed(wal_bytes);
  can_shrink_ = !emptied;
  return {};
}

Result<> SqlExecutor::erase_through(Index index, journal::Undelivered undelivered) {
  RQ_CHECK(journal_.erase_through(index, undelivered));
  if (wal_erased_through_ >= index) return {};
  claim_for_checkpoint();
  RQ_CHECK(checkpoint());  // waits for the background pass that each snapshot begins, which shrink() would not
  can_shrink_ = true;
  RQ_CHECK(shrink());
  if (can_shrink_) return fail(Errc::Busy, "a query, transaction or backup still uses SQLite's WAL");
  wal_erased_through_ = index;
  return {};
}

Result<> SqlExecutor::sync() {
  if (!writer_) return fail(Errc::NotOpen);
  RQ_CHECK(ledger_->flush());
  return shim_->sync_wal();
}

Result<> SqlExecutor::checkpoint() {
  // By itself a pass that a reader keeps from moving anything would sync nothing.
  RQ_CHECK(sync());
  // Readers that began before the newest commit keep its frames in the WAL, and the WAL from beginning anew. Most are
  // done within microseconds; one that isn't is left alone for a while.
  const bool drains = options_.readers != nullptr && options_.clock->now() >= drain_again_;
  if (drains && !options_.readers->drain(kDrainMax)) drain_again_ = options_.clock->now() + kDrainPause;
  const Result<Checkpointer::Progress> progress = checkpointer_->pass();
  if (drains) options_.readers->admit();
  if (!progress) return fail(progress.error());
  note_pass(*progress, options_.clock->now());
  ++checkpoints_;
  return {};
}

// The WAL is large: let its bulk be moved in the background; move what came meanwhile at once, so that it can begin
// anew.
void SqlExecutor::checkpoint_if_due() {
  const SteadyTime now = options_.clock->now();
  const bool too_large = shim_->wal_bytes() >= options_.wal_bytes_hard;
  // In this order: if a pass ended in between, its result would be taken for that of the next one.
  const bool busy = checkpointer_->busy();
  if (auto result = checkpointer_->take_result(); result) {
    ++checkpoints_;
    if (!*result) {
      log::warn("executor", "checkpoint failed: " + result->error().text());
      next_pass_ = now + kStuckGapMax;
      return;
    }
    note_pass(**result, now);
    if (now < next_pass_) return;
    const std::uint64_t rest = shim_->wal_bytes() - std::min(shim_->wal_bytes(), wal_bytes_at_pass_);
    if (rest > kRestBytesMax && !too_large) return begin_checkpoint();
  } else if (now < next_pass_ || (busy && !too_large)) {
    return;
  } else if (!busy && !options_.checkpoint_inline) {
    return begin_checkpoint();
  }
  if (auto moved = checkpoint(); !moved) log::warn("executor", "checkpoint failed: " + moved.error().text());
}

// A reader in the past keeps frames from being moved, and the WAL from beginning anew: it is not run against all the
// time.
void SqlExecutor::note_pass(const Checkpointer::Progress& progress, SteadyTime now) {
  const bool whole = progress.moved == progress.frames;
  const bool stuck = !whole && progress.moved <= moved_before_;
  moved_before_ = whole ? 0 : progress.moved;
  pass_gap_ = stuck ? std::min(std::max(2 * pass_gap_, kStuckGapMin), kStuckGapMax) : kNoGap;
  next_pass_ = now + pass_gap_;
}

Result<> SqlExecutor::make_durable() {
  const std::lock_guard in_use(sync_mutex_);
  if (!writer_) return fail(Errc::NotOpen);
  return shim_->sync_wal_beside();
}

void SqlExecutor::begin_checkpoint() {
  if (!writer_ || checkpointer_->busy() || options_.checkpoint_inline) return;
  wal_bytes_at_pass_ = shim_->wal_bytes();
  checkpointer_->begin_pass();
}

Index SqlExecutor::durable_index() const {
  const std::lock_guard lock(attached_mutex_);
  return ledger_ ? ledger_->durable_index() : Index{};
}

// --- snapshots

Result<raft::MachineSnapshot> SqlExecutor::snapshot() {
  if (!writer_) RQ_CHECK(attach_again());
  if (stopped()) return fail(Errc::Io, "a sync of the database failed, so reads could return stale data");
  RQ_TRY(auto reader, sql::ImageReader::open(paths_.database, options_.base_vfs, options_.clock));
  raft::MachineSnapshot snapshot{.index = position_.index,
                                 .term = position_.term,
                                 .bytes = reader->bytes(),
                                 .data = encode_position(position_) + encode_delivered(journal_.held())};
  snapshot.id = images_.hold(std::move(reader), options_.clock->now());
  return snapshot;
}

Result<> SqlExecutor::restore(const raft::MachineSnapshot& snapshot, const std::string& image) {
  if (options_.forwarded != nullptr) options_.forwarded->note_gap();
  if (options_.relayed != nullptr) options_.relayed->note_gap(snapshot.index);
  Position position{snapshot.index, snapshot.term, ledger::kFirstChain, {}, engine_};
  if (!snapshot.data.empty()) {
    RQ_TRY(position, decode_position(snapshot));
    position.term = snapshot.term;
  }
  if (image.empty()) {  // an empty database is the same to all engines
    if (snapshot.index != Index{1}) return fail(Errc::BadRequest, "a snapshot with data needs its image");
    position.chain = ledger::kFirstChain;
    position.engine = engine_;
    position.gap = {};
  }
  // What led to the state isn't here; what the journal has may be of a database that was found to be wrong.
  if (Result<> ended = journal_.end(); !ended) {
    // The old database remains, and recovery restarts its journal. If that fails too, the next entry repeats it.
    (void)alone([this] { return detach(), attach(applied_index()); });
    return ended;
  }
  journal_.inherit_delivered(decode_delivered(snapshot));
  if (!image.empty()) {
    RQ_CHECK(exchange(image, position));
  } else {
    RQ_CHECK(alone([&]() -> Result<> {
      detach();
      RQ_CHECK(ledger::reset(*options_.disk, paths_, position, &journal_));
      return attach(position.index);
    }));
  }
  journal_.inherit_delivered({});
  attempt_->passed(Index{UINT64_MAX});  // with another state they may well be survived
  learn_poison();
  ++commits_;
  return {};
}

// The database file gives way to another. When this fails the old one is attached again, or the exchange is finished by
// the next attach(): mostly the one in here, and then it has not failed.
Result<> SqlExecutor::exchange(const std::string& image, const Position& position) {
  const Index before = position_.index;
  Result<> installed;
  const Result<> attached = alone([&] {
    detach();
    installed = ledger::install(*options_.disk, paths_, image, position);
    return attach(installed ? position.index : applied_index());
  });
  if (attached && position_.index == position.index && position.index > before) return {};
  RQ_CHECK(installed);
  return attached;
}

// Replaces the database by an image that was spread before. The settings stay, the counters of the connection don't.
Result<> SqlExecutor::run_load(Position& next, std::int64_t wall_ms) {
  const pb::LoadImage& load = proposals_[0]->load_image();
  const std::string path = staged_load_path(options_.dir, load.name());
  RQ_TRY(const bool there, options_.disk->exists(path));
  if (!there)
    return fail(Errc::NotFound,
                "the database file loaded by entry " + std::to_string(next.index.value) + " is not on this node");
  const Result<std::string> digest = digest_of(*options_.disk, path, load.size());
  if (!digest) return fail(digest.error());
  if (*digest != load.digest())
    return fail(Errc::NotFound, path + " is not the file that entry " + std::to_string(next.index.value) + " loads");
  next.registers.last_insert_rowid = next.registers.changes = next.registers.total_changes = 0;
  if (apply_rules(next.registers) >= kCountedLoads) count_load(next.registers);
  next.chain = ledger::chain_of_replacement(next, load.digest());
  if (journal_.on()) {
    journal_.open_record(next.index, wall_ms);
    journal_.note_reset("the database was replaced");
    RQ_CHECK(write_record());
    if (auto synced = journal_.sync(); !synced) {
      stopped_ = true;
      return synced;
    }
  }
  RQ_CHECK(exchange(path, next));
  ++commits_;
  for (command::Outcome& outcome : outcomes_) outcome = {};
  return {};
}

}  // namespace rq::executor
