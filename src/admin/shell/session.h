// Session: what happens for each statement and each command of the shell: requests, output, errors, settings. Knows
// nothing of where the text comes from. Used by one thread.
#pragma once

#include <cstdio>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "session/script.h"
#include "shell/client.h"
#include "shell/completion.h"
#include "shell/connection.h"
#include "shell/dry_run.h"
#include "shell/files.h"
#include "shell/interrupt.h"
#include "shell/json.h"
#include "shell/render.h"
#include "shell/setting_scope.h"
#include "shell/statement.h"
#include "shell/user_text.h"

namespace rq::shell {

// Piped: input from a pipe without -q; scripts parse what rqlite v10 prints then, so it is that to the byte.
// Script: -e, -f, -q; errors go to stderr and into the exit code.
enum class Style { Interactive, Piped, Script };

class Session {
 public:
  struct Settings {
    Style style = Style::Interactive;
    bool color = false;     // stdout is a terminal
    bool has_user = false;  // requests carry credentials
    bool bail = false;      // Script: the first error ends it
    bool require_semicolons = false;
    RenderOptions render;
    bool timer = false, changes = false, blob_array = false, force_writes = false;
    std::string consistency = "weak";
    bool consistency_given = false;  // then typed SQL sends it too, except in the style Piped
    std::string freshness;
    std::string encoding;  // of files and of standard input; empty: see text/decoder.h
    std::string ca_file;   // for the driver URL of a new token
    struct {
      std::string directory;  // of --profile; empty: there is none
      std::string text;       // for another profile there, with all keys but `database`
    } profile;
  };
  Session(Client& client, Settings settings) : client_(client), connection_(client), settings_(std::move(settings)) {}
  ~Session();
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // One command, or SQL of one or several statements.
  void execute(std::string_view text);
  // SQL alone: what begins like a command is SQL too.
  void execute_sql(std::string_view text);
  // The statements of a transaction are held until it is complete, a command comes, or flush() is called.
  void flush();
  std::size_t held() const { return held_.texts.size(); }
  void prompt(const std::string& text);  // printed after the results of the statements that are held
  // Lost: it was rolled back, and its remaining statements are not run.
  enum class Transaction { None, Open, Lost };
  Transaction transaction() const;
  // Ends the run and rolls back what is open. If the input of a non-interactive run had nothing but setting PRAGMAs,
  // they become the cluster's: for the shell's connection alone they would have no purpose.
  void leave();
  // From now on nothing is committed. Unless a transaction is open, the first statement that needs one begins it.
  void begin_dry_run();
  void leave_dry_run() { dry_run_.reset(); }  // the transaction stays as it is
  void roll_back_dry_run();
  void assume_no_sessions() { connection_.assume_no_sessions(); }
  // Whether a line is for execute() alone: a dot command, exit or quit. Else it may be part of a statement.
  bool is_command(std::string_view line) const;
  // .databases, .use, .create or .drop. They count in every style: what follows a .use must not run elsewhere.
  bool is_database_command(std::string_view line) const;
  std::string options_of(std::string_view line) const;  // a text that names those of its command; empty: it has none

  // Checks that the database exists, and starts a new session in it. After an error nothing has changed.
  Result<> use_database(const std::string& name);
  void learn_default_database();  // of the user, for the prompt
  // Fails if an ignored argument, or the unused part of RQLITE_HOST, may be meant to name a database.
  Result<> check_unused_names(std::span<const std::string> arguments, std::string_view host_variable);
  // After a failed .use or Ctrl-C. Scripts end, and input that was pasted must be discarded before resume_input().
  bool abandons_input() const { return abandons_input_ || interrupted(); }
  void resume_input();

  // A script is a file, an argument, or standard input with -q; .read nests them. Its errors say where they come from.
  void begin_script(std::string name);  // for messages; empty: an argument
  void end_script();
  void at(std::uint64_t line, std::string_view text);  // of the script: this is executed next; 0: nothing

