#include "archive/uploader.h"

#include <algorithm>

#include "archive/checksum.h"
#include "archive/stamps.h"
#include "archive/text_source.h"
#include "backup/gzip.h"
#include "base/go_text.h"
#include "base/log.h"

namespace rq::archive {
namespace {

constexpr const char* kLog = "uploader";
// While nothing can be backed up. Short, so that a node that restarts often still makes its first backup.
constexpr std::chrono::nanoseconds kPoll = std::chrono::milliseconds(500);
constexpr std::size_t kSurveyedMax = 16;  // newest files among which this cluster's last backup is searched
constexpr int kCopyNamesMax = 60;
constexpr std::uint64_t kUntouched = 1;

// The image on its way: it stays the caller's, and what passes is sent.
class Passing final : public backup::Source {
 public:
  Passing(backup::Source& source, std::atomic<std::uint64_t>& bytes) : source_(source), bytes_(bytes) { bytes_ = 0; }
  Result<Piece> next() override {
    Result<Piece> piece = source_.next();
    if (piece) bytes_ += piece->bytes.size();
    return piece;
  }
  void cancel() override { source_.cancel(); }

 private:
  backup::Source& source_;
  std::atomic<std::uint64_t>& bytes_;
};

// Fails at the end if the bytes are not those that the checksum label was computed from.
class Verified final : public backup::Source {
 public:
  Verified(std::unique_ptr<backup::Source> source, std::string sha256)
      : source_(std::move(source)), sha256_(std::move(sha256)) {}
  Result<Piece> next() override {
    RQ_TRY(Piece piece, source_->next());
    sum_.add(piece.bytes);
    if (piece.last && sum_.value() != sha256_)
      return fail(Errc::Corrupt, "two reads of the database returned different bytes; check this node's disk");
    return piece;
  }
  void cancel() override { source_->cancel(); }

 private:
  const std::unique_ptr<backup::Source> source_;
  const std::string sha256_;
  Sha256 sum_;
};

// A key that may only write is a common precaution, and must still produce backups.
template <class T>
bool denied(const Result<T>& result) {
  return !result && result.error().code == Errc::Unauthorized;
}

}  // namespace

// Lets stop() cancel an image while it is read.
class Uploader::Reading {
 public:
  Reading(Uploader& uploader, backup::Source& source) : uploader_(uploader) {
    const std::lock_guard lock(uploader_.mutex_);
    uploader_.reading_ = &source;
    if (uploader_.stopping_) source.cancel();
  }
  ~Reading() {
    const std::lock_guard lock(uploader_.mutex_);
    uploader_.reading_ = nullptr;
  }

 private:
  Uploader& uploader_;
};

Uploader::Uploader(BackupConfig config, std::unique_ptr<Storage> place, Clock& clock, Metrics& metrics)
    : config_(std::move(config)), place_(std::move(place)), clock_(clock),
      counters_{
          metrics.counter("uploader", "num_uploads_ok"),         metrics.counter("uploader", "num_uploads_fail"),
          metrics.counter("uploader", "num_uploads_skipped"),    metrics.counter("uploader", "num_uploads_skipped_id"),
          metrics.counter("uploader", "num_sum_get_fail"),       metrics.counter("uploader", "total_upload_bytes"),
          metrics.counter("uploader", "last_upload_bytes"),      metrics.counter("uploader", "last_success_time"),
          metrics.counter("store", "num_provider_checks"),       metrics.counter("store", "num_provider_provides"),
          metrics.counter("store", "num_provider_provides_fail")},
      retention_(config_, *place_) {}

void Uploader::start(Database& database) {
  database_ = &database;
  loop_.wake_within(std::min(config_.interval, kPoll));
}

void Uploader::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    if (reading_ != nullptr) reading_->cancel();
  }
  loop_.request_stop();
  place_->cancel();
  loop_.stop();
}

Uploader::Status Uploader::status() const {
  const std::lock_guard lock(mutex_);
  Status status = status_;
  if (reading_ != nullptr) status.under_way = {.bytes = passed_, .of = all_};
  return status;
}

