#include "activity/workload_files.h"

#include <zlib.h>

#include <algorithm>
#include <map>

#include "activity/verdict_rules.h"
#include "base/strings.h"

namespace rq::activity {
namespace {

template <class Minutes>
pb::Workload* same_minute(Minutes& minutes, const pb::Workload& wanted) {
  for (pb::Workload& one : minutes)
    if (one.minute_ms() == wanted.minute_ms() && one.node() == wanted.node()) return &one;
  return nullptr;
}

// An outage can extend beyond the minute with which it is stored.
pb::Workload part_within(pb::Workload minute, const pb::Period& period) {
  judge_minute(minute);
  const auto outages = std::move(*minute.mutable_outages());
  if (minute.minute_ms() < period.from_ms() || minute.minute_ms() >= period.to_ms()) minute.Clear();
  minute.clear_outages();
  for (pb::Outage outage : outages) {
    if (outage.to_ms() < period.from_ms() || outage.from_ms() >= period.to_ms()) continue;
    outage.set_from_ms(std::max(outage.from_ms(), period.from_ms()));
    outage.set_to_ms(std::min(outage.to_ms(), period.to_ms()));
    add_outage(minute, outage);
  }
  return minute;
}

}  // namespace

void WorkloadFiles::mark_alive(std::int64_t now_ms) {
  auto file = disk_.open(dir_ + "/alive", io::OpenMode::CreateOrOpen);
  if (!file && disk_.make_dirs(dir_)) file = disk_.open(dir_ + "/alive", io::OpenMode::CreateOrOpen);
  if (file) (void)(*file)->write_at(0, std::to_string(now_ms));
}

std::optional<std::int64_t> WorkloadFiles::last_mark() const {
  return to_number<std::int64_t>(io::read_file(disk_, dir_ + "/alive", 20).value_or(""));
}

void WorkloadFiles::add_downtime(const std::string& node, std::int64_t alive_ms, std::int64_t now_ms) {
  for (std::int64_t from_ms = std::max(alive_ms, now_ms - (kHours * kHourMs)); from_ms < now_ms;) {
    pb::Workload part;  // one for each file
    part.set_node(node);
    part.set_minute_ms(minute_of(from_ms));
    pb::Outage& outage = *part.add_outages();
    outage.set_is_down(true);
    outage.set_from_ms(from_ms);
    from_ms = std::min(now_ms, ((from_ms / kHourMs) + 1) * kHourMs);
    outage.set_to_ms(from_ms);
    add(part);
  }
}

void WorkloadFiles::add(const pb::Workload& workload) {
  pb::Workload* const known = same_minute(unsaved_, workload);
  add_workload(known != nullptr ? *known : unsaved_.emplace_back(), workload, kExpensesKept);
  while (!unsaved_.empty() && (save(unsaved_.front()) || unsaved_.size() > kUnsavedMax)) unsaved_.pop_front();
}

void WorkloadFiles::read(const pb::Period& period, pb::LookResponse& out) const {
  std::map<std::string, pb::Workload> sums;
  const auto add_all = [&](const auto& minutes) {
    for (const pb::Workload& one : minutes) {
      pb::Workload part = part_within(one, period);
      if (part.ByteSizeLong() == 0) continue;
      part.set_node(one.node());
      add_workload(sums[one.node()], part, kExpensesSummed);
    }
  };
  add_all(unsaved_);
  if (!unsaved_.empty()) out.set_record_warning("its newest records are only in memory; check its disk space");
  const auto listed = hours();
  if (!listed && listed.error().code != Errc::NotFound) out.set_record_warning("its directory activity is unreadable");
  for (const std::int64_t hour : listed.value_or(Hours())) {
    if (hour < period.from_ms() / kHourMs || hour > period.to_ms() / kHourMs) continue;
    if (const Result<pb::WorkloadHour> stored = load(hour))
      add_all(stored->minutes());
    else
      out.set_record_warning("its file activity/" + std::to_string(hour) + " is unreadable and was skipped");
  }
  for (auto& [node, sum] : sums) *out.add_recorded() = std::move(sum);
}

Result<WorkloadFiles::Hours> WorkloadFiles::hours() const {
  RQ_TRY(const std::vector<std::string> names, disk_.list(dir_));
  Hours out;
  for (const std::string& name : names)
    if (const auto hour = to_number<std::int64_t>(name)) out.push_front(*hour);
  return out;
}

Result<pb::WorkloadHour> WorkloadFiles::load(std::int64_t hour) const {
  RQ_TRY(const std::string bytes, io::read_file(disk_, path_of(hour), 2 * kHourBytes));
  pb::WorkloadFile file;
  if (!file.ParseFromString(bytes) || file.size() == 0 || file.size() > kHourBytes) return fail(Errc::Corrupt);
  std::string plain(file.size(), '\0');
  uLongf size = plain.size();
  const int code = ::uncompress(reinterpret_cast<Bytef*>(plain.data()), &size,
                                reinterpret_cast<const Bytef*>(file.compressed().data()), file.compressed().size());
  pb::WorkloadHour out;
  if (code != Z_OK || size != plain.size() || !out.ParseFromString(plain)) return fail(Errc::Corrupt);
  return out;
}

Result<> WorkloadFiles::save(const pb::Workload& workload) {
  RQ_TRY(const std::uint64_t free, disk_.free_bytes(data_dir_));
  if (free < kFreeBytes) return fail(Errc::NoSpace);
  const std::int64_t hour = workload.minute_ms() / kHourMs;
  Result<pb::WorkloadHour> stored = load(hour);
  if (!stored) {
    const Errc code = stored.error().code;
    if (code != Errc::NotFound && code != Errc::Corrupt && code != Errc::TooLarge) return fail(stored.error());
    RQ_CHECK(disk_.make_dirs(dir_));
    prune(hour);
    stored = pb::WorkloadHour();
  }
  pb::Workload* const known = same_minute(*stored->mutable_minutes(), workload);
  add_workload(known != nullptr ? *known : *stored->add_minutes(), workload, kExpensesKept);
  while (stored->ByteSizeLong() > kHourBytes) stored->mutable_minutes()->DeleteSubrange(0, 1);
  return replace(hour, stored->SerializeAsString());
}

Result<> WorkloadFiles::replace(std::int64_t hour, const std::string& plain) {
  uLongf size = ::compressBound(plain.size());
  std::string compressed(size, '\0');
  if (::compress2(reinterpret_cast<Bytef*>(compressed.data()), &size, reinterpret_cast<const Bytef*>(plain.data()),
                  plain.size(), Z_BEST_SPEED) != Z_OK)
    return fail(Errc::Internal);
  pb::WorkloadFile content;
  content.set_size(static_cast<std::uint32_t>(plain.size()));
  content.set_compressed(compressed.data(), size);
  const std::string temporary = dir_ + "/new";
  (void)disk_.remove(temporary);
  RQ_TRY(const auto file, disk_.open(temporary, io::OpenMode::CreateNew));
  RQ_CHECK(file->write_at(0, content.SerializeAsString()));
  return disk_.rename(temporary, path_of(hour));
}

void WorkloadFiles::prune(std::int64_t current_hour) {
  std::uint64_t total = 0;
  for (const std::int64_t hour : hours().value_or(Hours())) {
    if (const auto file = disk_.open(path_of(hour), io::OpenMode::ReadOnly)) total += (*file)->size().value_or(0);
    if (total > kTotalBytes || hour < current_hour - kHours) (void)disk_.remove(path_of(hour));
  }
}

}  // namespace rq::activity