  // The user left, or an error or Ctrl-C ended a script.
  bool done() const { return done_ || (settings_.style != Style::Interactive && interrupted()); }
  // 0; 1: a statement or command failed; 2: no server answered, or it refused the request.
  int exit_code() const { return exit_code_; }
  const Client& client() const { return client_; }
  Style style() const { return settings_.style; }
  bool requires_semicolons() const { return settings_.require_semicolons; }

  void print(std::string_view text);                // stdout
  void error(std::string_view text, int code = 1);  // "ERR! ..."
  void error(const Error& problem);                 // of a request
  void note(std::string_view text);  // that something was understood in a way which people may not expect
  Result<> set_output(const std::string& path);

  std::vector<std::string> command_names() const;
  std::vector<std::string> choices(std::string_view before);  // as in CompletionSources
  const Schema& schema();  // for completion; cached for some seconds

 private:
  struct Command;
  static const std::vector<Command>& commands();
  const Command* find_command(std::string_view line) const;

  // session.cc: requests and results
  enum class StatusForm { WithBody, Colon, Plain };
  std::string status_problem(const web::Response& response, StatusForm form) const;
  std::string unauthorized() const;  // the error for a 401; with a hint, except in the style Piped
  // The answer when its status is 200 (or 204); else the error is told. 401 is "unauthorized" unless the form has a
  // body.
  std::optional<web::Response> request(web::Request request, StatusForm form,
                                       Client::Patience patience = Client::Patience::Whole,
                                       const web::BodySink& sink = {});
  std::optional<Json> request_json(web::Request request, StatusForm form);
  struct Place {
    std::shared_ptr<const std::string> script;  // its name; null: typed or piped
    std::uint64_t line = 0;
  };
  std::string place_text(const Place& place, std::string_view text) const;  // a line to print after an error, or empty
  std::string sql_parameters() const;
  // The one result of a query of the shell's own: in the open transaction, or else by GET `target`.
  Result<Json> own_query(const std::string& sql, const std::string& target);
  void fixed_query(const std::string& sql);
  // At levels that another node than the leader answers: what else a request says, so that its reads show what this
  // session has written.
  bool may_lag() const;
  std::string own_writes() const;
  void show_result(const Json& result, bool typed = true);
  std::vector<Json> request_findings(const std::string& target);
  void note_findings(const std::vector<Json>& findings);
  void show_rows(const Rows& rows);
  void note_effect(WriteEffect effect);  // after the error of a write
  void result_error(const std::string& text);
  bool read_schema();  // into schema_, from the leader. False: an error was reported
  void put(std::string_view text);  // where results go

  // run_sql.cc
  struct Origin {
    Place place;
    bool silent = false;  // BEGIN and the end of a transaction print nothing
    std::string after;    // prompts
    std::string input;    // what an error quotes, if a dry run sent another statement instead
  };
  struct Held {
    std::vector<std::string> texts;  // statements; in the style Piped, lines
    std::vector<Origin> origins;     // one for each
    session::Nesting before;
    bool opens = false, edits_schema = false;  // one of them does
    bool commits = false;                      // the last one does
    bool writes = false, may_commit = false;   // one of them does; or commits, also in autocommit mode
    bool reads = false;                        // they are a single query
    bool must_wait = false;                    // the server takes only complete transactions
    [[nodiscard]] std::string_view input(std::size_t i) const {
      return origins[i].input.empty() ? texts[i] : origins[i].input;
    }
  };
  enum class Echo : bool { Result, Nothing };
  void submit(std::string_view text, std::span<const session::Statement> statements, Echo echo = Echo::Result,
              std::string_view input = {});
  void submit_own(const std::string& statement);
  void submit_in_dry_run(std::string_view text, const session::Statement& statement);
  bool skipped_as_nested(const session::Statement& statement);
  void refuse_statement(const std::string& problem);
  bool refused_as_edition(const session::Statement& statement);  // true: the error was reported
  void skip(session::Kind kind);
  void wait_for_end_of_transaction();
  void follow_connection(const Held& sent, const Result<Connection::Reply>& reply);
  void notice_lost_transaction();  // after a command has used the connection inside a transaction
  void roll_back_after_error();
  bool refused_in_transaction(std::string_view command);  // true: the error was reported
  void show_reply(const Held& sent, const Connection::Reply& reply, bool one_block);
  void show_error(const std::string& message, const Held& sent, std::size_t index);

