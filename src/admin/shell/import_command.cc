// .import: the options, what the file looks like, and what people are told.
#include <signal.h>

#include <algorithm>
#include <charconv>
#include <set>

#include "base/clock.h"
#include "base/go_text.h"
#include "base/letters.h"
#include "shell/csv_layout.h"
#include "shell/csv_reader.h"
#include "shell/csv_value.h"
#include "shell/files.h"
#include "shell/importer.h"
#include "shell/session.h"
#include "shell/statement.h"
#include "shell/value_check.h"
#include "sql/captured_tables.h"

namespace rq::shell {
namespace {

constexpr std::size_t kHeadBytes = 64 * 1024;

struct ImportOptions {
  std::string file, table, encoding;
  std::uint64_t skip = 0;
  bool header = false, trim = false, exact = false;
  std::optional<char> separator;
  std::optional<std::string> null_text;
};

Result<ImportOptions> import_options(const std::string& argument) {
  ImportOptions options;
  const auto words = argument_words(argument);
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    const bool takes_value = word == "--skip" || word == "--sep" || word == "--null" || word == "--encoding";
    if (takes_value && i + 1 >= words.size()) return fail(Errc::BadRequest, word + " needs a value");
    if (word == "--header") {
      options.header = true;
    } else if (word == "--exact") {
      options.exact = options.header = true;
    } else if (word == "--trim") {
      options.trim = true;
    } else if (word == "--skip") {
      const std::string& number = words[++i];
      if (std::from_chars(number.data(), number.data() + number.size(), options.skip).ptr !=
          number.data() + number.size())
        return fail(Errc::BadRequest, "invalid number of lines '" + number + "'");
    } else if (word == "--sep") {
      const std::string& text = words[++i];
      if (text != "\\t" && text.size() != 1) return fail(Errc::BadRequest, "the separator must be one character");
      options.separator = text == "\\t" ? '\t' : text[0];
    } else if (word == "--null") {
      options.null_text = words[++i];
    } else if (word == "--encoding") {
      options.encoding = words[++i];
    } else if (word.starts_with("--")) {
      return fail(Errc::BadRequest, "unknown option " + word);
    } else if (options.file.empty()) {
      options.file = word;
    } else if (options.table.empty()) {
      options.table = word;
    } else {
      return fail(Errc::BadRequest, "unexpected '" + word + "'");
    }
  }
  if (options.file.empty() || options.table.empty())
    return fail(Errc::BadRequest, "please specify a CSV file and a table: .import FILE TABLE");
  return options;
}

bool has_column(const std::vector<std::string>& columns, std::string_view name) {
  return equal_but_case(name, "rowid") || equal_but_case(name, "oid") || equal_but_case(name, "_rowid_") ||
         std::any_of(columns.begin(), columns.end(),
                     [&](const std::string& column) { return equal_but_case(column, name); });
}

// Whether one of the first `width` fields of a row is empty and not quoted, from `first_line` on.
bool has_unquoted_empty_field(CsvReader& reader, std::uint64_t first_line, std::size_t width) {
  for (auto row = reader.next(); row && !row->empty(); row = reader.next()) {
    if (reader.line() < first_line || row->size() < width) continue;
    for (std::size_t i = 0; i < width; ++i)
      if ((*row)[i].empty() && !reader.quoted(i)) return true;
  }
  return false;
}

// Ctrl-C comes when nothing is half done. In scripts, where it ends the process, that is behind a request; else within
// one, which it ends.
class InterruptsLater {
 public:
  explicit InterruptsLater(bool within_requests) : within_requests_(within_requests) {
    sigemptyset(&signals_);
    for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
      struct sigaction action {};
      // nohup
      if (sigaction(signal, nullptr, &action) == 0 && action.sa_handler != SIG_IGN) sigaddset(&signals_, signal);
    }
    sigprocmask(SIG_BLOCK, &signals_, &before_);
  }
  ~InterruptsLater() { sigprocmask(SIG_SETMASK, &before_, nullptr); }
  InterruptsLater(const InterruptsLater&) = delete;
  InterruptsLater& operator=(const InterruptsLater&) = delete;

