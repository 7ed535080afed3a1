#include "journal/rows.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/assert.h"

namespace rq::journal {
namespace {

static_assert(std::endian::native == std::endian::little, "REAL values are stored as they lie in memory");

// What an item of a piece begins with. Rows carry their Op and whether they have row ids.
constexpr std::uint8_t kTable = 4;
constexpr std::uint8_t kInvalidation = 5;
constexpr std::uint8_t kWithRowIds = 8;
enum class Kind : std::uint8_t { Null, Integer, Real, Text, Blob };

constexpr std::uint64_t kRowWeight = 64;  // {"op":"UPDATE","table":"","new_row_id":1,"old_row_id":1, ...
constexpr std::uint64_t kNameWeight = 4;  // of quotes, colon, comma
constexpr std::uint64_t kNumberWeight = 12;

// Seven bits a byte, the lowest first; the last byte is below 128.
void put_number(std::string& out, std::uint64_t number) {
  for (; number >= 0x80; number >>= 7) out += static_cast<char>(number | 0x80);
  out += static_cast<char>(number);
}
// Small ones of either sign are short.
void put_integer(std::string& out, std::int64_t number) {
  put_number(out, static_cast<std::uint64_t>(number) << 1 ^ static_cast<std::uint64_t>(number >> 63));
}
void put_text(std::string& out, std::string_view text) {
  put_number(out, text.size());
  out += text;
}

class Source {
 public:
  explicit Source(std::string_view bytes) : rest_(bytes) {}
  bool over() const { return rest_.empty() || broken_; }
  bool broken() const { return broken_; }

  std::uint8_t byte() {
    const std::string_view one = take(1);
    return one.empty() ? std::uint8_t{0} : static_cast<std::uint8_t>(one[0]);
  }
  std::uint64_t number() {
    std::uint64_t out = 0;
    for (int shift = 0; shift < 64; shift += 7) {
      const std::uint8_t next = byte();
      out |= std::uint64_t{next & 0x7fu} << shift;
      if (next < 0x80) return out;
    }
    broken_ = true;
    return 0;
  }
  std::int64_t integer() {
    const std::uint64_t coded = number();
    return static_cast<std::int64_t>(coded >> 1 ^ (~(coded & 1) + 1));
  }
  std::string_view text() { return take(number()); }
  double real() {
    double out = 0;
    const std::string_view bytes = take(sizeof out);
    if (!bytes.empty()) std::memcpy(&out, bytes.data(), sizeof out);
    return out;
  }
  // A count of things that take a byte each, at least.
  std::size_t count() {
    const std::uint64_t count = number();
    if (count > rest_.size()) broken_ = true;
    return broken_ ? 0 : static_cast<std::size_t>(count);
  }

 private:
  std::string_view take(std::uint64_t size) {
    if (broken_ || size > rest_.size()) {
      broken_ = true;
      return {};
    }
    const std::string_view taken = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return taken;
  }

