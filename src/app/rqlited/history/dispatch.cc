// rqlited history COMMAND: flags, signals and exit status.
#include <pthread.h>
#include <re2/re2.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <thread>
#include <variant>

#include "app/rqlited/commands.h"
#include "app/rqlited/history/command.h"
#include "archive/locations.h"
#include "base/log.h"
#include "config/go_flags.h"
#include "restore/history_json.h"
#include "restore/history_source.h"
#include "restore/restorer.h"

namespace rq::app {
namespace {

struct Subcommand {
  std::string_view name, synopsis, summary;
  std::string_view required, optional;  // flag names, each between spaces
  Result<int> (*run)(HistoryCommand&);
};

constexpr std::array kSubcommands = {
    Subcommand{"list", "", "Show the timelines, their restorable ranges, loads, restores and databases", " ",
               " timeline json ", history_list},
    Subcommand{"log", " [-from POINT] [-to POINT] [-text WORDS] [-user NAME]", "Print the archived write requests", " ",
               " timeline json from to match user table text full limit ", history_log},
    Subcommand{"find", " -from POINT -when SQL", "Find the first entry after which a query is true", " from when ",
               " timeline json to each-entry unproven tmp-dir extensions-path extensions-trust ", history_find},
    Subcommand{"undo", " {-id ID[..ID] | -from POINT [-to POINT]} [-text WORDS] [-user NAME] [-o FILE]",
               "Write the SQL that reverses one write, or a range, and keeps all others", " ",
               " timeline json o index from to match user request skip-conflicts skip-tables unproven extensions-path "
               "extensions-trust trust-keys id table text limit ",
               history_undo},
    Subcommand{"restore", " -at POINT -o FILE", "Write a past state to a new SQLite file", " at o ",
               " timeline json unproven extensions-path extensions-trust ", history_restore},
    Subcommand{"serve", " -at POINT", "Serve a past state as a temporary read-only node", " at ",
               " timeline http-addr auth unproven tmp-dir extensions-path extensions-trust ", history_serve},
    Subcommand{"verify", " [-from POINT | -at POINT]", "Replay each base to the next one and compare the databases",
               " ", " timeline json from at tmp-dir extensions-path extensions-trust ", history_verify},
    Subcommand{"forget", " -timeline ID", "Delete a timeline that has not been written for an hour", " timeline ", " ",
               history_forget},
};

constexpr std::string_view kPoints = R"(
A POINT is one of:
  latest                 the last archived entry
  2026-03-01T14:30:00Z   a time with a zone; also 15:30+01:00 or "yesterday 2pm UTC"
  -15m                   a time ago; also "15 minutes ago"
  8812                   the state after the entry with this log index
  before:8812            the state before it

Exit status: 0 on success, 1 on failure, 2 for a usage error.
)";

std::string overview() {
  std::string text =
      "Usage: rqlited history COMMAND -config FILE [flags]\n\n"
      "Point-in-time recovery from the archive that a cluster writes with -history FILE. The cluster need not run.\n\n"
      "Commands (\"rqlited history COMMAND -h\" describes each):\n";
  for (const Subcommand& one : kSubcommands)
    text += "  " + std::string(one.name) + std::string(9 - one.name.size(), ' ') + std::string(one.summary) + "\n";
  return text + std::string(kPoints);
}

bool lists(std::string_view names, std::string_view name) {
  return names.find(" " + std::string(name) + " ") != std::string_view::npos;
}

// The flags that are parsed further.
struct Texts {
  std::string database, timeline, at, from, to, id;
};

void declare(const Subcommand& subcommand, config::FlagSet& flags, HistoryFlags& out, Texts& texts) {
  const auto takes = [&](const char* name) {
    return lists(subcommand.required, name) || lists(subcommand.optional, name);
  };
  const auto text = [&](const char* name, std::string& value, const char* help) {
    if (takes(name)) flags.text(name, value, help);
  };
  const auto boolean = [&](const char* name, bool& value, const char* help) {
    if (takes(name)) flags.boolean(name, value, help);
  };
  const auto number = [&](const char* name, std::uint64_t& value, const char* help) {
    if (takes(name)) flags.unsigned_integer(name, value, help);
  };
  flags.path("config", out.config, "The JSON file that the nodes are given with -history");
  flags.text("database", texts.database, "Name of the database; by default main");
  text("timeline", texts.timeline, "ID of the timeline; needed if the archive has several that could be meant");
  text("at", texts.at, "The POINT to restore");
  text("from", texts.from, "The POINT to begin at");
  text("to", texts.to, "The POINT to end at; by default latest");
  text("o", out.output, "The file to create; an existing file is never replaced");
  text("match", out.match, "Select only requests whose SQL or parameters match this regular expression, in any case");
  text("user", out.wanted.user, "Select only the writes of this user");
  text("table", out.wanted.table, "Select only requests with a statement that changes this table");
  text("text", out.wanted.text, "Select only requests with a statement that has all these words, in its SQL or values");
  text("id", texts.id, "The write, such as 8812.3 for request 3 of log entry 8812, or a range such as 8812.3..8850");
  number("limit", out.limit, "Summarize, as the shell does, with at most so many writes, or rows of each table");
  boolean("full", out.full, "With -match, print long requests completely");
  number("index", out.index, "Log index of the write, as `rqlited history log` shows it");
  number("request", out.request, "Which request of that log entry to undo, from 1; by default all");
  boolean("skip-conflicts", out.skip_conflicts, "Leave the rows that conflict with later writes, and undo the rest");
  boolean("trust-keys", out.trust_keys, "Treat rows with the same key as the same row, even if it may be reused");
  text("skip-tables", out.skip_tables, "Comma-separated tables to leave as they are, such as an audit log");
  text("when", out.when, "A query that returns one number, such as SELECT count(*) < 100 FROM orders");
  boolean("each-entry", out.each_entry, "Run the query after every entry; finds what is true for less than a second");
  text("http-addr", out.http_addr, "Address to serve on");
  text("auth", out.auth, "Credentials file; without it, anyone who can connect may read");
  boolean("unproven", out.unproven, "Accept a replay that cannot be proven, as after an upgrade of SQLite");
  text("tmp-dir", out.tmp_dir, "Directory for a temporary copy of the database; by default $TMPDIR or /var/tmp");
  text("extensions-path", out.extensions_path, "The SQLite extensions that the cluster had");
  boolean("extensions-trust", out.extensions_trust, "Set this if the cluster had it");
  boolean("json", out.json, "Print JSON");
}

Result<> parse_values(const Texts& texts, const config::FlagSet& flags, HistoryFlags& out) {
  RQ_TRY(out.database, restore::parse_database(texts.database));
  out.names_database = !texts.database.empty();
  RQ_TRY(out.timeline, restore::parse_timeline(texts.timeline));
  if (const RE2 pattern(out.match, RE2::Quiet); !pattern.ok())
    return fail(Errc::BadRequest, "-match is not a valid regular expression: " + pattern.error());
  if (flags.given("request") && out.request == 0) return fail(Errc::BadRequest, "-request counts from 1");
  RQ_TRY(out.filter, history::WriteFilter::make(out.wanted));
  if (flags.given("id")) {
    RQ_TRY(out.ids, history::WriteRange::parse(texts.id));
  }
  const WallTime now = SystemClock().wall();
  for (const auto& [name, text, point] :
       {std::tuple("at", &texts.at, &out.at), std::tuple("from", &texts.from, &out.from),
        std::tuple("to", &texts.to, &out.to)}) {
    if (!flags.given(name)) continue;
    RQ_TRY(*point, history::parse_point(*text, now));
  }
  return {};
}

// Null if the flags select the writes to undo.
const char* selection_problem(const HistoryFlags& flags) {
  if (flags.ids)
    return flags.index != 0 || flags.request != 0 || flags.from || flags.to
               ? "-id cannot be used with -index, -request, -from or -to"
               : nullptr;
  const bool limited = flags.to || !(flags.match + flags.wanted.user + flags.wanted.table + flags.wanted.text).empty();
  if (flags.index != 0)
    return flags.from || limited ? "-index cannot be used with -from, -to, -match or -user" : nullptr;
  if (!flags.from) return "missing -index, or -from for a range";
  if (flags.request != 0) return "-request needs -index";
  return limited ? nullptr : "-from alone would undo every later write; add -match, -user or -to";
}

std::variant<HistoryFlags, config::Exit> parse(const Subcommand& subcommand,
                                               const std::vector<std::string>& arguments) {
  const std::string name = "rqlited history " + std::string(subcommand.name);
  const bool has_points = subcommand.synopsis.find("POINT") != std::string_view::npos;
  config::FlagSet flags(name, "Usage: " + name + " -config FILE" + std::string(subcommand.synopsis) + " [flags]\n\n" +
                                  std::string(subcommand.summary) + ".\n" + std::string(has_points ? kPoints : "") +
                                  "\nFlags:\n");
  HistoryFlags out;
  Texts texts;
  declare(subcommand, flags, out, texts);
  if (auto exit = flags.parse(arguments)) return *exit;
  if (!flags.rest().empty())
    return flags.wrong("unexpected argument " + config::go_quoted(flags.rest()[0]) + "; quote values that have spaces");
  for (const auto& [flag, declared] : flags.all())
    if ((flag == "config" || lists(subcommand.required, flag)) && declared.is_default())
      return flags.wrong("missing -" + flag);
  if (const Result<> parsed = parse_values(texts, flags, out); !parsed) return flags.wrong(parsed.error().text());
  if (const char* const problem = subcommand.name == "undo" ? selection_problem(out) : nullptr)
    return flags.wrong(problem);
  return out;
}

// The first signal lets the command remove its files. The thread runs until the process ends.
void cancel_on_signal(const sigset_t& signals, std::shared_ptr<archive::Storage> storage,
                      std::shared_ptr<archive::CatalogFiles> catalogs, std::shared_ptr<std::atomic<bool>> canceled) {
  std::thread([signals, storage = std::move(storage), catalogs = std::move(catalogs), canceled = std::move(canceled)] {
    int signal = 0;
    ::sigwait(&signals, &signal);
    *canceled = true;
    storage->cancel();
    catalogs->cancel();
    while (::sigwait(&signals, &signal) == 0)
      if (signal == SIGINT) ::_exit(128 + signal);
  }).detach();
}

Result<int> run(const Subcommand& subcommand, const HistoryFlags& flags) {
  sigset_t signals;
  ::sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) ::sigaddset(&signals, signal);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);  // before the storage starts threads
  (void)std::signal(SIGPIPE, SIG_IGN);
  log::set_level(log::Level::Error);  // a replay would repeat the cluster's messages
  RQ_TRY(archive::HistoryConfig config, restore::read_history_config(flags.config, std::getenv));
  const std::shared_ptr<archive::CatalogFiles> catalogs = archive::open_catalog_files(config);
  config.database = flags.database;
  RQ_TRY(const std::shared_ptr<archive::Storage> storage, archive::open_storage(config, archive::Use::Read));
  const auto canceled = std::make_shared<std::atomic<bool>>(false);
  cancel_on_signal(signals, storage, catalogs, canceled);
  HistoryCommand command(flags, config, *storage, *catalogs, *canceled);
  if (!flags.database.empty() && !flags.timeline) {
    RQ_TRY(const std::vector<history::TimelineId> ids, command.reader.timeline_ids());
    if (ids.empty())
      return fail(Errc::NotFound, "the archive has no timeline of database " + flags.database +
                                      "; it was never written, or `rqlited history list` shows another name");
  }
  if (subcommand.name != "list") command.warn_of_other_databases();  // list shows them
  Result<int> status = subcommand.run(command);
  if (!status) return fail(command.with_full_directory(status.error()));
  if (std::fflush(stdout) != 0 && errno != EPIPE) return fail(Errc::Io, "cannot write to standard output");
  return status;
}

