#include "history/base_taker.h"

#include <algorithm>

#include "base/assert.h"
#include "base/go_text.h"
#include "executor/image_digest.h"
#include "history/base_file.h"
#include "ledger/effect.h"
#include "replica/group.h"
#include "sql/extensions.h"

namespace rq::history {
namespace {

using std::chrono::milliseconds;
using Pinned = store::Store::Pinned;

constexpr auto kVerdictTime = std::chrono::seconds(15);  // in addition to the time that a scrub takes
constexpr milliseconds kPollMin{20}, kPollMax{1000};

}  // namespace

class BaseTaker::Image final : public backup::Source {
 public:
  Image(BaseTaker& taker, const raft::MachineSnapshot& pinned)
      : taker_(taker), digest_(taker.store_.read_pinned(pinned)) {}

  Result<Piece> next() override {
    store::Store& store = taker_.store_;
    if (taker_.stopping_) return fail(Errc::Canceled);
    if (!store.is_leader()) return fail(Errc::NotLeader);
    const std::uint64_t wal = store.apply_status().wal_bytes;
    RQ_TRY(const std::uint64_t free, store.disk().free_bytes(store.data_dir()));
    if (wal > (free + wal) / 4)
      return fail(Errc::NoSpace, "SQLite's WAL has grown to " + friendly_size(wal) +
                                     ", a quarter of the free disk space, during the upload");
    RQ_TRY(std::string bytes, digest_.next(backup::kPieceBytes));
    taker_.options_.progress(digest_.done(), digest_.total());
    return Piece{std::move(bytes), digest_.done() == digest_.total()};
  }
  void cancel() override {}
  std::uint64_t digest() const { return digest_.value(); }

 private:
  BaseTaker& taker_;
  executor::ImageDigest digest_;
};

Result<Base> BaseTaker::take(const Timeline& timeline) {
  RQ_TRY(Pinned pinned, await<Pinned>(stopping_, [this](const auto& done) { store_.pin_at_scrub(done); }));
  const SteadyTime pinned_at = clock_.now();
  RQ_TRY(Base base, describe(timeline, *pinned));
  {
    Image image(*this, *pinned);
    RQ_CHECK(upload_image(storage_, base, image));
    base.digest = image.digest();
  }
  pinned.reset();
  const Result<bool> agreed = await_majority(base, pinned_at);
  if (!agreed) {
    (void)storage_.remove(base.name.image_file());  // otherwise retention does
    return fail(agreed.error());
  }
  base.agreed = *agreed;
  return base;
}

Result<Base> BaseTaker::describe(const Timeline& timeline, const raft::MachineSnapshot& pinned) {
  RQ_ASSERT(pinned.index > timeline.tail.end.index);
  RQ_TRY(const ledger::Line line, ledger::decode(std::string_view(pinned.data).substr(0, ledger::kLineBytes)));
  RQ_TRY(const std::vector<raft::Entry> entries, log_.read(pinned.index, pinned.index, 0));
  RQ_TRY(const replica::GroupView group, replica::read_group(*entries.front().payload));
  RQ_TRY(const sql::Extensions extensions, sql::find_extensions(line.position.registers.extensions));
  Base base{.name = {timeline.id, {pinned.index, group.wall_ms}, timeline.tail.number + 1, rng_.next()},
            .position = line.position,
            .seed = std::string(group.seed),
            .bytes = pinned.bytes,
            .release = options_.release,
            .keep = options_.keep};
  for (const sql::ExtensionFile& file : extensions->files)
    base.extensions += (base.extensions.empty() ? "" : ", ") + file.name;
  return base;
}

// False: there is no verdict.
Result<bool> BaseTaker::await_majority(const Base& base, SteadyTime pinned_at) {
  if (base.position.chain == ledger::kUnknownChain) return false;
  RQ_TRY(const std::optional<AgreedScrub> agreed,
         await_verdict(store_, clock_, {base.name.mark.index, base.bytes, pinned_at}, options_.agreed_scrub,
                       options_.pause));
  if (!agreed || agreed->engine != base.position.engine) return false;
  if (agreed->digest == base.digest) return true;
  return fail(Errc::Corrupt, "this node's database differs from that of the majority");
}

Result<std::optional<AgreedScrub>> await_verdict(const store::Store& store, const Clock& clock, const Scrub& scrub,
                                                 const std::function<AgreedScrub()>& agreed_scrub,
                                                 const std::function<bool(std::chrono::nanoseconds)>& pause) {
  const SteadyTime deadline = scrub.began + kVerdictTime +
                              std::chrono::seconds(4 * scrub.bytes / store::Integrity::kScrubBytesPerSecond);
  for (milliseconds poll = kPollMin;; poll = std::min(kPollMax, poll * 3 / 2)) {
    const AgreedScrub agreed = agreed_scrub();
    if (agreed.index == scrub.index) return agreed;
    if (!store.is_leader()) return fail(Errc::NotLeader);
    if (agreed.index > scrub.index || clock.now() >= deadline) return std::nullopt;
    if (!pause(poll)) return fail(Errc::Canceled);
  }
}

}  // namespace rq::history
