// rqlited recover [flags] DIR: where a stopped node stands, and what to do when a majority is lost or an entry can't be
// applied. Exit code 0: shown or done; 1: not, and nothing has changed; 2: wrong flags.
#include <cstdio>
#include <filesystem>

#include "app/rqlited/commands.h"
#include "base/go_text.h"
#include "config/go_flags.h"
#include "executor/attempt.h"
#include "io/posix_disk.h"
#include "store/quarantine.h"
#include "store/recover.h"

namespace rq::app {
namespace {

constexpr const char* kUsage = R"(Usage: rqlited recover [flags] <data directory>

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

Exit status: 0 on success, 1 on failure, 2 for a usage error.

Flags:
)";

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

Result<> run(const std::string& dir, const std::string& peers_file, const std::string& trusted, std::uint64_t skip) {
  io::PosixDisk disk;
  RQ_TRY(const io::DirectoryLock lock, io::DirectoryLock::take(dir));
  RQ_TRY(std::optional<store::NodeFile> node, store::read_node_file(disk, dir));
  if (!node) return fail(Errc::NotFound, dir + " is not an rqlite++ data directory: it has no node.json");
  if (!peers_file.empty()) {
    RQ_TRY(const std::string text, io::read_file(disk, std::filesystem::absolute(peers_file).string(), 1u << 20));
    RQ_TRY(const std::vector<store::Peer> peers, store::parse_peers(text));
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
    RQ_TRY(const store::LogPosition position, store::look_at_log(disk, dir));
    if (position.empty || skip <= position.applied.value)
      return fail(Errc::BadRequest, "the entry at index " + std::to_string(skip) +
                                        " cannot be skipped: this node has already applied it, or has no log");
    RQ_CHECK(store::ask_to_skip(disk, dir, Index{skip}));
  }
  return show(disk, dir, *node);
}

}  // namespace

int recover(int argc, char** argv) {
  std::string peers, trusted;
  std::uint64_t skip = 0;
  config::FlagSet flags("rqlited recover", kUsage);
  flags.path("peers", peers, "Replace the cluster membership with the nodes in this JSON file");
  flags.text("trust", trusted, "ID of the node whose database is correct");
  flags.unsigned_integer("skip", skip, "Skip the log entry at this index");
  if (const auto exit = flags.parse({argv + 1, argv + argc})) {
    std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  if (flags.rest().size() != 1) {
    std::fputs(flags.usage().c_str(), stderr);
    return 2;
  }
  std::error_code failed;
  const auto dir = std::filesystem::canonical(flags.rest()[0], failed);
  const Result<> done = failed ? Result<>(fail(Errc::NotFound, flags.rest()[0] + " does not exist"))
                               : run(dir.string(), peers, trusted, skip);
  if (done) return 0;
  std::fprintf(stderr, "recover failed: %s\n", done.error().text().c_str());
  return 1;
}

}  // namespace rq::app