std::chrono::nanoseconds Uploader::look(Database& database) {
  if (!database.leads()) {
    saved_.reset();  // others write to the place from now on
    retry_.reset();
    const std::lock_guard lock(mutex_);
    status_.error.clear();
    return std::min(config_.interval, kPoll);
  }
  counters_.checks.add();
  // Asked first: the image may be newer, never older, than what it is said to be.
  const Database::State state = database.state();
  if (state.chain == kUntouched && !state.even_if_empty) {
    counters_.skipped.add();
    return std::min(config_.interval, kPoll);
  }
  const Result<std::chrono::nanoseconds> pause = back_up(database, state);
  const Result<> counts = pause ? confirm_storage() : fail(pause.error());
  if (counts) return *pause;
  const std::string why = counts.error().text();
  const auto retry = failed(why, "failed to upload to " + config_.target.shown(config_.target.name) + ": " + why);
  return pause ? std::min(*pause, kSoon) : retry;
}

Result<> Uploader::confirm_storage() const {
  if (!config_.target.guard) return {};
  return config_.target.guard->confirm([this] { return loop_.stopping(); });
}

// The value: how long there is nothing to do.
Result<std::chrono::nanoseconds> Uploader::back_up(Database& database, const Database::State& state) {
  const SteadyTime begun = clock_.now();
  if (saved_ && holds(saved_->labels, state)) {
    RQ_TRY(const bool stored, is_still_stored(*saved_));
    if (stored) {
      if (const Result<Survey> found = survey(state)) note_conflict(database, *found);
      succeeded(clock_.wall());
      counters_.skipped.add();
      return config_.interval;
    }
    log::warn(kLog, config_.target.shown(saved_->file.name) + " was removed or changed, uploading again");
  }
  const Result<Survey> found = survey(state);
  if (!found) counters_.sum_failed.add();
  if (!found && !denied(found)) return fail(found.error());
  if (!database.leads()) return std::min(config_.interval, kPoll);  // what was found may be the new leader's
  if (found && saved_) note_conflict(database, *found);
  // After a start, and when another node has led, the interval counts from the cluster's last backup.
  if (found && found->own && !saved_) {
    const StoredFile& own = *found->own;
    const bool current = holds(own.metadata, state);
    const std::chrono::nanoseconds rest = rest_of_interval(own, config_.interval, clock_.wall());
    if (current || rest.count() > 0) {
      saved_ = {.file = own, .labels = own.metadata};
      succeeded(current ? clock_.wall() : *time_of(own));
      if (current) counters_.skipped_id.add();
      return current ? config_.interval : rest;
    }
  }
  if (config_.timestamp) {
    RQ_CHECK(add_stamped(database, state, found ? found->newest : std::nullopt));
  } else {
    RQ_CHECK(found ? replace(database, state, *found) : divert(database, state, found.error()));
  }
  // An eventually consistent store shows the file later. The next look finds it, or uploads again.
  if (saved_->seen == Saved::Seen::No) {
    const std::string why = "the storage service accepted " + config_.target.shown(saved_->file.name) +
                            " but does not return it yet; it will be checked again";
    return failed(why, why);
  }
  if (const Result<> removed = retention_.run(state, saved_->file.name, clock_.wall()); !removed)
    log::warn(kLog, "old backups were not removed from " + config_.target.shown(config_.target.name) + ": " +
                        removed.error().text());
  return std::max(config_.interval - (clock_.now() - begun), std::chrono::nanoseconds(0));
}

// A lifecycle rule or an operator may have removed it, and another cluster may have moved it to a timestamped name.
Result<bool> Uploader::is_still_stored(const Saved& saved) {
  std::vector<std::string> names{saved.file.name};
  if (const auto made = time_of(saved.file); made && saved.file.name == config_.target.name)
    names.push_back(stamped(saved.file.name, *made));
  for (const std::string& name : names) {
    const Result<std::optional<StoredFile>> file = place_->find(name);
    if (denied(file) && saved.seen == Saved::Seen::Denied) return true;
    if (denied(file)) return false;  // without s3:ListBucket this is the response for a missing object
    if (!file) return fail(file.error());
    if (*file && same_content(**file, saved.file)) return true;
  }
  return false;
}

Result<Uploader::Survey> Uploader::survey(const Database::State& state) {
  std::vector<StoredFile> candidates{{.name = config_.target.name}};
  if (config_.timestamp) {
    RQ_TRY(candidates, stamped_files(*place_, config_.target.name));
    candidates.resize(std::min(candidates.size(), saved_ ? 1 : kSurveyedMax));
  }
  Survey found;
  for (const StoredFile& candidate : candidates) {
    RQ_TRY(const std::optional<StoredFile> file, place_->find(candidate.name));
    if (!found.newest) found.newest = file;
    if (file && (is_own(*file, state) || (saved_ && same_content(*file, saved_->file)))) {
      found.own = file;
      break;
    }
  }
  return found;
}