void report(const Subcommand& subcommand, const Error& error, const HistoryFlags& flags) {
  if (flags.json && (flags.at || flags.limit != 0)) {
    const auto* const known = std::ranges::find(restore::kErrorNames, error.code, &restore::ErrorName::code);
    JsonTree tree;
    tree["error"] = error.text();
    tree["code"] = known != restore::kErrorNames.end() ? known->name : "failed";
    if (flags.limit != 0) tree["refused"] = error.code == Errc::BadRequest || error.code == Errc::Unsupported;
    (void)std::puts(restore::json_of(tree).c_str());
  }
  (void)std::fflush(stdout);
  (void)std::fprintf(stderr, "history %s failed: %s\n", std::string(subcommand.name).c_str(), error.text().c_str());
}

}  // namespace

int history_command(int argc, char** argv) {
  const std::string name = argc > 1 ? argv[1] : "";
  const auto* const subcommand = std::ranges::find(kSubcommands, name, &Subcommand::name);
  if (subcommand == kSubcommands.end()) {
    const bool help = name == "-h" || name == "-help" || name == "--help" || name == "help";
    const std::string problem = help || name.empty() ? "" : "unknown command " + config::go_quoted(name) + "\n\n";
    (void)std::fputs((problem + overview()).c_str(), stderr);
    return help ? 0 : 2;
  }
  const auto parsed = parse(*subcommand, {argv + 2, argv + argc});
  if (const auto* exit = std::get_if<config::Exit>(&parsed)) {
    (void)std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  const auto& flags = std::get<HistoryFlags>(parsed);
  const Result<int> status = run(*subcommand, flags);
  if (!status && status.error().code != Errc::Closed) report(*subcommand, status.error(), flags);
  (void)std::fflush(nullptr);
  ::_exit(status.value_or(1));  // not exit(): the signal thread is still running
}

}  // namespace rq::app
