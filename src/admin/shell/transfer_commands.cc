#include <set>

#include "base/strings.h"
#include "shell/database_file.h"
#include "shell/effect.h"
#include "shell/files.h"
#include "shell/local_load.h"
#include "shell/session.h"
#include "shell/text_input.h"
#include "text/line_ends.h"

namespace rq::shell {
namespace {

constexpr std::string_view kSqliteHeader = "SQLite format";
constexpr std::uint64_t kLoadedTextMax = 128u << 20;  // of /db/load

// What .restore puts behind SQL text, so that a dump (which begins with PRAGMA foreign_keys=OFF) doesn't switch the
// setting of the node off for good. Servers up to v7 tell it in one place, v8 and later in another; ours keeps it by
// itself.
std::string foreign_keys_suffix(const Json& status) {
  const Json& sqlite = status["store"]["sqlite3"]["fk_constraints"];
  if (sqlite.text() == "enabled") return "PRAGMA foreign_keys=ON;";
  if (sqlite.text() == "disabled") return "PRAGMA foreign_keys=OFF;";
  if (status["store"]["db_conf"]["fk_constraints"].truth()) return "PRAGMA foreign_keys=ON;";
  return {};
}

// What a file of any size is, packed or not.
struct Upload {
  std::unique_ptr<FileSource> file;
  bool is_image = false, packed = false;
  std::optional<std::string> text;  // SQL that isn't plain UTF-8 in the file: send this
};

Result<Upload> upload_of(const std::string& path) {
  Upload upload;
  RQ_TRY(upload.file, FileSource::open(path));
  std::string head;
  text::Unpacker unpacker, inner;  // as on the server
  const text::Sink collect = [&](std::string_view bytes) -> Result<> {
    head += bytes;
    return head.size() < kSqliteHeader.size() ? Result<>() : fail(Errc::Canceled);  // that is enough
  };
  static_cast<void>(
      unpacker.add(upload.file->head(64 * 1024), [&](std::string_view once) { return inner.add(once, collect); }));
  upload.packed = unpacker.packed();
  upload.is_image = head.starts_with(kSqliteHeader);
  return upload;
}

// Looks through all of it: what can't be read is told with its place before anything is sent.
Result<std::unique_ptr<TextInput>> open_sql(const std::string& path, const std::string& encoding) {
  RQ_TRY(std::unique_ptr<TextInput> input, TextInput::open(path, {.encoding = encoding}));
  constexpr std::size_t kHeadBytes = 64 * 1024;
  std::string head(input->peek(kHeadBytes));
  text::end_comments(head);
  if (head.size() < kHeadBytes && is_blank_sql(head))
    return fail(Errc::BadRequest, path + (head.empty() ? " is empty" : " contains no SQL statement") +
                                      "; nothing was restored. Check that the backup or export succeeded");
  if (trimmed(head) == "PRAGMA foreign_keys=OFF;")
    return fail(Errc::BadRequest, path + " contains only the first line of a dump; nothing was restored. " +
                                      "Check that the export succeeded");
  return input;
}

Result<> read_sql(Upload& upload, const std::string& path, std::unique_ptr<TextInput> input) {
  constexpr std::size_t kTextMax = 512u << 20;  // no server takes more
  if (input->is_plain()) return {};
  std::string& text = upload.text.emplace();
  while (true) {
    const std::string_view piece = input->peek(64 * 1024);
    if (piece.empty()) break;
    text += piece;
    input->pass(piece.size());
    if (text.size() > kTextMax)
      return fail(
          Errc::TooLarge,
          path +
              ": the SQL text is larger than 512 MiB. Restore from an SQLite database file instead, or split the text");
  }
  if (input->problem()) return fail(*input->problem());
  text::end_comments(text);
  return {};
}

Result<DatabaseFile> journals_of(const std::string& path, bool packed) {
  return packed ? DatabaseFile{nullptr, ignored_journal_note(path)} : with_journals(path);
}

// Removes the option from `argument`, if it is one of several words.
bool take_option(std::string& argument, const std::string& option) {
  const std::size_t at = (" " + argument + " ").find(" " + option + " ");
  if (at == std::string::npos || argument == option) return false;
  argument.erase(at == 0 ? 0 : at - 1, option.size() + 1);
  return true;
}

// nullopt if the user may not query.
std::optional<std::set<std::string>> table_names(Client& client) {
  const auto response = client.look("db/query?q=" + query_escaped("SELECT name FROM sqlite_master WHERE type='table'"));
  const std::vector<Json> results = Json::parse(response ? response->body : "").value_or(Json()).take("results");
  if (results.empty() || !results[0].has("columns")) return std::nullopt;
  std::set<std::string> names;
  for (const Json& row : results[0]["values"].elements())
    for (const Json& name : row.elements()) names.insert(name.text());
  return names;
}

struct DumpedTables {
  std::string list;                  // with commas
  std::vector<std::string> missing;  // the server skips them silently
};

// A name may be in quotes, unless a table has them in its name.
DumpedTables tables_to_dump(Client& client, std::string_view list, bool finds_missing) {
  const auto known = finds_missing || list.find_first_of("\"'") != std::string::npos ? table_names(client)
                                                                                     : std::nullopt;
  const auto is_missing = [&known](std::string_view name) { return known && !known->contains(std::string(name)); };
  std::vector<std::string> names;
  for (const std::string_view item : list_items(list, " ")) {
    const bool is_quoted = item.size() > 2 && item.find_first_of("\"'") == 0 && item.back() == item.front();
    names.emplace_back(is_quoted && is_missing(item) ? joined(argument_words(item), " ") : item);
  }
  DumpedTables tables{joined(names, ","), {}};
  for (const std::string_view name : list_items(tables.list, ""))
    if (finds_missing && is_missing(name)) tables.missing.emplace_back(name);
  return tables;
}

std::string restore_problem(const Json& result, const std::string& path) {
  if (!result.has("line")) return result["error"].text();
  return result["error"].text() + "\n  " + path + ", line " + result["line"].text() +
         ": the restore stopped here. Earlier statements remain in effect unless they are in the same transaction";
}

}  // namespace

std::optional<web::Response> Session::download(const std::string& target, const std::string& path,
                                               std::string_view what) {
  auto file = WholeFile::create(path);
  if (!file) {
    error(file.error());
    return std::nullopt;
  }
  Progress progress(std::string(what), settings_.style != Style::Piped);
  std::uint64_t done = 0;
  const web::BodySink sink = [&](std::string_view piece, std::uint64_t total) -> Result<> {
    done += piece.size();
    progress.show(done, total);
    return (*file)->write(piece);
  };
  auto response = request({.method = "GET", .target = target}, StatusForm::Colon, Client::Patience::WhileBytesMove,
                          sink);
  if (!response) return std::nullopt;
  if (auto finished = (*file)->finish(); !finished) {
    error(finished.error());
    return std::nullopt;
  }
  return response;
}

bool Session::download_backup(const std::string& path, std::string_view what) {
  if (!download("db/backup", path, what)) return false;
  const Result<> removed = remove_journals(path);
  if (!removed) error(removed.error());
  return removed.has_value();
}

bool Session::include_journals(const std::string& path, bool packed, std::unique_ptr<FileSource>& file) {
  Result<DatabaseFile> whole = journals_of(path, packed);
  if (!whole) return error(whole.error()), false;
  if (!whole->note.empty()) note(whole->note);
  if (whole->copy) file = std::move(whole->copy);
  return true;
}

Result<> Session::copy_as_database(const std::string& path, const std::string& encoding, const std::string& copy) {
  RQ_TRY(Upload upload, upload_of(path));
  RQ_TRY(const auto dump, upload.is_image ? std::unique_ptr<TextInput>() : open_sql(path, encoding));
  const auto convert = [&]() -> Result<> {
    if (dump->peek(100).find("-- PostgreSQL database dump") != std::string_view::npos)
      return fail(Errc::BadRequest, "this is a dump of PostgreSQL; convert it with rqlite-pg-import");
    Progress progress("convert", settings_.style != Style::Piped);
    return load_locally(*dump, copy, /*foreign_keys=*/false, progress);
  };
  const auto unpack = [&]() -> Result<> {
    RQ_TRY(DatabaseFile whole, journals_of(path, upload.packed));
    if (!whole.note.empty()) note_on_stderr(whole.note);
    RQ_TRY(const std::unique_ptr<WholeFile> out, WholeFile::create(copy));
    const text::Sink write = [&](std::string_view bytes) { return out->write(bytes); };
    text::Unpacker unpacker;
    for (std::string piece(1U << 20U, '\0'); !interrupted();) {
      RQ_TRY(const std::size_t size, (whole.copy ? whole.copy : upload.file)->read(piece.data(), piece.size()));
      if (size == 0) {
        RQ_CHECK(unpacker.end(write));
        return out->finish();
      }
      RQ_CHECK(unpacker.add(std::string_view(piece).substr(0, size), write));
    }
    return fail(Errc::Canceled, "interrupted");
  };
  const Result<> done = upload.is_image ? unpack() : convert();
  if (done) return {};
  const std::string advice = done.error().code == Errc::NoSpace ? "; set TMPDIR to a directory with more space" : "";
  return fail(done.error().code, path + ": " + done.error().text() + advice);
}

std::optional<web::Response> Session::upload_database(web::Request request, bool is_image) {
  Result<web::Response> response = is_image ? client_.send(std::move(request), Client::Patience::Endless)
                                            : client_.send_write(std::move(request), Client::Patience::Endless);
  schema_read_ = {};
  if (response) return *std::move(response);
  Error& problem = response.error();
  if (is_image && problem.code == Errc::Canceled && problem.effect != WriteEffect::None)
    problem.detail += ". The load of a database file cannot be stopped once it has been uploaded";
  error(is_image ? problem : with_cancel_advice(problem));
  note_effect(problem.effect);
  return std::nullopt;
}

void Session::run_backup(const std::string& argument) {
  if (argument.empty()) return error("please specify an output file for the backup");
  if (refused_in_transaction(".backup")) return;
  constexpr std::string_view kAll = "--all";
  if (argument.substr(0, argument.find(' ')) == kAll) {
    const std::string_view rest = trimmed(std::string_view(argument).substr(kAll.size()), " ");
    const std::vector<std::string> words = argument_words(rest);
    return back_up_all(words.size() == 1 ? words.front() : std::string(rest));
  }
  if (argument.starts_with('-') || argument.ends_with(kAll))
    note("\"" + argument + "\" is taken as a file name; for all databases use .backup --all DIRECTORY");
  if (refused_as_database_and_file(".backup", argument)) return;
  if (download_backup(argument, "backup")) print("backup file written successfully\n");
}

void Session::run_dump(const std::string& argument) {
  if (argument.empty()) return error("please specify an output file for the SQL text");
  if (refused_in_transaction(".dump") || refused_as_database_and_file(".dump", argument)) return;
  const std::size_t blank = argument.find(' ');
  const auto [tables, missing] = blank == std::string::npos
                                     ? DumpedTables()
                                     : tables_to_dump(client_, argument.substr(blank), settings_.style != Style::Piped);
  const std::string target = "db/backup?fmt=sql" + (tables.empty() ? "" : "&tables=" + query_escaped(tables));
  if (!download(target, argument.substr(0, blank), "dump")) return;
  print("SQL text file written successfully\n");
  for (const std::string& name : missing)
    warn("the dump lacks \"" + name + "\", because no table has exactly this name. Separate tables with commas");
}

void Session::run_restore(const std::string& argument) {
  if (argument.empty()) return error("please specify an input file to restore from");
  if (refused_in_transaction(".restore")) return;
  std::string rest = argument;
  const bool offline = take_option(rest, "--offline");
  auto [path, encoding] = file_argument(rest);
  if (encoding.empty()) encoding = settings_.encoding;
  if (refused_as_database_and_file(".restore", path)) return;
  auto upload = upload_of(path);
  if (!upload) return error(upload.error());
  const bool is_image = upload->is_image;
  Result<std::unique_ptr<TextInput>> input = is_image ? std::unique_ptr<TextInput>() : open_sql(path, encoding);
  if (!input) return error(input.error());
  const auto status = request_json({.method = "GET", .target = "status"}, StatusForm::Colon);
  if (!status) return;
  client_.recognize_server(*status);
  const bool limits_text = !is_image && status->has("memory");  // rqlite v10 has neither the field nor a limit
  if (!is_image) {
    if (offline || (limits_text && (*input)->text_size() > kLoadedTextMax))
      return restore_through_file(path, encoding, offline);
    if (auto read = read_sql(*upload, path, *std::move(input)); !read) return error(read.error());
  }
  if (is_image && !include_journals(path, upload->packed, upload->file)) return;
  Progress progress("restore", settings_.style != Style::Piped);
  // With `exact` an error has its line. Piped output is that of rqlite v10, which names none.
  const bool wants_line = !is_image && settings_.style != Style::Piped;
  web::Request load{.method = "POST", .target = wants_line ? "db/load?exact" : "db/load"};
  load.headers.emplace_back("Content-Type", is_image ? "application/octet-stream" : "text/plain");
  std::string suffix = foreign_keys_suffix(*status);
  // The text may end with a comment, or without a semicolon. With piped input, the request is that of rqlite v10.
  if (!suffix.empty() && settings_.style != Style::Piped) suffix.insert(0, "\n;");
  if (upload->text) {
    load.body = std::move(*upload->text) + suffix;
  } else {
    if (upload->packed) load.headers.emplace_back("Content-Encoding", "gzip");
    if (!is_image) upload->file->append(suffix);
    upload->file->watch(progress);
    load.source = upload->file.get();
  }
  const auto response = upload_database(std::move(load), is_image);
  if (!response) return;
  if (limits_text && response->status == 413 && effect_of(*response) == WriteEffect::None)
    return restore_through_file(path, encoding, offline);
  report_restore(*response, path, is_image);
  if (!failed_) check_loaded_data();
}

void Session::report_restore(const web::Response& response, const std::string& path, bool is_image) {
  if (response.status != 200 && response.status != 204) {
    error(response.status == 401 ? unauthorized() : status_problem(response, StatusForm::Colon), 2);
    return note_effect(effect_of(response));
  }
  if (!response.body.empty()) {
    const auto json = Json::parse(response.body);
    if (!json) return error(json.error().text()), note_effect(WriteEffect::Unknown);
    if (const std::string& top = (*json)["error"].text(); !top.empty())
      return error(top), note_effect(effect_of(response, top));
    for (const Json& result : (*json)["results"].elements())
      if (result.has("error")) return result_error(restore_problem(result, path));
    if (json->has("warning")) note((*json)["warning"].text());
    if (!is_image && !(*json)["results"].elements().empty()) {
      const Json& first = (*json)["results"].elements()[0];
      const auto number = [&](std::string_view name) {
        return first[name].text().empty() ? std::string("0") : first[name].text();
      };
      print("last inserted ID: " + number("last_insert_id") + "\nrows affected: " + number("rows_affected") + "\n");
    }
  }
  print("Database restored successfully.\n");
}

void Session::run_boot(const std::string& argument) {
  if (argument.empty()) return error("please specify an input file to boot with");
  if (refused_in_transaction(".boot") || refused_as_database_and_file(".boot", argument)) return;
  const auto status = request({.method = "GET", .target = "status"}, StatusForm::Colon);
  if (!status) return;
  auto upload = upload_of(argument);
  if (!upload || !upload->is_image) return error(argument + " is not a valid SQLite file");
  if (!include_journals(argument, upload->packed, upload->file)) return;
  Progress progress("boot", settings_.style != Style::Piped);
  upload->file->watch(progress);
  web::Request boot{.method = "POST", .target = "boot", .source = upload->file.get()};
  if (upload->packed) boot.headers.emplace_back("Content-Encoding", "gzip");
  const auto response = upload_database(std::move(boot), /*is_image=*/true);
  if (!response) return;
  if (response->status == 401) return error(unauthorized(), 2);
  if (response->status != 200) {
    error("boot failed, status code: " + response->status_text() + ", " + response->body, 2);
    return note_effect(effect_of(*response));
  }
  if (const std::string_view warning = response->header("X-Rqlite-Warning"); !warning.empty()) note(warning);
  print("Node booted successfully.\n");
  client_.recognize_server(Json::parse(status->body).value_or(Json()));
  check_loaded_data();
}

}  // namespace rq::shell