  // commands.cc
  void toggle(bool& setting, const std::string& argument);
  void run_blobarray(const std::string& argument);
  void run_bail(const std::string& argument);
  void run_changes(const std::string& argument);
  void run_consistency(const std::string& argument);
  void run_exit(const std::string& argument);
  void run_expvar(const std::string& argument);
  void run_extensions(const std::string& argument);
  void run_forcewrites(const std::string& argument);
  void run_freshness(const std::string& argument);
  void run_headers(const std::string& argument);
  void run_help(const std::string& argument);
  void run_indexes(const std::string& argument);
  void run_leader(const std::string& argument);
  void run_mode(const std::string& argument);
  void run_nodes(const std::string& argument);
  void run_nullvalue(const std::string& argument);
  void run_once(const std::string& argument);
  void run_output(const std::string& argument);
  void run_read(const std::string& argument);
  void run_ready(const std::string& argument);
  void run_reap(const std::string& argument);
  void run_remove(const std::string& argument);
  void run_schema(const std::string& argument);
  void run_show(const std::string& argument);
  void run_snapshot(const std::string& argument);
  void run_erase(const std::string& argument);                                      // erase_command.cc
  void note_unusable_grant(const std::string& database, const std::string& table);  // grant_warnings.cc
  void note_wider_permissions(const std::vector<std::string>& held) const;
  void run_status(const std::string& argument);
  void run_stepdown(const std::string& argument);
  void run_tables(const std::string& argument);
  void run_timer(const std::string& argument);
  // app_command.cc
  class NewApplication;
  void run_app(const std::string& argument);
  // edition.cc
  void run_edition(const std::string& argument);
  std::string current_database();  // empty: the user's default database is unknown
  Result<> change_edition(int edition);
  void note_edition_findings(const std::string& path);  // "d/NAME/", or empty
  void check_loaded_data();                             // notes them, if the current database is in edition 2
  // backfill_command.cc
  void run_backfill(const std::string& argument);
  // watch_command.cc
  void run_watch(const std::string& argument);
  // activity_commands.cc
  std::optional<Json> request_activity(web::Request request);
  void note_incomplete(const Json& nodes);
  void run_activity(const std::string& argument);
  void run_cancel(const std::string& argument);
  void run_top(const std::string& argument);
  void run_slow(const std::string& argument);
  void run_slowlog(const std::string& argument);
  // recovery_commands.cc
  void report_history_error(const web::Response& response, std::string_view permissions);
  void run_history(const std::string& argument);
  void run_rebuild(const std::string& argument);
  void run_rewind(const std::string& argument);
  void rewind_to(const std::string& target, const std::string& index);
  std::jthread show_history_progress(const char* field, const char* label) const;  // a field of GET /db/history
  // undo_commands.cc
  std::optional<Json> request_writes(const std::string& target, bool applies);  // nothing: an error was reported
  void run_writes(const std::string& argument);
  void run_undo(const std::string& argument);
  // database_commands.cc
  std::vector<std::string> database_names();  // for completion
  std::optional<web::Response> request_databases(web::Request request, std::string_view permission);
  void reset_session();
  Result<bool> has_database(const std::string& name);
  bool has_named_databases();
  Json describe_user();  // null: there is none, or the server does not say
  void note_database(std::string_view command);
  // True: the error was reported.
  bool refused_as_selection(std::string_view statement);
  bool refused_as_database_and_file(std::string_view command, std::string_view argument);
  void abandon_input();
  void run_databases(const std::string& argument);
  void run_use(const std::string& argument);
  void run_create(const std::string& argument);
  void run_drop(const std::string& argument);
  // user_commands.cc
  std::optional<Json> request_access(web::Request request, int* status = nullptr);  // nothing: an error was reported
  void warn(const std::string& text) const;
  void report_access_change(const Json& response, const std::string& text);
  void warn_of_pending_nodes(const Json& response) const;
  void note_missing_objects(const std::vector<std::string>& permissions, const std::string& database = {});
  void run_users(const std::string& argument);
  void run_user(const std::string& argument);
  void add_user(const std::string& name, const UserArguments& given);
  void alter_user(const std::string& name, const std::string& time_limit);
  void drop_user(const std::string& name);
  void run_grant(const std::string& argument);
  void run_revoke(const std::string& argument);
  void change_permissions(const std::string& verb, const std::string& argument);
  void run_token(const std::string& argument);
  void show_token(const Json& token, const std::string& user, const std::string& database);
  bool create_token(const std::string& user, const std::string& database, const UserArguments& given);
  std::vector<std::string> voter_addresses();
  std::vector<std::string> user_choices(std::span<const std::string> words);  // what can follow them
  // cluster_commands.cc
  void run_cluster(const std::string& argument);
  void run_sysdump(const std::string& argument);
  // all_databases_commands.cc. `list`: the response to GET /databases. `action` reports its own errors.
  void for_all_databases(const Json& list, std::string_view done,
                         const std::function<bool(const std::string& name)>& action);
  void back_up_all(const std::string& directory);
  void run_sync(const std::string& argument);
  // transfer_commands.cc
  void run_backup(const std::string& argument);
  void run_boot(const std::string& argument);
  void run_dump(const std::string& argument);
  class CsvImport;  // import_command.cc
  void run_import(const std::string& argument);
  void run_restore(const std::string& argument);
  // Writes a SQLite file with its journals, or the result of a dump, to the new file `copy`. Either may be compressed.
  Result<> copy_as_database(const std::string& path, const std::string& encoding, const std::string& copy);
  void report_restore(const web::Response& response, const std::string& path, bool is_image);
  void restore_through_file(const std::string& path, const std::string& encoding, bool offline);  // large_restore.cc
  std::optional<web::Response> upload_database(web::Request request, bool is_image);  // nothing: an error was reported
  std::optional<web::Response> download(const std::string& target, const std::string& path, std::string_view what);
  bool download_backup(const std::string& path, std::string_view what);
  bool include_journals(const std::string& path, bool packed, std::unique_ptr<FileSource>& file);  // false: reported

