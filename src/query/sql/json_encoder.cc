// The JSON of the HTTP API. These bytes are also stored with idempotency keys, so they must not change.
#include <algorithm>
#include <array>
#include <map>
#include <vector>

#include "base/go_text.h"
#include "base/letters.h"
#include "command/render.h"
#include "sql/dates.h"
#include "sql/declared_types.h"
#include "sql/encoder.h"
#include "sql/json_values.h"

namespace rq::sql {
namespace {

bool is_associative(std::uint32_t render) { return (render & command::kAssociative) != 0; }

void append_time(std::string& out, const Stopwatch& watch, bool comma) {
  if (!watch.running()) return;
  const double seconds = watch.seconds();
  if (seconds == 0) return;
  out += comma ? ",\"time\":" : "\"time\":";
  append_json_double(out, seconds);
}

class JsonRows final : public RowEncoder {
 public:
  JsonRows(sqlite3_stmt* statement, std::uint32_t render) : statement_(statement) {
    const int count = sqlite3_column_count(statement);
    std::map<std::string, std::size_t> by_name;
    for (int i = 0; i < count; ++i) {
      const char* const name = sqlite3_column_name(statement, i);
      const char* const type = sqlite3_column_decltype(statement, i);
      const bool qualified = (render & command::kQualifyColumns) != 0;
      const char* const table = qualified ? sqlite3_column_table_name(statement, i) : nullptr;
      std::string shown = table == nullptr ? "" : std::string(table) + ".";
      if (name != nullptr) shown += name;
      by_name[shown] = columns_.size();
      Column& column = columns_.emplace_back();
      column.index = i;
      append_json_string(column.name, shown);
      column.declared = lower_case(type == nullptr ? "" : type);
      column.show = show_of(column.declared);
      column.text_like = is_text_like(column.declared);
    }
    for (const auto& [name, column] : by_name) sorted_.push_back(column);
  }

  command::Span begin(std::string& out, std::uint32_t render, bool has_row) override {
    render_ = render;
    first_ = true;
    for (Column& column : columns_) settle_type(column, has_row);
    return is_associative(render) ? associative_header(out) : header(out);
  }

  Result<> row(RowOutput& output) override {
    std::string& out = output.text();
    const bool associative = is_associative(render_);
    if (!first_)
      out += ',';
    else if (!associative)
      out += ",\"values\":[";
    first_ = false;
    if (associative) {
      out += '{';
      for (const std::size_t i : sorted_) {
        if (i != sorted_.front()) out += ',';
        out += columns_[i].name;
        out += ':';
        RQ_CHECK(bounded_value(output, columns_[i]));
      }
      out += '}';
      return {};
    }
    out += '[';
    for (const Column& column : columns_) {
      if (column.index != 0) out += ',';
      RQ_CHECK(bounded_value(output, column));
    }
    out += ']';
    return {};
  }

  void end(std::string& out, bool more, const Effect& /*effect*/, const Stopwatch& watch) override {
    if (!first_ || is_associative(render_)) out += ']';
    if (more) out += ",\"more\":true";
    append_time(out, watch, true);
    out += '}';
  }

 private:
  struct Column {
    int index = 0;
    std::string name;      // quoted JSON
    std::string declared;  // the type in lower case; empty: none
    Show show = Show::Plain;
    // Of the result in progress.
    std::string_view type;
    bool text_like = false;  // BLOBs are shown as text
  };

  // A column without a declared type takes that of its first value, which also decides how later BLOBs are shown.
  void settle_type(Column& column, bool has_row) const {
    column.type = column.declared;
    if (!column.declared.empty()) return;
    const int type = has_row ? sqlite3_column_type(statement_, column.index) : SQLITE_NULL;
    if (type == SQLITE_INTEGER) column.type = "integer";
    if (type == SQLITE_FLOAT) column.type = "real";
    if (type == SQLITE_TEXT) column.type = "text";
    if (type == SQLITE_BLOB) column.type = (render_ & command::kExact) != 0 ? "blob" : "text";
    column.text_like = type != SQLITE_INTEGER && type != SQLITE_FLOAT;
  }

  command::Span header(std::string& out) const {
    out += "{\"columns\":";
    const std::size_t begin = out.size();
    out += '[';
    for (const Column& column : columns_) {
      if (column.index != 0) out += ',';
      out += column.name;
    }
    out += ']';
    const command::Span names{begin, out.size() - begin};
    out += ",\"types\":[";
    for (const Column& column : columns_) {
      if (column.index != 0) out += ',';
      append_json_string(out, column.type);
    }
    out += ']';
    constexpr std::uint32_t kBoth = command::kExact | command::kBlobArray;
    if ((render_ & kBoth) == kBoth) {
      std::string indexes;
      for (const Column& column : columns_)
        if (column.declared.empty() && column.type == "blob") append_integer(indexes += ',', column.index);
      if (!indexes.empty()) out += ",\"undeclared_blobs\":[" + indexes.substr(1) + "]";
    }
    return names;
  }

  command::Span associative_header(std::string& out) const {
    out += "{\"types\":";
    const std::size_t begin = out.size();
    out += '{';
    for (const std::size_t i : sorted_) {
      if (i != sorted_.front()) out += ',';
      out += columns_[i].name;
      out += ':';
      append_json_string(out, columns_[i].type);
    }
    out += '}';
    const command::Span types{begin, out.size() - begin};
    out += ",\"rows\":[";
    return types;
  }

