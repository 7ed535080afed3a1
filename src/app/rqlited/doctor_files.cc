#include "app/rqlited/doctor_files.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "app/rqlited/security.h"
#include "archive/age_keys.h"
#include "archive/directory_storage.h"
#include "archive/object_storage.h"
#include "base/expand.h"
#include "changes/sink.h"
#include "extensions/folder.h"
#include "restore/history_source.h"
#include "text/decoder.h"

namespace rq::app {
namespace {

ops::Finding file_problem(const std::string& what, const Error& error) {
  return {ops::Finding::Level::Bad, "files", what + ": " + error.text(),
          "correct it before the node's next start; doctor needs the node's user and environment variables"};
}

// Empty if the flag is not set.
std::string given_path(const config::Options& options, std::string_view flag) {
  const auto found = std::ranges::find(options.given, flag, &config::GivenSetting::name);
  return found == options.given.end() ? "" : found->value.value_or("");
}

std::filesystem::path nearest_existing(std::filesystem::path path) {
  while (path.has_relative_path() && ::access(path.c_str(), F_OK) != 0) path = path.parent_path();
  return path;
}

bool can_create_files_in(const std::filesystem::path& directory) {
  return ::access((directory / ".").c_str(), W_OK | X_OK) == 0;
}

// The archive's directories belong to the user of the first leader, and a follower does not use them until it leads.
Result<> check_shared_archive(const std::filesystem::path& root) {
  const std::filesystem::path existing = nearest_existing(root / archive::kTemporaryDirectory);
  if (can_create_files_in(existing)) return {};
  return fail(Errc::Io, "this user (UID " + std::to_string(::geteuid()) + ") cannot write to " + existing.string() +
                            "; all nodes must run with the same UID, which must own the archive");
}

class ModuleFiles {
 public:
  ModuleFiles(const config::Options& options, const config::Environment& of_node, io::Disk& disk)
      : options_(options), of_node_(of_node), disk_(disk) {}

  std::vector<ops::Finding> run() {
    check("-history", given_path(options_, "history"), &ModuleFiles::history);
    check("-history-restore-from", given_path(options_, "history-restore-from"), &ModuleFiles::history_source);
    check("-auto-backup", options_.auto_backup, &ModuleFiles::backup);
    if (!disk_.exists(options_.data_dir + "/node.json").value_or(false))  // a node with data does not read it
      check("-auto-restore", options_.auto_restore, &ModuleFiles::restore_source);
    check("-cdc-config", options_.cdc_config, &ModuleFiles::cdc);
    return std::move(findings_);
  }

 private:
  void check(const std::string& flag, const std::string& path,
             Result<> (ModuleFiles::*check_file)(const std::string&)) {
    if (path.empty()) return;
    flag_ = flag;
    borrow_variables(path);
    if (const Result<> valid = (this->*check_file)(path); !valid)
      findings_.push_back(file_problem(flag, valid.error()));
  }

  Result<std::string> read(const std::string& path) {
    return io::read_file(disk_, std::filesystem::absolute(path), std::size_t{1} << 20);
  }

  void borrow_variables(const std::string& path) {
    const std::string json = text::decode(read(path).value_or("")).value_or("");
    for (const std::string& name : expand_variables(json, std::getenv).unset)
      if (const auto found = of_node_.find(name); found != of_node_.end())
        ::setenv(name.c_str(), found->second.c_str(), 0);  // NOLINT(concurrency-mt-unsafe): no other thread reads them
  }

  void warn_of(const std::vector<std::string>& remarks) {
    for (const std::string& remark : remarks)
      findings_.push_back({ops::Finding::Level::Warning, "files", flag_ + ": " + remark});
  }

  // The node creates a missing directory. rqlite-install reads the finding, and lets the service write there.
  Result<> writable(const std::string& directory) {
    if (!can_create_files_in(nearest_existing(directory)))
      return fail(Errc::Io, "the directory " + directory + " does not exist, or this user cannot write to it");
    findings_.push_back({ops::Finding::Level::Ok, "files", flag_ + " writes to " + directory});
    return {};
  }

  Result<> storage(const archive::Target& target, archive::Content content, archive::Use use) {
    if (target.type == "file") return use == archive::Use::Write ? writable(target.options.at("dir")) : Result<>();
    RQ_CHECK(archive::open_object_storage(target, content, {}));
    return {};
  }

