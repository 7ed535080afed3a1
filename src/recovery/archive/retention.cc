#include "archive/retention.h"

#include "archive/checksum.h"
#include "archive/stamps.h"
#include "backup/image_check.h"
#include "base/log.h"

namespace rq::archive {
namespace {

constexpr const char* kLog = "uploader";

}  // namespace

Result<> Retention::run(const DatabaseState& state, const std::string& uploaded, WallTime now) {
  if (config_.keep.all()) return {};
  RetentionInput input{.name = config_.target.name,
                       .files = {},
                       .uploaded = uploaded,
                       .damaged = {},
                       .state = state,
                       .keep = config_.keep,
                       .now = now};
  RQ_TRY(input.files, labelled_files());
  RetentionPlan plan;
  do {
    input.damaged = damaged_;
    plan = plan_retention(input);
    for (const std::string& name : plan.verify) {
      RQ_TRY(const bool intact, is_intact(name));
      if (intact) continue;
      log::warn(kLog, config_.target.shown(name) + " is corrupt; keeping the previous backup as well");
      damaged_.insert(name);
    }
  } while (input.damaged != damaged_);

  for (const StoredFile& file : plan.remove) {
    // The plan may rest on remembered labels.
    RQ_TRY(const std::optional<StoredFile> present, place_.find(file.name));
    known_.erase(file.name);
    if (!present || label(*present, kLabelCluster) != label(file, kLabelCluster)) continue;
    RQ_CHECK(place_.remove(file.name));
    log::info(kLog, "removed old backup " + config_.target.shown(file.name));
  }
  return {};
}

Result<std::vector<StoredFile>> Retention::labelled_files() {
  RQ_TRY(std::vector<StoredFile> listed, stamped_files(place_, config_.target.name));
  std::vector<StoredFile> files;
  for (StoredFile& file : listed) {
    if (!file.metadata.empty()) {
      files.push_back(std::move(file));
      continue;
    }
    if (!known_.contains(file.name)) {
      RQ_TRY(const std::optional<StoredFile> found, place_.find(file.name));
      if (!found) continue;
      known_.emplace(file.name, *found);
    }
    files.push_back(known_.at(file.name));
  }
  known_.clear();
  for (const StoredFile& file : files) known_.emplace(file.name, file);
  return files;
}

Result<bool> Retention::is_intact(const std::string& name) {
  std::string wanted;
  UnpackedSum sum;
  const Storage::Found found = [&wanted](const StoredFile& file) {
    wanted = label(file, kLabelSha256);
    return Result<>();
  };
  RQ_CHECK(place_.get(name, {}, found, [&sum](std::string_view piece) { return sum.add(piece), Result<>(); }));
  const std::optional<Checksum> content = sum.end();
  if (!content) return false;
  if (!wanted.empty()) return content->sha256 == wanted;
  return backup::check_image_header(sum.header(), content->bytes).has_value();
}

}  // namespace rq::archive