  // A BLOB of 256 MiB that is shown as text may take six times as much.
  Result<> bounded_value(RowOutput& output, const Column& column) const {
    RQ_CHECK((render_ & command::kExact) != 0 ? exact_value(output, column.index) : value(output, column));
    return output.checkpoint();
  }

  Result<> value(RowOutput& output, const Column& column) const {
    std::string& out = output.text();
    switch (sqlite3_column_type(statement_, column.index)) {
      case SQLITE_INTEGER: {
        const std::int64_t number = sqlite3_column_int64(statement_, column.index);
        if (column.show == Show::Date) return append_date(out, number);
        if (column.show == Show::Boolean)
          out += number > 0 ? "true" : "false";
        else
          append_integer(out, number);
        return {};
      }
      case SQLITE_FLOAT:
        append_json_double(out, sqlite3_column_double(statement_, column.index));
        return {};
      case SQLITE_TEXT: {
        const std::string_view text = text_of(statement_, column.index);
        // append_date() takes any text, but would encode a huge one in one piece.
        if (column.show == Show::Date && (text.size() <= 64 || is_date(text))) return append_date(out, text);
        return output.json_string(text);
      }
      case SQLITE_BLOB:
        return blob(output, column, bytes_of(statement_, column.index));
      default:
        out += "null";
        return {};
    }
  }

  // The form shows the type: a REAL has a point or an exponent, a BLOB is an object.
  Result<> exact_value(RowOutput& output, int column) const {
    std::string& out = output.text();
    switch (sqlite3_column_type(statement_, column)) {
      case SQLITE_INTEGER:
        append_integer(out, sqlite3_column_int64(statement_, column));
        break;
      case SQLITE_FLOAT:
        append_real(out, sqlite3_column_double(statement_, column));
        break;
      case SQLITE_TEXT:
        return output.json_string(text_of(statement_, column));
      case SQLITE_BLOB:
        out += "{\"blob\":\"";
        RQ_CHECK(output.base64(bytes_of(statement_, column)));
        out += "\"}";
        break;
      default:
        out += "null";
    }
    return {};
  }

  Result<> blob(RowOutput& output, const Column& column, std::string_view bytes) const {
    if (column.text_like) return output.json_string(bytes);
    std::string& out = output.text();
    if ((render_ & command::kBlobArray) == 0) {
      out += '"';
      RQ_CHECK(output.base64(bytes));
      out += '"';
      return {};
    }
    out += '[';
    for (std::size_t i = 0; i < bytes.size(); ++i) {
      if (i != 0) out += ',';
      append_integer(out, static_cast<unsigned char>(bytes[i]));
      RQ_CHECK(output.checkpoint());
    }
    out += ']';
    return {};
  }

  sqlite3_stmt* const statement_;
  std::vector<Column> columns_;
  std::vector<std::size_t> sorted_;  // for the associative form: by name, and only the last of equal names
  std::uint32_t render_ = 0;
  bool first_ = true;  // no row was written yet
};

class JsonEncoder final : public Encoder {
 public:
  std::unique_ptr<RowEncoder> rows(sqlite3_stmt* statement, std::uint32_t render) const override {
    return std::make_unique<JsonRows>(statement, render);
  }

  // As in rqlite, these are the connection's counters, even if this statement did not set them.
  void changes(std::string& out, std::uint32_t render, const Effect& effect, const Stopwatch& watch) const override {
    std::array<char, 80> text;  // appended in one piece
    char* end = text.data();
    const auto put = [&](std::string_view key, std::int64_t value) {
      if (value == 0) return;
      if (end != text.data() + 1) *end++ = ',';
      end = std::to_chars(std::ranges::copy(key, end).out, text.data() + text.size(), value).ptr;
    };
    *end++ = '{';
    put(R"("last_insert_id":)", effect.counters.last_insert_rowid);
    put(R"("rows_affected":)", effect.counters.changes);
    const std::size_t begin = out.size() + 1;
    out.append(text.data(), static_cast<std::size_t>(end - text.data()));
    append_time(out, watch, out.size() != begin);
    if (is_associative(render)) out += out.size() == begin ? "\"rows\":null" : ",\"rows\":null";
    out += '}';
  }

  void nothing(std::string& out, std::uint32_t render, const Stopwatch& watch) const override {
    out += is_associative(render) ? "{\"rows\":[]" : "{";
    append_time(out, watch, is_associative(render));
    out += '}';
  }

  void error(std::string& out, std::uint32_t render, const command::StatementError& error,
             bool of_read) const override {
    out += of_read && is_associative(render) ? "{\"rows\":[],\"error\":" : "{\"error\":";
    append_json_string(out, error.message);
    if (of_read && error.code == command::kResultTooLarge && (render & command::kExact) != 0)
      out += R"(,"code":"RESPONSE_TOO_LARGE")";
    if (error.line != 0) out += ",\"line\":" + std::to_string(error.line);
    out += '}';
  }

  void description(std::string& out, const Statement& statement) const override {
    JsonRows columns(statement.handle(), 0);
    columns.begin(out, 0, false);
    columns.end(out, false, {}, {});
  }

  bool has_cursors() const override { return false; }
};

}  // namespace

const Encoder& json_encoder() {
  static const JsonEncoder kEncoder;
  return kEncoder;
}

}  // namespace rq::sql
