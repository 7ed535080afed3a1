#include "config/flags.h"

#include <ctime>
#include <filesystem>

#include "base/letters.h"
#include "base/log.h"
#include "base/strings.h"
#include "config/validate.h"

namespace rq::config {
namespace {

constexpr const char* kCommandUsage = R"(
rqlite++ is a distributed relational database: SQLite, replicated with Raft, with an HTTP API.

Usage: rqlited [flags] <data directory>
       rqlited -config FILE
       rqlited COMMAND [flags] ...

Commands ("rqlited COMMAND -h" describes each):
  init     Write the configuration, certificates and users of a secure cluster
  doctor   Check a node's configuration, machine and network for problems
  import   Convert an rqlite data directory into a new one
  history  List, search, verify and restore the archive of -history (point-in-time recovery)
  recover  Inspect a stopped node; recover from quorum loss, replica divergence or a stuck log entry
)";

constexpr const char* kFlagSyntax = R"(
Each flag can also be set by an environment variable (-http-addr is RQLITED_HTTP_ADDR) or in the configuration file
(http-addr = "localhost:4001"). Flags override the environment, which overrides the file.
Durations need a unit: 500ms, 30s, 1h30m, 1d. Lists are comma-separated. To turn a boolean flag off, write -NAME=false.
)";

constexpr const char* kExamples = R"(
Examples:
  rqlited data                                     Start one node, with its files in ./data
  rqlited -http-addr localhost:4003 -raft-addr localhost:4004 -join localhost:4002 data2
                                                   Add a second node to it
  rqlited init -hosts db1,db2,db3 -o cluster       Write the files of a secure cluster, and print how to install it
  rqlited doctor -config /etc/rqlite/rqlited.toml  Check an installed node
  rqlite --profile cluster/admin.toml              Open the shell, for SQL, status, backups and recovery
)";

constexpr const char* kDoctorUsage = R"(Usage: rqlited doctor [flags] <data directory>
       rqlited doctor -config FILE [-config-only]

Check a node's clock, addresses, disk, ports, certificates, data directory and connections to other nodes, and print
what to do about each problem. The node may be running or stopped. With -config-only, check only that the node would
accept its settings and the files that they name.

Run it as the node's user, with the same flags, RQLITED_* environment variables and configuration file as the node.
It accepts every flag that "rqlited -h" lists. Given only the directory of a running node, it uses that node's settings.

To check a running node, doctor uses the node's own certificates and a user of its -auth file. If those do not suffice:
  -profile FILE                           The login of a profile of the shell, such as admin.toml, or of a driver's URL
  RQLITE_USER, RQLITE_PASSWORD            A user with the status and ready permissions
  RQLITE_CLIENT_CERT, RQLITE_CLIENT_KEY   The files of a client certificate, for -http-verify-client

Exit status: 0 if there are no problems or only warnings, 1 if there is a problem, 2 for a usage error.
)";

// The flags that say where other settings come from.
struct SourceFlags {
  std::string config, defaults;
};

bool is_cdc_file(std::string_view value) {
  const std::string text = lower_case(value);
  return text != "stdout" && !text.starts_with("file:") && text.find("://") == std::string::npos;
}

bool is_discovery_file(std::string_view value) {
  const std::size_t begin = value.find_first_not_of(" \t\r\n");
  return begin != std::string_view::npos && value[begin] != '{';
}

void declare_general(FlagSet& flags, Options& o, SourceFlags& sources) {
  flags.topic("General");
  flags.path("config", sources.config, "TOML configuration file, whose keys are the flag names");
  flags.path("data-dir", o.data_dir, "Data directory, if it is not given as the last argument");
  flags.list("defaults", sources.defaults,
             "NAME=VALUE settings that every other source overrides. Used by the package and the container image");
  flags.size("memory-limit", o.memory_limit,
             "Memory that this node may use, such as 2GiB. Defaults to the limit of its container or machine");
  flags.text("node-id", o.node_id, "Unique ID of this node. Defaults to the advertised Raft address");
  flags.boolean("production", o.production,
                "Report missing backups, and wait instead of starting an empty cluster over an existing archive");
  flags.boolean("version", o.version, "Print version information and exit");

  flags.topic("HTTP API and web console");
  flags.text("http-addr", o.http_addr, "Address on which the HTTP API listens");
  flags.text("http-adv-addr", o.http_adv_addr, "HTTP address advertised to clients. Defaults to -http-addr");
  flags.text("http-allow-origin", o.http_allow_origin, "Value of the Access-Control-Allow-Origin header (CORS)");
}

