// rqlited init: writes and updates the configuration of a secure cluster (docs/setup.md), and prints the next steps.
#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <set>

#include "app/rqlited/commands.h"
#include "app/rqlited/parts.h"
#include "archive/config.h"
#include "base/strings.h"
#include "discovery/leader_key.h"
#include "io/posix_disk.h"
#include "setup/cluster_directory.h"

namespace rq::app {
namespace {

constexpr const char* kInitUsage = R"(Usage: rqlited init -o DIR -hosts HOST,HOST,HOST [-history FILE]
       rqlited init -o DIR -add-node HOST [-replace ID]
       rqlited init -o DIR -renew
       rqlited init -o DIR -add-user NAME [-perms LIST]
       rqlited init -o DIR -remove-user NAME

Write the configuration, certificates and users of a cluster into DIR, or update them there, and print the commands that
install them. No machine is contacted. A HOST is a name or an address, and may end in :HTTP_PORT (4001 by default).
Raft uses the next port.

Exit status: 0 on success, 1 on failure, 2 for a usage error.

Flags:
)";

struct InitFlags {
  std::string directory, hosts, history, add_node, replace, add_user, permissions = "query,execute", remove_user;
  bool renew = false;
};

void declare_init(config::FlagSet& flags, InitFlags& out) {
  flags.path("o", out.directory, "Directory of the cluster's files. With -hosts, it must be new or empty");
  flags.list("hosts", out.hosts, "Create a cluster on these machines");
  flags.path("history", out.history, "With -hosts: JSON file of the archive for point-in-time recovery");
  flags.text("add-node", out.add_node, "Add a node on this machine");
  flags.text("replace", out.replace, "With -add-node: it takes the place of the node with this ID, such as n3");
  flags.boolean("renew", out.renew, "Replace the certificates and keys of all nodes");
  flags.text("add-user", out.add_user, "Add this user, with a random password");
  flags.list("perms", out.permissions, "With -add-user: its permissions");
  flags.text("remove-user", out.remove_user, "Remove this user");
}

// Empty if the flags ask for exactly one operation.
std::string init_usage_error(const config::FlagSet& flags, const InitFlags& given) {
  if (!flags.repeated().empty()) return "-" + flags.repeated() + " is given twice";
  if (!flags.rest().empty())
    return "unexpected argument " + config::go_quoted(flags.rest()[0]) + "; separate a list by commas, without spaces";
  constexpr std::array kOperations = {"hosts", "add-node", "add-user", "remove-user"};
  const auto count = std::ranges::count_if(kOperations, [&flags](const char* name) { return flags.given(name); });
  if (count + (given.renew ? 1 : 0) != 1) return "give one of -hosts, -add-node, -renew, -add-user and -remove-user";
  if (given.directory.empty()) return "missing -o, the directory of the cluster's files";
  for (const auto& [option, operation] :
       {std::pair("history", "hosts"), std::pair("replace", "add-node"), std::pair("perms", "add-user")}) {
    if (!flags.given(option)) continue;
    if (!flags.given(operation)) return std::string("-") + option + " requires -" + operation;
    if (std::string_view(option) != "perms" && flags.all().at(option).is_default())
      return std::string("-") + option + " is empty";
  }
  return {};
}

class Init {
 public:
  explicit Init(InitFlags flags)
      : flags_(std::move(flags)), cluster_(flags_.directory, SystemClock().wall(), flags_of(parts_)) {}

  // Each returns the next steps.
  Result<std::string> create();
  Result<std::string> add_node();
  Result<std::string> renew();
  Result<std::string> add_user();
  Result<std::string> remove_user();