// An idle cluster looks like a lost one, so its copy would otherwise pass for its successor. The backups of the other
// databases are found through that of `main`.
void Uploader::note_conflict(Database& database, const Survey& found) {
  const Database::State state = database.state();
  const std::string other = found.newest ? label(*found.newest, kLabelCluster) : "";
  if (state.database != 0 || other.empty() || other == conflict_with_ || is_own(*found.newest, state)) return;
  if (!database.leads()) return;  // the file may be the new leader's
  const std::string name = conflict_name(config_.target.name, hex_text(state.cluster), other);
  const std::string text = "Cluster " + hex_text(state.cluster) + " was still running after cluster " + other +
                           " had written a backup here. Remove this file to allow a restore of the latter.\n";
  TextSource source(text);
  const Result<> written = place_->upload(name, text.size(), source);
  if (written) conflict_with_ = other;
  log::warn(kLog, "another cluster, or a copy of this one, has written " + config_.target.shown(found.newest->name) +
                      "; use a different backup name for each cluster. " +
                      (written ? "A restore of that file will be refused"
                               : "A restore may return its data: " + written.error().text()));
}

Result<> Uploader::replace(Database& database, const Database::State& state, const Survey& found) {
  const WallTime now = clock_.wall();
  if (found.newest && !found.own) {
    if (const Result<> kept = keep_copy(*found.newest, now); !kept) {
      if (kept.error().code == Errc::Busy) return kept;
      return divert(
          database, state,
          {kept.error().code, "it was made by another cluster and could not be copied: " + kept.error().text()});
    }
  }
  const std::string& name = config_.target.name;
  return upload(database, state, name, now, [&] { return check_unchanged(name, found.newest); });
}

// Under the time when the file was made, or an earlier one if that name is taken.
Result<> Uploader::keep_copy(const StoredFile& file, WallTime now) {
  const bool again = copy_ && same_content(copy_->original, file);
  WallTime stamp = again ? copy_->stamp : time_of(file).value_or(now);
  for (int tries = 0; tries < kCopyNamesMax; ++tries, stamp -= std::chrono::seconds(1)) {
    const std::string name = stamped(file.name, stamp);
    RQ_TRY(const std::optional<StoredFile> there, place_->find(name));
    const bool identified = again || !label(file, kLabelSha256).empty();
    if (there && identified && same_content(*there, file)) return {};
    if (there) continue;
    copy_ = {.original = file, .stamp = stamp};
    RQ_CHECK(place_->copy(file.name, name, [&]() -> Result<> {
      RQ_CHECK(check_unchanged(file.name, file));
      return check_unchanged(name, std::nullopt);
    }));
    // S3 can report a failed copy in a response with status 200.
    RQ_TRY(const std::optional<StoredFile> copied, place_->find(name));
    if (!copied || copied->bytes != file.bytes)
      return fail(Errc::Io, "the copy " + config_.target.shown(name) + " is missing or incomplete");
    log::info(kLog, "kept the backup of another cluster as " + config_.target.shown(name));
    return {};
  }
  return fail(Errc::AlreadyExists, "no unused timestamped name is available for the copy");
}

// The data is saved, but the result is always an error: a restore by the configured name would not find it.
Result<> Uploader::divert(Database& database, const Database::State& state, const Error& obstacle) {
  bool stored = false;
  if (diverted_ && holds(diverted_->labels, state)) {
    RQ_TRY(stored, is_still_stored(*diverted_));
  }
  if (!stored) {
    RQ_CHECK(add_stamped(database, state, std::nullopt));
    diverted_ = std::exchange(saved_, std::nullopt);
  }
  return fail(obstacle.code,
              "the existing file, if there is one, was not replaced: " + obstacle.text() +
                  ". The backup was saved as " + config_.target.shown(diverted_->file.name) +
                  R"( instead. Allow the key to read and list, move the file away, or set "timestamp": true)");
}

Result<> Uploader::add_stamped(Database& database, const Database::State& state,
                               const std::optional<StoredFile>& newest) {
  const WallTime now = clock_.wall();
  const std::string name = next_name(config_.target.name, newest, state, now);
  return upload(database, state, name, now, [&]() -> Result<> {
    const Result<std::optional<StoredFile>> there = place_->find(name);
    if (!there && !denied(there)) return fail(there.error());
    if (!there || !*there || is_own(**there, state)) return {};
    return check_unchanged(name, std::nullopt);
  });
}