  bool waiting() const {
    sigset_t pending, ours;
    return sigpending(&pending) == 0 && sigandset(&ours, &pending, &signals_) == 0 && sigisemptyset(&ours) == 0;
  }
  void request_begins() const {
    if (within_requests_) sigprocmask(SIG_SETMASK, &before_, nullptr);
  }
  void request_ended() const { sigprocmask(SIG_BLOCK, &signals_, nullptr); }

 private:
  const bool within_requests_;
  sigset_t signals_{}, before_{};
};

}  // namespace

void Session::note(std::string_view text) {
  wipe_progress();
  std::FILE* to = settings_.style == Style::Script ? stderr : stdout;
  std::fputs(("note: " + std::string(text) + "\n").c_str(), to);
  std::fflush(to);
}

// One .import. Each step that can fail says why; then nothing is imported.
class Session::CsvImport {
 public:
  CsvImport(Session& session, const ImportOptions& options, TextInput& input)
      : session_(session), options_(options), input_(input), in_transaction_(session.connection_.in_transaction()),
        dialect_{.exact = options.exact, .null_text = options.null_text, .quoted_null = !options.exact} {}
  void run();

 private:
  void refuse(const Error& problem) const;
  void note(const std::string& text) const { session_.note(options_.file + ": " + text); }
  void look_at_tables();
  Result<> find_first_row(std::string_view head);
  bool is_header() const;
  Result<> take_header(const std::string& place);
  Result<> take_exact_header(const std::string& place);
  Result<bool> distinguishes_null(const std::string& head) const;
  Result<> next_row();
  std::vector<CsvValue> values_of_row(const std::vector<TableColumn>& columns);
  std::vector<TableColumn> columns_of_fields() const;
  Error with_column(Error problem) const;
  void load();
  Result<> send_rows(const InterruptsLater& interrupts, CsvRows& rows, ValueCheck& values, Importer& importer);
  Result<AnswerError> send(const InterruptsLater& interrupts, const Importer::Request& wanted);

  Session& session_;
  const ImportOptions& options_;
  TextInput& input_;
  const bool in_transaction_;  // the import is part of an open transaction
  std::optional<Error> lost_;  // why that transaction ended during the import
  std::optional<std::uint64_t> inserted_;  // as SQLite has counted the rows
  CsvDialect dialect_;
  Importer::Target target_;
  std::vector<std::string> existing_;  // columns of the table
  std::vector<std::string> types_;     // their declared types
  CsvLayout layout_;
  std::optional<CsvReader> reader_;
  std::vector<std::string> row_;  // that was read last
  std::size_t unnamed_ = 0;       // columns at its end
  std::set<std::size_t> generated_;  // its fields that belong to generated columns, and are skipped
};

void Session::CsvImport::run() {
  const std::string head(input_.peek(kHeadBytes));
  if (input_.problem()) return refuse(*input_.problem());
  if (!session_.read_schema()) return;
  look_at_tables();
  if (const Result<> found = find_first_row(head); !found) return refuse(found.error());
  if (!options_.exact && options_.null_text == "") {
    const Result<bool> distinguishes = distinguishes_null(head);
    if (!distinguishes) return refuse(distinguishes.error());
    dialect_.quoted_null = !*distinguishes;
  }
  load();
}

void Session::CsvImport::refuse(const Error& problem) const {
  session_.error(Error{problem.code, options_.file + ": " + problem.text() + "; nothing was imported"});
}

void Session::CsvImport::look_at_tables() {
  target_ = {.table = options_.table, .typed = options_.exact};
  const std::string beside = Importer::table_beside(options_.table, "");
  for (const auto& [name, columns] : session_.schema_.columns) {
    if (equal_but_case(name, options_.table)) {
      existing_ = columns;
      types_ = session_.schema_.types[name];
    }
    if (equal_but_case(name.substr(0, beside.size()), beside))
      session_.note("the table " + sql::quoted_name(name) +
                    " belongs to another import that is running or was interrupted. Drop it if no import is running");
  }
  target_.exists = !existing_.empty();
  session_.schema_read_ = {};  // it changes now
}

