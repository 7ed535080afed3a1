#include "history/replay.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/go_text.h"
#include "executor/image_digest.h"
#include "history/base_file.h"
#include "history/proposals.h"
#include "history/rules.h"
#include "ledger/effect.h"
#include "ledger/recovery.h"
#include "replica/hold_entry.h"

namespace rq::history {
namespace {

constexpr std::size_t kChunkBytes = 1U << 20;

class Collector final : public executor::SqlWaiter {
 public:
  explicit Collector(command::Outcome& outcome) : outcome_(outcome) {}
  void applied(command::Outcome&& outcome) override { outcome_ = std::move(outcome); }
  void failed(const Error& error) override { outcome_.error = error.text(); }

 private:
  command::Outcome& outcome_;
};

// Gives an entry the stops that its release gave it on the cluster.
class Stops final : public raft::Supervisor {
 public:
  Stops(raft::Stops stops, const std::atomic<bool>& canceled) : stops_(std::move(stops)), canceled_(canceled) {}
  std::optional<raft::Stops> begin(raft::Run& /*run*/, raft::Run::Kind /*kind*/, Index /*index*/,
                                   Term /*term*/) override {
    return stops_;
  }
  bool abandoned() override { return canceled_.load(std::memory_order_relaxed); }
  Verdict finish() override { return Verdict::Commit; }
  void wait() override {}
  void end() override {}

