#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "base/database_name.h"
#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"
#include "config/go_flags.h"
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
  std::string_view help;  // empty: neither .help nor Tab shows the command
  void (Session::*run)(const std::string& argument);
  std::vector<std::string> choices = {};
  bool ours = false;              // not in rqlite v10, and not in its help text
  std::string_view details = {};  // for `.help COMMAND`, which also explains the kTerms of the arguments
  std::string_view task = {};     // its heading in .help
};

// In the order of .help.
const std::vector<Session::Command>& Session::commands() {
  static const std::vector<Command> kCommands = [] {
    const std::vector<std::string> on_off{"on", "off"}, file{"FILE"};
    std::vector<Command> all;
    const auto group = [&all](std::string_view task, std::initializer_list<Command> members) {
      for (const Command& command : members) all.emplace_back(command).task = task;
    };
    group("Explore the data", {
      {".tables", "", "List names of tables", &Session::run_tables},
      {".schema", "", "Show CREATE statements for all tables", &Session::run_schema},
      {".indexes", "", "Show names of all indexes", &Session::run_indexes},
      {".watch", "[TABLE...]", "Stream row changes until Ctrl-C", &Session::run_watch, {"TABLE"}, true},
    });
    group("Load and change data", {
      {".read", "FILE", "Read and execute SQL statements from FILE", &Session::run_read, {"FILE", "--encoding"}},
      {".import", "FILE TABLE [--header] [--exact] [--skip N] [--sep C] [--trim] [--null TEXT] [--encoding NAME]",
       "Import a CSV file into TABLE atomically", &Session::run_import,
       {"FILE", "TABLE", "--header", "--exact", "--skip", "--sep", "--trim", "--null", "--encoding"}, true,
       "Example: .import people.csv people --header"},
      {".backfill", "[--from KEY] [--to KEY] [--rows N] [--unchecked] TABLE STATEMENT",
       "Run a write with 'rowid BETWEEN :first AND :last' in short batches", &Session::run_backfill,
       {"TABLE", "--from", "--to", "--rows", "--unchecked"}, true,
       "Example: .backfill orders UPDATE orders SET total = net + tax WHERE rowid BETWEEN :first AND :last"},
      {".erase", "", "Erase deleted data from the files of all nodes", &Session::run_erase, {}, true},
    });
    group("Find out what is slow", {
      {".slow", "[PERIOD]", "Explain what was slow, as in 2h or 14:00-15:00", &Session::run_slow, {"yesterday"}, true,
       "It lists only problems. For the ordinary work too, use .slow all [PERIOD]"},
      {".activity", "", "Show running statements and open transactions of all nodes", &Session::run_activity, {}, true},
      {".cancel", "ID", "Cancel a statement or transaction listed by .activity", &Session::run_cancel, {}, true},
      {".top", "[N]", "Show the N statements that took the most time (default 20)", &Session::run_top, {}, true},
      {".slowlog", "DURATION|off", "Log slower requests on all nodes", &Session::run_slowlog, {"off"}, true,
       "Example: .slowlog 200ms"},
    });
    group("Recover from a mistake", {
      {".writes", "[TEXT] [--table NAME] [--user NAME] [--from POINT] [--to POINT] [--limit N]",
       "List recent writes, by default those of the last hour", &Session::run_writes,
       {"--table", "--user", "--from", "--to", "--limit"}, true,
       "TEXT is a pasted statement, or some of its words and values. It needs the permission backup.\n"
       "Example: .writes update product price --from -24h"},
      {".undo", "ID|FIRST..LAST|TEXT [--all] [--dry-run] [--skip-conflicts] [--skip-tables A,B] [--trust-keys]",
       "Show what a write changed, and reverse it; all other writes are kept", &Session::run_undo,
       {"--all", "--dry-run", "--skip-conflicts", "--skip-tables", "--trust-keys", "--table", "--user", "--from"}, true,
       "It takes an ID from .writes, or the same TEXT and options. Those must match one write, unless you add --all.\n"
       "A terminal asks you to confirm, and a script does not. It needs the permissions backup and load.\n"
       "Examples: .undo 8812.3    .undo delete from orders    .undo 8812..8850 --user admin"},
      {".history", "", "Show the restorable points in time, and past rewinds", &Session::run_history, {}, true},
      {".rewind", "POINT [--dry-run] [--timeline ID] [--unproven] [--no-undo]",
       "Restore the database on all nodes to an earlier POINT", &Session::run_rewind,
       {"latest", "--dry-run", "--timeline", "--unproven", "--no-undo"}, true,
       "It removes all later writes, and needs the permissions backup and load.\nExample: .rewind -15m --dry-run"},
      {".rebuild", "POINT [--timeline ID] [--unproven] | --backup NAME | --empty",
       "Restore a reinstalled cluster, or start it anew", &Session::run_rebuild,
       {"latest", "--timeline", "--unproven", "--backup", "--empty"}, true, "Example: .rebuild latest"},
    });
    group("Back up and restore", {
      {".backup", "FILE", "Write database backup to FILE", &Session::run_backup, file, false,
       "To back up every database, run .backup --all DIRECTORY."},
      {".dump", "FILE [TABLE,TABLE...]", "Dump the database in SQL text to FILE, optionally limited to TABLEs",
       &Session::run_dump, {"FILE", "TABLE"}},
      {".restore", "FILE", "Load using SQLite file or SQL dump contained in FILE", &Session::run_restore,
       {"FILE", "--encoding", "--offline"}, false, "A SQLite file replaces the whole database."},
      {".boot", "FILE", "Boot the node using a SQLite file read from FILE", &Session::run_boot, file},
      {".sync", "[--all] [TIMEOUT]", "Wait until all writes are restorable from the history archive",
       &Session::run_sync, {"--all"}, true, "With --all, it waits for every database."},
    });
    group("Manage databases", {
      {".app", "add NAME [--for STACK] [--from FILE]",
       "Create a database and user for an application, and print its settings", &Session::run_app,
       {"add", "--for", "--from", "--encoding"}, true, "Example: .app add shop --for django --from db.sqlite3"},
      {".databases", "", "List the databases of the cluster", &Session::run_databases, {}, true},
      {".use", "[NAME]", "Show the current database, or switch to another", &Session::run_use, {"DATABASE"}, true},
      {".create", "NAME [--max-bytes SIZE] [--replicas N] [--nodes ID,ID...] [--foreign-keys on|off]",
       "Create a database", &Session::run_create, {"--max-bytes", "--replicas", "--nodes", "--foreign-keys"}, true,
       "Example: .create shop --max-bytes 2GiB"},
      {".drop", "NAME [--force]", "Drop a database with all its data", &Session::run_drop, {"DATABASE", "--force"},
       true, "Only a terminal asks for confirmation. With --force, it also drops a database that has no leader."},
      {".edition", "[1|2]", "Show the edition, or change it after a check", &Session::run_edition, {"1", "2"}, true},
    });
    group("Manage users", {
      {".users", "", "List the users, their permissions and their token IDs", &Session::run_users, {}, true},
      {".user", "add NAME PERMISSION... [--database NAME] [--expires 90d] [--time-limit 30s]",
       "Add a user, and show its secret and a URL for drivers", &Session::run_user, {}, true,
       "Example: .user add reports query@shop --expires 90d"},
      {".user", "alter NAME --time-limit 30s", "Limit a user's queries; 0 for none", &Session::run_user, {}, true},
      {".user", "drop NAME", "Remove a user with all its tokens", &Session::run_user, {}, true},
      {".grant", "NAME PERMISSION...", "Give permissions to a user", &Session::run_grant, {}, true},
      {".revoke", "NAME PERMISSION...", "Take permissions from a user", &Session::run_revoke, {}, true},
      {".token", "create NAME [--expires 90d]", "Create another secret for a user", &Session::run_token, {}, true},
      {".token", "revoke ID", "Revoke a token listed by .users", &Session::run_token, {}, true},
    });
    group("Operate the cluster", {
      {".cluster", "", "Show all nodes with role, applied index, lag and latency", &Session::run_cluster, {}, true},
      {".nodes", "[all]", "Show connection status of voting nodes. 'all' to show all nodes", &Session::run_nodes,
       {"all"}},
      {".leader", "", "Show the current cluster leader", &Session::run_leader},
      {".stepdown", "[NODEID]", "Instruct the leader to stepdown, optionally specifying new Leader node",
       &Session::run_stepdown},
      {".remove", "NODEID", "Remove node NODEID from the cluster", &Session::run_remove},
      {".ready", "", "Show ready status for connected node", &Session::run_ready},
      {".status", "", "Show status and diagnostic information for connected node", &Session::run_status},
      {".expvar", "", "Show expvar (Go runtime) information for connected node", &Session::run_expvar},
      {".extensions", "", "Show loaded SQLite extensions", &Session::run_extensions},
      {".sysdump", "FILE", "Dump system diagnostics to FILE", &Session::run_sysdump, file},
      {".snapshot", "[TRAILINGLOGS]", "Request a Raft snapshot and log truncation on connected node",
       &Session::run_snapshot},
      {".reap", "", "Request a snapshot reap on connected node", &Session::run_reap},
    });
    group("Format the output", {
      {".mode", "[column|csv|json|line]", "Show or set output mode for query results", &Session::run_mode,
       {"column", "csv", "json", "line", "box", "table", "markdown", "html", "insert", "tabs", "list", "csv-exact"},
       false, "More modes: box, table, markdown, html, insert [TABLE], tabs, list, csv-exact."},
      {".output", "FILE", "Send output to FILE, or stdout if FILE is omitted", &Session::run_output,
       {"FILE", "stdout"}},
      {".once", "FILE", "Send the next result to FILE", &Session::run_once, file, true},
      {".headers", "[on|off]", "Show setting, or turn the header line on or off in csv, tabs and list mode",
       &Session::run_headers, on_off, true},
      {".nullvalue", "[TEXT|off]", "Show or set the text displayed for NULL", &Session::run_nullvalue, {}, true},
      {".blobarray", "[on|off]", "Show setting, or set BLOB data display as byte arrays", &Session::run_blobarray,
       on_off},
      {".changes", "[on|off]", "Show setting, or set display of last insert ID after writes", &Session::run_changes,
       on_off},
      {".timer", "[on|off]", "Show setting, or set query timings on or off", &Session::run_timer, on_off},
    });
    group("Control the shell", {
      {".show", "", "Show the current values for various settings", &Session::run_show},
      {".consistency", "[none|weak|linearizable|strong]", "Show or set read consistency level",
       &Session::run_consistency, {"auto", "none", "weak", "lease", "linearizable", "strong"}, false,
       "More levels: auto, lease."},
      {".freshness", "[DURATION|off]", "Show or set the maximum staleness of reads at consistency level none",
       &Session::run_freshness, {"off"}, true},
      {".forcewrites", "[on|off]", "Show setting, or set all statements to be executed via /db/execute",
       &Session::run_forcewrites, on_off},
      {".bail", "[on|off]", "Show setting, or stop scripts at the first error", &Session::run_bail, on_off, true},
      {".help", "", "Show this message", &Session::run_help, {}, false, "Example: .help import"},
      {".exit", "", "Exit this program", &Session::run_exit},
      {".quit", "", "Exit this program", &Session::run_exit},
      {"exit", "", "", &Session::run_exit},
      {"quit", "", "", &Session::run_exit},
    });
    return all;
  }();
  return kCommands;
}