void declare_clustering(FlagSet& flags, Options& o) {
  flags.topic("Clustering");
  flags.text("raft-addr", o.raft_addr, "Address on which this node listens for other nodes");
  flags.text("raft-adv-addr", o.raft_adv_addr, "Raft address advertised to other nodes. Defaults to -raft-addr");
  flags.list("join", o.join_list, "Raft addresses (host:port) of nodes through which to join or bootstrap a cluster");
  flags.integer("join-attempts", o.join_attempts, "Number of times to try the -join addresses");
  flags.duration("join-interval", o.join_interval, "Delay between join attempts");
  flags.text("join-as", o.join_as, "User in the -auth file whose credentials are sent when joining");
  flags.integer("bootstrap-expect", o.bootstrap_expect, "Number of voting nodes required to bootstrap a new cluster");
  flags.duration("bootstrap-expect-timeout", o.bootstrap_expect_timeout,
                 "Exit if no cluster has been bootstrapped after this time");
  flags.text("disco-mode", o.disco_mode, "Discover other nodes automatically: dns, dns-srv, consul-kv or etcd-kv");
  flags.text("disco-key", o.disco_key, "Key prefix in Consul or etcd");
  flags.path("disco-config", o.disco_config, "Discovery configuration: a JSON file, or the JSON itself",
             is_discovery_file);
  flags.boolean("raft-non-voter", o.raft_non_voter, "Join as a non-voting node (read replica)");
  flags.boolean("raft-avoid-leader", o.raft_avoid_leader,
                "Vote, but transfer any leadership as soon as another voter can take it. For a small machine");
  flags.boolean("raft-remove-shutdown", o.raft_remove_shutdown,
                "Stop Raft when this node learns that it was removed from the cluster");
  flags.boolean("raft-cluster-remove-shutdown", o.raft_cluster_remove_shutdown,
                "Remove this node from the cluster on graceful shutdown");
  flags.boolean("raft-shutdown-stepdown", o.raft_shutdown_stepdown, "Transfer leadership on graceful shutdown");
  flags.duration("raft-reap-node-timeout", o.raft_reap_node_timeout,
                 "Remove a voting node that has been unreachable for this long. Disabled by default");
  flags.duration("raft-reap-read-only-node-timeout", o.raft_reap_read_only_node_timeout,
                 "Remove a non-voting node that has been unreachable for this long. Disabled by default");
  flags.duration("cluster-connect-timeout", o.cluster_connect_timeout, "Timeout for connecting to another node");
}

void declare_security(FlagSet& flags, Options& o) {
  flags.topic("Authentication and TLS");
  flags.path("auth", o.auth, "JSON file of users and their permissions. Without it, authentication is disabled");
  flags.path("http-cert", o.http_cert, "X.509 certificate that enables HTTPS");
  flags.path("http-key", o.http_key, "Private key of -http-cert");
  flags.path("http-ca-cert", o.http_ca_cert, "CA certificate for verifying HTTPS client certificates");
  flags.boolean("http-verify-client", o.http_verify_client, "Require client certificates for HTTPS (mutual TLS)");
  flags.text("http-verify-common-name", o.http_verify_common_name, "Common name required in HTTPS client certificates");
  flags.path("node-cert", o.node_cert, "X.509 certificate that enables TLS between nodes");
  flags.path("node-key", o.node_key, "Private key of -node-cert");
  flags.path("node-ca-cert", o.node_ca_cert, "CA certificate for verifying other nodes' certificates");
  flags.boolean("node-no-verify", o.node_no_verify, "Do not verify the certificates of nodes this node connects to");
  flags.boolean("node-verify-client", o.node_verify_client, "Require certificates from connecting nodes (mutual TLS)");
  flags.text("node-verify-server-name", o.node_verify_server_name,
             "Host name required in other nodes' certificates. Defaults to the host being connected to");
  flags.text("node-verify-common-name", o.node_verify_common_name,
             "Common name required in the certificates of connecting nodes");
}