 private:
  const raft::Stops stops_;
  const std::atomic<bool>& canceled_;
};

}  // namespace

std::string describe(const Progress& progress) {
  const bool entries = progress.phase == "replay";
  const bool segments = progress.phase == "search";
  const auto amount = [&](std::uint64_t value) {
    return entries || segments ? std::to_string(value) : friendly_size(value);
  };
  std::string what = entries                     ? "replaying entries"
                     : segments                  ? "reading the log's segments"
                     : progress.phase == "base"  ? "downloading the base"
                     : progress.phase == "hash"  ? "hashing the database"
                     : progress.phase == "write" ? "writing the database"
                                                 : "loading the database";
  if (progress.done == 0) return what;
  return what + ": " + amount(progress.done) + (progress.total == 0 ? "" : " of " + amount(progress.total));
}

Replay::Replay(const ReplayContext& context, const Timeline& timeline, Base base)
    : context_(context), timeline_(timeline), base_(std::move(base)), dir_(context.dir + "/replay"),
      image_(context.dir + "/base.sqlite"), cursor_(context.reader, timeline, base_.name.segment),
      mark_(base_.name.mark), goal_(mark_.index) {
  listener_.registers = base_.position.registers;
}

Replay::~Replay() = default;

Result<std::unique_ptr<Replay>> Replay::from(const ReplayContext& context, const Timeline& timeline,
                                             const BaseName& base) {
  RQ_TRY(Base manifest, context.reader.base(base));
  std::unique_ptr<Replay> replay(new Replay(context, timeline, std::move(manifest)));
  RQ_CHECK(replay->download());
  return replay;
}

Result<std::unique_ptr<Replay>> Replay::at(const ReplayContext& context, const Timeline& timeline, Index index) {
  const std::vector<BaseName> bases = bases_for(timeline, index);
  for (const BaseName& base : bases) {
    Result<std::unique_ptr<Replay>> replay = from(context, timeline, base);
    if (replay) RQ_CHECK((*replay)->run_to(index));
    if (replay || !is_unreadable(replay.error()) || &base == &bases.back()) return replay;
    context.warn(replay.error().text() + "; using the base before it");
  }
  return fail(not_restorable(timeline, Point::at(index)));
}

Result<> Replay::download() {
  io::Disk& disk = context_.disk;
  RQ_CHECK(disk.make_dirs(dir_));
  RQ_CHECK(executor::Executor::wipe(disk, dir_));  // an earlier replay may have used the directory
  RQ_CHECK(io::remove_if_present(disk, image_));
  RQ_TRY(const std::uint64_t free, disk.free_bytes(dir_));
  if (free < base_.bytes)
    return fail(Errc::NoSpace, "not enough disk space in " + context_.dir + ": " + friendly_size(base_.bytes) +
                                   " required, " + friendly_size(free) + " available");
  RQ_TRY(const std::unique_ptr<io::File> file, disk.open(image_, io::OpenMode::CreateNew));
  std::uint64_t written = 0;
  RQ_CHECK(download_image(context_.reader.storage(), base_, [&](std::string_view chunk) -> Result<> {
    if (context_.canceled) return fail(Errc::Canceled);
    RQ_CHECK(file->write_at(written, chunk));
    written += chunk.size();
    context_.progress({"base", written, base_.bytes});
    return {};
  }));
  return file->sync();
}

Result<> Replay::open_executor() {
  if (executor_) return {};
  RQ_CHECK(ledger::install(context_.disk, ledger::paths_in(dir_), image_, base_.position));
  Result<std::unique_ptr<executor::Executor>> opened = executor::Executor::open(
      {.disk = &context_.disk,
       .clock = &context_.clock,
       .dir = dir_,
       .cache_kib = 32 << 10,
       .journal_bytes = 16U << 20,
       .wal_bytes_soft = 32U << 20,
       .wal_bytes_hard = 48U << 20,
       .listener = &listener_,
       .row_observer = context_.row_observer});
  if (!opened && opened.error().code == Errc::Unsupported && !base_.extensions.empty())
    return fail(Errc::Unsupported, opened.error().text() + "; the cluster used these extensions: " + base_.extensions +
                                       "; pass the same -extensions-path and -extensions-trust as it had");
  RQ_TRY(executor_, std::move(opened));
  return {};
}

Result<std::string> Replay::database() {
  RQ_CHECK(open_executor());
  return ledger::paths_in(dir_).database;
}

Result<const Cursor::Entry*> Replay::next_entry() {
  if (peeked_ != nullptr) return std::exchange(peeked_, nullptr);
  for (;;) {
    RQ_TRY(const Cursor::Entry* const entry, cursor_.next());
    if (entry == nullptr) return nullptr;
    if (entry->mark.index == mark_.index.next()) return entry;
    if (entry->mark.index > mark_.index || (entry->mark.index == mark_.index && entry->group.seed != base_.seed))
      return fail(Errc::Corrupt, base_.name.manifest_file() + " does not belong to the log of its timeline");
  }
}

Result<const Cursor::Entry*> Replay::peek() {
  RQ_TRY(peeked_, next_entry());
  if (peeked_ == nullptr || peeked_->barrier() != nullptr)
    return fail(not_restorable(timeline_, Point::at(std::max(goal_, mark_.index.next()))));
  return peeked_;
}

Result<const Cursor::Entry*> Replay::step(std::vector<command::Outcome>* results) {
  RQ_TRY(const Cursor::Entry* const entry, peek());
  peeked_ = nullptr;
  RQ_CHECK(apply(*entry, results));
  return entry;
}

Result<> Replay::run_to(Index index) {
  RQ_ASSERT(index >= mark_.index);
  goal_ = index;
  const Index start = mark_.index;
  while (mark_.index < index) {
    RQ_CHECK(step());
    context_.progress({"replay", mark_.index.value - start.value, index.value - start.value});
  }
  return {};
}

Result<std::unique_ptr<Replay>> Replay::fork(const ReplayContext& context) {
  RQ_CHECK(open_executor());
  RQ_TRY(const raft::MachineSnapshot pinned, executor_->snapshot());
  executor_->release(pinned.id);
  RQ_TRY(const ledger::Line line, ledger::decode(std::string_view(pinned.data).substr(0, ledger::kLineBytes)));
  Base base = base_;
  base.position = line.position;
  base.name.mark = mark_;
  std::unique_ptr<Replay> other(new Replay(context, timeline_, std::move(base)));
  RQ_CHECK(context.disk.make_dirs(other->dir_));
  RQ_CHECK(copy(other->image_));
  return other;
}

// Reads take the places of the other proposals, because random numbers and stops depend on a proposal's position.
Result<> Replay::apply_part(Cursor::Entry entry, std::size_t first, std::size_t end) {
  std::vector<std::string_view>& proposals = entry.group.proposals;
  RQ_ASSERT(first <= end && end <= proposals.size());
  const std::string placeholder = placeholder_proposal();
  for (std::size_t i = 0; i < proposals.size(); ++i)
    if (i < first || i >= end) proposals[i] = placeholder;
  entry.mark.index = mark_.index.next();
  return execute(entry, nullptr);
}

Result<> Replay::discard() {
  executor_.reset();
  return executor::Executor::wipe(context_.disk, dir_);
}

Result<> Replay::apply(const Cursor::Entry& entry, std::vector<command::Outcome>* results) {
  RQ_CHECK(open_executor());
  RQ_CHECK(note_doubt(entry));
  RQ_CHECK(execute(entry, results));
  return compare_chain(entry);
}

Result<> Replay::execute(const Cursor::Entry& entry, std::vector<command::Outcome>* results) {
  if (context_.canceled) return fail(Errc::Canceled);
  RQ_CHECK(open_executor());
  const replica::GroupView& group = entry.group;
  raft::Stops listed;
  for (const pb::Hold::Stop& stop : entry.stored->stops()) {
    RQ_TRY(listed.emplace_back(), replica::decode_stop(stop));
  }
  Stops stops(std::move(listed), context_.canceled);
  std::vector<std::shared_ptr<raft::Waiter>> waiters;
  if (results != nullptr) {
    *results = std::vector<command::Outcome>(group.proposals.size());
    for (command::Outcome& outcome : *results) waiters.push_back(std::make_shared<Collector>(outcome));
  }
  if (entry.stored->skipped()) executor_->allow_skip(entry.mark.index);
  const Term term{entry.stored->term()};
  const Result<> applied = group.seed.empty() ? executor_->skip(entry.mark.index, term)
                                              : executor_->apply({.index = entry.mark.index,
                                                                  .term = term,
                                                                  .wall_ms = group.wall_ms,
                                                                  .seed = group.seed,
                                                                  .proposals = group.proposals,
                                                                  .waiters = waiters,
                                                                  .supervisor = &stops});
  if (!applied)
    return fail(applied.error().code,
                "cannot replay entry " + std::to_string(entry.mark.index.value) + ": " + applied.error().text());
  mark_ = entry.mark;
  return {};
}

Result<> Replay::note_doubt(const Cursor::Entry& entry) {
  if (!doubt_.empty()) return {};
  if (unchecked_ && control_proposal(entry.group).proof().begin_chain()) {
    doubt_ = "the cluster restarted its checksums at index " + std::to_string(entry.mark.index.value);
  } else if (!unchecked_ && std::ranges::any_of(entry.group.proposals, is_write)) {
    unchecked_ = true;
    const executor::Status status = executor_->status();
    if (status.chain != ledger::kUnknownChain) return {};
    doubt_ = status.engine != base_.position.engine
                 ? "it was written by " + base_.release +
                       ", and this rqlited has another SQLite, which may give other results"
                 : "the cluster was upgrading SQLite and had no checksums (the entry was archived by " +
                       entry.segment->release() + ")";
  }
  return refuse_if_unproven(doubt_);
}

Result<> Replay::compare_chain(const Cursor::Entry& entry) {
  const std::uint64_t archived = entry.stored->chain();
  if (archived == ledger::kUnknownChain || !doubt_.empty()) return {};
  const executor::Status status = executor_->status();
  if (status.chain == ledger::kUnknownChain || status.engine != entry.segment->engine()) return {};
  if (status.chain != archived)
    return fail(Errc::Corrupt, "the replay of entry " + std::to_string(entry.mark.index.value) +
                                   " wrote other pages than the cluster did; the states from there to the next base "
                                   "are not restorable");
  unchecked_ = false;
  return {};
}

Result<> Replay::refuse_if_unproven(const std::string& why) const {
  if (why.empty() || context_.allow_unproven) return {};
  std::string text = "the state cannot be proven: " + why + ". Accept it with -unproven (-history-unproven for a new " +
                     "cluster, `unproven` in place), or choose a base, which is always exact: " +
                     describe(base_.name.mark);
  const auto later = std::ranges::find_if(timeline_.bases, [this](const BaseName& base) {
    return base.mark.index > std::max(goal_, base_.name.mark.index);
  });
  if (later != timeline_.bases.end()) text += " or " + describe(later->mark);
  return fail(Errc::Unproven, text);
}

// The archive lacks the chains that the leader no longer had, after an outage or a restart. A later one covers them.
Result<std::string> Replay::prove() {
  while (unchecked_ && doubt_.empty()) {
    const Result<const Cursor::Entry*> entry = next_entry();
    if (!entry && !is_unreadable(entry.error())) return fail(entry.error());
    if (entry && *entry != nullptr && (*entry)->barrier() == nullptr) {
      RQ_CHECK(apply(**entry, nullptr));
      context_.progress({"replay", mark_.index.value - base_.name.mark.index.value, 0});
    } else {
      doubt_ = entry ? "the archive has no checksum for it from this version of SQLite" : entry.error().text();
    }
  }
  RQ_CHECK(refuse_if_unproven(doubt_));
  // Once retention has freed the names of the segments, a suspended copy of the cluster may use them for other entries.
  RQ_TRY(const std::optional<archive::StoredFile> manifest, context_.reader.storage().find(base_.name.manifest_file()));
  if (!manifest) return fail(Errc::NotFound, "the base at " + describe(base_.name.mark) + " expired during the replay");
  return doubt_;
}

// Returns the digest of the present state.
Result<std::uint64_t> Replay::read_pages(const std::function<Result<>(std::uint64_t, std::string_view)>& sink) {
  RQ_CHECK(open_executor());
  RQ_TRY(const raft::MachineSnapshot pinned, executor_->snapshot());
  executor::ImageDigest digest(*executor_, pinned);
  while (digest.done() < digest.total()) {
    if (context_.canceled) return fail(Errc::Canceled);
    const std::uint64_t offset = digest.done();
    RQ_TRY(const std::string chunk, digest.next(kChunkBytes));
    RQ_CHECK(sink(offset, chunk));
  }
  executor_->release(pinned.id);
  return digest.value();
}

Result<std::uint64_t> Replay::digest() {
  return read_pages([this](std::uint64_t offset, std::string_view /*chunk*/) {
    context_.progress({"hash", offset, 0});
    return Result<>();
  });
}

Result<std::string> Replay::save(const std::string& path) {
  if (!executor_) {
    RQ_CHECK(context_.disk.rename(image_, path));
    return std::string();
  }
  context_.progress({"write", 0, 0});
  const ledger::Paths paths = ledger::paths_in(dir_);
  RQ_CHECK(executor_->settle());
  RQ_TRY(const std::unique_ptr<io::File> wal, context_.disk.open(paths.wal, io::OpenMode::ReadOnly));
  RQ_TRY(const std::uint64_t wal_bytes, wal->size());
  // The database file itself will do unless a large WAL is left, or the proof has yet to apply entries to it.
  if (wal_bytes == 0 && (!unchecked_ || !doubt_.empty())) {
    RQ_TRY(std::string doubt, prove());
    executor_.reset();
    RQ_CHECK(context_.disk.rename(paths.database, path));
    return doubt;
  }
  RQ_CHECK(copy(path));
  return prove();
}

Result<> Replay::copy(const std::string& path) {
  RQ_TRY(const std::unique_ptr<io::File> file, context_.disk.open(path, io::OpenMode::CreateNew));
  RQ_CHECK(read_pages([&](std::uint64_t offset, std::string_view chunk) {
    context_.progress({"write", offset, 0});
    return file->write_at(offset, chunk);
  }));
  return file->sync();
}

}  // namespace rq::history