Result<> Session::CsvImport::next_row() {
  RQ_TRY(row_, reader_->next());
  return {};
}

Result<> Session::CsvImport::find_first_row(std::string_view head) {
  RQ_TRY(layout_, find_layout(head, head.size() < kHeadBytes,
                              {options_.separator, options_.skip, options_.header ? 0 : existing_.size()}));
  if (options_.exact && layout_.first > 0 && head.starts_with('"'))  // the only column is named "sep=;"
    layout_ = {options_.separator.value_or(','), layout_.line_end};
  if (!options_.separator && layout_.separator != ',')
    note("columns are separated by " +
         (layout_.separator == '\t' ? "tabs" : std::string("'") + layout_.separator + "'"));
  reader_.emplace(input_, layout_.separator, layout_.line_end);
  reader_->pass(layout_.first);
  if (options_.trim) reader_->trim();
  for (std::uint64_t i = 0; i < options_.skip; ++i) RQ_CHECK(next_row());
  if (target_.exists && !options_.header && existing_.size() == 1) reader_->keep_empty_lines();
  RQ_CHECK(next_row());
  if (row_.empty() && (!target_.exists || options_.header)) return fail(Errc::BadRequest, "there is no header line");
  const std::string place = "line " + std::to_string(reader_->line());
  if (!target_.exists || options_.header || is_header())
    RQ_CHECK(options_.exact ? take_exact_header(place) : take_header(place));
  target_.width = target_.columns.empty() ? row_.size() : target_.columns.size();
  return {};
}

// Whether the row names the columns of the table.
bool Session::CsvImport::is_header() const {
  return target_.exists && std::equal(row_.begin(), row_.end(), existing_.begin(), existing_.end(),
                                      [](const std::string& field, const std::string& column) {
                                        return equal_but_case(trimmed(field), column);
                                      });
}

Result<> Session::CsvImport::take_header(const std::string& place) {
  std::vector<std::string> changes;
  auto names = column_names(row_, changes);
  if (!names)
    return fail(Errc::BadRequest, place + " is not a valid header: " + names.error().text() +
                                      ". If it is a title, skip it with --skip " + std::to_string(options_.skip + 1));
  if (target_.exists && !changes.empty())
    return fail(Errc::BadRequest, place + ": " + changes[0].substr(0, changes[0].find("; it was named")));
  for (const std::string& change : changes) note(place + ": " + change);
  if (!options_.header && is_header()) note(place + " matches the column names and was treated as the header");
  for (const std::string& name : *names)
    if (target_.exists && !has_column(existing_, name))
      return fail(Errc::BadRequest, place + ": the table has no column '" + name + "'");
  if (!options_.trim && row_.size() > 1 &&
      std::all_of(row_.begin() + 1, row_.end(), [](const std::string& name) { return name.starts_with(' '); }))
    note("each separator is followed by a space, which is imported as part of the value. Use --trim to remove it");
  target_.columns = std::move(*names);
  unnamed_ = row_.size() - target_.columns.size();
  if (row_.size() == 1) reader_->keep_empty_lines();
  return next_row();
}

// An export has the names as they are, and includes generated columns.
Result<> Session::CsvImport::take_exact_header(const std::string& place) {
  std::vector<std::string> generated;
  if (target_.exists && row_.size() > 1) {
    const std::string sql = "SELECT name FROM pragma_table_xinfo(" + sql::text_literal(options_.table) +
                            ") WHERE hidden > 1";
    RQ_TRY(const Json result, session_.own_query(sql, "db/query?level=weak&q=" + query_escaped(sql)));
    for (const Json& row : result["values"].elements())
      for (const Json& name : row.elements()) generated.push_back(name.text());
  }
  for (std::size_t i = 0; i < row_.size(); ++i) {
    const auto is_this = [&](const std::string& name) { return equal_but_case(name, row_[i]); };
    if (std::ranges::any_of(target_.columns, is_this))
      return fail(Errc::BadRequest, place + " has the column '" + row_[i] + "' twice");
    if (std::ranges::any_of(generated, is_this))
      generated_.insert(i);
    else if (target_.exists && !has_column(existing_, row_[i]))
      return fail(Errc::BadRequest, place + ": the table has no column '" + row_[i] + "'");
    else
      target_.columns.push_back(row_[i]);
  }
  if (target_.columns.empty()) return fail(Errc::BadRequest, place + " has only generated columns");
  if (row_.size() == 1) reader_->keep_empty_lines();
  return next_row();
}

