#include "archive/downloader.h"

#include <algorithm>

#include "archive/checksum.h"
#include "archive/journal_download.h"
#include "archive/rules.h"
#include "archive/stamps.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/strings.h"
#include "text/unpack.h"

namespace rq::archive {
namespace {

constexpr const char* kLog = "downloader";
constexpr auto kTellEvery = std::chrono::seconds(5);

}  // namespace

// A line in the log now and then.
class Downloader::Progress {
 public:
  explicit Progress(const Clock& clock) : clock_(clock), next_(clock.now() + kTellEvery) {}
  void begin(std::uint64_t all) { all_ = all; }
  void add(std::uint64_t bytes) {
    done_ += bytes;
    if (clock_.now() < next_) return;
    next_ = clock_.now() + kTellEvery;
    const std::string of = all_ == 0 ? "" : " of " + friendly_size(all_);
    log::info(kLog, "auto-restore: downloaded " + friendly_size(done_) + of);
  }
  std::uint64_t done() const { return done_; }

 private:
  const Clock& clock_;
  SteadyTime next_;
  std::uint64_t all_ = 0, done_ = 0;
};

Result<std::optional<Download>> Downloader::run(const std::string& dir, const std::string& name) {
  begun_ = clock_.now();
  found_ = false;
  bytes_ = 0;
  Result<std::optional<Download>> download = choose_and_fetch(dir, name);
  if (!download || *download)
    metrics_.counter("downloader", download ? "num_downloads_ok" : "num_downloads_fail").add();
  if (!download && download.error().code == Errc::Timeout)
    return fail(Errc::Timeout, "timeout after " + go_duration_text(config_.timeout) + ", with " +
                                   friendly_size(bytes_) + " downloaded; raise \"timeout\" in the auto-restore file");
  return download;
}

// Never zero, which means no limit to a place.
std::chrono::nanoseconds Downloader::time_left() const {
  return std::max(config_.timeout - (clock_.now() - begun_), std::chrono::nanoseconds(1));
}

Result<std::optional<Download>> Downloader::choose_and_fetch(const std::string& dir, const std::string& name) {
  const Target& target = config_.target;
  std::string file = target.name;
  if (config_.latest) {
    RQ_TRY(const std::optional<std::string> latest, latest_file());
    if (!latest) return missing("no timestamped backup found for " + target.shown(file));
    file = *latest;
    log::info(kLog, "auto-restore: the newest backup is " + target.shown(file));
  }
  Result<Download> download = fetch(file, dir, name);
  if (download) return std::optional(*std::move(download));
  const Errc code = download.error().code;
  const std::string why = download.error().text();
  if (found_ && (code == Errc::Corrupt || code == Errc::BadRequest || code == Errc::Truncated))
    return fail(code, why + alternative_to(file));
  if (found_ || config_.latest || code != Errc::NotFound) return fail(download.error());
  // The listing also proves that the bucket or directory exists.
  const Result<std::vector<StoredFile>> files = stamped_files(place_, file, time_left());
  if (!files) return fail(files.error().code, why + "; the listing of other backups failed: " + files.error().text());
  if (files->empty()) return missing(why);
  return fail(code, why + ", but there is " + target.shown(files->front().name) +
                        R"(; set "restore": "latest" to restore the newest timestamped backup)");
}

Result<std::optional<std::string>> Downloader::latest_file() {
  const std::string& name = config_.target.name;
  RQ_TRY(const std::vector<StoredFile> files, stamped_files(place_, name, time_left()));
  const Result<std::optional<StoredFile>> plain = place_.find(name, time_left());
  // A key may be restricted to the timestamped names.
  if (!plain && (files.empty() || plain.error().code != Errc::Unauthorized)) return fail(plain.error());
  if (files.empty()) return *plain ? std::optional(name) : std::nullopt;
  if (!plain || !*plain) return std::optional(files.front().name);
  RQ_TRY(const std::optional<StoredFile> newest, place_.find(files.front().name, time_left()));
  return std::optional(newest && is_later(**plain, *newest) ? name : files.front().name);
}

Result<std::optional<Download>> Downloader::missing(const std::string& why) {
  if (config_.continue_if_missing) return std::optional<Download>();
  return fail(Errc::NotFound,
              why + R"(; to start with an empty database while no backup exists, set "continue_if_missing": true)");
}

// An older backup is never restored silently: the operator decides whether its age is acceptable.
std::string Downloader::alternative_to(const std::string& damaged) {
  const Target& target = config_.target;
  const std::string unusable = "; " + target.shown(damaged) + " cannot be restored";
  const Result<std::vector<StoredFile>> files = stamped_files(place_, target.name, time_left());
  if (!files) return unusable + ", and the listing of other backups failed: " + files.error().text();
  const auto previous = std::ranges::find_if(*files, [&](const StoredFile& file) { return file.name != damaged; });
  if (previous == files->end()) return unusable;
  return unusable + ". To restore the previous backup instead, set \"" + (target.type == "s3" ? "path" : "name") +
         "\" to \"" + previous->name + "\"";
}

Result<Download> Downloader::fetch(const std::string& file, const std::string& dir, const std::string& name) {
  const backup::UploadOptions options{
      .disk = &disk_, .clock = &clock_, .staging_dir = dir, .name = name, .encoding = {}, .images_only = true};
  std::optional<backup::Upload> upload(options);
  text::Unpacker unpacker;
  Sha256 sum;
  Progress progress(clock_);
  StoredFile stored;
  const text::Sink take = [&](std::string_view bytes) {
    sum.add(bytes);
    return upload->write(bytes);
  };
  const Result<> downloaded = place_.get(
      file, time_left(),
      [&](const StoredFile& found) {
        found_ = true;
        stored = found;
        progress.begin(stored.bytes);
        return Result<>();
      },
      [&](std::string_view piece) {
        progress.add(piece.size());
        return unpacker.add(piece, take);
      });
  bytes_ = progress.done();
  metrics_.counter("downloader", "download_bytes").add(static_cast<std::int64_t>(bytes_));
  RQ_CHECK(downloaded);
  if (bytes_ != stored.bytes)
    return fail(Errc::Io, "the download of " + config_.target.shown(file) + " ended after " + std::to_string(bytes_) +
                              " of " + std::to_string(stored.bytes) + " bytes");
  RQ_CHECK(unpacker.end(take));
  const std::string wanted = label(stored, kLabelSha256);
  if (wanted.empty())
    log::warn(kLog, config_.target.shown(file) +
                        " has no metadata (it was made by rqlite, or the metadata was lost): its checksum cannot be "
                        "verified, and cluster settings such as foreign_keys must be set again");
  if (const std::string found = sum.value(); !wanted.empty() && found != wanted)
    return fail(Errc::Corrupt, config_.target.shown(file) + " is damaged: its SHA-256 is " + found + ", and was " +
                                   wanted + " when it was saved");
  // Our own backups have a checksum, and are complete by themselves.
  RQ_TRY(const std::vector<std::string> journals,
         wanted.empty() ? journals_beside(place_, file, time_left()) : std::vector<std::string>());
  if (!journals.empty()) {
    log::warn(kLog, "auto-restore: reading " + config_.target.shown(file) + " again, together with its " +
                        joined(journals, " and ") + " file");
    upload.emplace(options);
    RQ_CHECK(download_with_journals(place_, disk_, {file, journals, dir + "/" + name + ".whole", time_left()},
                                    [&](std::string_view bytes) { return upload->write(bytes); }));
  }
  log::info(kLog, "auto-restore file downloaded in " + go_duration_text(clock_.now() - begun_));
  RQ_TRY(backup::Received image, upload->finish());
  return Download{.image = std::move(image), .settings = label(stored, kLabelSettings), .file = stored};
}

}  // namespace rq::archive
