// rqlited import [flags] OLD NEW, and the same at the start of a node.
// Exit code of the command 0: imported; 1: not, and nothing has changed; 2: wrong flags.
#include "app/rqlited/import.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "app/rqlited/commands.h"
#include "base/log.h"
#include "base/log_event.h"
#include "config/go_flags.h"
#include "import/import.h"
#include "import/placement.h"
#include "import/snapshots.h"
#include "io/posix_disk.h"
#include "store/temp_folder.h"

namespace rq::app {
namespace {

constexpr auto kTellEvery = std::chrono::seconds(3);
constexpr std::size_t kMembersShown = 16;
constexpr const char* kUsage = R"(Usage: rqlited import [flags] <old data directory> <new data directory>
       rqlited import -look <old data directory>

Convert a data directory of rqlite v6 to v10 into a new rqlite++ data directory.

To upgrade in place you do not need this command. Stop all rqlite nodes, then start rqlited on each node with the same
flags and data directory. The node with the newest log imports the data, and the others copy the result. The old files
are kept in the subdirectory pre-import. A single node is upgraded in the same way.

Use this command to leave the old directory unchanged. The old node must not be running; it may have crashed. The new
directory must be empty or absent. It becomes a single-node cluster with all data in the old node's snapshot and log.
To convert a cluster, import only the node with the highest term, then the highest index (-look prints both). Start it,
and join the other nodes to it with empty data directories.

Exit status: 0 on success, 1 on failure, 2 for a usage error.

Flags:
)";

std::string megabytes(std::uint64_t bytes) { return std::to_string(bytes >> 20) + " MB"; }

// Says now and then how far it is.
import::OnProgress telling(const Clock& clock, void (*tell)(const std::string&), std::function<bool()> canceled) {
  constexpr std::uint64_t kLongCheck = 256u << 20;
  const auto again = std::make_shared<SteadyTime>(clock.now() + kTellEvery);
  return [=, &clock](import::Stage stage, std::uint64_t done, std::uint64_t total) {
    if (clock.now() >= *again || (stage == import::Stage::Check && total >= kLongCheck)) {
      *again = clock.now() + kTellEvery;
      switch (stage) {
        case import::Stage::Image:
          tell("copying the snapshot: " + megabytes(done));
          break;
        case import::Stage::Check:
          tell("checking the integrity of the snapshot, " + megabytes(total));
          break;
        case import::Stage::Replay:
          tell("replaying the log: entry " + std::to_string(done) + " of " + std::to_string(total));
          break;
      }
    }
    return !canceled || !canceled();
  };
}

std::string what_it_holds(const import::Survey& survey) {
  const std::string snapshot = survey.snapshot.empty() ? "no snapshot" : "snapshot " + survey.snapshot;
  return snapshot + ", log up to index " + std::to_string(survey.last_index.value) + " of term " +
         std::to_string(survey.last_term.value);
}

std::string members_of(const import::Survey& survey) {
  std::string text;
  std::size_t shown = 0;
  for (const import::Server& server : survey.servers) {
    if (++shown > kMembersShown) return text + ", ...";
    text += (text.empty() ? "" : ", ") + server.node_id + " (" + server.raft_addr +
            (server.voter ? ")" : ", read replica)");
  }
  return text;
}

std::string what_it_did(const import::Report& report) {
  std::string text = what_it_holds(report.survey) + "; replayed " + std::to_string(report.replayed.entries) +
                     " entries with " + std::to_string(report.replayed.statements) + " statements";
  if (report.replayed.failed > 0)
    text += "; " + std::to_string(report.replayed.failed) +
            " of them failed, as they may have in rqlite; first error: " + report.replayed.first_failure;
  return text;
}

import::Options options_of(io::Disk& disk, const std::string& source, const std::string& target, Rng& rng) {
  return {.disk = &disk, .source = source, .target = target, .cluster_id = rng.next() | 1};
}

// Keeps the old node from starting as long as it is held.
Result<io::DirectoryLock> hold_stopped(const std::string& dir) {
  Result<io::DirectoryLock> lock = io::DirectoryLock::share(dir + "/raft.db");
  if (lock) return lock;
  if (lock.error().code == Errc::AlreadyExists)
    return fail(Errc::AlreadyExists, "a node is running on " + dir + ": stop it first");
  if (lock.error().code == Errc::NotFound)
    return fail(Errc::NotFound, dir + " is not an rqlite data directory: it has no raft.db");
  return lock;
}

// As rqlite v10 counts what it does to the snapshots of older versions; they are set aside by now.
void count_steps(io::Disk& disk, const std::string& dir, Metrics& metrics) {
  const Result<unsigned> steps = import::steps_to_v10(disk, dir + "/" + import::kSetAside);
  metrics.counter("snapshot", "upgrade_ok").add(steps.value_or(0));
}

// ---- the command

struct Arguments {
  std::string node_id, raft_addr;
  bool foreign_keys = false, look = false;
  std::string source, target;
};

void tell_next_steps(const import::Report& report, const std::string& target) {
  std::printf("Start the node with: rqlited -node-id %s -raft-addr %s %s\n", report.member.node_id.c_str(),
              report.member.raft_addr.c_str(), target.c_str());
  if (report.survey.single()) return;
  std::printf(
      "\nThe old cluster had %zu members: %s.\n"
      "Only this node's data was imported. If another node has a higher term, or the same term and a higher index\n"
      "(see rqlited import -look DIR), import that node instead. Import only one node: each import creates a separate\n"
      "cluster. Then, on each other node, move the old data directory away and start rqlited with an empty one and\n"
      "-join %s (add -raft-non-voter for a read replica).\n",
      report.survey.servers.size(), members_of(report.survey).c_str(), report.member.raft_addr.c_str());
}

Result<> require_empty(io::Disk& disk, const std::string& dir) {
  RQ_TRY(const std::vector<std::string> names, disk.list(dir));
  constexpr std::array kNoData = {"lock", "lost+found", "import.staging", store::kTempFolder};
  for (const std::string& name : names)
    if (std::find(kNoData.begin(), kNoData.end(), name) == kNoData.end())
      return fail(Errc::BadRequest, dir + " is not empty (it contains " + name + "); use an empty or new directory");
  return {};
}

Result<> look(io::Disk& disk, const Arguments& arguments) {
  RQ_TRY(const io::DirectoryLock lock, hold_stopped(arguments.source));
  RQ_TRY(const import::Survey survey, import::survey(disk, arguments.source));
  std::printf("%s: %s\nmembers: %s\n", arguments.source.c_str(), what_it_holds(survey).c_str(),
              members_of(survey).c_str());
  return {};
}

Result<> run_import(io::Disk& disk, const Arguments& arguments) {
  const auto inside = [](const std::string& path, const std::string& dir) {
    return path == dir || path.starts_with(dir + "/");
  };
  if (inside(arguments.target, arguments.source))
    return fail(Errc::BadRequest,
                "the new directory must be outside the old one; to upgrade in place, start rqlited on the old one");
  RQ_TRY(const io::DirectoryLock source_lock, hold_stopped(arguments.source));
  RQ_CHECK(disk.make_dirs(arguments.target));
  RQ_TRY(const io::DirectoryLock lock, io::DirectoryLock::take(arguments.target));
  RQ_TRY(const bool pending, import::placement_pending(disk, arguments.target));
  if (pending) {
    RQ_CHECK(import::finish_placement(disk, arguments.target));
    std::printf("completed the interrupted import into %s\n", arguments.target.c_str());
    return {};
  }
  RQ_CHECK(require_empty(disk, arguments.target));
  RQ_CHECK(store::set_temp_folder(disk, arguments.target, std::getenv("SQLITE_TMPDIR")));
  SystemClock clock;
  SystemRng rng;
  const auto tell = [](const std::string& text) { std::fprintf(stderr, "%s\n", text.c_str()); };
  import::Options options = options_of(disk, arguments.source, arguments.target, rng);
  options.member = {.raft_id = RaftId{rng.next() | 1}, .node_id = arguments.node_id, .raft_addr = arguments.raft_addr};
  options.foreign_keys = arguments.foreign_keys;
  options.take_one_of_several = true;
  options.on_progress = telling(clock, tell, nullptr);
  RQ_TRY(const import::Report report, import::build(options));
  RQ_CHECK(import::finish_placement(disk, arguments.target));
  std::printf("imported %s into %s: %s\n", arguments.source.c_str(), arguments.target.c_str(),
              what_it_did(report).c_str());
  tell_next_steps(report, arguments.target);
  return {};
}

}  // namespace

