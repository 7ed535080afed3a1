#include "ops/directory_check.h"

#include <algorithm>
#include <filesystem>

#include "base/database_name.h"
#include "base/go_text.h"
#include "database/attached_catalog.h"
#include "ops/stored_databases.h"

namespace rq::ops {
namespace {

using Findings = std::vector<ops::Finding>;
using Level = ops::Finding::Level;

// Returns whether there was nothing to report.
bool check_state(Findings& findings, const std::string& node_dir, const std::string& name, const std::string& dir,
                 const Result<StoredState>& state) {
  const std::size_t before = findings.size();
  const bool is_main = name == kMainDatabase;
  const auto add = [&](Level level, std::string text, std::string advice) {
    findings.push_back({level, "database " + name, std::move(text), std::move(advice)});
  };
  if (!state) {
    add(Level::Bad, "its files cannot be used: " + state.error().text(),
        is_main ? "replace the node (docs/operate/cluster.md), or restore a backup if no other node has the data"
                : "if its other nodes have a quorum, move " + dir +
                      " out of the data directory and start the node, which downloads a new copy; otherwise restore "
                      "a backup");
    return false;
  }
  const std::string poison = std::to_string(state->poison.value);
  if (state->skip)
    add(Level::Warning, "the log entry at index " + std::to_string(state->skip.value) + " is to be skipped",
        "start the node, which then asks the cluster to skip it");
  if (state->poison && state->poison != state->skip)
    add(Level::Bad, "the node crashed repeatedly while applying the log entry at index " + poison,
        "to discard that write, run rqlited recover " + (is_main ? "" : "-database " + name + " ") + "-skip " + poison +
            " " + node_dir);
  if (state->quarantine)
    add(Level::Warning, "this node's copy is quarantined: " + *state->quarantine,
        "start the node, which resynchronizes it from another node");
  return findings.size() == before;
}

void check_stopped(Findings& findings, io::Disk& disk, const std::string& dir) {
  const Result<StoredState> main = read_stored_state(disk, dir);
  check_state(findings, dir, std::string(kMainDatabase), dir, main);
  const Result<catalog::Catalog> catalog = main ? database::catalog_in(main->position.record) : fail(main.error());
  const auto databases = read_stored_databases(disk, dir, catalog ? &*catalog : nullptr);
  if (main && !(catalog && databases))
    findings.push_back({Level::Bad, "databases",
                        "they cannot be listed: " + (catalog ? databases.error() : catalog.error()).text(),
                        "run the node's own release of rqlited, as the user that runs the node"});
  if (!databases) return;
  std::size_t intact = 0;
  for (const StoredDatabase& database : *databases) {
    if (database.dropped)
      findings.push_back({Level::Ok, "database " + database.name,
                          "it was dropped; the next start moves " + database.dir + " to the trash"});
    else if (catalog && !database.listed)
      findings.push_back(health::unlisted_directory("", database.dir + " (" + database.name + ")"));
    else
      intact += check_state(findings, dir, database.name, database.dir, database.state) ? 1U : 0U;
  }
  const std::string self = store::read_node_file(disk, dir).value_or(std::nullopt).value_or(store::NodeFile()).node_id;
  for (const auto& [name, entry] : catalog.value_or(catalog::Catalog()).databases) {
    if (entry.state == catalog::State::Lost)
      findings.push_back(
          {Level::Bad, "database " + name, "it is lost: no remaining node has a copy",
           "start the node, drop it with DELETE /databases/" + name + ", create it again, and load a backup"});
    else if (entry.state == catalog::State::Ready && entry.wants(self) &&
             std::ranges::find(*databases, entry.id, &StoredDatabase::id) == databases->end())
      findings.push_back({Level::Warning, "database " + name, "this node should have a copy, but has none",
                          "start the node, which downloads one if the database's other nodes have a quorum"});
  }
  if (intact > 0)
    findings.push_back({Level::Ok, "databases",
                        "the files of " + std::to_string(intact) + " of " + std::to_string(databases->size()) +
                            " databases besides main have no findings"});
}

void check_trash(Findings& findings, io::Disk& disk, const std::string& dir) {
  const std::string trash = dir + "/trash";
  const std::size_t count = disk.list(trash).value_or(std::vector<std::string>()).size();
  if (count == 0) return;
  std::uint64_t bytes = 0;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator entry(trash, error), end; !error && entry != end;
       entry.increment(error)) {
    std::error_code gone;
    if (const std::uintmax_t size = entry->file_size(gone); !gone) bytes += size;
  }
  const std::string text = trash + " holds " + friendly_size(bytes) + " of dropped or replaced databases (" +
                           std::to_string(count) + "), each for 24 hours";
  if (bytes > disk.free_bytes(dir).value_or(UINT64_MAX))
    findings.push_back({Level::Warning, "databases", text + ", which is more than the free disk space",
                        "delete the directories there that you no longer need; the node may keep running"});
  else
    findings.push_back({Level::Ok, "databases", text});
}

}  // namespace

Findings check_directory(io::Disk& disk, const std::string& dir, bool running) {
  if (is_database_directory(disk, dir))
    return {{Level::Bad, "directory", dir + " holds one database, and is not the data directory of a node",
             "specify the node's data directory: doctor checks all of its databases"}};
  Findings findings;
  // The check of the directory reports a node.json that is missing or unreadable.
  if (!running && store::read_node_file(disk, dir).value_or(std::nullopt)) check_stopped(findings, disk, dir);
  check_trash(findings, disk, dir);
  return findings;
}

}  // namespace rq::ops
