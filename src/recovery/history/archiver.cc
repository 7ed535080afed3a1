#include "history/archiver.h"

#include <algorithm>
#include <future>

#include "archive/locations.h"
#include "base/backoff.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_scope.h"
#include "history/base_file.h"
#include "history/maintenance.h"
#include "history/rules.h"

namespace rq::history {
namespace {

using std::chrono::milliseconds;
using std::chrono::nanoseconds;

constexpr nanoseconds kLook = milliseconds(50);         // how often a node checks whether it has become the leader
constexpr nanoseconds kLookRarely = milliseconds(250);  // the same for the databases besides `main`, which may be many
constexpr nanoseconds kRetryMin = milliseconds(100), kRetryMax = std::chrono::seconds(2);
// Each attempt at a base makes every node hash its database.
constexpr nanoseconds kBaseRetryMin = std::chrono::seconds(1), kBaseRetryMax = std::chrono::minutes(10);
constexpr nanoseconds kTidyEvery = std::chrono::hours(1);
constexpr nanoseconds kOthersEvery = std::chrono::minutes(1), kFilesEvery = std::chrono::minutes(10);
constexpr nanoseconds kTidyRetryMin = std::chrono::seconds(1), kTidyRetryMax = std::chrono::minutes(1);
constexpr nanoseconds kPackedStay = std::chrono::hours(1);
constexpr std::uint64_t kLogGrowthMax = 32U << 20;
constexpr nanoseconds kGapReportedFor = std::chrono::hours(24);  // nobody can repair it
constexpr auto kLastWrites = std::chrono::seconds(4);
constexpr std::uint64_t kLastAttempts = 3;  // of a node that stops, or whose successor can continue

Mark restorable_end(const Timeline& timeline) {
  const std::vector<Range> all = ranges(timeline);
  return all.empty() ? Mark() : all.back().to;
}

}  // namespace

bool is_interruption(const Error& error) {
  return error.code == Errc::NotLeader || error.code == Errc::LeaderNotFound || error.code == Errc::LeadershipLost ||
         error.code == Errc::TransferInProgress || error.code == Errc::Canceled || error.code == Errc::NotOpen;
}

// What the thread `history-base` remembers.
struct Archiver::Upkeep {
  std::optional<Base> newest;
  nanoseconds applied_at_base{0}, upload_time{0};
  Backoff base_retry{kBaseRetryMin, kBaseRetryMax}, tidy_retry{kTidyRetryMin, kTidyRetryMax};
  SteadyTime base_at, tidy_at;
  WallTime store_now;
  TimelineId packed;
  std::uint64_t pack_from = 0, packed_runs = 0;
  bool told_of_refusal = false;
};

Archiver::Archiver(Options options, store::Store& store, const Clock& clock)
    : options_(std::move(options)), store_(store), clock_(clock), log_(store, stopping_) {}

std::unique_ptr<Archiver> Archiver::start(Options options, store::Store& store, const Clock& clock) {
  std::unique_ptr<Archiver> self(new Archiver(std::move(options), store, clock));
  const archive::HistoryConfig& config = self->options_.config;
  self->log_storage_ = archive::open_database_storage(
      config, config.database, config.database.empty() ? archive::Use::Write : archive::Use::Read);
  self->base_storage_ = archive::open_database_storage(config, config.database);
  self->writer_loop_.wake();
  return self;
}

void Archiver::flush() {
  if (!has_content()) return;
  const Index index = log_.final_index();
  std::unique_lock lock(mutex_);
  // An upload that hangs has used up some of the time already, so the databases of a node do not each wait anew.
  if (!flush_until_) {
    flush_until_ = step_began_.value_or(clock_.now()) + kLastWrites;
    failures_ = 0;
  }
  step_wanted_ = true;
  changed_.notify_all();
  while (finished_ < index && failures_ < kLastAttempts && clock_.now() < *flush_until_) changed_.wait_for(lock, kLook);
}

// The response to a write precedes the update of the indexes.
void Archiver::await_last_entry() {
  const auto applied = std::make_shared<std::promise<void>>();
  const std::future<void> ended = applied->get_future();
  store_.on_apply_thread([applied] { applied->set_value(); }, [applied](const Error&) { applied->set_value(); });
  (void)ended.wait_for(kLastWrites);
}

void Archiver::stop() {
  if (writer_loop_.stopping()) return;
  log_.refuse_markers();
  if (log_.final_index()) await_last_entry();
  flush();
  const Index index = has_content() ? log_.final_index() : Index();
  if (const std::lock_guard lock(mutex_); finished_ < index)
    log::warn("history", "stopping although the last writes are not in the archive; only a later leader can add them");
  writer_loop_.request_stop();
  base_loop_.request_stop();
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  log_storage_->cancel();
  base_storage_->cancel();
  writer_loop_.stop();
  base_loop_.stop();
}

bool Archiver::pause(nanoseconds time) {
  std::unique_lock lock(mutex_);
  return !changed_.wait_for(lock, time, [this] { return stopping_.load(); });
}

// Logs the first failure and the recovery.
void Archiver::report(std::string& slot, const std::string& what, const Result<>& result) {
  if (!result && is_interruption(result.error())) return;
  const std::string text = result ? "" : "cannot " + what + ": " + result.error().text();
  std::unique_lock lock(mutex_);
  const std::string before = std::exchange(slot, text);
  lock.unlock();
  if (before.empty() && !text.empty()) log::warn("history", text + "; retrying");
  if (!before.empty() && text.empty()) log::info("history", "able to " + what + " again");
}

// ---- for other threads

Archiver::Status Archiver::status() const {
  const Index applied = store_.applied();
  const std::int64_t now = unix_ms(clock_.wall());
  const bool leader = store_.is_leader();
  const std::lock_guard lock(mutex_);
  if (!leader || !leading_) return {.leader = leader};
  Status status{.leader = true, .timeline = timeline_, .base_upload = base_upload_};
  if (!reached(Goal::Restorable, applied))
    status.unrestorable = milliseconds(std::max<std::int64_t>(now - restorable_until_ms_, 0));
  status.error = !log_error_.empty() ? log_error_ : !base_error_.empty() ? base_error_ : tidy_error_;
  status.missing_files = missing_.missing;
  if (!missing_.first_missing.empty()) status.damage = missing_.first_missing.front() + " is missing";
  if (!timeline_) return status;
  status.needs_timeline_id = contested_;
  status.contested_by_own = contested_by_own_;
  status.gap = last_gap(*timeline_, previous_end_);
  // After `keep`, retention itself leaves a gap before the oldest base.
  if (status.gap && milliseconds(now - status.gap->to.time_ms) > std::min(kGapReportedFor, options_.config.keep))
    status.gap.reset();
  for (const Damage& damage : unreadable_)
    if (std::ranges::find(timeline_->bases, damage.base) != timeline_->bases.end()) status.damage = damage.why;
  if (const Damage* const damage = damage_of_last_base(*timeline_); damage != nullptr && status.error.empty())
    status.error = damage->why + "; uploading a new base";
  return status;
}

bool Archiver::reached(Goal goal, Index index) const {
  if (!leading_ || !timeline_) return false;
  return index <= (goal == Goal::Archived ? timeline_->tail.end : restorable_end(*timeline_)).index;
}

Result<> Archiver::sync(Goal goal, SteadyTime deadline) {
  if (!store_.is_leader()) return fail(Errc::NotLeader);
  RQ_TRY(const Index index, await<Index>(stopping_, [&](const auto& done) { store_.read_index(done, deadline); }));
  if (!has_content()) return {};
  std::unique_lock lock(mutex_);
  step_wanted_ = true;
  const std::uint64_t check = goal == Goal::Restorable ? ++checks_wanted_ : 0;
  changed_.notify_all();
  while (!reached(goal, index) || checks_done_ < check) {
    if (stopping_) return fail(Errc::Canceled);
    if (!store_.is_leader()) return fail(Errc::NotLeader);
    if (clock_.now() >= deadline) {
      const bool lacks_base = reached(Goal::Archived, index) && !reached(goal, index);
      const std::string& error = lacks_base ? base_error_ : log_error_;
      const std::string state = lacks_base             ? "the writes are archived, but their base is not uploaded yet"
                                : reached(goal, index) ? "the files of the archive could not be checked yet"
                                                       : "the latest writes are not archived yet";
      return fail(Errc::Timeout, error.empty() ? state : std::string(state).append(": ").append(error));
    }
    changed_.wait_for(lock, kLook);
  }
  return {};
}

bool Archiver::has_archived(Index index) {
  if (!has_content()) return true;
  const std::lock_guard lock(mutex_);
  if (reached(Goal::Archived, index)) return true;
  if (!std::exchange(step_wanted_, true)) changed_.notify_all();
  return false;
}

void Archiver::note_damage(TimelineId id, Index index, const std::string& why) {
  const std::lock_guard lock(mutex_);
  if (!timeline_ || timeline_->id != id) return;
  const std::vector<BaseName> bases = bases_for(*timeline_, index);
  if (bases.empty()) return;
  log::error("history", "index " + std::to_string(index.value) + " is not restorable: " + why);
  std::erase_if(unreadable_, [this](const Damage& damage) {
    return std::ranges::find(timeline_->bases, damage.base) == timeline_->bases.end();
  });
  // Any file from the nearest base on may be the cause.
  for (const BaseName& base : bases)
    unreadable_.push_back({base, base == bases.front() ? std::nullopt : std::optional(bases.front().mark), why});
  attach_damage();
  changed_.notify_all();
}

Result<AgreedScrub> Archiver::agree_on_hash() {
  const std::unique_lock scrubbing(scrub_mutex_, std::try_to_lock);
  if (!scrubbing || store_.integrity().scrubber().busy()) return fail(Errc::Busy, "another hash is being computed");
  pb::ProofMark mark;
  mark.set_scrub(true);
  const SteadyTime began = clock_.now();
  RQ_TRY(const Index index, await<Index>(stopping_, [&](const auto& done) { store_.propose_proof(mark, done); }));
  RQ_TRY(const std::optional<AgreedScrub> agreed,
         await_verdict(store_, clock_, {index, store_.database_bytes(), began}, options_.agreed_scrub,
                       [this](nanoseconds time) { return pause(time); }));
  if (!agreed || agreed->engine != store_.apply_status().engine)
    return fail(Errc::Timeout, "the nodes have not agreed on a hash of the database");
  return *agreed;
}

// With the mutex held.
void Archiver::attach_damage() {
  if (!timeline_) return;
  timeline_->damage = missing_.damage;
  timeline_->damage.insert(timeline_->damage.end(), unreadable_.begin(), unreadable_.end());
}

// With the mutex held.
void Archiver::note_missing(Inventory found) {
  if (found.missing > missing_.missing)
    log::error("history", found.first_missing.back() + " is missing from " + options_.config.location() +
                              ", so some states are no longer restorable; missing files: " +
                              std::to_string(found.missing) + ". Do not delete files there, or let a rule expire them");
  missing_ = std::move(found);
  ++inventories_;
  attach_damage();
}

// ---- the thread `history`

void Archiver::write_segments() {
  std::optional<Writer> writer;
  Backoff retry(kRetryMin, kRetryMax);
  while (!stopping_) {
    const SteadyTime began = clock_.now();
    if (!has_work() && !has_unfinished_term()) {
      writer.reset();
      std::unique_lock lock(mutex_);
      leading_ = current_ = false;
      changed_.wait_for(lock, options_.config.database.empty() ? kLook : kLookRarely);
      continue;
    }
    if (!writer) {
      const replica::MembershipRecord record = store_.raft_view().record;
      writer.emplace(*log_storage_, log_, rng_,
                     Writer::Options{.cluster = record.earlier.empty() ? record.cluster_id : record.earlier.front(),
                                     .engine = store_.apply_status().engine,
                                     .release = options_.release});
      begin_leading();
      base_loop_.wake();
    }
    const Index final = log_.final_index();
    const Result<bool> more = write_segment(*writer);
    if (note_step(more, final))
      report(log_error_, "archive to " + options_.config.location(), more ? Result<>() : fail(more.error()));
    if (!more) {
      std::unique_lock lock(mutex_);
      changed_.wait_for(lock, retry.next(),
                        [this] { return stopping_ || (flush_until_ && failures_ < kLastAttempts); });
      continue;
    }
    retry.reset();
    if (!*more) await_next_segment(began + options_.config.interval);
  }
}

bool Archiver::has_unfinished_term() {
  const Index final = has_content() ? log_.final_index() : Index();
  const bool is_leader = store_.is_leader();  // but not ready, which may pass
  const std::lock_guard lock(mutex_);
  return finished_ < final && (!is_leader || flush_until_);
}

// `final`: as it was before the step. Returns whether the result is worth reporting.
bool Archiver::note_step(const Result<bool>& more, Index final) {
  const bool leads = log_.leads(), has_successor = !store_.is_leader() && store_.knows_leader();
  const std::lock_guard lock(mutex_);
  step_began_.reset();
  failures_ = more ? 0 : failures_ + 1;
  const bool gives_up = !more && !leads &&
                        (is_interruption(more.error()) || (has_successor && failures_ >= kLastAttempts));
  if ((more && !*more) || gives_up) finished_ = std::max(finished_, final);
  changed_.notify_all();
  // After a change of leader, both nodes write the next segment.
  return more || (leads && (more.error().code != Errc::AlreadyExists || failures_ > 1));
}

// With a long interval, many writes make a segment due early: before their chains are forgotten or the backlog is full.
void Archiver::await_next_segment(SteadyTime due) {
  const std::uint64_t index_max = store_.applied().value + store::ChainRing::kEntries / 2;
  const std::uint64_t bytes_max = store_.log_bytes() + kLogGrowthMax;
  std::unique_lock lock(mutex_);
  while (!stopping_ && !step_wanted_ && !refresh_wanted_ && clock_.now() < due && store_.is_leader() &&
         store_.applied().value < index_max && store_.log_bytes() < bytes_max && !refusal())
    changed_.wait_for(lock, std::min<nanoseconds>(due - clock_.now(), 4 * kLook));
}

// If the store is unreachable, the age of the oldest write must not begin at zero with each leader.
void Archiver::begin_leading() {
  std::int64_t oldest = unix_ms(clock_.wall());
  if (const Index archived = store_.keeper().archived()) {
    const Index first = std::max(archived.next(), log_.first()), last = store_.applied();
    const auto entries = first <= last ? log_.read(first, last, 64U << 10) : std::vector<raft::Entry>();
    for (const raft::Entry& entry : entries.value_or(std::vector<raft::Entry>())) {
      if (entry.type != raft::EntryType::Normal) continue;
      const Result<replica::GroupView> group = replica::read_group(*entry.payload);
      if (group && !group->seed.empty()) oldest = std::min(oldest, group->wall_ms);
    }
  }
  const std::lock_guard lock(mutex_);
  leading_ = true;
  timeline_.reset();
  restorable_until_ms_ = oldest;
  log_error_ = base_error_ = tidy_error_ = "";
  files_at_ = {};
  if (!flush_until_) failures_ = 0;
}

std::optional<Error> Archiver::refusal() const {
  const auto& guard = options_.config.target.guard;
  return guard ? guard->refusal() : std::nullopt;
}

Result<> Archiver::confirm_storage() {
  const auto& guard = options_.config.target.guard;
  return guard ? guard->confirm([this] { return stopping_.load(); }) : Result<>();
}

Result<bool> Archiver::write_segment(Writer& writer) {
  const std::int64_t now = unix_ms(clock_.wall());
  const Index applied = store_.applied();
  std::uint64_t check = 0;
  {
    const std::lock_guard lock(mutex_);
    step_wanted_ = false;
    step_began_ = clock_.now();
    if (checks_done_ < checks_wanted_) check = checks_wanted_;
    if (std::exchange(refresh_wanted_, false)) writer.refresh();
    if (reached(Goal::Restorable, applied)) restorable_until_ms_ = now;
  }
  const Index archived_before = writer.timeline() ? Index() : store_.keeper().archived();
  const TimelineId before = writer.timeline() ? writer.timeline()->id : TimelineId();
  Result<> confirmed = confirm_storage();
  Result<bool> more = confirmed ? step_and_check(writer, check != 0) : fail(confirmed.error());
  // A timeline also begins if the volume vanishes during the step.
  if (confirmed && writer.timeline() && writer.timeline()->id != before) confirmed = confirm_storage();
  if (!confirmed) {
    writer.refresh();
    const std::lock_guard lock(mutex_);
    if (timeline_ && refusal()) store_.keeper().set_archived(Index());  // what it has counted was not in the archive
    timeline_.reset();
    current_ = false;
    return fail(confirmed.error());
  }
  if (const std::optional<Timeline>& found = writer.timeline();
      found && !found->predecessor && archived_before && found->begin > archived_before) {
    log::warn("history", "the previous leader was archiving, but its timeline is not in " + options_.config.location() +
                             "; is the archive shared by all nodes? Otherwise each holds only a part of the history");
  }
  if (writer.timeline() && writer.contested()) options_.found_other_timelines();
  const std::lock_guard lock(mutex_);
  timeline_ = writer.timeline();
  contested_ = writer.contested();
  contested_by_own_ = writer.contested_by_own();
  previous_end_ = writer.previous_end();
  if (timeline_ && !missing_.damage.empty() && missing_.damage.front().base.timeline != timeline_->id) missing_ = {};
  attach_damage();
  if (more) checks_done_ = std::max(checks_done_, check);
  current_ = more && !refresh_wanted_ && store_.is_leader();
  changed_.notify_all();
  if (!timeline_) return more;
  // The next leader needs the last entry with a seed to recognize the timeline.
  store_.keeper().set_archived(timeline_->tail.seed_index);
  if (reached(Goal::Restorable, applied))
    restorable_until_ms_ = now;
  else if (!timeline_->bases.empty())
    restorable_until_ms_ = std::min(now, std::max(restorable_until_ms_, restorable_end(*timeline_).time_ms));
  return more;
}

// Notices what others have done to the archive: when that is requested, and otherwise now and then.
Result<bool> Archiver::step_and_check(Writer& writer, bool requested) {
  RQ_TRY(bool more, writer.step());
  if (!requested && !log_.leads()) return more;
  const nanoseconds limit = options_.config.keep / 4;
  if (requested || clock_.now() >= others_at_) {
    RQ_TRY(const bool changed, writer.look_for_others());
    if (changed) {
      RQ_TRY(more, writer.step());
    }
    others_at_ = clock_.now() + std::min(kOthersEvery, limit);
  }
  const std::optional<Timeline>& timeline = writer.timeline();
  if (!timeline || (!requested && clock_.now() < files_at_)) return more;
  RQ_TRY(Inventory found, inventory(*log_storage_, *timeline, Scope::FromLastBase));
  std::unique_lock lock(mutex_);
  const bool was_damaged = !timeline->bases.empty() &&
                           std::ranges::count(missing_.damage, timeline->bases.back(), &Damage::base) > 0;
  lock.unlock();
  if (was_damaged || !found.damage.empty()) {  // earlier bases may then need the same file, or replace it
    RQ_TRY(found, inventory(*log_storage_, *timeline));
    if (found.outdated) writer.refresh();
    more |= found.outdated;
    lock.lock();
    note_missing(std::move(found));
  }
  files_at_ = clock_.now() + std::min(kFilesEvery, limit);
  return more;
}

// ---- the thread `history-base`

void Archiver::keep_up() {
  Upkeep upkeep;
  while (const std::optional<Timeline> timeline = await_timeline()) {
    if (clock_.now() >= upkeep.base_at) {
      const Result<> taken = take_base_if_due(*timeline, upkeep);
      report(base_error_, "upload a base", taken);
      if (!taken) upkeep.base_at = clock_.now() + upkeep.base_retry.next();
      if (taken || is_interruption(taken.error())) upkeep.base_retry.reset();
    }
    const Result<> tidied = tidy_if_due(*timeline, upkeep);
    if (!tidied) {
      report(tidy_error_, "pack and expire the archive", tidied);
      upkeep.tidy_at = std::min(upkeep.tidy_at, clock_.now() + upkeep.tidy_retry.next());
    }
  }
}

// Returns after the next step of the writer, or after a second. Nothing: the node is stopping.
std::optional<Timeline> Archiver::await_timeline() {
  std::unique_lock lock(mutex_);
  base_upload_.reset();
  while (!stopping_) {
    changed_.wait_for(lock, std::chrono::seconds(1));
    if (current_ && !stopping_) return timeline_;
  }
  return std::nullopt;
}

void Archiver::refresh() {
  const std::lock_guard lock(mutex_);
  refresh_wanted_ = true;
  current_ = false;
  base_upload_.reset();
  changed_.notify_all();
}

Result<> Archiver::take_base_if_due(const Timeline& timeline, Upkeep& upkeep) {
  const auto apply_time = [this] { return nanoseconds(store_.raft_stats().apply.snapshot().sum); };
  if (!timeline.bases.empty() && (!upkeep.newest || upkeep.newest->name != timeline.bases.back())) {
    Result<Base> newest = Reader(*base_storage_).base(timeline.bases.back());
    if (!newest && !is_unreadable(newest.error())) return fail(newest.error());
    upkeep.newest = newest ? std::optional(*std::move(newest)) : std::nullopt;
    upkeep.applied_at_base = apply_time();
  }
  const auto keep = std::chrono::ceil<milliseconds>(options_.config.keep);
  const std::string why = base_due(timeline, {.newest = upkeep.newest,
                                              .engine = store_.apply_status().engine,
                                              .keep = keep,
                                              .now_ms = unix_ms(clock_.wall()),
                                              .apply_time = apply_time() - upkeep.applied_at_base,
                                              .upload_time = upkeep.upload_time});
  if (why.empty()) return {};
  const std::unique_lock scrubbing(scrub_mutex_, std::try_to_lock);
  if (!scrubbing || store_.integrity().scrubber().busy()) return {};  // the nodes would ignore a second scrub
  const SteadyTime began = clock_.now();
  const nanoseconds applied_before = apply_time();
  const auto progress = [this](std::uint64_t done, std::uint64_t total) {
    const std::lock_guard lock(mutex_);
    base_upload_ = {"base", done, total};
  };
  BaseTaker taker(*base_storage_, store_, clock_, rng_, stopping_,
                  {.release = options_.release,
                   .keep = keep,
                   .agreed_scrub = options_.agreed_scrub,
                   .progress = progress,
                   .pause = [this](nanoseconds time) { return pause(time); }});
  RQ_TRY(const Base base, taker.take(timeline));
  RQ_CHECK(sync(Goal::Archived, clock_.now() + kBaseRetryMax));
  if (const Status now = status(); !now.timeline || now.timeline->id != timeline.id) return fail(Errc::Canceled);
  const Result<> published = publish(*base_storage_, base);
  refresh();
  RQ_CHECK(published);
  upkeep.newest = base;
  upkeep.applied_at_base = applied_before;
  upkeep.upload_time = clock_.now() - began;
  log::info("history", "uploaded a base of " + friendly_size(base.bytes) + " at index " +
                           std::to_string(base.name.mark.index.value) + " because " + why +
                           (base.agreed ? "" : "; no majority has confirmed it"));
  return {};
}

Result<> Archiver::check_all_files(const Timeline& timeline) {
  std::unique_lock lock(mutex_);
  const std::uint64_t before = inventories_;
  lock.unlock();
  RQ_TRY(Inventory found, inventory(*base_storage_, timeline));
  lock.lock();
  if (inventories_ == before) note_missing(std::move(found));  // otherwise the writer has newer findings
  return {};
}

Result<> Archiver::tidy_if_due(const Timeline& timeline, Upkeep& upkeep) {
  const nanoseconds keep = options_.config.keep;
  const bool scheduled = clock_.now() >= upkeep.tidy_at;
  const std::uint64_t runs = (timeline.tail.number + 1) / kPackSegments;
  if (upkeep.packed != timeline.id) upkeep.pack_from = upkeep.packed_runs = 0;
  if (!scheduled && runs == upkeep.packed_runs) return {};
  upkeep.packed = timeline.id;
  upkeep.packed_runs = runs;
  if (scheduled) {
    upkeep.tidy_at = clock_.now() + std::min(kTidyEvery, keep / 4);
    RQ_TRY(upkeep.store_now, probe(*base_storage_, rng_));
  }
  RQ_TRY(upkeep.pack_from, pack(*base_storage_, timeline, upkeep.pack_from,
                                {.remove_before = upkeep.store_now - std::min(kPackedStay, keep)}));
  if (!scheduled) return {};
  RQ_CHECK(check_all_files(timeline));
  RQ_TRY(const std::vector<TimelineId> ids, Reader(*base_storage_).timeline_ids());
  Result<> result;
  for (const TimelineId id : ids) {
    const milliseconds keep_min = id == timeline.id ? std::chrono::ceil<milliseconds>(keep) : milliseconds(0);
    const Result<std::size_t> expired = expire(*base_storage_, id, {clock_.wall(), upkeep.store_now, keep_min});
    if (expired) continue;
    if (expired.error().code == kRemovalRefused) {
      if (!std::exchange(upkeep.told_of_refusal, true))
        log::warn("history",
                  "old files stay in the archive, because the store refuses to remove them: " + expired.error().detail);
    } else if (id == timeline.id || !is_unreadable(expired.error())) {
      result = fail(expired.error());
    }
  }
  refresh();  // this is also how an idle cluster notices that its timeline was removed
  report(tidy_error_, "pack and expire the archive", result);
  if (result) upkeep.tidy_retry.reset();
  return result;
}

}  // namespace rq::history