namespace {

std::string on_off(bool value) { return value ? "on\n" : "off\n"; }

// `.help COMMAND` explains those that occur in the command's arguments or choices.
constexpr auto kTerms = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"POINT", "A POINT is latest, a time with a zone (2026-03-01T14:05:00Z, 15:05+01:00, yesterday 2pm UTC),\n"
              "a time ago (-15m, 2 hours ago), a log index, or before:INDEX."},
    {"PERIOD", "A PERIOD is a length (2h), a time (14:30), a day (yesterday), or a range (yesterday 2pm to 3pm)."},
    {"PERMISSION", "A PERMISSION is, for example, all, query (in main), execute@DATABASE or read@DATABASE:TABLE."},
    {"--encoding", "The file can be UTF-8 or UTF-16, and gzip-compressed. For other encodings, pass --encoding NAME."},
});

// The arguments without the options in brackets.
std::string required(std::string_view arguments) {
  std::string text(arguments);
  for (std::size_t at = 0; (at = text.find("[--")) != std::string::npos;) text.erase(at, text.find(']', at) + 2 - at);
  return std::string(trimmed(text.substr(0, text.find(" | "))));
}

std::string help_line(std::string_view name, std::string_view arguments, std::string_view help, std::size_t width) {
  std::string line(name);
  if (!arguments.empty()) line.append(" ").append(arguments);
  if (line.size() >= width)
    line.append("\n").append(width, ' ');
  else
    line.append(width - line.size(), ' ');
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
       ".stepdown", ".sysdump",  ".tables",   ".top",     ".undo",   ".watch",  ".writes"});
  if (command == ".backup") return argument.substr(0, argument.find(' ')) != "--all";
  if (command == ".sync") return argument.find("-all") == std::string_view::npos;
  return std::ranges::count(kCommands, command) > 0;
}

