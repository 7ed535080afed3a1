#include "archive/rules.h"

#include <algorithm>
#include <map>

#include "archive/stamps.h"
#include "base/assert.h"
#include "base/go_text.h"
#include "base/strings.h"

namespace rq::archive {
namespace {

using std::chrono::floor;
using std::chrono::milliseconds;
using std::chrono::nanoseconds;
using std::chrono::seconds;

std::string value_of(const Metadata& labels, const char* key) {
  const auto found = labels.find(key);
  return found == labels.end() ? std::string() : found->second;
}

std::optional<std::uint64_t> number_of(const StoredFile& file, const char* key) {
  return to_number<std::uint64_t>(label(file, key));
}

WallTime stamp(const StoredFile& file, std::string_view name) {
  const std::optional<WallTime> time = stamp_of(file.name, name);
  RQ_ASSERT(time.has_value());
  return time.value_or(WallTime());
}

std::optional<WallTime> store_time(const StoredFile& file) {
  return file.modified == WallTime() ? std::nullopt : std::optional(file.modified);
}

// The lower of its ages by the clocks of the nodes and by that of the store, so that one wrong clock removes nothing.
// A file without our labels was probably copied there, and only its name tells when it was made.
nanoseconds age_of(const StoredFile& file, const RetentionInput& input, std::optional<WallTime> store_now) {
  const std::optional<WallTime> labelled = time_of(file);
  const WallTime made = labelled.value_or(stamp(file, input.name));
  if (!store_now) return input.now - made;
  return std::min(input.now - made, *store_now - (labelled ? store_time(file).value_or(made) : made));
}

}  // namespace

Metadata labels_of(const DatabaseState& state, const std::string& sha256, WallTime time) {
  Metadata labels{{kLabelId, std::to_string(state.index)},
                  {kLabelChain, hex_text(state.chain)},
                  {kLabelSha256, sha256},
                  {kLabelTime, std::to_string(unix_ms(time))},
                  {kLabelCluster, hex_text(state.cluster)}};
  if (!state.settings.empty()) labels.emplace(kLabelSettings, state.settings);
  if (state.database != 0) labels.emplace(kLabelDatabase, hex_text(state.database));
  return labels;
}

std::string label(const StoredFile& file, const char* key) { return value_of(file.metadata, key); }

std::optional<WallTime> time_of(const StoredFile& file) {
  const std::optional<std::uint64_t> ms = number_of(file, kLabelTime);
  if (!ms || *ms > static_cast<std::uint64_t>(unix_ms(WallTime::max()))) return std::nullopt;
  return WallTime(milliseconds(*ms));
}

bool same_content(const StoredFile& a, const StoredFile& b) { return a.bytes == b.bytes && a.metadata == b.metadata; }

bool is_own(const StoredFile& file, const DatabaseState& state) {
  return label(file, kLabelCluster) == hex_text(state.cluster) && number_of(file, kLabelId).value_or(0) <= state.index;
}

bool holds(const Metadata& labels, const DatabaseState& state) {
  return state.chain != 0 && value_of(labels, kLabelCluster) == hex_text(state.cluster) &&
         value_of(labels, kLabelChain) == hex_text(state.chain) && value_of(labels, kLabelSettings) == state.settings;
}

nanoseconds rest_of_interval(const StoredFile& file, nanoseconds interval, WallTime now) {
  const std::optional<WallTime> made = time_of(file);
  if (!made || *made > now) return nanoseconds(0);
  return std::max(interval - (now - *made), nanoseconds(0));
}

std::string next_name(std::string_view name, const std::optional<StoredFile>& newest, const DatabaseState& state,
                      WallTime now) {
  if (!newest) return stamped(name, now);
  const std::optional<WallTime> made = time_of(*newest);
  if (is_own(*newest, state) && made && floor<seconds>(*made) == floor<seconds>(now)) return newest->name;
  return stamped(name, std::max(now, stamp(*newest, name) + seconds(1)));
}

bool is_later(const StoredFile& plain, const StoredFile& newest_stamped) {
  // Within one cluster the log decides, because a clock may have been wrong.
  const std::optional<std::uint64_t> index = number_of(plain, kLabelId), other = number_of(newest_stamped, kLabelId);
  const std::string cluster = label(plain, kLabelCluster);
  if (!cluster.empty() && cluster == label(newest_stamped, kLabelCluster) && index && other && index != other)
    return index > other;
  const std::optional<WallTime> made = time_of(plain);
  return made && *made >= time_of(newest_stamped).value_or(stamp(newest_stamped, plain.name));
}

std::string conflict_name(std::string_view name, const std::string& own_cluster, const std::string& other_cluster) {
  return conflict_prefix(name, other_cluster) + own_cluster;
}

std::string conflict_prefix(std::string_view name, const std::string& other_cluster) {
  return std::string(name) + ".conflict-" + other_cluster + "-";
}

RetentionPlan plan_retention(const RetentionInput& input) {
  const std::string own = "own";  // no cluster id has this form
  // By cluster: the files that stay and are not known to be damaged.
  std::map<std::string, std::vector<std::string>> kept;
  const auto uploaded = std::ranges::find(input.files, input.uploaded, &StoredFile::name);
  const std::optional<WallTime> store_now = uploaded == input.files.end() ? std::nullopt : store_time(*uploaded);
  RetentionPlan plan;
  std::size_t counted = 0;
  for (const StoredFile& file : input.files) {
    const std::string owner = is_own(file, input.state) ? own : label(file, kLabelCluster);
    // A cluster that restarted empty would otherwise push out the backups of its predecessor within a few intervals.
    const bool counts = owner == own || owner.empty();
    counted += counts ? 1 : 0;
    const bool too_many = counts && input.keep.files && counted > *input.keep.files;
    const bool too_old = input.keep.age && age_of(file, input, store_now) > *input.keep.age;
    std::vector<std::string>& newer = kept[owner];
    if ((too_many || too_old) && !newer.empty() && file.name != input.uploaded) {
      plan.remove.push_back(file);
      if (owner != own && newer.size() == 1 && newer.front() != input.uploaded) plan.verify.insert(newer.front());
    } else if (!input.damaged.contains(file.name)) {
      newer.push_back(file.name);
    }
  }
  std::ranges::reverse(plan.remove);
  return plan;
}

}  // namespace rq::archive