  Result<> archive_file(const std::string& path, archive::Use use) {
    RQ_TRY(const archive::HistoryConfig config, restore::read_history_config(path, std::getenv));
    warn_of(config.remarks);
    if (!config.key_file.empty()) RQ_CHECK(archive::read_age_keys(config.key_file));
    RQ_CHECK(storage(config.target, archive::Content::History, use));
    if (config.target.type == "file" && use == archive::Use::Write) return check_shared_archive(config.location());
    return {};
  }
  Result<> history(const std::string& path) { return archive_file(path, archive::Use::Write); }
  Result<> history_source(const std::string& path) { return archive_file(path, archive::Use::Read); }

  Result<> backup(const std::string& path) {
    RQ_TRY(const std::string file, read(path));
    RQ_TRY(const archive::BackupConfig config, archive::parse_backup_config(file, std::getenv));
    warn_of(config.remarks);
    return storage(config.target, archive::Content::Backups, archive::Use::Write);
  }

  Result<> restore_source(const std::string& path) {
    RQ_TRY(const std::string file, read(path));
    RQ_TRY(const archive::RestoreConfig config, archive::parse_restore_config(file, std::getenv));
    warn_of(config.remarks);
    if (config.continue_on_failure) return {};
    return storage(config.target, archive::Content::Backups, archive::Use::Read);
  }

  Result<> cdc(const std::string& value) {
    RQ_TRY(const changes::CdcConfig config, changes::read_cdc_config(value, disk_));
    warn_of(config.remarks);
    if (config.to.kind == changes::Destination::Kind::File) {
      const std::filesystem::path file = std::filesystem::absolute(config.to.path);
      return ::access(file.c_str(), W_OK) == 0 && ::access(file.parent_path().c_str(), W_OK) != 0
                 ? Result<>()
                 : writable(file.parent_path());
    }
    const SystemClock clock;
    RQ_CHECK(changes::open_sink(config, {.disk = disk_, .clock = clock}));
    return {};
  }

  const config::Options& options_;
  const config::Environment& of_node_;
  io::Disk& disk_;
  std::string flag_;  // whose file is being checked
  std::vector<ops::Finding> findings_;
};

// Beside the data, because /tmp may be mounted with noexec.
Result<> try_extensions(const config::Options& options, io::Disk& disk) {
  if (options.extensions.empty()) return {};
  const std::string scratch = nearest_existing(options.data_dir) / (".rqlited-doctor-" + std::to_string(::getpid()));
  RQ_CHECK(disk.make_dirs(scratch));
  Result<> loaded = extensions::prepare(
      disk, {.data_dir = scratch, .paths = options.extensions, .trusted = options.extensions_trust});
  std::error_code ignored;
  std::filesystem::remove_all(scratch, ignored);
  return loaded;
}

}  // namespace

std::vector<ops::Finding> check_module_files(const config::Options& options,
                                             const std::vector<std::unique_ptr<Part>>& parts,
                                             const config::Environment& of_node, io::Disk& disk) {
  std::vector<ops::Finding> findings = ModuleFiles(options, of_node, disk).run();
  if (std::ranges::count(findings, ops::Finding::Level::Bad, &ops::Finding::level) > 0) return findings;
  for (const std::unique_ptr<Part>& part : parts) {
    config::FlagSet flags("", "");
    part->flags(flags);
    if (flags.all().contains("cpu-profile")) continue;  // it would create files, and profile this process
    if (const Result<> prepared = part->prepare(disk); !prepared)
      findings.push_back(file_problem("the settings", prepared.error()));
  }
  return findings;
}

std::vector<ops::Finding> check_tls_and_extensions(const config::Options& options, io::Disk& disk) {
  std::vector<ops::Finding> findings;
  if (const auto port = http_tls(options); !port) findings.push_back(file_problem("the HTTP port", port.error()));
  if (const auto port = node_tls(options); !port) findings.push_back(file_problem("the Raft port", port.error()));
  if (const Result<> loaded = try_extensions(options, disk); !loaded)
    findings.push_back(file_problem("-extensions-path", loaded.error()));
  return findings;
}

}  // namespace rq::app