int import_command(int argc, char** argv) {
  Arguments arguments;
  config::FlagSet flags("rqlited import", kUsage);
  flags.text("node-id", arguments.node_id, "ID of the new node. Defaults to the old node's ID");
  flags.text("raft-addr", arguments.raft_addr,
             "Raft address of the new node, which a later start can change. Defaults to the old node's address");
  flags.boolean("fk", arguments.foreign_keys, "Enforce foreign key constraints. Set this if the old node ran with -fk");
  flags.boolean("look", arguments.look, "Print the old node's last term, last index and membership; import nothing");
  if (const auto exit = flags.parse({argv + 1, argv + argc})) {
    std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  if (flags.rest().size() != (arguments.look ? 1u : 2u)) {
    std::fputs(flags.usage().c_str(), stderr);
    return 2;
  }
  const auto resolved = [](const std::string& path) {
    std::error_code failed;
    const auto full = std::filesystem::weakly_canonical(std::filesystem::absolute(path), failed);
    std::string text = failed ? std::filesystem::absolute(path).string() : full.string();
    while (text.size() > 1 && text.ends_with('/')) text.pop_back();
    return text;
  };
  arguments.source = resolved(flags.rest()[0]);
  if (!arguments.look) arguments.target = resolved(flags.rest()[1]);
  io::PosixDisk disk;
  const Result<> done = arguments.look ? look(disk, arguments) : run_import(disk, arguments);
  if (done) return 0;
  std::fprintf(stderr, "import failed: %s\n", done.error().text().c_str());
  return 1;
}

// ---- the start of a node

Result<bool> settle_imports(io::Disk& disk, const std::string& data_dir, Metrics& metrics) {
  RQ_TRY(const bool pending, import::placement_pending(disk, data_dir));
  if (pending) {
    RQ_CHECK(import::finish_placement(disk, data_dir));
    count_steps(disk, data_dir, metrics);
    log::info("import", "completed an interrupted import; the old files are in " + data_dir + "/" + import::kSetAside);
  }
  RQ_CHECK(import::discard_staging(disk, data_dir));
  RQ_TRY(const bool old, import::is_reference_directory(disk, data_dir));
  if (!old) RQ_CHECK(import::discard_copy(disk, data_dir));  // of a cluster that isn't this node's
  return old;
}

Result<OldDirectory> hold_old_directory(io::Disk& disk, const std::string& dir) {
  RQ_TRY(io::DirectoryLock lock, hold_stopped(dir));
  RQ_TRY(import::Survey survey, import::survey(disk, dir));
  return OldDirectory{std::move(lock), std::move(survey)};
}

import::OnProgress import_progress(const Clock& clock, std::function<bool()> canceled) {
  const auto tell = [](const std::string& text) { log::info("import", text); };
  return telling(clock, tell, std::move(canceled));
}

Result<> import_at_start(io::Disk& disk, const config::Options& options, const import::Survey& survey,
                         const replica::Member& self, Rng& rng, const Clock& clock, Metrics& metrics,
                         const std::function<bool()>& canceled) {
  const std::string& dir = options.data_dir;
  log::info("import", "data directory is of rqlite, importing it: " + what_it_holds(survey));
  import::Options build = options_of(disk, dir, dir, rng);
  build.member = self;
  build.foreign_keys = options.fk;
  build.on_progress = import_progress(clock, canceled);
  const Result<import::Report> report = import::build(build);
  if (!report) {
    metrics.counter("snapshot", "upgrade_fail").add(import::steps_to_v10(disk, dir).value_or(0));
    return fail(report.error());
  }
  RQ_CHECK(import::finish_placement(disk, dir));
  count_steps(disk, dir, metrics);
  log::info(log::Event::Upgrade, "import",
            "imported " + what_it_did(*report) + "; the old files are in " + dir + "/" + import::kSetAside +
                " and may be removed");
  return {};
}

}  // namespace rq::app