// Some programs write NULL as "". So "" is empty text only in a file that also has empty fields without quotes. A pipe
// cannot be read twice, so its beginning decides.
Result<bool> Session::CsvImport::distinguishes_null(const std::string& head) const {
  std::unique_ptr<TextInput> again = TextInput::of_text(head.substr(0, head.rfind(layout_.line_end) + 1));
  if (head.size() < kHeadBytes) {
    again = TextInput::of_text(head);
  } else if (options_.file != "-" && input_.file_size() > 0) {
    RQ_TRY(again, TextInput::open(options_.file, {.encoding = options_.encoding, .sql = false}));
  }
  CsvReader reader(*again, layout_.separator, layout_.line_end);
  reader.pass(layout_.first);
  if (options_.trim) reader.trim();
  if (target_.width + unnamed_ == 1) reader.keep_empty_lines();
  return has_unquoted_empty_field(reader, reader_->line(), target_.width);
}

std::vector<CsvValue> Session::CsvImport::values_of_row(const std::vector<TableColumn>& columns) {
  std::vector<CsvValue> values;
  values.reserve(row_.size());
  for (std::size_t i = 0; i < row_.size(); ++i) {
    if (generated_.contains(i)) continue;
    CsvValue value = csv_value(std::move(row_[i]), reader_->quoted(i), dialect_);
    // SQLite would spell the number in its own way.
    if (value.kind == CsvValue::Kind::Real && columns[values.size()].has_text_affinity())
      value.kind = CsvValue::Kind::Text;
    values.push_back(std::move(value));
  }
  return values;
}

std::vector<TableColumn> Session::CsvImport::columns_of_fields() const {
  std::vector<TableColumn> columns;
  for (const std::string& name : target_.columns.empty() ? existing_ : target_.columns) {
    const auto found = std::ranges::find_if(existing_, [&](const auto& other) { return equal_but_case(other, name); });
    const auto index = static_cast<std::size_t>(found - existing_.begin());
    columns.push_back({name, index < types_.size() ? types_[index] : options_.exact ? "" : "TEXT"});
  }
  return columns;
}

// SQLite's message names no column. An INSERT causes it only with a rowid that is not an integer.
Error Session::CsvImport::with_column(Error problem) const {
  if (!problem.text().ends_with("datatype mismatch")) return problem;
  const std::string table = sql::text_literal(options_.table);
  const std::string sql = "SELECT name FROM pragma_table_info(" + table +
                          ") WHERE pk AND 'pk' NOT IN (SELECT origin FROM pragma_index_list(" + table + "))";
  const Result<Json> result = session_.own_query(sql, "db/query?level=weak&q=" + query_escaped(sql));
  if (!result) return problem;
  for (const Json& row : (*result)["values"].elements())
    for (const Json& name : row.elements())
      problem.detail += ": column '" + name.text() + "' is an INTEGER PRIMARY KEY, which takes only integers and NULL";
  return problem;
}