void declare_database(FlagSet& flags, Options& o) {
  flags.topic("Database");
  flags.boolean("fk", o.fk, "Enforce foreign key constraints in the whole cluster");
  flags.integer("db-max-ro-conns", o.db_max_ro_conns, "Maximum number of SQLite read connections. 0 means no limit");
  flags.duration("auto-vacuum-int", o.auto_vacuum_int, "Interval between automatic VACUUMs. Disabled by default");
  flags.duration("auto-optimize-int", o.auto_optimize_int, "Interval between runs of PRAGMA optimize. 0 disables them");
  flags.duration("scrub-int", o.scrub_int,
                 "Interval between consistency checks, which compare the nodes' databases. 0 disables them");
  flags.duration("write-timeout", o.write_timeout,
                 "Cancel a write that runs longer than this and blocks other writes. Disabled by default");
  flags.list("extensions-path", o.extensions_path,
             "SQLite extensions to load: shared libraries, directories, zip or tar.gz archives", FlagSet::always);
  flags.boolean("extensions-trust", o.extensions_trust,
                "Allow writes to call extension functions that are not marked deterministic");

  flags.topic("Interactive transactions");
  flags.duration("tx-timeout", o.tx_timeout, "Roll back a transaction that has been open for this long");
  flags.duration("tx-turn-timeout", o.tx_turn_timeout,
                 "Take the write lock from a transaction that has been idle with it for this long, if another write "
                 "is waiting");
  flags.duration("tx-drain-timeout", o.tx_drain_timeout,
                 "How long a leadership transfer or a shutdown waits for open transactions");
  flags.integer("tx-max-open", o.tx_max_open, "Maximum number of open transactions");
  flags.integer("tx-max-statements", o.tx_max_statements,
                "Maximum number of statements in a transaction. 0 means no limit");
  flags.unsigned_integer("tx-max-size", o.tx_max_size, "Maximum size of a transaction's statements, in bytes");
  flags.unsigned_integer("tx-max-changes", o.tx_max_changes, "Maximum size of a transaction's changes, in bytes");

  flags.topic("Queued writes");
  flags.integer("write-queue-capacity", o.write_queue_capacity, "Capacity of the write queue");
  flags.integer("write-queue-batch-size", o.write_queue_batch_size, "Number of queued writes that triggers a flush");
  flags.duration("write-queue-timeout", o.write_queue_timeout, "Maximum delay before a partial batch is flushed");
  flags.boolean("write-queue-tx", o.write_queue_tx, "Execute each batch in a transaction");

  flags.topic("Backup and restore");
  flags.path("auto-backup", o.auto_backup, "JSON file that enables and configures automatic backups");
  flags.path("auto-restore", o.auto_restore, "JSON file that names a backup to restore when the node has no data");

  flags.topic("Change data capture");
  flags.path("cdc-config", o.cdc_config, "Send row changes to a webhook URL, to stdout, or as a JSON file configures",
             is_cdc_file);
  flags.topic("Multiple databases");
  flags.integer("databases-open-max", o.databases_open_max, "Maximum number of databases on this node, besides main");
  flags.boolean("database-host", o.database_host,
                "Let this read replica of main vote in databases that set replicas or nodes");
  flags.boolean("libsql-namespaces", o.libsql_namespaces, "Let the x-namespace header select the database");
}