  Client& client_;
  Connection connection_;
  Settings settings_;
  std::FILE* output_ = nullptr;  // null: stdout
  std::string output_name_ = "stdout";
  bool once_ = false;
  bool done_ = false;
  bool abandons_input_ = false;
  int exit_code_ = 0;
  std::vector<Place> scripts_;  // the one that runs is the last
  std::string place_;           // of what runs, from place_text()
  Schema schema_;
  std::chrono::steady_clock::time_point schema_read_{};
  std::uint64_t written_ = 0;  // index of the newest write of this session that is known
  Held held_;
  session::Nesting nesting_;   // of the input
  bool scripted_ = false;      // a script began the transaction
  bool skipping_ = false;      // Transaction::Lost
  bool failed_ = false;        // an error was reported since roll_back_after_error()
  std::shared_ptr<const std::string> begun_in_;  // the script of the last transaction that one began
  std::size_t skipped_begins_ = 0;  // of transactions inside the one that is skipped, whose ends are still to come
  std::optional<DryRun> dry_run_;
  SettingScope setting_scope_;
};

// "FILE --encoding NAME"; the name of the file may hold blanks.
struct FileArgument {
  std::string file, encoding;
};
FileArgument file_argument(std::string_view argument);

// Words of a command's argument at blanks; "..." and '...' keep blanks, and a doubled quote in them is one quote.
std::vector<std::string> argument_words(std::string_view argument);
// The same without a final semicolon.
std::vector<std::string> command_words(std::string_view argument);

}  // namespace rq::shell