// Errc::Busy if the name has another file than `expected`.
Result<> Uploader::check_unchanged(const std::string& name, const std::optional<StoredFile>& expected) {
  RQ_TRY(const std::optional<StoredFile> there, place_->find(name));
  if (!there || (expected && same_content(*there, *expected))) return {};
  return fail(Errc::Busy, "another node or cluster has written " + config_.target.shown(name) +
                              " in the meantime, so it was not replaced; use a different backup name for each cluster");
}

void Uploader::succeeded(WallTime time) {
  if (!confirm_storage()) return;  // look() reports that
  const std::lock_guard lock(mutex_);
  record_success(time);
}

void Uploader::record_success(WallTime time) {
  retry_.reset();
  counters_.last_success.set(std::chrono::duration_cast<std::chrono::seconds>(time.time_since_epoch()).count());
  status_.last_success = time;
  status_.error.clear();
}

std::chrono::nanoseconds Uploader::failed(const std::string& why, const std::string& log_line) {
  const std::lock_guard lock(mutex_);
  if (stopping_) return kSoon;  // the stop is to blame
  counters_.failed.add();
  log::error(kLog, log_line);
  status_.error = why;
  return retry_.next();
}

Result<> Uploader::upload(Database& database, const Database::State& state, const std::string& name, WallTime now,
                          const Storage::Check& before_commit) {
  const SteadyTime begun = clock_.now();
  Result<std::unique_ptr<backup::Source>> image = database.open(config_.vacuum);
  (image ? counters_.provides : counters_.provides_failed).add();
  if (!image) return fail(image.error());
  all_ = passed_ = 0;
  const Reading reading(*this, **image);
  RQ_TRY(const Checksum content, checksum(**image));
  const Metadata metadata = labels_of(state, content.sha256, now);
  all_ = content.bytes;
  std::unique_ptr<backup::Source> source = std::make_unique<Passing>(**image, passed_);
  source = std::make_unique<Verified>(std::move(source), content.sha256);
  if (config_.compress) {
    RQ_TRY(source, backup::compressed(std::move(source)));
  }
  std::atomic<std::uint64_t> sent{0};
  Passing counted(*source, sent);
  saved_.reset();  // a put that fails may have taken effect
  RQ_CHECK(place_->put(name, metadata, content.bytes, counted, before_commit));
  RQ_TRY(saved_, confirm({.name = name, .bytes = sent.load(), .metadata = metadata}));
  const WallTime done = clock_.wall();
  const std::chrono::nanoseconds took = clock_.now() - begun;
  if (!confirm_storage()) return {};  // look() reports that
  const auto bytes = static_cast<std::int64_t>(sent.load());
  // Whoever sees the upload in a counter or in the log must also see its status, and no error of an earlier one.
  const std::lock_guard lock(mutex_);
  const bool is_diverted = !config_.timestamp && name != config_.target.name;
  if (!is_diverted && saved_->seen != Saved::Seen::No) record_success(done);
  status_.last_upload = done;
  status_.last_duration = took;
  status_.last_index = state.index;
  status_.last_bytes = sent.load();
  status_.last_name = name;
  counters_.total_bytes.add(bytes);
  counters_.last_bytes.set(bytes);
  counters_.ok.add();
  log::info(kLog, "completed auto upload of " + friendly_size(sent.load()) + " to " + config_.target.shown(name) +
                      " in " + go_duration_text(took));
  return {};
}

Result<Uploader::Saved> Uploader::confirm(const StoredFile& sent) {
  const Result<std::optional<StoredFile>> file = place_->find(sent.name);
  if (denied(file)) return Saved{.file = sent, .labels = sent.metadata, .seen = Saved::Seen::Denied};
  if (!file) return fail(file.error());
  const std::string sha256 = *file ? label(**file, kLabelSha256) : "";
  if (!*file || (*file)->bytes != sent.bytes || (!sha256.empty() && sha256 != label(sent, kLabelSha256)))
    return Saved{.file = sent, .labels = sent.metadata, .seen = Saved::Seen::No};
  return Saved{.file = **file, .labels = sent.metadata};
}

}  // namespace rq::archive