void declare_raft(FlagSet& flags, Options& o) {
  flags.topic("Raft timing and snapshots");
  flags.duration("raft-heartbeat-timeout", o.raft_heartbeat_timeout,
                 "Time without contact from the leader after which a follower starts an election");
  flags.duration("raft-election-timeout", o.raft_election_timeout,
                 "Time that a candidate waits for votes before it retries");
  flags.duration("raft-leader-lease-timeout", o.raft_leader_lease_timeout,
                 "Time without contact from a quorum after which the leader steps down. Defaults to 500ms");
  flags.duration("raft-commit-timeout", o.raft_commit_timeout,
                 "Accepted for compatibility and unused: followers learn a new commit index within 10 ms");
  flags.duration("raft-apply-timeout", o.raft_apply_timeout,
                 "Maximum time that a write waits to be appended to the Raft log");
  flags.unsigned_integer("raft-snap", o.raft_snap, "Number of new log entries that triggers a snapshot");
  flags.unsigned_integer("raft-snap-wal-size", o.raft_snap_wal_size,
                         "Size of the SQLite WAL, in bytes, that triggers a snapshot. 0 disables this trigger");
  flags.duration("raft-snap-int", o.raft_snap_int, "Interval between checks of the snapshot triggers");
  flags.boolean("compress-snap-transport", o.compress_snap_transport, "Compress snapshots that are sent between nodes");
  flags.unsigned_integer("snap-transport-rate", o.snap_transport_rate,
                         "Maximum bytes per second at which this node downloads a snapshot. Unlimited by default");
}

void declare_observability(FlagSet& flags, Options& o) {
  flags.topic("Logging, metrics and profiling");
  flags.text("log-level", o.log_level, "Minimum log level: debug, info, warn, error or off");
  flags.text("log-format", o.log_format, "Log format: text or json");
  flags.text("raft-log-level", o.raft_log_level, "Minimum log level for Raft: TRACE, DEBUG, INFO, WARN, ERROR or OFF");
  flags.duration("slow-query-log", o.slow_query_log,
                 "Log requests that take at least this long, with their query plans. Disabled by default");
  flags.text("otlp-endpoint", o.otlp_endpoint, "Export metrics to the OpenTelemetry collector at this host:port");
  flags.duration("otlp-interval", o.otlp_interval, "Interval between metric exports");
  flags.boolean("otlp-insecure", o.otlp_insecure, "Connect to the collector without TLS");
  flags.boolean("otlp-no-verify", o.otlp_no_verify, "Do not verify the collector's certificate");
  flags.path("otlp-ca-cert", o.otlp_ca_cert, "CA certificate for verifying the collector's certificate");
  flags.path("otlp-cert", o.otlp_cert, "Client certificate to present to the collector");
  flags.path("otlp-key", o.otlp_key, "Private key of -otlp-cert");
  flags.path("trace-profile", o.trace_profile, "Not supported; use -cpu-profile");
}

std::string short_usage(const FlagSet& flags) {
  std::string out = std::string(kCommandUsage) + "\nCommon flags (\"rqlited -h\" lists all):\n";
  for (const std::string name : {"config", "node-id", "http-addr", "http-adv-addr", "raft-addr", "raft-adv-addr",
                                 "join", "bootstrap-expect", "auth", "http-cert", "http-key", "history"})
    if (const auto flag = flags.all().find(name); flag != flags.all().end())
      out += "  -" + name + std::string(18 - name.size(), ' ') + flag->second.help + "\n";
  return out + kExamples;
}

Exit fatal(const std::string& text) { return {1, "fatal: " + text + "\n"}; }

// Takes the data directory from the last argument, unless that argument is more likely a mistake: a stray word must
// not start the node on an empty directory instead of the configured one.
Result<> take_data_directory(FlagSet& flags, const Invocation& invocation, const SourceFlags& sources) {
  if (flags.rest().size() != 1) return {};
  const std::string& argument = flags.rest()[0];
  const std::string unexpected = "unexpected argument " + go_quoted(argument);
  if (flags.given("data-dir"))
    return fail(Errc::BadRequest, unexpected + ": -data-dir already sets the data directory");
  if (("," + sources.defaults).find(",data-dir=") != std::string::npos)
    return fail(Errc::BadRequest, unexpected + "; to change the data directory, use -data-dir");
  std::error_code ignored;  // earlier releases took the word for the directory's name, so it can hold a node's data
  if (invocation.arguments.size() > 1 && (equal_but_case(argument, "true") || equal_but_case(argument, "false")) &&
      std::filesystem::status(argument, ignored).type() == std::filesystem::file_type::not_found)
    return fail(Errc::BadRequest, unexpected + "; write a boolean flag as -NAME=" + lower_case(argument));
  flags.set("data-dir", argument);
  return {};
}

