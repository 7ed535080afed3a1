#include "shell/importer.h"

#include <algorithm>

#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "sql/captured_tables.h"

namespace rq::shell {
namespace {

// 512 KiB make a piece that is worth its round trip and no burden for the log. SQLite takes 32766 parameters.
constexpr std::size_t kPieceBytes = 512 * 1024, kPieceRows = 1000, kPieceParameters = 32000;
constexpr std::size_t kAtOnceBytes = 8 * 1024 * 1024;
constexpr std::uint64_t kRowsTried = 200'000;  // to find the row that is refused; each try is work for all nodes

std::string name_list(const std::vector<std::string>& names, std::string_view suffix) {
  std::string out = "(";
  for (std::size_t i = 0; i < names.size(); ++i)
    out.append(i > 0 ? "," : "").append(sql::quoted_name(names[i])).append(suffix);
  return out + ")";
}

// c1,c2,c3
std::vector<std::string> numbered(std::size_t count) {
  std::vector<std::string> names;
  for (std::size_t i = 1; i <= count; ++i) names.push_back("c" + std::to_string(i));
  return names;
}

// A name of the row's number that no column has.
std::string number_column(const std::vector<std::string>& columns) {
  for (const std::string_view name : {"rowid", "_rowid_"})
    if (std::ranges::count(columns, name, lower_case) == 0) return std::string(name);
  return "oid";
}

// Whether the server might take the text for a BLOB: x'4142', with any blanks around it.
bool has_blob_form(std::string_view text) {
  const std::size_t begin = text.find('\''), end = text.rfind('\'');
  if (begin == std::string_view::npos || begin == 0 || begin == end ||
      (text[begin - 1] != 'x' && text[begin - 1] != 'X'))
    return false;
  return text.substr(begin + 1, end - begin - 1).find_first_not_of("0123456789abcdefABCDEF") == std::string_view::npos;
}

void append_byte_array(std::string& out, std::string_view bytes) {
  out += '[';
  for (std::size_t i = 0; i < bytes.size(); ++i)
    out.append(i > 0 ? "," : "").append(std::to_string(static_cast<unsigned char>(bytes[i])));
  out += ']';
}

}  // namespace

Importer::Importer(Target target, std::string id, Send send)
    : target_(std::move(target)), beside_(sql::quoted_name(table_beside(target_.table, id))),
      beside_columns_(target_.exists ? numbered(target_.width) : target_.columns),
      number_(number_column(beside_columns_)), send_(std::move(send)) {}

void Importer::add_value(Row& row, const CsvValue& value) {
  using Kind = CsvValue::Kind;
  row.values += row.values.empty() ? "" : ",";
  if (value.kind == Kind::Real && value.text.ends_with("e999")) {  // JSON has no infinity
    row.values += value.text;
    return;
  }
  // As a JSON string, text in the form of a BLOB would become one.
  const bool cast = value.kind == Kind::RawText || (value.kind == Kind::Text && has_blob_form(value.text));
  row.values += cast ? "CAST(? AS TEXT)" : "?";
  row.parameters += ',';
  if (value.kind == Kind::Null)
    row.parameters += "null";
  else if (cast || value.kind == Kind::Blob)
    append_byte_array(row.parameters, value.text);
  else if (value.kind == Kind::Text)
    append_json_string(row.parameters, value.text);
  else
    row.parameters += value.text;
}

Result<> Importer::add(const std::vector<CsvValue>& fields, std::uint64_t line) {
  const auto is_full = [&](const Batch& batch) {
    return batch.rows.size() >= kPieceRows || batch.bytes >= kPieceBytes ||
           (batch.rows.size() + 1) * fields.size() > kPieceParameters;
  };
  if (waiting_.empty() || (!waiting_.back().rows.empty() && is_full(waiting_.back()))) {
    if (aside_ || waiting_bytes_ >= kAtOnceBytes) RQ_CHECK(send_aside());
    waiting_.push_back({.first = rows_});
  }
  Row row{.line = line};
  for (const CsvValue& field : fields) add_value(row, field);
  Batch& batch = waiting_.back();
  const std::size_t bytes = row.values.size() + row.parameters.size();
  batch.bytes += bytes;
  waiting_bytes_ += bytes;
  batch.rows.push_back(std::move(row));
  ++rows_;
  return {};
}

std::string Importer::insert(const Batch& batch, std::size_t from, std::size_t count) const {
  std::string sql = "INSERT INTO " + sql::quoted_name(target_.table) +
                    (target_.columns.empty() ? "" : name_list(target_.columns, "")) + " VALUES",
              parameters;
  for (std::size_t i = from; i < from + count; ++i) {
    sql.append(i > from ? ",(" : "(").append(batch.rows[i].values) += ')';
    parameters += batch.rows[i].parameters;
  }
  return "[" + json_string(sql) + parameters + "]";
}

// Each row has its number: a piece that comes twice is there once.
std::string Importer::insert_aside(const Batch& batch) const {
  std::string sql = "INSERT OR REPLACE INTO " + beside_ + "(" + number_ + "," +
                    name_list(beside_columns_, "").substr(1) + " VALUES",
              parameters;
  std::uint64_t number = batch.first;
  for (const Row& row : batch.rows) {
    sql.append(number > batch.first ? ",(" : "(").append(std::to_string(number + 1)).append(",").append(row.values) +=
        ')';
    parameters += row.parameters;
    ++number;
  }
  return "[" + json_string(sql) + parameters + "]";
}

Result<> Importer::send_aside() {
  const auto must = [&](const std::string& body) -> Result<> {
    RQ_TRY(const AnswerError wrong, send_({.body = body, .repeatable = true}));
    return wrong ? Result<>(fail(Errc::Sql, wrong.text)) : Result<>();
  };
  if (!std::exchange(aside_, true))
    RQ_CHECK(must(json_string("CREATE TABLE IF NOT EXISTS " + beside_ + name_list(beside_columns_, column_type()))));
  for (const Batch& batch : waiting_) {
    RQ_CHECK(must(insert_aside(batch)));
    pieces_.push_back({batch.first, batch.rows[0].line});
  }
  waiting_.clear();
  waiting_bytes_ = 0;
  return {};
}

Result<> Importer::finish() {
  if (!aside_) return finish_at_once();
  if (!waiting_.empty()) RQ_CHECK(send_aside());
  return finish_aside();
}

Result<> Importer::finish_at_once() {
  const std::string create = target_.exists ? ""
                                            : json_string("CREATE TABLE " + sql::quoted_name(target_.table) +
                                                          name_list(target_.columns, column_type())) +
                                                  ",";
  const std::size_t before = create.empty() ? 0 : 1;
  const auto run = [&](std::optional<std::size_t> row_by_row) {
    std::string body = create;
    for (std::size_t i = 0; i < (row_by_row ? *row_by_row + 1 : waiting_.size()); ++i) {
      const Batch& batch = waiting_[i];
      const std::size_t step = i == row_by_row ? 1 : batch.rows.size();
      for (std::size_t from = 0; from < batch.rows.size(); from += step) body += insert(batch, from, step) + ",";
    }
    // A search must store nothing, even if the error does not recur. The staging table does not exist, so this fails.
    if (row_by_row) body += json_string("DELETE FROM " + beside_) + ",";
    if (!body.empty()) body.pop_back();
    auto answer = send_({.body = std::move(body)});
    fate_is_unknown_ = !answer && !row_by_row && answer.error().effect != WriteEffect::None;
    return answer;
  };
  if (create.empty() && waiting_.empty()) return {};
  RQ_TRY(const AnswerError wrong, run(std::nullopt));
  if (!wrong) return {};
  if (wrong.results < before || wrong.results - before >= waiting_.size()) return fail(Errc::Sql, wrong.text);
  // To find the row, send that statement again as one statement for each row.
  const std::size_t failed = wrong.results - before;
  RQ_TRY(const AnswerError exact, run(failed));
  const std::size_t row = exact.results - std::min(exact.results, before + failed);
  const std::vector<Row>& rows = waiting_[failed].rows;
  if (!exact || row >= rows.size()) return fail(Errc::Sql, wrong.text);
  return fail(Errc::Sql, "line " + std::to_string(rows[row].line) + ": " + exact.text);
}

// Only for an existing table: the columns beside have names of ours.
std::string Importer::move(std::uint64_t rows) const {
  std::string columns = name_list(beside_columns_, "");
  columns = columns.substr(1, columns.size() - 2);
  const std::string into = sql::quoted_name(target_.table) +
                           (target_.columns.empty() ? "" : name_list(target_.columns, ""));
  return "INSERT INTO " + into + " SELECT " + columns + " FROM " + beside_ + " WHERE " + number_ +
         "<=" + std::to_string(rows) + " ORDER BY " + number_;
}

Result<> Importer::finish_aside() {
  const std::string drop = "DROP TABLE " + beside_;
  const std::string last = target_.exists ? json_string(move(rows_)) + "," + json_string(drop)
                                          : json_string("ALTER TABLE " + beside_ + " RENAME TO " +
                                                        sql::quoted_name(target_.table));
  const Result<AnswerError> answer = send_({.body = last, .patient = true});
  if (answer && !*answer) {
    aside_ = false;
    return {};
  }
  if (answer) return fail(Errc::Sql, place_of_problem() + answer->text);
  if (answer.error().effect == WriteEffect::None) return fail(answer.error());
  // Nobody knows whether it was done; the table beside does.
  const Result<AnswerError> dropped = send_({.body = json_string(drop)});
  if (!dropped) {
    fate_is_unknown_ = true;
    aside_ = false;
    return fail(answer.error().code, answer.error().text() + "; if the table " + beside_ +
                                         " exists, nothing was imported and you can drop it");
  }
  aside_ = false;
  return *dropped && dropped->text.starts_with("no such table") ? Result<>() : Result<>(fail(answer.error()));
}

// Tries with more and more rows, none of which stay: a statement that always fails comes behind.
std::string Importer::place_of_problem() {
  if (!target_.exists || pieces_.empty()) return {};
  const auto fits = [&](std::size_t pieces) {
    const std::uint64_t rows = pieces < pieces_.size() ? pieces_[pieces].first : rows_;
    const std::string fails = "INSERT INTO " + beside_ + "(" + number_ + ") VALUES('none')";
    const auto answer = send_({.body = json_string(move(rows)) + "," + json_string(fails), .patient = true});
    return answer && answer->results > 0;
  };
  std::size_t good = 0, bad = 1;
  while (bad < pieces_.size() && fits(bad)) {
    good = bad;
    if (pieces_[good].first > kRowsTried) return "after line " + std::to_string(pieces_[good].line) + ": ";
    bad *= 2;
  }
  bad = std::min(bad, pieces_.size());
  while (bad - good > 1) {
    const std::size_t middle = good + (bad - good) / 2;
    (fits(middle) ? good : bad) = middle;
  }
  return "rows from line " + std::to_string(pieces_[good].line) + ": ";
}

Result<> Importer::give_up() {
  if (!std::exchange(aside_, false)) return {};
  const Result<AnswerError> dropped = send_(
      {.body = json_string("DROP TABLE IF EXISTS " + beside_), .repeatable = true});
  if (dropped && !*dropped) return {};
  const std::string why = dropped ? dropped->text : dropped.error().text();
  return fail(Errc::Sql, "the rows sent so far are in the staging table " + beside_ + ", which could not be dropped (" +
                             why + "); drop it manually");
}

}  // namespace rq::shell
