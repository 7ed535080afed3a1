#include "ops/stored_databases.h"

#include <algorithm>

#include "base/database_name.h"
#include "base/go_text.h"
#include "executor/attempt.h"
#include "hosting/directory.h"
#include "ledger/recovery.h"
#include "ops/dry_disk.h"
#include "store/quarantine.h"

namespace rq::ops {
namespace {

Result<> check_header(io::Disk& disk, const std::string& path) {
  constexpr std::string_view kMagic = "SQLite format 3";
  RQ_TRY(const std::unique_ptr<io::File> file, disk.open(path, io::OpenMode::ReadOnly));
  RQ_TRY(const std::string header, file->read_at(0, kMagic.size()));
  if (!header.empty() && header != kMagic) return fail(Errc::Corrupt, path + " is not a SQLite database");
  return {};
}

}  // namespace

Result<StoredState> read_stored_state(io::Disk& disk, const std::string& dir) {
  DryDisk dry(disk);
  StoredState state;
  RQ_TRY(const std::optional<store::NodeFile> node, store::read_node_file(dry, dir));
  if (!node) return fail(Errc::Corrupt, dir + "/node.json is missing");
  RQ_TRY(state.quarantine, store::read_quarantine_mark(dry, dir));
  RQ_TRY(const bool has_log, dry.exists(dir + "/raft"));
  if (!has_log && node->cluster_id != 0) return fail(Errc::Corrupt, dir + "/raft is missing");
  if (!has_log) return state;
  RQ_TRY(state.position, store::look_at_log(dry, dir));
  const Index applied = state.position.applied;
  const ledger::Paths paths = ledger::paths_in(dir);
  RQ_TRY(const bool installing, dry.exists(paths.install));  // the next start completes the replacement of the file
  if (applied && !installing && !state.quarantine) RQ_CHECK(check_header(dry, paths.database));
  if (const auto note = executor::AttemptNote::open(dry, dir + "/apply.attempt", applied))
    state.poison = note->poison();
  RQ_TRY(const Index skip, store::asked_to_skip(dry, dir));
  if (skip > applied) state.skip = skip;
  return state;
}

Result<std::vector<StoredDatabase>> read_stored_databases(io::Disk& disk, const std::string& node_dir,
                                                          const catalog::Catalog* catalog) {
  std::vector<StoredDatabase> databases;
  hosting::DatabaseDirectory directory(disk, node_dir);
  RQ_TRY(const std::vector<catalog::DatabaseId> ids, directory.list());
  for (const catalog::DatabaseId id : ids) {
    StoredDatabase database{.id = id, .name = hex_text(id.value), .dir = directory.path_of(id)};
    const Result<hosting::CopyFile> file = directory.read(id);
    if (file && is_database_name(file->name)) database.name = file->name;
    if (const catalog::Entry* const entry = catalog != nullptr ? catalog->find(id) : nullptr) {
      database.name = entry->name;
      database.listed = entry->state;
    }
    database.dropped = database.listed == catalog::State::Dropping || (catalog != nullptr && catalog->was_dropped(id));
    database.state = file ? read_stored_state(disk, database.dir) : fail(file.error());
    databases.push_back(std::move(database));
  }
  std::ranges::stable_sort(databases, {}, &StoredDatabase::name);
  return databases;
}

bool is_database_directory(io::Disk& disk, const std::string& dir) {
  return disk.exists(dir + "/database.json").value_or(false);
}

}  // namespace rq::ops