// Not a path, and nothing has that name yet.
bool is_new_word(const std::string& argument) {
  std::error_code ignored;
  return argument.find('/') == std::string::npos &&
         std::filesystem::status(argument, ignored).type() == std::filesystem::file_type::not_found;
}

// Equal, or but for one letter that is wrong, missing, added, or swapped with the next.
bool resembles(std::string_view word, std::string_view name) {
  const auto [in_word, in_name] = std::ranges::mismatch(word, name);
  const std::string_view a(in_word, word.end()), b(in_name, name.end());
  const auto from = [](std::string_view text, std::size_t at) { return text.substr(std::min(at, text.size())); };
  return from(a, 1) == from(b, 1) || from(a, 1) == b || a == from(b, 1) ||
         (a.size() > 1 && b.size() > 1 && a[0] == b[1] && a[1] == b[0] && from(a, 2) == from(b, 2));
}

// An empty node with the settings of a member would take its place in the cluster, or at its address.
Result<> refuse_command_as_directory(const Invocation& invocation, const std::string& word, const Options& options) {
  if (invocation.command != Invocation::Command::Server || !is_new_word(word)) return {};
  const std::string unexpected = "unexpected argument " + go_quoted(word);
  const std::string otherwise = "; to start a new node in a directory of that name, write ./" + word;
  for (const char* const command : {"doctor", "help", "history", "import", "recover", "version"})
    if ((!options.join.empty() || !options.disco_mode.empty()) && resembles(lower_case(word), command))
      return fail(Errc::BadRequest,
                  unexpected + ": a command comes first, as in `rqlited " + command + " [flags]`" + otherwise);
  Invocation without = invocation;
  without.command = Invocation::Command::Recover;
  without.arguments.pop_back();
  const std::variant<Settings, Exit> configured = parse(without);
  const Settings* const settings = std::get_if<Settings>(&configured);
  std::error_code ignored;
  if (settings == nullptr || settings->options.data_dir.empty() ||
      !std::filesystem::exists(settings->options.data_dir + "/node.json", ignored))
    return {};
  return fail(Errc::BadRequest, unexpected + ": the configured data directory " + settings->options.data_dir +
                                    " holds a node, and a command such as doctor must come first" + otherwise);
}

// Text is secret unless it is known to be a path, an address or a name.
bool may_be_secret(std::string_view name, const FlagSet::Flag& flag) {
  if (flag.type != FlagSet::Type::Text) return false;
  const std::string& text = flag.value;
  if (text.find("://") != std::string::npos || text.find('{') != std::string::npos) return true;
  if (flag.is_path != nullptr) return !flag.is_path(text);
  const auto endings = {"-addr", "-id", "-name", "-mode", "-level", "-format", "join", "join-as"};
  return std::ranges::none_of(endings, [name](const char* ending) { return name.ends_with(ending); });
}

// Adds the flags that were set since the previous call.
void record_given(const FlagSet& flags, const std::string& source, std::vector<GivenSetting>& given) {
  for (const auto& [name, flag] : flags.all()) {
    if (!flags.given(name) || name == "defaults" || std::ranges::count(given, name, &GivenSetting::name) > 0) continue;
    const bool hidden = source != "command line" && may_be_secret(name, flag);
    given.push_back({name, source, hidden ? std::nullopt : std::optional(flag.value)});
  }
}