std::string id_body(const std::string& id) { return JsonObject().text("id", id).json(); }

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
  std::vector<std::string_view> names;
  for (const Command& known : commands()) names.emplace_back(known.name);
  const std::string typed(text.substr(0, text.find(' '))), meant = config::nearest_name(typed, names);
  const bool suggests = settings_.style == Style::Interactive && !meant.empty() && meant != typed;
  error("unknown command '" + typed + "'. " + (suggests ? "Did you mean " + meant + "? " : "") + "See .help");
  // After a mistyped `.use NAME`, the rest of a script would run in the wrong database.
  const std::vector<std::string> words = argument_words(text);
  if (words.size() == 2 && words[1] != kMainDatabase && is_database_name(words[1]) &&
      has_database(words[1]).value_or(false))
    abandon_input();
}

std::vector<std::string> Session::command_names() const {
  std::vector<std::string> names;
  for (const Command& command : commands())
    if (!command.help.empty()) names.emplace_back(command.name);
  return names;
}

std::vector<std::string> Session::choices(std::string_view before) {
  const std::string name = lower_case(before.substr(0, before.find(' ')));
  if (name == ".help") return command_names();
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
  const std::string wanted = lower_case(trimmed(argument, " \t.;"));
  std::string list, explanation;
  std::set<std::string> of_v10;
  std::string_view task;
  for (const Command& command : commands()) {
    if (command.help.empty()) continue;
    if (!command.ours) of_v10.insert(help_line(command.name, command.arguments, command.help, 46));
    if (std::exchange(task, command.task) != command.task) list.append(list.empty() ? "" : "\n").append(task) += ":\n";
    list += help_line("  " + std::string(command.name), required(command.arguments), command.help, 36);
    if (command.name.substr(1) != wanted.substr(0, wanted.find(' '))) continue;
    explanation += (explanation.empty() ? "" : "\n") + help_line(command.name, command.arguments, command.help, 4);
    if (!command.details.empty()) explanation.append(command.details) += '\n';
    for (const auto& [term, meaning] : kTerms)
      if (command.arguments.find(term) != std::string_view::npos || std::ranges::count(command.choices, term) > 0)
        explanation.append(meaning) += '\n';
  }
  if (!explanation.empty()) return print(explanation);
  // Scripts that read the help of rqlite v10 get that text alone.
  if (settings_.style == Style::Piped && wanted != "all") return print(joined(of_v10, ""));
  print(list +
        "\n.help COMMAND explains one command and its options. Press Tab to complete commands and names.\n"
        "A statement can span lines. It ends at a semicolon, or at the end of a line if it is complete.\n");
  if (!wanted.empty() && wanted != "all") note("there is no command ." + wanted);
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
