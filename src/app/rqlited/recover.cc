// rqlited recover [flags] DIR: where a stopped node stands, and what to do when a majority is lost or an entry can't be
// applied. Exit code 0: shown or done; 1: not, and nothing has changed; 2: wrong flags.
#include <cstdio>
#include <filesystem>

#include "app/rqlited/commands.h"
#include "app/rqlited/parts.h"
#include "auth/access.h"
#include "base/go_text.h"
#include "config/flags.h"
#include "database/attached_catalog.h"
#include "executor/attempt.h"
#include "io/posix_disk.h"
#include "ops/dry_disk.h"
#include "ops/stored_databases.h"
#include "store/quarantine.h"
#include "store/recover.h"

namespace rq::app {
namespace {

constexpr const char* kUsage = R"(Usage: rqlited recover [flags] <data directory>
       rqlited recover [flags] -config FILE

Inspect or repair a stopped node. Without flags, print the node's cluster membership and its last Raft term and index.
The node with the highest last term, then the highest last index, has the newest data.

Quorum loss: list the remaining nodes in a JSON file, such as
  [{"id":"n1","address":"host1:4002","non_voter":false}]
Run "rqlited recover -peers FILE" with the same file on every listed node, then start them all. Saving the file as
raft/peers.json in the data directory has the same effect at the next start. A node that is not listed can rejoin
only with an empty data directory.

Replica divergence: if the databases differ and no majority agrees, stop all nodes and run "rqlited recover -trust ID"
with the same node ID on each. The other nodes set their databases aside and resynchronize from that node.

Stuck log entry: if an entry cannot be applied or never finishes, run "rqlited recover -skip INDEX" and start the node.
It then asks the cluster to skip the entry, which has no effect on any node.

Many databases: the output lists this node's copies. To show one in full, or to use -trust or -skip on it, add
"-database NAME". -peers has no such form: it recovers main, and the other databases then recover automatically.

Exit status: 0 on success, 1 on failure, 2 for a usage error.

Flags:
)";

// Later changes, such as the removal of a user, are lost if this node is the only survivor.
void show_users(const replica::Attachment& stored) {
  if (stored.version == 0) return;
  const Result<auth::Access> access = auth::decode_access(*stored.value);
  const std::string state =
      access ? "last changed at " + rfc3339_text(WallTime(std::chrono::milliseconds(access->changed_ms))) +
                   "; after a recovery, repeat any later change"
             : "unreadable: " + access.error().text();
  std::printf("users         version %llu, %s\n", static_cast<unsigned long long>(stored.version), state.c_str());
}

Result<> show(io::Disk& disk, const std::string& dir, const store::NodeFile& node) {
  RQ_TRY(const store::LogPosition position, store::look_at_log(disk, dir));
  std::printf("node id       %s\n", node.node_id.c_str());
  if (position.empty) {
    std::printf("this node is not a member of a cluster yet\n");
    if (disk.exists(store::peers_path(dir)).value_or(false))
      std::printf("at its next start it will copy the data from the other nodes in raft/peers.json\n");
    return {};
  }
  std::printf("cluster       %s\n", hex_text(position.record.cluster_id).c_str());
  std::printf("term          %llu\n", static_cast<unsigned long long>(position.term.value));
  std::printf("log           first index %llu, last index %llu of term %llu, commit index %llu\n",
              static_cast<unsigned long long>(position.first.value),
              static_cast<unsigned long long>(position.last.value),
              static_cast<unsigned long long>(position.last_term.value),
              static_cast<unsigned long long>(position.commit.value));
  std::printf("database      applied index %llu\n", static_cast<unsigned long long>(position.applied.value));
  for (const replica::Member& member : position.record.members.all())
    std::printf("member        %s at %s, %s\n", member.node_id.c_str(), member.raft_addr.c_str(),
                position.conf.is_voter(member.raft_id) ? "voter" : "non-voter");
  show_users(position.record.access);
  if (const auto note = executor::AttemptNote::open(disk, dir + "/apply.attempt", position.applied);
      note && note->poison())
    std::printf(
        "stuck         the entry at index %llu was started %u times and never completed; to skip it, use -skip %llu\n",
        static_cast<unsigned long long>(note->poison().value), note->attempts(note->poison()),
        static_cast<unsigned long long>(note->poison().value));
  RQ_TRY(const std::optional<std::string> quarantine, store::read_quarantine_mark(disk, dir));
  if (quarantine)
    std::printf("quarantine    %s: at its next start this node will resynchronize from another node\n",
                quarantine->c_str());
  RQ_TRY(const Index skip, store::asked_to_skip(disk, dir));
  if (skip > position.applied)
    std::printf("skip          requested for the entry at index %llu\n", static_cast<unsigned long long>(skip.value));
  return {};
}

constexpr const char* kPeersAreForNodes =
    "-peers applies to a whole node: run it on the node's data directory without -database, and all databases recover "
    "at the next start. To recover one database while main has a quorum, use POST /databases/NAME/recover";

// If the catalog is unreadable, they are named after their own files.
Result<std::vector<ops::StoredDatabase>> databases_in(io::Disk& disk, const std::string& dir) {
  if (!disk.exists(dir + "/databases").value_or(true)) return std::vector<ops::StoredDatabase>();
  ops::DryDisk dry(disk);
  const Result<store::LogPosition> main = store::look_at_log(dry, dir);
  const Result<catalog::Catalog> known = main ? database::catalog_in(main->record) : fail(main.error());
  return ops::read_stored_databases(disk, dir, known ? &*known : nullptr);
}

std::string copy_line(const ops::StoredDatabase& database) {
  std::string line = database.name + ", ID " + hex_text(database.id.value) + ", ";
  line += database.dropped ? "dropped" : database.listed ? name_of(*database.listed) : "not in the catalog";
  if (!database.state) return line + ": unusable: " + database.state.error().text();
  const ops::StoredState& state = *database.state;
  if (state.position.empty) return line + ": no data yet";
  line += ": last index " + std::to_string(state.position.last.value) + " of term " +
          std::to_string(state.position.last_term.value) + ", applied index " +
          std::to_string(state.position.applied.value);
  if (state.poison) line += "; stuck at index " + std::to_string(state.poison.value);
  if (state.skip) line += "; skip requested for index " + std::to_string(state.skip.value);
  return state.quarantine ? line + "; quarantined" : line;
}

// A name can also be on the directory of a dropped database, or of one that the catalog does not list.
Result<ops::StoredDatabase> find_copy(io::Disk& disk, const std::string& dir, const std::string& name) {
  RQ_TRY(std::vector<ops::StoredDatabase> found, databases_in(disk, dir));
  std::erase_if(found,
                [&name](const ops::StoredDatabase& one) { return one.name != name && hex_text(one.id.value) != name; });
  if (found.empty())
    return fail(Errc::NotFound, "this node has no copy of database " + name + "; run without flags to list its copies");
  if (found.size() > 1) std::erase_if(found, [](const ops::StoredDatabase& one) { return !one.listed; });
  if (found.size() != 1)
    return fail(Errc::BadRequest, "several directories are named " + name + "; pass the ID of one to -database");
  return std::move(found.front());
}

Result<> repair(io::Disk& disk, const std::string& dir, const std::string& peers_file, const std::string& trusted,
                std::uint64_t skip) {
  RQ_TRY(std::optional<store::NodeFile> node, store::read_node_file(disk, dir));
  if (!node) return fail(Errc::NotFound, dir + " is not an rqlite++ data directory: it has no node.json");
  if (skip != 0) {  // before the other flags change anything
    RQ_TRY(const store::LogPosition position, store::look_at_log(disk, dir));
    if (position.empty || skip <= position.applied.value)
      return fail(Errc::BadRequest, "the entry at index " + std::to_string(skip) +
                                        " cannot be skipped: this node has already applied it, or has no log");
  }
  if (!peers_file.empty()) {
    RQ_TRY(const std::string text, io::read_file(disk, std::filesystem::absolute(peers_file).string(), 1u << 20));
    RQ_TRY(const std::vector<store::Peer> peers, store::parse_peers(text));
    RQ_CHECK(store::check_named(peers, node->node_id, peers_file));
    RQ_CHECK(io::write_file_atomically(disk, store::peers_path(dir), store::peers_text(peers, text)));
    const Result<bool> done = store::recover_at_start(disk, dir, *node, /*forced=*/true);
    if (!done) {  // one that has begun is finished by the next start
      if (done.error().code == Errc::BadRequest) (void)disk.remove(store::peers_path(dir));
      return fail(done.error());
    }
  }
  if (!trusted.empty()) {
    RQ_TRY(const store::LogPosition position, store::look_at_log(disk, dir));
    if (position.empty || position.record.members.find_node(trusted) == nullptr)
      return fail(Errc::BadRequest,
                  "no member of this cluster is named " + trusted + "; run without flags to list the members");
    RQ_CHECK(store::trust_node(disk, dir, trusted));
  }
  if (skip != 0) {
    RQ_CHECK(store::ask_to_skip(disk, dir, Index{skip}));
  }
  return show(disk, dir, *node);
}

Result<> run(const std::string& dir, const std::string& database, const std::string& peers_file,
             const std::string& trusted, std::uint64_t skip) {
  io::PosixDisk disk;
  const bool named = !database.empty() && database != kMainDatabase;
  // The lock of such a directory would not exclude the running node.
  const bool inside = ops::is_database_directory(disk, dir);
  if (!peers_file.empty() && (named || inside)) return fail(Errc::BadRequest, kPeersAreForNodes);
  if (inside)
    return fail(Errc::BadRequest,
                dir + " holds one database: run rqlited recover -database NAME on the node's data directory");
  RQ_TRY(const io::DirectoryLock lock, io::DirectoryLock::take(dir));
  if (named) {
    RQ_TRY(const ops::StoredDatabase copy, find_copy(disk, dir, database));
    std::printf("name          %s\ndirectory     %s\n", copy.name.c_str(), copy.dir.c_str());
    return repair(disk, copy.dir, {}, trusted, skip);
  }
  RQ_CHECK(repair(disk, dir, peers_file, trusted, skip));
  // The repair has succeeded, so a failure to list must not change the exit code.
  const Result<std::vector<ops::StoredDatabase>> copies = databases_in(disk, dir);
  if (!copies) return std::printf("copies        cannot be listed: %s\n", copies.error().text().c_str()), Result<>();
  if (database.empty() && !copies->empty() && (skip != 0 || !trusted.empty()))
    (void)std::fputs("warning: -skip and -trust cover only the database main; select another with -database\n", stderr);
  for (const ops::StoredDatabase& copy : *copies) std::printf("copy of       %s\n", copy_line(copy).c_str());
  return {};
}

// The data directory of a node that is started with this configuration file and this process's environment.
std::variant<std::string, config::Exit> configured_directory(const config::FlagSet& flags, const std::string& file) {
  if (file.empty()) return flags.wrong("missing the data directory: give its path, or -config FILE");
  const std::vector<std::unique_ptr<Part>> parts = make_parts();
  const auto parsed = config::parse({.command = config::Invocation::Command::Recover,
                                     .arguments = {"-config", file},
                                     .environment = config::process_environment(),
                                     .more = flags_of(parts)});
  if (const auto* exit = std::get_if<config::Exit>(&parsed)) return *exit;
  const std::string& dir = std::get<config::Settings>(parsed).options.data_dir;
  if (dir.empty()) return flags.wrong(file + " does not set data-dir: give the path of the data directory");
  return dir;
}

// Returns the data directory. Flags may come before and after it. `file` is where `flags` stores -config.
std::variant<std::string, config::Exit> parse_arguments(config::FlagSet& flags,
                                                        const std::vector<std::string>& arguments,
                                                        const std::string& file) {
  if (arguments.empty()) return config::Exit{2, flags.usage()};
  if (auto exit = flags.parse(arguments)) return *exit;
  const std::vector<std::string> rest = flags.rest();
  if (rest.empty()) return configured_directory(flags, file);
  if (auto exit = flags.parse({rest.begin() + 1, rest.end()})) return *exit;
  if (!flags.rest().empty())
    return flags.wrong("unexpected argument " + config::go_quoted(flags.rest()[0]) + " after the data directory");
  return rest[0];
}

}  // namespace

int recover(int argc, char** argv) {
  std::string database, peers, trusted, file;
  std::uint64_t skip = 0;
  config::FlagSet flags("rqlited recover", kUsage);
  flags.text("database", database, "Name or ID of the database to show or repair, instead of main");
  flags.path("peers", peers, "Replace the cluster membership with the nodes in this JSON file");
  flags.text("trust", trusted, "ID of the node whose database is correct");
  flags.unsigned_integer("skip", skip, "Skip the log entry at this index");
  flags.path("config", file, "The node's configuration file, from which only data-dir is used");
  const auto parsed = parse_arguments(flags, {argv + 1, argv + argc}, file);
  if (const auto* exit = std::get_if<config::Exit>(&parsed)) {
    std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  const auto& path = std::get<std::string>(parsed);
  std::error_code failed;
  const auto dir = std::filesystem::canonical(path, failed);
  const Result<> done = failed ? Result<>(fail(Errc::NotFound, path + " does not exist"))
                               : run(dir.string(), database, peers, trusted, skip);
  if (done) return 0;
  std::fprintf(stderr, "recover failed: %s\n", done.error().text().c_str());
  return 1;
}

}  // namespace rq::app