Result<> apply_sources(FlagSet& flags, const Environment& environment, const SourceFlags& sources, Settings& settings) {
  const auto note = [&settings](const std::string& source, const Names& names) {
    settings.origins.push_back("settings from " + source + ": " + (names.empty() ? "none" : joined(names, ", ")));
  };
  record_given(flags, "command line", settings.options.given);
  RQ_TRY(const Names variables, apply_variables(flags, environment));
  record_given(flags, "environment", settings.options.given);
  if (!variables.empty()) note("the environment", variables);
  settings.warnings = unknown_variables(flags, environment);
  if (!sources.config.empty()) {
    const auto saved = environment.find(kSavedFileVariable);
    RQ_TRY(settings.file_text,
           saved != environment.end() ? Result<std::string>(saved->second) : read_config_file(sources.config));
    RQ_TRY(const Names keys, apply_file(flags, sources.config, settings.file_text));
    note(sources.config, keys);
    record_given(flags, "file", settings.options.given);
  }
  RQ_CHECK(apply_defaults(flags, sources.defaults));
  record_given(flags, "package", settings.options.given);
  return {};
}

std::optional<Exit> check(const FlagSet& flags, Options& options) {
  for (const auto& [name, value] :
       {std::pair("raft-reap-node-timeout", options.raft_reap_node_timeout),
        std::pair("raft-reap-read-only-node-timeout", options.raft_reap_read_only_node_timeout)})
    if (flags.given(name) && value.count() <= 0) return fatal(std::string("-") + name + " must be greater than 0");
  const std::vector<std::string>& rest = flags.rest();
  if (rest.size() > 1)
    return Exit{1, "arguments after data directory (" + rest[0] + ") are not accepted ([" +
                       joined(Names(rest.begin() + 1, rest.end()), " ") + "])\n"};
  if (options.data_dir.find_first_not_of(" \t\r\n\v\f") == std::string::npos)
    return fatal("data directory path is required");
  options.data_dir = std::filesystem::absolute(options.data_dir).lexically_normal().string();
  while (options.data_dir.size() > 1 && options.data_dir.back() == '/') options.data_dir.pop_back();
  if (const Problem problem = validate(options, flags.changed())) return fatal(*problem);
  return std::nullopt;
}

}  // namespace

std::variant<Settings, Exit> parse(const Invocation& invocation) {
  const bool is_doctor = invocation.command == Invocation::Command::Doctor;
  Settings settings;
  Options& options = settings.options;
  SourceFlags sources;
  FlagSet flags(is_doctor ? "rqlited doctor" : "rqlited", std::string(kCommandUsage) + kFlagSyntax);
  declare_general(flags, options, sources);
  declare_clustering(flags, options);
  declare_security(flags, options);
  declare_database(flags, options);
  declare_raft(flags, options);
  declare_observability(flags, options);
  if (invocation.more) invocation.more(flags);

  std::vector<std::string> arguments = invocation.arguments;
  if (arguments.size() == 1 && (arguments[0] == "help" || arguments[0] == "version") && is_new_word(arguments[0]))
    arguments[0].insert(0, "-");
  if (auto exit = flags.parse(arguments)) {
    if (exit->code != 0) return *exit;
    if (is_doctor) return Exit{0, kDoctorUsage};
    if (arguments != invocation.arguments) return Exit{0, short_usage(flags)};
    return Exit{0, exit->text + kExamples + "\n\"rqlited help\" shows only the commands and the most common flags.\n"};
  }
  if (options.version) return Exit{0, invocation.version_line + "\n"};
  if (const Result<> taken = take_data_directory(flags, invocation, sources); !taken)
    return flags.wrong(taken.error().detail);
  if (const Result<> applied = apply_sources(flags, invocation.environment, sources, settings); !applied)
    return Exit{2, applied.error().detail + "\n"};
  if (invocation.command == Invocation::Command::Recover) return settings;
  if (invocation.arguments.empty() && !flags.given("data-dir")) {
    if (is_doctor) return Exit{2, kDoctorUsage};
    return Exit{
        1,
        "[rqlited] " + log::time_text() + " failed to parse command-line flags: missing required argument: DataPath\n"};
  }
  if (auto exit = check(flags, options)) return *exit;
  if (flags.rest().size() == 1)
    if (const Result<> meant = refuse_command_as_directory(invocation, flags.rest()[0], options); !meant)
      return Exit{2, meant.error().detail + "\n"};
  return settings;
}

}  // namespace rq::config
