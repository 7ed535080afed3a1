#include "history/maintenance.h"

#include <algorithm>
#include <functional>
#include <map>

#include "base/go_text.h"
#include "base/log.h"
#include "history/reader.h"
#include "history/rules.h"

namespace rq::history {
namespace {

using archive::StoredFile;
using std::chrono::milliseconds;

constexpr auto kProbeAgeMax = std::chrono::hours(24);

Result<> remove_expired(archive::Storage& storage, const std::string& name) {
  Result<> removed = storage.remove(name);
  if (!removed && removed.error().code == Errc::Unauthorized) removed.error().code = kRemovalRefused;
  return removed;
}

// The files of the segments that belong in one pack.
struct Run {
  std::optional<StoredFile> pack;
  std::vector<StoredFile> segments;
};

Result<std::map<std::uint64_t, Run>> list_runs(archive::Storage& storage, TimelineId id, std::uint64_t group) {
  RQ_TRY(std::vector<StoredFile> files, storage.list(group_directory(id, group)));
  std::map<std::uint64_t, Run> runs;
  for (StoredFile& file : files) {
    const std::optional<LogFile> log = parse_log_file(id, file.name);
    if (!log) continue;
    Run& run = runs[log->first - log->first % kPackSegments];
    if (log->pack)
      run.pack = std::move(file);
    else
      run.segments.push_back(std::move(file));
  }
  return runs;
}

// Errc::Corrupt: the segments are not one intact sequence. If names were freed while they were being read, the pack
// exists already, or retention has removed it and no reader needs it.
Result<> create_pack(archive::Storage& storage, TimelineId id, std::uint64_t first) {
  pb::HistoryPack pack;
  std::string previous;
  for (std::uint64_t number = first; number < first + kPackSegments; ++number) {
    const std::string name = segment_file(id, number);
    RQ_TRY(std::string file, Reader(storage).file(name));
    RQ_TRY(const Segment segment, decode_segment(id, number, file, name));
    if (number != first && segment.content.previous() != previous)
      return fail(Errc::Corrupt, name + " does not continue the segment before it");
    previous = segment.sha256;
    pack.add_segments(std::move(file));
  }
  return storage.create(pack_file(id, first), pack.SerializeAsString());
}

// True: nothing is left to do for this run.
Result<bool> pack_run(archive::Storage& storage, TimelineId id, std::uint64_t first, const Run& run,
                      const PackOptions& options) {
  if (run.pack) {
    if (run.segments.empty()) return true;
    if (run.pack->modified >= options.remove_before) return false;
    for (const StoredFile& file : run.segments)
      if (const Result<> removed = remove_expired(storage, file.name); !removed)
        return removed.error().code == kRemovalRefused ? Result<bool>(true) : fail(removed.error());
    return true;
  }
  std::uint64_t bytes = 0;
  for (const StoredFile& file : run.segments) bytes += file.bytes;
  if (run.segments.size() != kPackSegments || bytes > options.bytes_max) return true;
  const Result<> created = create_pack(storage, id, first);
  if (created || created.error().code == Errc::AlreadyExists || created.error().code == Errc::NotFound) return false;
  if (created.error().code != Errc::Corrupt) return fail(created.error());
  log::error("history", created.error().text() + "; the states from there to the next base are not restorable");
  return true;
}

// Calls `visit` for each log file, oldest first. `known_group`: one that the timeline has reached.
Result<> for_each_log_file(archive::Storage& storage, TimelineId id, std::uint64_t first_group,
                           std::uint64_t known_group, const std::function<Result<>(const StoredFile&)>& visit) {
  for (std::uint64_t group = first_group;; ++group) {
    RQ_TRY(const std::vector<StoredFile> files, storage.list(group_directory(id, group)));
    if (files.empty() && group > known_group) return {};
    for (const StoredFile& file : files) RQ_CHECK(visit(file));
  }
}

// Calls `visit` for all files of a timeline, in the order in which they can be removed: the marker before the bases
// are listed, so that no writer attaches with a base that is missed here; then the manifests, so that attached writers
// notice; the images last, because their names tell how far the log reaches.
Result<> for_each_file(archive::Storage& storage, TimelineId id,
                       const std::function<Result<>(const StoredFile&)>& visit) {
  RQ_TRY(const std::optional<StoredFile> marker, storage.find(timeline_file(id)));
  if (marker) RQ_CHECK(visit(*marker));
  RQ_TRY(const std::vector<StoredFile> bases, storage.list(bases_directory(id)));
  std::uint64_t known_group = 0;
  std::vector<StoredFile> images;
  for (const StoredFile& file : bases) {
    const std::optional<BaseName> base = parse_base_file(id, file.name);
    if (base) known_group = std::max(known_group, base->segment / kGroupSegments);
    if (base && file.name == base->manifest_file()) {
      RQ_CHECK(visit(file));
    } else {
      images.push_back(file);
    }
  }
  RQ_CHECK(for_each_log_file(storage, id, 0, known_group, visit));
  for (const StoredFile& file : images) RQ_CHECK(visit(file));
  return {};
}

// Earlier calls have removed whole groups from the oldest on, so the first empty one is where the log begins.
Result<> remove_log_before(archive::Storage& storage, TimelineId id, std::uint64_t segment) {
  std::uint64_t group = segment / kGroupSegments;
  for (; group > 0; --group) {
    RQ_TRY(const std::vector<StoredFile> files, storage.list(group_directory(id, group - 1)));
    if (files.empty()) break;
  }
  for (; group <= segment / kGroupSegments; ++group) {
    RQ_TRY(const std::vector<StoredFile> files, storage.list(group_directory(id, group)));
    for (const StoredFile& file : files)
      if (const auto log = parse_log_file(id, file.name); log && log->last() < segment)
        RQ_CHECK(remove_expired(storage, file.name));
  }
  return {};
}

}  // namespace

Result<WallTime> probe(archive::Storage& storage, Rng& rng) {
  const std::string name = std::string(kProbesDirectory) + "/" + hex_text(rng.next());
  const auto unsupported = [](const std::string& what) {
    return fail(Errc::Unsupported,
                "the store " + what + ", which -history requires; use another store, or -auto-backup");
  };
  // AlreadyExists: the client retried a request that had succeeded.
  if (const Result<> first = storage.create(name, "1"); !first && first.error().code != Errc::AlreadyExists) {
    if (first.error().code != Errc::Unsupported) return fail(first.error());
    return unsupported("refuses to create a file only if it is absent (" + first.error().text() + ")");
  }
  const Result<> second = storage.create(name, "2");
  RQ_TRY(const std::vector<StoredFile> probes, storage.list(std::string(kProbesDirectory)));
  const auto own = std::ranges::find(probes, name, &StoredFile::name);
  if (own == probes.end()) return fail(Errc::Io, "the store does not list " + name + ", which was just created");
  for (const StoredFile& file : probes)
    if (file.modified + kProbeAgeMax < own->modified && !storage.remove(file.name)) break;
  (void)storage.remove(name);  // otherwise a later probe does
  if (second) return unsupported("ignores the condition to create a file only if it is absent");
  if (second.error().code != Errc::AlreadyExists) return fail(second.error());
  return own->modified;
}

Result<std::uint64_t> pack(archive::Storage& storage, const Timeline& timeline, std::uint64_t from,
                           const PackOptions& options) {
  if (!timeline.bases.empty()) from = std::max(from, timeline.bases.front().segment);
  const std::uint64_t end = (timeline.tail.number + 1) / kPackSegments * kPackSegments;
  std::uint64_t next = end;
  for (std::uint64_t group = from / kGroupSegments; from < end && group * kGroupSegments < end; ++group) {
    RQ_TRY(const auto runs, list_runs(storage, timeline.id, group));
    for (const auto& [first, run] : runs) {
      if (first + kPackSegments <= from || first >= end) continue;
      RQ_TRY(const bool finished, pack_run(storage, timeline.id, first, run, options));
      if (!finished) next = std::min(next, first);
    }
  }
  return next;
}

Result<std::size_t> expire(archive::Storage& storage, TimelineId id, const ExpireOptions& options) {
  RQ_TRY(const std::vector<StoredFile> files, storage.list(bases_directory(id)));
  const std::vector<ListedBase> bases = bases_in(id, files);
  if (bases.empty()) return 0;
  Reader reader(storage);
  RQ_TRY(const Base last, reader.base(bases.back().name));
  const milliseconds keep = std::max(last.keep, options.keep_min);
  std::vector<BaseAge> ages;
  for (const ListedBase& listed : bases) {
    BaseAge& age = ages.emplace_back(milliseconds(unix_ms(options.now) - listed.name.mark.time_ms),
                                     std::chrono::floor<milliseconds>(options.store_now - listed.published), false);
    if (!age.exceeds(keep)) continue;  // its manifest need not be read
    const Result<Base> base = reader.base(listed.name);
    if (!base && !is_unreadable(base.error())) return fail(base.error());
    age.usable = base && base->agreed && listed.has_image;
  }
  const std::size_t expired = expired_bases(ages, keep);
  if (!ages[expired].usable) return 0;
  const BaseName& kept = bases[expired].name;
  // A later base, even one that is not published yet, may name an earlier segment.
  std::uint64_t first_segment = kept.segment;
  std::vector<std::string> images;
  for (const StoredFile& file : files) {
    const std::optional<BaseName> name = parse_base_file(id, file.name);
    if (!name) continue;
    if (name->mark.index >= kept.mark.index) {
      first_segment = std::min(first_segment, name->segment);
    } else if (file.name == name->manifest_file()) {
      RQ_CHECK(remove_expired(storage, file.name));
    } else {
      images.push_back(file.name);
    }
  }
  for (const std::string& image : images) RQ_CHECK(remove_expired(storage, image));
  RQ_CHECK(remove_log_before(storage, id, first_segment));
  return expired;
}

Result<> forget(archive::Storage& storage, TimelineId id, WallTime idle_since) {
  std::optional<WallTime> written;
  RQ_CHECK(for_each_file(storage, id, [&](const StoredFile& file) -> Result<> {
    written = std::max(written.value_or(file.modified), file.modified);
    return {};
  }));
  if (!written) return fail(Errc::NotFound, "the archive has no timeline " + id_text(id));
  if (*written > idle_since)
    return fail(Errc::Busy, "timeline " + id_text(id) + " was written at " + time_text(unix_ms(*written)) +
                                " and may be in use; it can be removed after an hour without writes");
  const Result<> removed = for_each_file(storage, id,
                                         [&](const StoredFile& file) { return storage.remove(file.name); });
  if (removed) return {};
  return fail(removed.error().code, removed.error().text() + "; timeline " + id_text(id) +
                                        " may no longer be listed, so repeat the command to remove its other files");
}

}  // namespace rq::history