 private:
  Result<setup::History> read_history(std::string& steps) const;
  [[nodiscard]] std::string path(const std::string& name) const {
    return discovery::shell_word((std::filesystem::path(flags_.directory) / name).string());
  }
  [[nodiscard]] std::string install(const setup::Nodes& nodes) const;
  [[nodiscard]] std::string install_all(const setup::Nodes& nodes) const {
    return "Install the files on every machine. The nodes keep running:\n" + install(nodes);
  }
  static std::string url(const setup::Change& change, const std::string& user);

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

std::string Init::url(const setup::Change& change, const std::string& user) {
  std::vector<std::string> addresses;
  for (const setup::Node& node : change.nodes) addresses.push_back(to_string(node.host.http));
  return "  rqlites://" + user + ":" + change.password + "@" + joined(addresses, ",") + "/?ca=ca.pem\n";
}

// Adds what the machines will need to `steps`.
Result<setup::History> Init::read_history(std::string& steps) const {
  io::PosixDisk disk;
  RQ_TRY(std::string file, io::read_file(disk, std::filesystem::absolute(flags_.history), std::size_t{1} << 20));
  std::set<std::string> variables;
  const auto parsed = archive::parse_history_config(file, [&variables](const char* name) {
    variables.insert(name);
    const char* const value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe): there is one thread
    return value != nullptr ? value : "unset";
  });
  if (!parsed) return fail(Errc::BadRequest, flags_.history + " is not valid for -history: " + parsed.error().text());
  if (!parsed->key_file.empty() && !parsed->key_file.starts_with('/'))
    return fail(Errc::BadRequest, "key_file must be an absolute path, such as /etc/rqlite/history.key");
  const std::string directory = parsed->target.type == "file" ? parsed->target.options.at("dir") : "";
  if (!variables.empty()) steps += "  Set " + joined(variables) + " in /etc/default/rqlited.\n";
  if (!parsed->key_file.empty()) steps += "  Provide " + parsed->key_file + ", readable by the user rqlite.\n";
  if (!directory.empty()) steps += "  Mount the shared directory " + directory + ", writable by the user rqlite.\n";
  if (!steps.empty()) steps.insert(0, "First, for the archive, on every machine:\n");
  return setup::History{std::move(file), directory};
}

Result<std::string> Init::create() {
  RQ_TRY(const std::vector<setup::Host> hosts, setup::parse_hosts(flags_.hosts));
  std::string steps;
  std::optional<setup::History> history;
  if (!flags_.history.empty()) {
    RQ_TRY(history, read_history(steps));
  }
  RQ_TRY(const setup::Change change, cluster_.create(hosts, history));
  steps += "Install and start the nodes, on machines that have the Debian package:\n" + install(change.nodes);
  steps += "Check the cluster:\n  ssh " + hosts.front().http.host +
           " sudo -u rqlite rqlited doctor -config /etc/rqlite/rqlited.toml\n";
  steps += "Open the shell as the administrator:\n  rqlite --profile " + path("admin.toml") + "\n";
  steps += "Give the application " + path("ca.pem") + " and this URL:\n" + url(change, "app");
  steps += "Add " + path("prometheus.yml") + " to Prometheus.\n";
  if (!history) steps += "There are no backups yet: see backup.md or point-in-time-recovery.md in the manual.\n";
  if (hosts.size() < 3) steps += "With fewer than three nodes, there is no automatic failover.\n";
  return "Wrote " + flags_.directory + ". Keep it private and backed up: it has the CA's key and all passwords.\n" +
         steps;
}

Result<std::string> Init::add_node() {
  RQ_TRY(const setup::Host host, setup::parse_host(trimmed(flags_.add_node)));
  RQ_TRY(setup::Change change, cluster_.add_node(host, flags_.replace));
  std::erase_if(change.nodes, [&change](const setup::Node& node) { return node.name == change.added; });
  const std::string stop = flags_.replace.empty() ? "" : "Make sure that the old " + change.added + " is stopped. ";
  return "Wrote " + path(change.added) + ". " + stop + "Install and start it:\n" + install({{change.added, host}}) +
         "Give the other nodes its address. They keep running:\n" + install(change.nodes) + "Add " +
         to_string(host.http) + " to the URLs of the applications, and reload " + path("prometheus.yml") + ".\n";
}

Result<std::string> Init::renew() {
  RQ_TRY(const setup::Change change, cluster_.renew_certificates());
  return "Renewed the certificates. " + install_all(change.nodes);
}

Result<std::string> Init::add_user() {
  const std::vector<std::string_view> permissions = list_items(flags_.permissions, " \t");
  RQ_TRY(const setup::Change change, cluster_.add_user(flags_.add_user, {permissions.begin(), permissions.end()}));
  return "Added the user " + flags_.add_user + ". " + install_all(change.nodes) + "The password is in " +
         path("passwords/" + flags_.add_user) + ", and in this URL:\n" + url(change, flags_.add_user);
}

Result<std::string> Init::remove_user() {
  RQ_TRY(const setup::Change change, cluster_.remove_user(flags_.remove_user));
  return "Removed the user " + flags_.remove_user + " from the files. " + install_all(change.nodes);
}

}  // namespace

int init_command(int argc, char** argv) {
  InitFlags given;
  config::FlagSet flags("rqlited init", kInitUsage);
  declare_init(flags, given);
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  std::optional<config::Exit> exit = argc == 1 ? config::Exit{2, flags.usage()} : flags.parse(arguments);
  if (const std::string problem = exit ? "" : init_usage_error(flags, given); !problem.empty())
    exit = flags.wrong(problem);
  if (exit) {
    (void)std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  Init init(given);
  const Result<std::string> steps = flags.given("hosts")      ? init.create()
                                    : flags.given("add-node") ? init.add_node()
                                    : flags.given("add-user") ? init.add_user()
                                    : given.renew             ? init.renew()
                                                              : init.remove_user();
  if (steps)
    (void)std::fputs(steps->c_str(), stdout);
  else
    (void)std::fprintf(stderr, "init failed: %s\n", steps.error().text().c_str());
  return steps ? 0 : 1;
}

}  // namespace rq::app
