// rqlited init: writes and updates the configuration of a secure cluster (docs/operate/setup.md), and prints the next
// steps.
#include <algorithm>
#include <array>
#include <cstdio>
#include <filesystem>

#include "app/rqlited/commands.h"
#include "app/rqlited/init_archive.h"
#include "app/rqlited/parts.h"
#include "base/database_name.h"
#include "base/localhost.h"
#include "base/strings.h"
#include "discovery/leader_key.h"
#include "setup/operations.h"
#include "web/url_text.h"

namespace rq::app {
namespace {

constexpr const char* kInitUsage = R"(Usage: rqlited init -o DIR -hosts HOST,HOST,HOST [-backup LOCATION] [-names LIST]
       rqlited init -o DIR -backup LOCATION [-backup-key FILE] [-new-archive]
       rqlited init -o DIR -history FILE
       rqlited init -o DIR -add-node HOST [-replace ID | -read-replica] [-names LIST]
       rqlited init -o DIR -remove-node ID
       rqlited init -o DIR -renew [-names LIST] [-drop-names LIST]
       rqlited init -o DIR -rotate ca,nodes
       rqlited init -o DIR -continue
       rqlited init -o DIR -recreate
       rqlited init -o DIR -add-user NAME [-perms LIST]
       rqlited init -o DIR -remove-user NAME

Write the configuration, certificates and users of a cluster into DIR, or update them there, and print the commands that
install them. No machine is contacted. A HOST is a name or an address, and may end in :HTTP_PORT (4001 by default).
Raft uses the next port. To change the users of a running cluster, prefer the shell's .user and .token commands.

A LOCATION gets an encrypted archive of all writes. Without these variables, each machine uses its own role:
  /mnt/backups                          A directory that all machines mount
  s3://BUCKET/PREFIX?region=NAME        AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
  s3://BUCKET/PREFIX?endpoint=URL       The same, for a compatible service
  gs://BUCKET/PREFIX                    GOOGLE_APPLICATION_CREDENTIALS
  azure://ACCOUNT/CONTAINER/PREFIX      AZURE_STORAGE_KEY

Exit status: 0 on success, 1 on failure, 2 for a usage error.

Flags:
)";

struct InitFlags {
  std::string directory, hosts, history, add_node, replace, remove_node, rotate;
  std::string add_user, permissions = "query,execute", remove_user;
  setup::NameChanges names;
  BackupRequest backup;
  bool read_replica = false, renew = false, next_step = false, recreate = false;
};

void declare_init(config::FlagSet& flags, InitFlags& out) {
  flags.path("o", out.directory, "Directory of the cluster's files. With -hosts, it must be new or empty");
  flags.list("hosts", out.hosts, "Create a cluster on the given hosts");
  flags.text("backup", out.backup.location, "Location of the encrypted archive. Its key is generated once");
  flags.path("backup-key", out.backup.key_file, "With -backup: key file of an existing archive, to rebuild a cluster");
  flags.boolean("new-archive", out.backup.is_new_archive, "With -backup: leave the present archive for another one");
  flags.path("history", out.history, "Instead of -backup: JSON file with all settings. Its secrets are copied");
  flags.list("names", out.names.added, "Further names or addresses for the certificates: NAME, or ID=NAME for one");
  flags.list("drop-names", out.names.dropped, "With -renew: names to remove from the certificates");
  flags.text("add-node", out.add_node, "Add a node on the given host");
  flags.text("replace", out.replace, "With -add-node: ID of the node that it replaces, such as n3. Revokes its key");
  flags.boolean("read-replica", out.read_replica, "With -add-node: the node does not vote");
  flags.text("remove-node", out.remove_node, "Delete the directory of the node with the given ID, and revoke its key");
  flags.boolean("renew", out.renew, "Replace the certificates and keys of all nodes, keeping their names");
  flags.list("rotate", out.rotate,
             "Begin to replace the certificate authority (ca), the nodes' password (nodes), or both");
  flags.boolean("continue", out.next_step, "Write the next step of -renew, -rotate or -recreate");
  flags.boolean("recreate", out.recreate, "Complete a DIR that has only the output of `rqlite-install --export`");
  flags.text("add-user", out.add_user, "Add the given user to the users file, with a random password");
  flags.list("perms", out.permissions, "With -add-user: its permissions");
  flags.text("remove-user", out.remove_user, "Remove the given user from the users file");
}

// The database for the URL of a user; empty for `main`.
std::string database_for(const std::vector<std::string_view>& permissions) {
  std::string first;
  for (const std::string_view permission : permissions) {
    const std::size_t at = permission.find('@');
    const std::string_view kind = permission.substr(0, at);
    if (kind != "query" && kind != "execute" && kind != "read" && kind != "all") continue;
    std::string_view database = at == std::string_view::npos ? kMainDatabase : permission.substr(at + 1);
    database = database.substr(0, database.find(':'));
    if (database == kMainDatabase) return {};
    if (first.empty() && is_database_name(database)) first = database;
  }
  return first;
}

class Init {
 public:
  explicit Init(InitFlags flags)
      : flags_(std::move(flags)), cluster_(flags_.directory, SystemClock().wall(), flags_of(parts_)) {}

