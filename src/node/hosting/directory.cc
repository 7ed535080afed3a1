#include "hosting/directory.h"

#include <filesystem>

#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_tree.h"
#include "base/log.h"
#include "base/strings.h"
#include "hosting/trash_rules.h"
#include "store/node_file.h"

namespace rq::hosting {
namespace {

constexpr const char* kCopyFile = "/database.json";
constexpr std::string_view kUnfinished = ".tmp";

Result<> remove_tree(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  if (error) return fail(Errc::Io, "remove " + path + ": " + error.message());
  return {};
}

Result<> write_copy_file(io::Disk& disk, const std::string& dir, const CopyFile& file) {
  JsonTree tree;
  tree["format"] = 1;
  tree["name"] = file.name;
  tree["recovery"] = std::uint64_t{file.recovery};
  tree["learner"] = file.learner;
  tree["recovering"] = file.recovering;
  std::string text;
  tree.write(text);
  return io::write_file_atomically(disk, dir + kCopyFile, text + "\n");
}

std::uint64_t unix_time(WallTime time) { return static_cast<std::uint64_t>(unix_ms(time) / 1000); }

}  // namespace

std::string DatabaseDirectory::path_of(catalog::DatabaseId id) const { return parent() + "/" + hex_text(id.value); }

Result<std::vector<catalog::DatabaseId>> DatabaseDirectory::list_ending_in(std::string_view suffix) {
  RQ_TRY(const std::vector<std::string> names, io::list_if_present(disk_, parent()));
  std::vector<catalog::DatabaseId> ids;
  for (const std::string& name : names) {
    const std::optional<std::uint64_t> id = to_number<std::uint64_t>(name.substr(0, 16), 16);
    if (id && name == hex_text(*id).append(suffix)) ids.push_back(catalog::DatabaseId{*id});
  }
  return ids;
}

Result<> DatabaseDirectory::remove_unfinished() {
  RQ_TRY(const std::vector<catalog::DatabaseId> ids, list_ending_in(kUnfinished));
  for (const catalog::DatabaseId id : ids) RQ_CHECK(remove_tree(path_of(id).append(kUnfinished)));
  return {};
}

Result<CopyFile> DatabaseDirectory::read(catalog::DatabaseId id) {
  const std::string path = path_of(id) + kCopyFile;
  RQ_TRY(const std::string text, io::read_file(disk_, path, 4096));
  const JsonDocument document(text);
  if (document["format"].as<std::uint32_t>().value_or(0) > 1)
    return fail(Errc::Unsupported, path + " was written by a later release");
  bool valid = document["name"].is_string();
  CopyFile file{document["name"].c_str(), document["recovery"].required<std::uint32_t>(valid),
                document["learner"].required<bool>(valid), document["recovering"].required<bool>(valid)};
  if (!valid) return fail(Errc::Corrupt, path + " is damaged");
  return file;
}

Result<> DatabaseDirectory::write(catalog::DatabaseId id, const CopyFile& file) {
  return write_copy_file(disk_, path_of(id), file);
}

Result<> DatabaseDirectory::create(catalog::DatabaseId id, const CopyFile& file, RaftId raft_id,
                                   const std::string& node_id) {
  const std::string unfinished = path_of(id).append(kUnfinished);
  RQ_CHECK(remove_tree(unfinished));
  const auto build = [&]() -> Result<> {
    RQ_CHECK(disk_.make_dirs(unfinished));
    RQ_CHECK(store::write_node_file(disk_, unfinished, {.raft_id = raft_id, .node_id = node_id}));
    RQ_CHECK(write_copy_file(disk_, unfinished, file));
    return disk_.rename(unfinished, path_of(id));
  };
  if (Result<> built = build(); !built) {
    (void)remove_tree(unfinished);  // the database may be dropped before the next attempt
    return built;
  }
  RQ_CHECK(disk_.sync_dir(parent()));
  return disk_.sync_dir(data_dir_);
}

Result<std::string> DatabaseDirectory::trash(catalog::DatabaseId id, const std::string& name, WallTime now) {
  const std::string trash = data_dir_ + "/trash";
  std::string path = trash + "/" + TrashEntry{name, id.value, unix_time(now)}.file_name();
  RQ_CHECK(disk_.make_dirs(trash));
  RQ_CHECK(disk_.sync_dir(data_dir_));
  RQ_CHECK(disk_.rename(path_of(id), path));
  RQ_CHECK(disk_.sync_dir(trash));
  RQ_CHECK(disk_.sync_dir(parent()));
  return path;
}

Result<> DatabaseDirectory::remove(catalog::DatabaseId id) {
  const std::string unfinished = path_of(id).append(kUnfinished);
  RQ_CHECK(remove_tree(unfinished));
  RQ_CHECK(disk_.rename(path_of(id), unfinished));
  RQ_CHECK(disk_.sync_dir(parent()));
  return remove_tree(unfinished);
}

Result<> DatabaseDirectory::empty_trash(WallTime now, bool disk_is_short) {
  const std::string trash = data_dir_ + "/trash/";
  RQ_TRY(const std::vector<std::string> names, io::list_if_present(disk_, trash));
  for (const std::string& name : names) {
    const std::optional<TrashEntry> entry = TrashEntry::parse(name);
    if (!entry) continue;
    const bool expired = entry->has_expired(unix_time(now));
    if (!expired && !disk_is_short) continue;
    const std::string path = trash + name;
    if (!expired) log::warn("databases", "deleting " + path + " early, because the disk is almost full");
    RQ_CHECK(remove_tree(path));
  }
  return {};
}

}  // namespace rq::hosting
