#include <algorithm>
#include <array>

#include "base/database_name.h"
#include "base/go_text.h"
#include "base/letters.h"
#include "base/strings.h"
#include "connect/settings.h"
#include "shell/files.h"
#include "shell/script.h"
#include "shell/session.h"
#include "shell/statement.h"
#include "shell/tree.h"

namespace rq::shell {

struct Session::Command {
  std::string_view name;
  std::string_view arguments;
  std::string_view help;
  void (Session::*run)(const std::string& argument);
  std::vector<std::string> choices = {};
  bool ours = false;  // not in rqlite v10, and not in its help text
  bool listed = true;
};

// Alphabetic, as .help shows them.
const std::vector<Session::Command>& Session::commands() {
  static const std::vector<std::string> kOnOff{"on", "off"};
  static const std::vector<std::string> kFile{"FILE"};
  static const std::vector<Command> kCommands{
      {".activity", "", "Show running statements and open transactions of all nodes", &Session::run_activity, {}, true},
      {".app",
       "add NAME [--for STACK] [--from FILE]",
       "Create a database and user for an application, and print its settings",
       &Session::run_app,
       {"add", "--for", "--from", "--encoding"},
       true},
      {".backfill",
       "[--from KEY] [--to KEY] [--rows N] [--unchecked] TABLE STATEMENT",
       "Run a write with 'rowid BETWEEN :first AND :last' in short batches",
       &Session::run_backfill,
       {"TABLE", "--from", "--to", "--rows", "--unchecked"},
       true},
      {".backup", "FILE", "Write database backup to FILE", &Session::run_backup, kFile},
      {".bail", "[on|off]", "Show setting, or stop scripts at the first error", &Session::run_bail, kOnOff, true},
      {".blobarray", "[on|off]", "Show setting, or set BLOB data display as byte arrays", &Session::run_blobarray,
       kOnOff},
      {".boot", "FILE", "Boot the node using a SQLite file read from FILE", &Session::run_boot, kFile},
      {".cancel", "ID", "Cancel a statement or transaction listed by .activity", &Session::run_cancel, {}, true},
      {".changes", "[on|off]", "Show setting, or set display of last insert ID after writes", &Session::run_changes,
       kOnOff},
      {".cluster", "", "Show all nodes with role, applied index, lag and latency", &Session::run_cluster, {}, true},
      {".consistency",
       "[none|weak|linearizable|strong]",
       "Show or set read consistency level",
       &Session::run_consistency,
       {"auto", "none", "weak", "lease", "linearizable", "strong"}},
      {".create",
       "NAME [--max-bytes SIZE] [--replicas N] [--nodes ID,ID...] [--foreign-keys on|off]",
       "Create a database",
       &Session::run_create,
       {"--max-bytes", "--replicas", "--nodes", "--foreign-keys"},
       true},
      {".databases", "", "List the databases of the cluster", &Session::run_databases, {}, true},
      {".drop",
       "NAME [--force]",
       "Drop a database with all its data",
       &Session::run_drop,
       {"DATABASE", "--force"},
       true},
      {".dump",
       "FILE [TABLE,TABLE...]",
       "Dump the database in SQL text to FILE, optionally limited to TABLEs",
       &Session::run_dump,
       {"FILE", "TABLE"}},
      {".edition", "[1|2]", "Show the edition, or change it after a check", &Session::run_edition, {"1", "2"}, true},
      {".erase", "", "Erase deleted data from the files of all nodes", &Session::run_erase, {}, true},
      {".exit", "", "Exit this program", &Session::run_exit},
      {".expvar", "", "Show expvar (Go runtime) information for connected node", &Session::run_expvar},
      {".extensions", "", "Show loaded SQLite extensions", &Session::run_extensions},
      {".forcewrites", "[on|off]", "Show setting, or set all statements to be executed via /db/execute",
       &Session::run_forcewrites, kOnOff},
      {".freshness",
       "[DURATION|off]",
       "Show or set the maximum staleness of reads at consistency level none",
       &Session::run_freshness,
       {"off"},
       true},
      {".grant", "NAME PERMISSION...", "Give permissions to a user", &Session::run_grant, {}, true},
      {".headers", "[on|off]", "Show setting, or turn the header line on or off in csv, tabs and list mode",
       &Session::run_headers, kOnOff, true},
      {".help", "", "Show this message", &Session::run_help},
      {".history", "", "Show the restorable points in time, and past rewinds", &Session::run_history, {}, true},
      {".import",
       "FILE TABLE [--header] [--exact] [--skip N] [--sep C] [--trim] [--null TEXT] [--encoding NAME]",
       "Import a CSV file into TABLE atomically",
       &Session::run_import,
       {"FILE", "TABLE", "--header", "--exact", "--skip", "--sep", "--trim", "--null", "--encoding"},
       true},
      {".indexes", "", "Show names of all indexes", &Session::run_indexes},
      {".leader", "", "Show the current cluster leader", &Session::run_leader},
      {".mode",
       "[column|csv|json|line]",
       "Show or set output mode for query results",
       &Session::run_mode,
       {"column", "csv", "json", "line", "box", "table", "markdown", "html", "insert", "tabs", "list", "csv-exact"}},
      {".nodes",
       "[all]",
       "Show connection status of voting nodes. 'all' to show all nodes",
       &Session::run_nodes,
       {"all"}},
      {".nullvalue", "[TEXT|off]", "Show or set the text displayed for NULL", &Session::run_nullvalue, {}, true},
      {".once", "FILE", "Send the next result to FILE", &Session::run_once, kFile, true},
      {".output",
       "FILE",
       "Send output to FILE, or stdout if FILE is omitted",
       &Session::run_output,
       {"FILE", "stdout"}},
      {".quit", "", "Exit this program", &Session::run_exit},
      {".read", "FILE", "Read and execute SQL statements from FILE", &Session::run_read, {"FILE", "--encoding"}},
      {".ready", "", "Show ready status for connected node", &Session::run_ready},
      {".reap", "", "Request a snapshot reap on connected node", &Session::run_reap},
      {".rebuild",
       "POINT [--timeline ID] [--unproven] | --backup NAME | --empty",
       "Restore a reinstalled cluster, or start it anew",
       &Session::run_rebuild,
       {"latest", "--timeline", "--unproven", "--backup", "--empty"},
       true},
      {".remove", "NODEID", "Remove node NODEID from the cluster", &Session::run_remove},
      {".restore",
       "FILE",
       "Load using SQLite file or SQL dump contained in FILE",
       &Session::run_restore,
       {"FILE", "--encoding", "--offline"}},
      {".revoke", "NAME PERMISSION...", "Take permissions from a user", &Session::run_revoke, {}, true},
      {".rewind",
       "POINT [--dry-run] [--timeline ID] [--unproven] [--no-undo]",
       "Restore the database on all nodes to an earlier POINT",
       &Session::run_rewind,
       {"latest", "--dry-run", "--timeline", "--unproven", "--no-undo"},
       true},
      {".schema", "", "Show CREATE statements for all tables", &Session::run_schema},
      {".show", "", "Show the current values for various settings", &Session::run_show},
      {".slow", "[PERIOD]", "Explain what was slow, as in 2h or 14:00-15:00", &Session::run_slow, {"yesterday"}, true},
      {".slowlog", "DURATION|off", "Log slower requests on all nodes", &Session::run_slowlog, {"off"}, true},
      {".snapshot", "[TRAILINGLOGS]", "Request a Raft snapshot and log truncation on connected node",
       &Session::run_snapshot},
      {".status", "", "Show status and diagnostic information for connected node", &Session::run_status},
      {".stepdown", "[NODEID]", "Instruct the leader to stepdown, optionally specifying new Leader node",
       &Session::run_stepdown},
      {".sync",
       "[--all] [TIMEOUT]",
       "Wait until all writes are restorable from the history archive",
       &Session::run_sync,
       {"--all"},
       true},
      {".sysdump", "FILE", "Dump system diagnostics to FILE", &Session::run_sysdump, kFile},
      {".tables", "", "List names of tables", &Session::run_tables},
      {".timer", "[on|off]", "Show setting, or set query timings on or off", &Session::run_timer, kOnOff},
      {".token", "create NAME [--expires 90d]", "Create another secret for a user", &Session::run_token, {}, true},
      {".token", "revoke ID", "Revoke a token listed by .users", &Session::run_token, {}, true},
      {".top", "[N]", "Show the N statements that took the most time (default 20)", &Session::run_top, {}, true},
      {".use", "[NAME]", "Show the current database, or switch to another", &Session::run_use, {"DATABASE"}, true},
      {".user",
       "add NAME PERMISSION... [--database NAME] [--expires 90d] [--time-limit 30s]",
       "Add a user, and show its secret and a URL for drivers",
       &Session::run_user,
       {},
       true},
      {".user", "alter NAME --time-limit 30s", "Limit a user's queries; 0 for none", &Session::run_user, {}, true},
      {".user", "drop NAME", "Remove a user with all its tokens", &Session::run_user, {}, true},
      {".users", "", "List the users, their permissions and their token IDs", &Session::run_users, {}, true},
      {".watch", "[TABLE...]", "Stream row changes until Ctrl-C", &Session::run_watch, {"TABLE"}, true},
      {"exit", "", "", &Session::run_exit, {}, false, false},
      {"quit", "", "", &Session::run_exit, {}, false, false},
  };
  return kCommands;
}

namespace {

std::string on_off(bool value) { return value ? "on\n" : "off\n"; }

std::string help_line(std::string_view name, std::string_view arguments, std::string_view help) {
  constexpr std::size_t kNameWidth = 46;
  std::string line(name);
  if (!arguments.empty()) line.append(" ").append(arguments);
  if (line.size() >= kNameWidth)
    line.append("\n").append(kNameWidth, ' ');
  else
    line.append(kNameWidth - line.size(), ' ');
  return line.append(help) + "\n";
}

web::Request get(std::string target) { return {.method = "GET", .target = std::move(target)}; }

bool concerns_databases(std::string_view command) {
  return command == ".create" || command == ".databases" || command == ".drop" || command == ".use";
}

bool concerns_users(std::string_view command) {
  return command == ".grant" || command == ".revoke" || command == ".token" || command == ".user" ||
         command == ".users";
}

// Whether its report could be mistaken for one about the whole cluster, or about another database.
bool covers_one_database(std::string_view command, std::string_view argument) {
  static constexpr auto kCommands = std::to_array<std::string_view>(
      {".activity", ".backfill", ".boot",     ".cancel",  ".dump",   ".erase",  ".history", ".import",
       ".indexes",  ".reap",     ".restore",  ".rewind",  ".schema", ".slow",   ".slowlog", ".snapshot",
       ".stepdown", ".sysdump",  ".tables",   ".top",     ".watch"});
  if (command == ".backup") return argument.substr(0, argument.find(' ')) != "--all";
  if (command == ".sync") return argument.find("-all") == std::string_view::npos;
  return std::ranges::count(kCommands, command) > 0;
}

std::string id_body(const std::string& id) {
  std::string body = "{\"id\":";
  append_json_string(body, id);
  return body + "}";
}

}  // namespace

const Session::Command* Session::find_command(std::string_view line) const {
  std::string word(line.substr(0, line.find(' ')));
  if (lower_case(word).starts_with(".use\t")) word = ".use";  // as an unknown command it would not end a script
  if (settings_.style != Style::Piped && (word.ends_with(';') && !word.starts_with('.'))) word.pop_back();  // exit;
  word = lower_case(word);
  for (const Command& command : commands())
    if (command.name == word &&
        (settings_.style != Style::Piped || !command.ours || concerns_databases(word) || concerns_users(word) ||
         word == ".app" || word == ".edition"))
      return &command;
  return nullptr;
}

bool Session::is_database_command(std::string_view line) const {
  const Command* const command = find_command(trimmed(line));
  return command != nullptr && concerns_databases(command->name);
}

std::string Session::options_of(std::string_view line) const {
  const Command* const command = find_command(trimmed(line));
  if (command == nullptr) return {};
  std::string options(command->arguments);
  for (const std::string& choice : command->choices) options += " " + choice;
  return options.find("--") != std::string::npos || !DryRun::is_harmless(command->name) ? options + " " : "";
}

void Session::execute(std::string_view text) {
  text = trimmed(text);
  if (text.empty()) return;
  roll_back_after_error();
  if (const Command* command = find_command(text)) {
    if (dry_run_ && command->run == &Session::run_import && !nesting_.open()) submit_own("BEGIN;");
    // The statements of a file continue the transaction that is held; any other command comes after their results.
    if (command->run != &Session::run_read) flush();
    if (done_ || abandons_input()) return;
    if (dry_run_ && !dry_run_->allows(command->name))
      return error(std::string(command->name) + " cannot run inside a transaction, and so not in a dry run");
    if (command->run != &Session::run_read && command->run != &Session::run_exit) setting_scope_.add_other();
    const std::size_t blank = text.find_first_of(" \t");
    const std::string argument(blank == std::string_view::npos ? "" : text.substr(blank + 1));
    if (!client_.is_v10() && covers_one_database(command->name, argument)) note_database(command->name);
    if (interrupted()) return error(Error{Errc::Canceled, "interrupted"});
    std::optional<InterruptScope> between_requests;
    const bool reads_file = command->run == &Session::run_read || command->run == &Session::run_import;
    if (reads_file && settings_.style == Style::Interactive) between_requests.emplace();
    return (this->*command->run)(argument);
  }
  if (refused_as_selection(text)) return;
  if (!is_command(text)) return execute_sql(text);
  error("unknown command '" + std::string(text.substr(0, text.find(' '))) + "'. See .help");
  // After a mistyped `.use NAME`, the rest of a script would run in the wrong database.
  const std::vector<std::string> words = argument_words(text);
  if (words.size() == 2 && words[1] != kMainDatabase && is_database_name(words[1]) &&
      has_database(words[1]).value_or(false))
    abandon_input();
}

std::vector<std::string> Session::command_names() const {
  std::vector<std::string> names;
  for (const Command& command : commands())
    if (command.listed) names.emplace_back(command.name);
  return names;
}

std::vector<std::string> Session::choices(std::string_view before) {
  const std::string name = lower_case(before.substr(0, before.find(' ')));
  if (concerns_users(name)) return user_choices(argument_words(before));
  if (name == ".app" && before.ends_with(" --for")) return {connect::kStackNames.begin(), connect::kStackNames.end()};
  const auto command = std::ranges::find(commands(), name, &Command::name);
  if (command == commands().end()) return {};
  std::vector<std::string> choices = command->choices;
  if (std::erase(choices, "DATABASE") > 0)
    for (std::string& database : database_names()) choices.push_back(std::move(database));
  return choices;
}

void Session::toggle(bool& setting, const std::string& argument) {
  if (argument.empty()) return print(on_off(setting));
  if (argument != "on" && argument != "off")
    return error("invalid option '" + argument + "'. Use 'on' or 'off' (default)");
  setting = argument == "on";
}

void Session::run_bail(const std::string& argument) { toggle(settings_.bail, argument); }
void Session::run_blobarray(const std::string& argument) { toggle(settings_.blob_array, argument); }
void Session::run_changes(const std::string& argument) { toggle(settings_.changes, argument); }
void Session::run_forcewrites(const std::string& argument) { toggle(settings_.force_writes, argument); }
void Session::run_headers(const std::string& argument) { toggle(settings_.render.headers, argument); }
void Session::run_timer(const std::string& argument) { toggle(settings_.timer, argument); }
void Session::run_exit(const std::string&) { done_ = true; }

void Session::run_consistency(const std::string& argument) {
  if (argument.empty()) return print(settings_.consistency + "\n");
  if (argument != "auto" && argument != "none" && argument != "weak" && argument != "linearizable" &&
      argument != "strong" && argument != "lease")
    return error("invalid consistency '" + argument + "'. Use 'auto', 'none', 'weak', 'linearizable', or 'strong'");
  settings_.consistency = argument;
  settings_.consistency_given = true;
}

void Session::run_freshness(const std::string& argument) {
  if (argument.empty()) return print((settings_.freshness.empty() ? "off" : settings_.freshness) + "\n");
  if (argument != "off" && !parse_go_duration(argument)) return error("time: invalid duration \"" + argument + "\"");
  settings_.freshness = argument == "off" ? "" : argument;
}

void Session::run_nullvalue(const std::string& argument) {
  if (argument.empty()) return print(settings_.render.null_text.value_or("off") + "\n");
  const auto words = argument_words(argument);
  if (argument == "off")
    settings_.render.null_text.reset();
  else
    settings_.render.null_text = words.empty() ? "" : words[0];
}

void Session::run_mode(const std::string& argument) {
  if (argument.empty()) return print(std::string(name_of(settings_.render.mode)) + "\n");
  const auto words = argument_words(argument);
  const auto mode = mode_of(settings_.style == Style::Piped || words.empty() ? argument : words[0]);
  if (!mode) return error("invalid mode '" + argument + "'. Use " + mode_choices());
  settings_.render.mode = *mode;
  if (*mode == Mode::Insert && words.size() > 1) settings_.render.insert_table = words[1];
}

void Session::run_output(const std::string& argument) {
  once_ = false;
  if (auto set = set_output(argument); !set) error(set.error());
}

void Session::run_once(const std::string& argument) {
  if (argument.empty()) return error("please specify an output file for the next result");
  if (auto set = set_output(argument); !set) return error(set.error());
  once_ = true;
}

void Session::run_help(const std::string& argument) {
  std::string text, more;
  for (const Command& command : commands()) {
    if (!command.listed) continue;
    (command.ours ? more : text) += help_line(command.name, command.arguments, command.help);
  }
  print(text);
  // Scripts that read the help of rqlite v10 get that text alone.
  if (settings_.style == Style::Piped && argument != "all") return;
  print("\nAdditional commands:\n" + more +
        "\n"
        "Input files can be UTF-8 or UTF-16, and gzip-compressed. For other encodings, pass\n"
        "--encoding NAME to .read, .import, .restore or .app add.\n"
        "A POINT is latest, a time with a zone (2026-03-01T14:05:00Z), -15m, a log index, or before:INDEX.\n"
        "A PERMISSION is, for example, all, query (in main), execute@DATABASE or read@DATABASE:TABLE.\n"
        "Additional output modes: box, table, markdown, html, insert [TABLE], tabs, list, csv-exact.\n"
        "A statement can span lines. It ends at a semicolon, or at the end of a line if it is complete.\n"
        "Press Tab to complete commands and names.\n");
}

void Session::run_show(const std::string&) {
  std::string text;
  const auto add = [&](std::string_view name, std::string_view value) {
    text.append("  ").append(name).append(": ").append(value) += '\n';
  };
  const auto flag = [](bool value) { return value ? "on" : "off"; };
  add("blobarray", flag(settings_.blob_array));
  add("changes", flag(settings_.changes));
  add("consistency", settings_.consistency);
  add("forcewrites", flag(settings_.force_writes));
  add("mode", name_of(settings_.render.mode));
  add("output", output_name_);
  add("timer", flag(settings_.timer));
  if (settings_.style != Style::Piped) {
    add("bail", flag(settings_.bail));
    if (!client_.database().empty()) add("database", client_.database());
    add("freshness", settings_.freshness.empty() ? "off" : settings_.freshness);
    add("headers", flag(settings_.render.headers));
    add("nullvalue", settings_.render.null_text.value_or("off"));
  }
  print(text);
}

// rqlite v10 gets the requests of its own shell, whose double quotes are an error in edition 2.
void Session::run_tables(const std::string&) {
  const std::string type = client_.is_v10() ? "\"table\"" : "'table'";
  fixed_query("SELECT name FROM sqlite_master WHERE type=" + type + " ORDER BY name ASC");
}
void Session::run_indexes(const std::string&) {
  const std::string type = client_.is_v10() ? "\"index\"" : "'index'";
  fixed_query("SELECT sql FROM sqlite_master WHERE type=" + type);
}
void Session::run_schema(const std::string&) {
  fixed_query("SELECT sql FROM sqlite_master WHERE sql IS NOT NULL ORDER BY rowid ASC");
}

void Session::run_status(const std::string& argument) {
  if (const auto json = request_json(get("status"), StatusForm::WithBody)) print(tree_text(*json, argument));
}

void Session::run_expvar(const std::string& argument) {
  if (const auto json = request_json(get("debug/vars"), StatusForm::WithBody)) print(tree_text(*json, argument));
}

void Session::run_nodes(const std::string& argument) {
  if (const auto json = request_json(get(argument.empty() ? "nodes" : "nodes?nonvoters"), StatusForm::WithBody))
    print(tree_text(*json));
}

void Session::run_leader(const std::string&) {
  const auto json = request_json(get("nodes"), StatusForm::WithBody);
  if (!json) return;
  for (const auto& [id, node] : json->members())
    if (node["leader"].truth()) return print(tree_text(*json, id));
  error("no leader found");
}

void Session::run_extensions(const std::string&) {
  const auto json = request_json(get("status?key=extensions"), StatusForm::WithBody);
  if (!json) return;
  const Json& names = json->has("names") ? (*json)["names"] : (*json)["extensions"]["names"];
  for (const Json& name : names.elements()) print(name.text() + "\n");
}

void Session::run_ready(const std::string&) {
  const auto response = client_.send(get("readyz"));
  if (!response) return error(response.error());
  print(response->status == 200 ? "ready\n" : "not ready\n");
  if (response->status != 200) exit_code_ = std::max(exit_code_, 1);
}

void Session::run_reap(const std::string&) {
  const auto json = request_json({.method = "POST", .target = "reap"}, StatusForm::Plain);
  if (!json) return;
  const auto number = [&](std::string_view name) {
    return (*json)[name].text().empty() ? std::string("0") : (*json)[name].text();
  };
  print("snapshots reaped: " + number("snapshots_reaped") + ", WALs checkpointed: " + number("wals_checkpointed") +
        "\n");
}

namespace {

// False also if the user may not see the members.
bool lacks_member(Client& client, const std::string& id) {
  const Result<web::Response> response = client.look_at_cluster("status?key=store.nodes");
  const Json members = Json::parse(response ? response->body : "").value_or(Json());
  const auto has_id = [&id](const Json& member) { return member["id"].text() == id; };
  return !members.elements().empty() && std::ranges::none_of(members.elements(), has_id);
}

}  // namespace

void Session::run_remove(const std::string& argument) {
  if (argument.empty()) return error("please specify the id of the node to remove");
  web::Request request{.method = "DELETE", .target = "remove"};
  request.body = id_body(argument);
  // A node is removed from the cluster, not from a database.
  const std::string database = client_.database();
  client_.use({});
  // The server reports success for any ID. Piped input sends only the requests of rqlite v10.
  const bool unknown = settings_.style != Style::Piped && lacks_member(client_, argument);
  if (this->request(std::move(request), StatusForm::Colon) && unknown)
    warn("no node has the ID \"" + argument + "\", so none was removed. .nodes all lists the IDs");
  client_.use(database);
}

void Session::run_snapshot(const std::string& argument) {
  const auto trailing = to_number<std::uint64_t>(argument.empty() ? "0" : argument);
  if (!trailing) return error("invalid trailing logs value: " + argument);
  static_cast<void>(
      request({.method = "POST", .target = "snapshot?trailing_logs=" + std::to_string(*trailing)}, StatusForm::Plain));
}

void Session::run_stepdown(const std::string& argument) {
  web::Request request{.method = "POST", .target = "leader?wait=true"};
  if (!argument.empty()) {
    request.headers.emplace_back("Content-Type", "application/json");
    request.body = id_body(argument);
  }
  static_cast<void>(this->request(std::move(request), StatusForm::Plain));
}

void Session::run_read(const std::string& argument) {
  constexpr std::size_t kReadDepthMax = 10;
  if (argument.empty()) return error("please specify an input file to read from");
  if (scripts_.size() >= kReadDepthMax) return error(".read is nested too deeply; check whether a script reads itself");
  const auto [file, encoding] = file_argument(argument);
  const auto input = TextInput::open(file, {.encoding = encoding.empty() ? settings_.encoding : encoding});
  if (!input) return error(input.error());
  run_script(*this, **input);
}

}  // namespace rq::shell