  std::string_view rest_;
  bool broken_ = false;
};

Value read_value(Source& source, bool& unknown) {
  switch (static_cast<Kind>(source.byte())) {
    case Kind::Null:
      return {};
    case Kind::Integer:
      return source.integer();
    case Kind::Real:
      return source.real();
    case Kind::Text:
      return source.text();
    case Kind::Blob:
      return Blob{source.text()};
  }
  unknown = true;
  return {};
}

}  // namespace

TableShape::TableShape(std::string_view name, const std::vector<std::string_view>& columns) : columns_(columns.size()) {
  put_text(bytes_, name);
  put_number(bytes_, columns.size());
  weight_ = name.size();
  for (const std::string_view column : columns) {
    put_text(bytes_, column);
    weight_ += column.size() + kNameWeight;
  }
}

// Most rows are of the table of the row before.
std::uint64_t RowWriter::number_of(const TableShape& table) {
  const auto known = std::find(tables_.rbegin(), tables_.rend(), &table);
  if (known != tables_.rend()) return static_cast<std::uint64_t>(tables_.rend() - known) - 1;
  bytes_ += static_cast<char>(kTable);
  bytes_ += table.bytes();
  tables_.push_back(&table);
  return tables_.size() - 1;
}

void RowWriter::begin(Op op, const TableShape& table, std::optional<std::int64_t> old_row_id,
                      std::optional<std::int64_t> new_row_id) {
  const std::uint64_t number = number_of(table);
  const bool ids = old_row_id || new_row_id;
  bytes_ += static_cast<char>(static_cast<std::uint8_t>(op) | (ids ? kWithRowIds : 0));
  put_number(bytes_, number);
  if (ids && op != Op::Insert) put_integer(bytes_, old_row_id.value_or(0));
  if (ids && op != Op::Delete) put_integer(bytes_, new_row_id.value_or(0));
  weight_ += kRowWeight + table.weight() * (op == Op::Update ? 2 : 1);
}

void RowWriter::add(const Value& value) {
  bytes_ += static_cast<char>(value.index());
  weight_ += kNumberWeight;
  if (const auto* integer = std::get_if<std::int64_t>(&value)) {
    put_integer(bytes_, *integer);
  } else if (const auto* real = std::get_if<double>(&value)) {
    bytes_.append(reinterpret_cast<const char*>(real), sizeof *real);
  } else if (const auto* text = std::get_if<std::string_view>(&value)) {
    put_text(bytes_, *text);
    weight_ += text->size();
  } else if (const auto* blob = std::get_if<Blob>(&value)) {
    put_text(bytes_, blob->bytes);
    weight_ += blob->bytes.size() + blob->bytes.size() / 3;
  }
}

void RowWriter::cut_back(const Mark& to) {
  RQ_ASSERT(to.bytes <= bytes_.size());
  bytes_.resize(to.bytes);
  tables_.resize(to.tables);
  weight_ = to.weight;
}

void RowWriter::clear() {
  bytes_.clear();
  tables_.clear();
  weight_ = 0;
}

void RowWriter::resume(std::string bytes, std::vector<const TableShape*> tables, const Mark& to) {
  bytes_ = std::move(bytes);
  tables_ = std::move(tables);
  cut_back(to);
}

std::string encode(const std::vector<Invalidation>& tables) {
  std::string out;
  for (const Invalidation& invalidation : tables) {
    out += static_cast<char>(kInvalidation);
    put_text(out, invalidation.table);
    out += static_cast<char>(invalidation.cause);
  }
  return out;
}

Result<> read_rows(std::string_view bytes, Piece& piece) {
  const auto damaged = [&piece] {
    return fail(Errc::Corrupt, "the change log record of index " + std::to_string(piece.index.value) + " is corrupt");
  };
  Source source(bytes);
  bool unknown = false;
  while (!source.over()) {
    const std::uint8_t tag = source.byte();
    if (tag == kTable) {
      Table& table = piece.tables.emplace_back();
      table.name = source.text();
      table.columns.resize(source.count());
      for (std::string_view& column : table.columns) column = source.text();
      continue;
    }
    if (tag == kInvalidation) {
      using Cause = Invalidation::Cause;
      const std::string_view name = source.text();
      const auto cause = static_cast<Cause>(source.byte());
      if (cause < Cause::Dropped || cause > Cause::NotCaptured) return damaged();
      piece.invalidated.push_back({std::string(name), cause});
      continue;
    }
    const bool ids = (tag & kWithRowIds) != 0;
    const std::uint8_t op = tag & static_cast<std::uint8_t>(~kWithRowIds);
    if (op < 1 || op > 3) return damaged();
    Row& row = piece.rows.emplace_back();
    row.op = static_cast<Op>(op);
    const std::uint64_t table = source.number();
    if (source.broken() || table >= piece.tables.size()) return damaged();
    row.table = static_cast<std::uint32_t>(table);
    if (ids && row.op != Op::Insert) row.old_row_id = source.integer();
    if (ids && row.op != Op::Delete) row.new_row_id = source.integer();
    const std::size_t columns = piece.tables[row.table].columns.size();
    const auto values = [&](std::vector<Value>& out) {
      out.reserve(columns);
      for (std::size_t i = 0; i < columns && !source.broken() && !unknown; ++i)
        out.push_back(read_value(source, unknown));
    };
    if (row.op != Op::Insert) values(row.before);
    if (row.op != Op::Delete) values(row.after);
    if (unknown) return damaged();
  }
  if (source.broken()) return damaged();
  return {};
}

}  // namespace rq::journal
