#include "history/inventory.h"

#include <algorithm>
#include <optional>
#include <span>

#include "history/reader.h"

namespace rq::history {
namespace {

using archive::StoredFile;

constexpr std::uint64_t kMissingNamed = 5;

class InventoryTaker {
 public:
  InventoryTaker(archive::Storage& storage, const Timeline& timeline, Scope scope)
      : storage_(storage), timeline_(timeline), bases_(timeline.bases), scope_(scope) {
    if (scope == Scope::FromLastBase && !bases_.empty()) bases_ = bases_.last(1);
  }

  // Retention removes manifests first, so what it has removed from the log is not needed by the bases listed after it.
  Result<Inventory> take() {
    RQ_CHECK(list_log());
    RQ_TRY(base_files_, storage_.list(bases_directory(timeline_.id)));
    for (const StoredFile& file : base_files_) out_.bytes += file.bytes;
    std::uint64_t needed_from = UINT64_MAX;
    for (const BaseName& base : bases_) {
      RQ_CHECK(examine(base));
      if (has(base.manifest_file())) needed_from = std::min(needed_from, base.segment);
    }
    for (const Gap& gap : gaps_)
      for (std::uint64_t number = std::max(gap.first, needed_from); number < gap.end && !gap.closed; ++number)
        note_missing(segment_file(timeline_.id, number));
    RQ_CHECK(find_missing_images());
    if (scope_ == Scope::All) {
      RQ_TRY(const std::optional<StoredFile> marker, storage_.find(timeline_file(timeline_.id)));
      out_.bytes += marker ? marker->bytes : 0;
    }
    return std::move(out_);
  }

 private:
  struct Gap {
    std::uint64_t first = 0, end = 0;
    bool examined = false;
    bool closed = false;  // its segments were packed during the listing
    Mark before = {};     // the last entry before it, if that can be read
  };

  [[nodiscard]] bool has(const std::string& name) const {
    return std::ranges::binary_search(base_files_, name, {}, &StoredFile::name);
  }
  void note_missing(const std::string& name) {
    if (++out_.missing <= kMissingNamed) out_.first_missing.push_back(name);
  }

  Result<> list_log() {
    const std::uint64_t end = timeline_.tail.number + 1;
    std::uint64_t next = end;
    for (const BaseName& base : bases_) next = std::min(next, base.segment);
    const std::uint64_t first_group = scope_ == Scope::All && bases_.empty() ? 0 : next / kGroupSegments;
    for (std::uint64_t group = first_group; group * kGroupSegments < end; ++group) {
      RQ_TRY(const std::vector<StoredFile> files, storage_.list(group_directory(timeline_.id, group)));
      for (const StoredFile& file : files) {
        out_.bytes += file.bytes;
        const std::optional<LogFile> log = parse_log_file(timeline_.id, file.name);
        if (!log) continue;
        if (next < std::min(log->first, end)) gaps_.push_back({next, std::min(log->first, end)});
        next = std::max(next, log->last() + 1);
      }
    }
    if (next < end) gaps_.push_back({next, end});
    return {};
  }

  Result<> examine(const BaseName& base) {
    out_.outdated |= !has(base.manifest_file());
    for (const std::string& name : {base.manifest_file(), base.image_file()}) {
      if (has(name)) continue;
      out_.damage.push_back({base, std::nullopt, name + " is missing"});
      return {};
    }
    for (Gap& gap : gaps_) {
      if (gap.end <= base.segment) continue;
      if (!std::exchange(gap.examined, true)) RQ_CHECK(examine(gap));
      if (gap.closed) continue;
      const std::string name = segment_file(timeline_.id, std::max(gap.first, base.segment));
      out_.damage.push_back({base, gap.before, name + " is missing"});
      break;
    }
    return {};
  }

  Result<> examine(Gap& gap) {
    Reader reader(storage_);
    const Result<Segment> first = reader.segment(timeline_.id, gap.first);
    if (!first && !is_unreadable(first.error())) return fail(first.error());
    gap.closed = first.has_value();
    if (gap.closed || gap.first == 0) return {};
    const Result<Segment> before = reader.segment(timeline_.id, gap.first - 1);
    if (!before && !is_unreadable(before.error())) return fail(before.error());
    if (before) gap.before = Tail::of(*before).end;
    return {};
  }

  // Includes the oldest bases, which a Timeline omits if they have no image.
  Result<> find_missing_images() {
    for (const StoredFile& file : base_files_) {
      const std::optional<BaseName> base = parse_base_file(timeline_.id, file.name);
      if (!base || file.name != base->manifest_file() || has(base->image_file())) continue;
      if (scope_ == Scope::FromLastBase && std::ranges::find(bases_, *base) == bases_.end()) continue;
      RQ_TRY(const std::optional<StoredFile> still_there, storage_.find(file.name));
      if (still_there) note_missing(base->image_file());
    }
    return {};
  }

  archive::Storage& storage_;
  const Timeline& timeline_;
  std::span<const BaseName> bases_;
  const Scope scope_;
  std::vector<Gap> gaps_;  // in order
  std::vector<StoredFile> base_files_;
  Inventory out_;
};

}  // namespace

Result<Inventory> inventory(archive::Storage& storage, const Timeline& timeline, Scope scope) {
  return InventoryTaker(storage, timeline, scope).take();
}

}  // namespace rq::history