void Session::CsvImport::load() {
  const InterruptsLater interrupts(session_.settings_.style == Style::Interactive);
  Importer importer(target_, hex_text(static_cast<std::uint64_t>(SystemClock().wall().time_since_epoch().count())),
                    [&](const Importer::Request& wanted) { return send(interrupts, wanted); });
  CsvRows rows(target_.width + generated_.size(), unnamed_, layout_.separator);
  ValueCheck values(columns_of_fields(), dialect_);
  if (const Result<> sent = send_rows(interrupts, rows, values, importer); !sent) {
    if (lost_) return refuse(*lost_);
    if (importer.fate_is_unknown())
      session_.error(Error{sent.error().code,
                           options_.file + ": " + sent.error().text() +
                               "; the outcome is unknown: check whether the rows were imported before you retry"});
    else
      refuse(with_column(sent.error()));
    if (const Result<> gone = importer.give_up(); !gone) session_.error(gone.error());
    return;
  }
  for (const std::string& text : rows.notes()) note(text);
  for (const std::string& text : values.notes()) note(text);
  if (target_.exists && inserted_ && *inserted_ < importer.rows())
    note("only " + std::to_string(*inserted_) +
         " of the rows were inserted as they are: an ON CONFLICT clause or a trigger skipped or handled the others");
  session_.put(std::to_string(importer.rows()) + (importer.rows() == 1 ? " row imported\n" : " rows imported\n"));
}

Result<> Session::CsvImport::send_rows(const InterruptsLater& interrupts, CsvRows& rows, ValueCheck& values,
                                       Importer& importer) {
  Progress progress("import", session_.settings_.style != Style::Piped);
  const std::vector<TableColumn> columns = columns_of_fields();
  while (!row_.empty()) {
    RQ_TRY(const bool has_fields, rows.take(row_, reader_->line()));
    if (has_fields) {
      const std::vector<CsvValue> row = values_of_row(columns);
      values.add(row, reader_->line());
      RQ_CHECK(importer.add(row, reader_->line()));
    }
    progress.show(input_.bytes(), input_.file_size());
    if (interrupts.waiting()) return fail(Errc::Canceled, "interrupted");
    RQ_CHECK(next_row());
  }
  return importer.finish();
}

Result<AnswerError> Session::CsvImport::send(const InterruptsLater& interrupts, const Importer::Request& wanted) {
  if (lost_) return fail(*lost_);
  interrupts.request_begins();
  const auto reply = session_.connection_.run_atomically(
      wanted.body, {.parameters = session_.may_lag() ? "&raft_index=" : "",
                    .brief = wanted.repeatable,
                    .repeatable = wanted.repeatable,
                    .patience = wanted.patient ? Client::Patience::Endless : Client::Patience::Whole});
  interrupts.request_ended();
  AnswerError wrong;
  if (reply) {
    session_.written_ = std::max(session_.written_, reply->raft_index);
    const auto failed = std::ranges::find_if(reply->elements, [](const auto& one) { return one.result.has("error"); });
    if (failed != reply->elements.end()) wrong = {failed->result["error"].text(), failed->text};
    if (!wrong && !wanted.repeatable) {
      inserted_ = 0;
      for (const Connection::Element& element : reply->elements)
        if (!wanted.patient || element.text == 0)  // the DROP of the staging table repeats the count before it
          *inserted_ += to_number<std::uint64_t>(element.result["rows_affected"].text()).value_or(0);
    }
  }
  if (in_transaction_ && !session_.connection_.in_transaction()) {
    session_.notice_lost_transaction();
    lost_ = reply ? without_effect(Errc::Sql, wrong.text) : reply.error();
    return fail(*lost_);
  }
  if (reply) return wrong;
  return fail(reply.error());
}

void Session::run_import(const std::string& argument) {
  auto options = import_options(argument);
  if (!options) return error(options.error());
  // The transaction is lost, or the server cannot keep it open.
  if (!connection_.in_transaction() && refused_in_transaction(".import")) return;
  if (options->encoding.empty()) options->encoding = settings_.encoding;
  // An exported text can contain NUL, which is accepted only in a named encoding.
  if (options->encoding.empty() && options->exact) options->encoding = "utf-8";
  const auto input = TextInput::open(options->file, {.encoding = options->encoding, .sql = false});
  if (!input) return error(input.error());
  CsvImport(*this, *options, **input).run();
}

}  // namespace rq::shell