  // Each returns the next steps.
  Result<std::string> create();
  Result<std::string> set_archive();
  Result<std::string> add_node();
  Result<std::string> remove_node();
  Result<std::string> renew();
  Result<std::string> rotate();
  Result<std::string> next_step();
  Result<std::string> recreate();
  Result<std::string> add_user();
  Result<std::string> remove_user();

 private:
  Result<setup::Change> commit(Result<setup::Change> change, const std::string& description) {
    if (change) RQ_CHECK(cluster_.commit(change->nodes, description));
    return change;
  }
  Result<PackedArchive> put_archive(const setup::Nodes& nodes, ClusterAge age);
  [[nodiscard]] std::string path(const std::string& name) const {
    return discovery::shell_word((std::filesystem::path(flags_.directory) / name).string());
  }
  [[nodiscard]] std::string command(const std::string& flags) const {
    return "  rqlited init -o " + discovery::shell_word(flags_.directory) + " " + flags + "\n";
  }
  [[nodiscard]] std::string install(const setup::Nodes& nodes) const;
  [[nodiscard]] std::string install_all(const setup::Nodes& nodes) const {
    return "Install the files on every machine. The nodes keep running:\n" + install(nodes);
  }
  [[nodiscard]] std::string rotation_steps(const setup::Change& change) const;
  [[nodiscard]] std::string old_machine_steps(const setup::Change& change) const;
  static std::string url(const setup::Change& change, const std::string& user, const std::string& database = {});

