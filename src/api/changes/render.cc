#include "changes/render.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>

#include "base/assert.h"
#include "base/go_text.h"

namespace rq::changes {
namespace {

using journal::Blob;
using journal::Op;
using journal::Piece;
using journal::Row;
using journal::Table;
using journal::Value;

// What all rows of a table have in common, made once per piece.
struct Shape {
  bool wanted = true;
  std::string name;                // quoted
  std::vector<std::size_t> order;  // columns, sorted by name
  std::vector<std::string> keys;   // of the columns in that order: `"name":`
};

Shape shape_of(const Table& table, const RenderOptions& options) {
  Shape shape;
  shape.wanted = !options.tables || options.tables(table.name);
  if (!shape.wanted) return shape;
  append_json_string(shape.name, table.name);
  if (options.row_ids_only) return shape;
  shape.order.resize(table.columns.size());
  std::iota(shape.order.begin(), shape.order.end(), std::size_t{0});
  std::ranges::sort(shape.order, {}, [&](std::size_t at) { return table.columns[at]; });
  for (const std::size_t at : shape.order) {
    std::string& key = shape.keys.emplace_back();
    append_json_string(key, table.columns[at]);
    key += ':';
  }
  return shape;
}

void append_value(std::string& out, const Value& value) {
  if (std::holds_alternative<std::monostate>(value)) {
    out += "null";
  } else if (const auto* number = std::get_if<std::int64_t>(&value)) {
    out += std::to_string(*number);
  } else if (const auto* real = std::get_if<double>(&value)) {
    if (std::isinf(*real))
      out += *real > 0 ? R"("Infinity")" : R"("-Infinity")";
    else
      append_json_double(out, *real);
  } else if (const auto* text = std::get_if<std::string_view>(&value)) {
    append_json_string(out, *text);
  } else {
    out += '"';
    append_base64(out, std::get<Blob>(value).bytes);
    out += '"';
  }
}

void append_row(std::string& out, const char* key, const Shape& shape, const std::vector<Value>& values) {
  if (values.empty()) return;
  RQ_ASSERT(values.size() == shape.order.size());
  out += key;
  for (std::size_t i = 0; i < shape.order.size(); ++i) {
    out += i == 0 ? '{' : ',';
    out += shape.keys[i];
    append_value(out, values[shape.order[i]]);
  }
  out += '}';
}

void append_id(std::string& out, const char* key, const std::optional<std::int64_t>& id) {
  if (id.value_or(0) != 0) out.append(key).append(std::to_string(*id));
}

const char* name_of(Op op) {
  switch (op) {
    case Op::Insert:
      return "INSERT";
    case Op::Update:
      return "UPDATE";
    case Op::Delete:
      return "DELETE";
  }
  return "";
}

void append_event(std::string& out, const Row& row, const Shape& shape, const RenderOptions& options) {
  out.append(R"({"op":")").append(name_of(row.op)).append(R"(","table":)").append(shape.name);
  append_id(out, R"(,"new_row_id":)", row.new_row_id);
  append_id(out, R"(,"old_row_id":)", row.old_row_id);
  if (!options.row_ids_only) {
    append_row(out, R"(,"before":)", shape, row.before);
    append_row(out, R"(,"after":)", shape, row.after);
  }
  out += '}';
}

std::string reason_for(const journal::Invalidation& invalidation) {
  using Cause = journal::Invalidation::Cause;
  const std::string& table = invalidation.table;
  switch (invalidation.cause) {
    case Cause::Dropped:
      return "table " + table + " was dropped";
    case Cause::Renamed:
      return "a table was renamed from or to " + table;
    case Cause::Altered:
      return "table " + table + " was altered";
    case Cause::BlobWritten:
      return "an extension wrote to a BLOB of table " + table;
    case Cause::NotCaptured:
      break;
  }
  return table + " is now a virtual table or a view, and its changes are not captured";
}

}  // namespace

std::string reset_of(const Piece& piece, const RenderOptions& options) {
  if (!piece.reset.empty()) return piece.reset;
  for (const journal::Invalidation& invalidation : piece.invalidated) {
    if (invalidation.cause == journal::Invalidation::Cause::NotCaptured && !options.named_tables) continue;
    if (!options.tables || options.tables(invalidation.table)) return reason_for(invalidation);
  }
  return {};
}

ElementHead head_of(const Piece& piece, const RenderOptions& options) {
  return {.index = piece.index,
          .seq = piece.number,
          .more = !piece.last,
          .schema = options.schema && piece.schema_changed,
          .committed = piece.committed,
          .reset = reset_of(piece, options)};
}

void append_head(std::string& out, const ElementHead& head, const RenderOptions& options, std::string_view id) {
  out += '{';
  if (!id.empty()) out.append(R"("id":")").append(id).append("\",");
  out.append(R"("index":)").append(std::to_string(head.index.value));
  out.append(R"(,"seq":)").append(std::to_string(head.seq));
  if (options.history != 0) out.append(R"(,"history":)").append(std::to_string(options.history));
  if (head.more) out += R"(,"more":true)";
  if (!head.reset.empty()) {
    out += R"(,"reset":)";
    append_json_string(out, head.reset);
  }
  if (options.snapshot) out += R"(,"snapshot":true)";
  if (head.schema) out += R"(,"schema":true)";
  out.append(R"(,"commit_timestamp":)").append(std::to_string(unix_ms(head.committed))).append(R"(,"events":[)");
}

bool append_events(std::string& out, const Piece& piece, const RenderOptions& options, std::vector<EventEnd>* ends) {
  std::vector<Shape> shapes;
  for (const Table& table : piece.tables) shapes.push_back(shape_of(table, options));
  bool any = false;
  std::uint32_t rows = 0;
  for (const Row& row : piece.rows) {
    ++rows;
    const Shape& shape = shapes[row.table];
    if (!shape.wanted) continue;
    if (any) out += ',';
    any = true;
    append_event(out, row, shape, options);
    if (ends != nullptr) ends->push_back({rows, out.size()});
  }
  return any;
}

bool append_element(std::string& out, const Piece& piece, const RenderOptions& options, std::string_view id) {
  const ElementHead head = head_of(piece, options);
  append_head(out, head, options, id);
  const bool any = append_events(out, piece, options);
  out += "]}";
  return any || head.schema || !head.reset.empty();
}

}  // namespace rq::changes