  const InitFlags flags_;
  const std::vector<std::unique_ptr<Part>> parts_ = make_parts();
  setup::ClusterDirectory cluster_;
};

std::string Init::install(const setup::Nodes& nodes) const {
  std::string lines;
  for (const setup::Node& node : nodes)
    lines += "  tar -C " + path(node.name) + " -cf - . | ssh " + node.host.http.host + " sudo rqlite-install\n";
  return lines;
}

std::string Init::url(const setup::Change& change, const std::string& user, const std::string& database) {
  web::DriverUrl url{.tls = true, .user = user, .secret = change.password, .database = database, .ca_file = "ca.pem"};
  for (const setup::Node& node : change.nodes) url.hosts.push_back(to_string(node.host.http));
  return "  " + url.text() + "\n";
}

std::string Init::rotation_steps(const setup::Change& change) const {
  constexpr std::array kEffects = {"also accept the new", "use the new", "refuse the old"};
  const int step = change.rotation.step;
  std::string steps = "Wrote step " + std::to_string(step) + " of 3: the nodes " +
                      kEffects.at(static_cast<std::size_t>(step - 1)) + " secrets. " + install_all(change.nodes);
  if (change.rotation.authority && step != 2)
    steps += "Give all applications and Prometheus " + path("ca.pem") + ", which now has " +
             (step == 1 ? "both authorities. The next step locks out those that lack it.\n" : "only the new one.\n");
  return step == 3 ? steps : steps + "Only then, continue:\n" + command("-continue");
}

std::string Init::old_machine_steps(const setup::Change& change) const {
  return std::string(change.revoked ? "The nodes then refuse the old machine's key."
                                    : "The old machine's key is NOT revoked: its certificate was not from this CA.") +
         " Erase its disk. If you cannot, see operate/security.md in the manual, and run:\n" +
         command("-rotate ca,nodes");
}

Result<PackedArchive> Init::put_archive(const setup::Nodes& nodes, ClusterAge age) {
  if (flags_.history.empty() && flags_.backup.location.empty())
    return PackedArchive{
        .summary = "There are no backups yet: add -backup LOCATION, or see operate/backup.md in the manual.\n"};
  RQ_TRY(PackedArchive packed, flags_.history.empty() ? pack_backup(flags_.backup, cluster_, nodes)
                                                      : pack_archive(flags_.history, cluster_, age));
  RQ_CHECK(setup::set_archive(cluster_, nodes, packed.archive));
  if (!packed.steps.empty()) packed.steps.insert(0, "First, for the archive, on every machine:\n");
  return packed;
}

Result<std::string> Init::create() {
  RQ_TRY(const std::vector<setup::Host> hosts, setup::parse_hosts(flags_.hosts));
  RQ_TRY(const setup::Change change, setup::create(cluster_, hosts, flags_.names));
  RQ_TRY(const PackedArchive archive, put_archive(change.nodes, ClusterAge::New));
  RQ_CHECK(cluster_.commit(change.nodes, "-hosts"));
  std::string steps = "\nStep 1 of 3, the cluster's files, is done.\n" + archive.summary;
  if (hosts.size() < 3) steps += "With fewer than three nodes, there is no automatic failover.\n";
  steps += "\nStep 2 of 3: one installation per machine.\n" + archive.steps;
  steps += "Install and start the nodes, on machines that have the Debian package:\n" + install(change.nodes);
  steps += "Check the cluster:\n  ssh " + hosts.front().http.host +
           " sudo -u rqlite rqlited doctor -config /etc/rqlite/rqlited.toml\n";
  if (is_loopback_host(hosts.front().http.host)) {
    const std::string data = (std::filesystem::absolute(flags_.directory) / "").lexically_normal().parent_path();
    steps += "Or start the nodes on this machine, without the package:\n";
    for (const setup::Node& node : change.nodes)
      steps += "  rqlited -config " + path(node.name + "/rqlited.toml") + " " +
               discovery::shell_word(data + "-data-" + node.name) + " &\n";
  }
  const std::string shell = "  rqlite --profile " + path("admin.toml");
  steps += "Open the shell as the administrator:\n" + shell + "\n";
  if (!flags_.backup.key_file.empty())
    steps += "If the archive is that of a lost cluster, restore it instead of step 3:\n" + shell +
             " -e '.rebuild latest'\n";
  steps += "\nStep 3 of 3: create each application's database and user, and get the settings to paste.\n" + shell +
           " -e '.app add NAME --for STACK'\n";
  steps += "\nAdd " + path("prometheus.yml") + " to Prometheus, with alerts.yml, ca.pem and passwords/prometheus.\n";
  steps += "Only a program that must use the database main needs " + path("ca.pem") + " and this URL:\n" +
           url(change, "app");
  return "Wrote " + flags_.directory + ". Keep it private and backed up: it has the CA's key and all passwords.\n" +
         steps;
}

Result<std::string> Init::set_archive() {
  RQ_TRY(const setup::Nodes nodes, cluster_.read_nodes());
  RQ_TRY(const PackedArchive archive, put_archive(nodes, ClusterAge::Existing));
  RQ_CHECK(cluster_.commit(nodes, flags_.history.empty() ? "-backup" : "-history"));
  return "Wrote " + path(setup::kArchiveFile) + ".\n" + archive.summary + archive.steps + install_all(nodes) +
         "Then restart the nodes one at a time.\n";
}

Result<std::string> Init::add_node() {
  RQ_TRY(const setup::Host host, setup::parse_host(trimmed(flags_.add_node)));
  const setup::NewNode wanted{host, flags_.replace, flags_.read_replica, flags_.names};
  RQ_TRY(setup::Change change, commit(setup::add_node(cluster_, wanted), "-add-node " + host.http.host));
  std::erase_if(change.nodes, [&change](const setup::Node& node) { return node.name == change.added; });
  const std::string stop = flags_.replace.empty() ? "" : "Make sure that the old " + change.added + " is stopped. ";
  return "Wrote " + path(change.added) + ". " + stop + "Install and start it:\n" + install({{change.added, host}}) +
         "Give the other nodes its address. They keep running:\n" + install(change.nodes) + "Add " +
         to_string(host.http) + " to the URLs of the applications, and reload " + path("prometheus.yml") + ".\n" +
         (flags_.replace.empty() ? "" : old_machine_steps(change));
}

Result<std::string> Init::remove_node() {
  const std::string& id = flags_.remove_node;
  RQ_TRY(const setup::Change change, commit(setup::remove_node(cluster_, id), "-remove-node " + id));
  return "Deleted " + path(id) + ". If the node is still a member, remove it, and then stop it:\n  rqlite --profile " +
         path("admin.toml") + " -e '.remove " + id + "'\n" + install_all(change.nodes) +
         "Restart them one at a time, so that they expect fewer voters.\n" + old_machine_steps(change);
}

Result<std::string> Init::renew() {
  RQ_TRY(const setup::Change change, commit(setup::renew_certificates(cluster_, flags_.names), "-renew"));
  return "Renewed the certificates. " + install_all(change.nodes) + "Only then, revoke the old ones:\n" +
         command("-continue");
}

Result<std::string> Init::rotate() {
  const std::vector<std::string_view> secrets = list_items(flags_.rotate, " \t");
  const auto authorities = std::ranges::count(secrets, "ca"), passwords = std::ranges::count(secrets, "nodes");
  if (secrets.empty() || authorities + passwords != std::ssize(secrets))
    return fail(Errc::BadRequest, "-rotate takes ca, nodes or ca,nodes; for another user, use the shell's .token");
  const setup::Rotation rotation{.authority = authorities > 0, .join_password = passwords > 0};
  RQ_TRY(const setup::Change change, commit(setup::begin_rotation(cluster_, rotation), "-rotate " + flags_.rotate));
  return rotation_steps(change);
}

Result<std::string> Init::next_step() {
  RQ_TRY(const setup::Change change, commit(setup::continue_rotation(cluster_), "-continue"));
  if (change.rotation.step > 0) return rotation_steps(change);
  return "Revoked the old certificates. " + install_all(change.nodes);
}

Result<std::string> Init::recreate() {
  RQ_TRY(const setup::Change change, commit(setup::recreate(cluster_), "-recreate"));
  return "Recreated " + flags_.directory + ", with a new certificate authority and a new administrator.\n" +
         "Tokens and the other passwords stay valid. Afterward, check .users in the shell, and see "
         "operate/users.md.\n" +
         rotation_steps(change);
}

Result<std::string> Init::add_user() {
  const std::string& name = flags_.add_user;
  const std::vector<std::string_view> permissions = list_items(flags_.permissions, " \t");
  RQ_TRY(const setup::Change change,
         commit(setup::add_user(cluster_, name, {permissions.begin(), permissions.end()}), "-add-user " + name));
  return "Added the user " + name + ". " + install_all(change.nodes) +
         "If the shell has ever added or dropped this name, or revoked its password, the cluster ignores the entry.\n" +
         (name == "admin" ? "Use a new name in that case. If admin.toml has a token, it is unchanged.\n" : "") +
         "The password is in " + path("passwords/" + name) + ", and in this URL:\n" +
         url(change, name, database_for(permissions));
}

Result<std::string> Init::remove_user() {
  const std::string& name = flags_.remove_user;
  RQ_TRY(const auto change, commit(setup::remove_user(cluster_, name), "-remove-user " + config::go_quoted(name)));
  return "Removed the user " + name + " from the files. " + install_all(change.nodes) +
         "If the shell has ever changed this user, the cluster keeps it until you run .user drop there.\n";
}

struct InitOperation {
  std::string flag;
  Result<std::string> (Init::*run)();
  std::vector<std::string> options;
};

// An error is one of usage.
Result<InitOperation> choose_operation(const config::FlagSet& flags) {
  const std::vector<InitOperation> operations = {{"hosts", &Init::create, {"backup", "backup-key", "history", "names"}},
                                                 {"add-node", &Init::add_node, {"replace", "read-replica", "names"}},
                                                 {"remove-node", &Init::remove_node},
                                                 {"renew", &Init::renew, {"names", "drop-names"}},
                                                 {"rotate", &Init::rotate},
                                                 {"continue", &Init::next_step},
                                                 {"recreate", &Init::recreate},
                                                 {"add-user", &Init::add_user, {"perms"}},
                                                 {"remove-user", &Init::remove_user},
                                                 {"backup", &Init::set_archive, {"backup-key", "new-archive"}},
                                                 {"history", &Init::set_archive}};
  const auto wrong = [](const std::string& why) { return fail(Errc::BadRequest, why); };
  if (!flags.repeated().empty()) return wrong("-" + flags.repeated() + " is given twice");
  if (!flags.rest().empty())
    return wrong("unexpected argument " + config::go_quoted(flags.rest()[0]) +
                 "; separate a list by commas, without spaces");
  for (const auto& [name, flag] : flags.all())
    if (flags.given(name) && flag.value.empty()) return wrong("-" + name + " is empty");
  const std::vector<std::string> given = flags.changed();
  const auto is_given = [&given](const std::string& name) { return std::ranges::count(given, name) > 0; };
  const auto chosen = std::ranges::find_if(operations, is_given, &InitOperation::flag);
  if (chosen == operations.end()) return wrong("give one of the operations, such as -hosts, -add-node or -renew");
  if (!is_given("o")) return wrong("missing -o, the directory of the cluster's files");
  for (const std::string& name : given)
    if (name != "o" && name != chosen->flag && std::ranges::count(chosen->options, name) == 0)
      return wrong("give only one of -" + chosen->flag + " and -" + name);
  if (is_given("backup") && is_given("history")) return wrong("give only one of -backup and -history");
  if (is_given("backup-key") && !is_given("backup")) return wrong("-backup-key needs -backup, the archive's location");
  if (is_given("replace") && is_given("read-replica")) return wrong("a replacement keeps the role of the old node");
  return *chosen;
}

}  // namespace

int init_command(int argc, char** argv) {
  InitFlags given;
  config::FlagSet flags("rqlited init", kInitUsage);
  declare_init(flags, given);
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  std::optional<config::Exit> exit = argc == 1 ? config::Exit{2, flags.usage()} : flags.parse(arguments);
  const Result<InitOperation> operation = choose_operation(flags);
  if (!exit && !operation) exit = flags.wrong(operation.error().detail);
  if (exit) {
    (void)std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  Init init(given);
  const Result<std::string> steps = (init.*operation->run)();
  if (steps)
    (void)std::fputs(steps->c_str(), stdout);
  else
    (void)std::fprintf(stderr, "init failed: %s\n", steps.error().text().c_str());
  return steps ? 0 : 1;
}

}  // namespace rq::app
