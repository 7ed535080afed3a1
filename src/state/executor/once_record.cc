#include "executor/once_record.h"

#include <bit>
#include <charconv>

namespace rq::executor {
namespace {

static_assert(std::endian::native == std::endian::little, "numbers are stored as they lie in memory");

template <class T>
void put(std::string& out, T value) {
  char bytes[sizeof value];
  std::memcpy(bytes, &value, sizeof value);
  out.append(bytes, sizeof value);
}

template <class T>
bool take(std::string_view& in, T& value) {
  if (in.size() < sizeof value) return false;
  std::memcpy(&value, in.data(), sizeof value);
  in.remove_prefix(sizeof value);
  return true;
}

bool take(std::string_view& in, std::string_view& text) {
  std::uint32_t size = 0;
  if (!take(in, size) || in.size() < size) return false;
  text = in.substr(0, size);
  in.remove_prefix(size);
  return true;
}

void put(std::string& out, std::string_view text) {
  put(out, static_cast<std::uint32_t>(text.size()));
  out += text;
}

// Seven bits a byte, the lowest first; the last byte is below 128.
void put_short(std::string& out, std::int64_t value) {
  auto rest = static_cast<std::uint64_t>(value);
  for (; rest >= 128; rest >>= 7U) out += static_cast<char>(rest | 128U);
  out += static_cast<char>(rest);
}

bool take_short(std::string_view& in, std::int64_t& value) {
  std::uint64_t out = 0;
  for (unsigned shift = 0; shift < 64 && !in.empty(); shift += 7) {
    const auto byte = static_cast<unsigned char>(in.front());
    in.remove_prefix(1);
    out |= static_cast<std::uint64_t>(byte & 127U) << shift;
    value = static_cast<std::int64_t>(out);
    if (byte < 128) return true;
  }
  return false;
}

constexpr std::string_view kId = "{\"last_insert_id\":", kRows = ",\"rows_affected\":";

// False also where it is written in another way than changes_text() does.
bool take_number(std::string_view& text, std::string_view before, std::int64_t& number) {
  if (!text.starts_with(before)) return false;
  text.remove_prefix(before.size());
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc()) return false;
  char digits[20];
  const std::string_view written(digits, std::to_chars(std::begin(digits), std::end(digits), number).ptr);
  if (written != std::string_view(text.data(), end)) return false;
  text.remove_prefix(written.size());
  return true;
}

bool take_rest(std::string_view& in, OnceRecord& record) {
  switch (record.kind) {
    case OnceRecord::Kind::Answer:
      return take(in, record.digest) && take(in, record.results) && take(in, record.error);
    case OnceRecord::Kind::Session:
      return take(in, record.digest) && take(in, record.results) && take(in, record.error) && take(in, record.details);
    case OnceRecord::Kind::Done:
      return take(in, record.digest);
    case OnceRecord::Kind::Batch:
      return take(in, record.batch) && take(in, record.age_ms);
    case OnceRecord::Kind::Changes:
      return take(in, record.digest) && take_short(in, record.last_insert_id) && take_short(in, record.rows_affected);
  }
  return false;
}

enum StatementFlag : std::uint8_t { HasRows = 1, HasRowid = 2, Failed = 4, TookEffect = 8 };

void put_statement(std::string& out, const command::StatementResult& statement) {
  const int flags = (statement.columns.size != 0 ? HasRows : 0) | (statement.rowid ? HasRowid : 0) |
                    (statement.error ? Failed : 0) | (statement.error && statement.error->took_effect ? TookEffect : 0);
  put(out, static_cast<std::uint8_t>(flags));
  put_short(out, static_cast<std::int64_t>(statement.encoded.size));
  put_short(out, statement.affected);
  if (statement.rowid) put_short(out, *statement.rowid);
  if (statement.error) put_short(out, statement.error->code);
}

// `rest`: the results from this statement's on. The message of an error is only in them.
std::optional<command::StatementResult> take_statement(std::string_view& in, command::Span rest) {
  std::uint8_t flags = 0;
  std::int64_t size = 0, rowid = 0, code = 0;
  command::StatementResult statement;
  if (!take(in, flags) || !take_short(in, size) || static_cast<std::uint64_t>(size) > rest.size ||
      !take_short(in, statement.affected) || ((flags & HasRowid) != 0 && !take_short(in, rowid)) ||
      ((flags & Failed) != 0 && !take_short(in, code)))
    return std::nullopt;
  statement.encoded = {rest.begin, static_cast<std::size_t>(size)};
  if ((flags & HasRows) != 0) statement.columns = statement.encoded;
  if ((flags & HasRowid) != 0) statement.rowid = rowid;
  if ((flags & Failed) != 0)
    statement.error = {.code = static_cast<int>(code), .took_effect = (flags & TookEffect) != 0};
  return statement;
}

}  // namespace

std::string session_details(const command::Outcome& outcome) {
  std::string out;
  put_short(out, outcome.error_code);
  put(out, static_cast<std::uint8_t>(outcome.counters ? 1 : 0));
  if (const std::optional<command::Counters>& counters = outcome.counters)
    for (const std::int64_t counter : {counters->last_insert_rowid, counters->changes, counters->total_changes})
      put_short(out, counter);
  for (const command::StatementResult& statement : outcome.statements) put_statement(out, statement);
  return out;
}

void take_session_details(std::string_view details, command::Outcome& outcome) {
  std::int64_t code = 0;
  std::uint8_t has_counters = 0;
  if (!take_short(details, code) || !take(details, has_counters)) return;
  outcome.error_code = static_cast<int>(code);
  if (has_counters != 0) {
    command::Counters& counters = outcome.counters.emplace();
    for (std::int64_t* const counter : {&counters.last_insert_rowid, &counters.changes, &counters.total_changes})
      if (!take_short(details, *counter)) return;
  }
  for (std::size_t at = 0; at < outcome.results.size();) {
    std::optional<command::StatementResult> statement = take_statement(details, {at, outcome.results.size() - at});
    if (!statement) return;
    at += statement->encoded.size + 1;  // and a comma
    command::add_description(outcome, *std::move(statement));
  }
}

std::string changes_text(std::int64_t last_insert_id, std::int64_t rows_affected) {
  std::string text(kId);
  return text.append(std::to_string(last_insert_id)).append(kRows).append(std::to_string(rows_affected)).append("}");
}

void shorten(OnceRecord& record) {
  std::int64_t id = 0, rows = 0;
  std::string_view text = record.results;
  if (record.kind != OnceRecord::Kind::Answer || !record.error.empty() || !take_number(text, kId, id) ||
      !take_number(text, kRows, rows) || text != "}")
    return;
  record.kind = OnceRecord::Kind::Changes;
  record.last_insert_id = id;
  record.rows_affected = rows;
}

void append(std::string& row, const OnceRecord& record) {
  put(row, record.kind);
  put(row, record.key);
  switch (record.kind) {
    case OnceRecord::Kind::Answer:
      put(row, record.digest);
      put(row, record.results);
      return put(row, record.error);
    case OnceRecord::Kind::Session:
      put(row, record.digest);
      put(row, record.results);
      put(row, record.error);
      return put(row, record.details);
    case OnceRecord::Kind::Done:
      return put(row, record.digest);
    case OnceRecord::Kind::Batch:
      put(row, record.batch);
      return put(row, record.age_ms);
    case OnceRecord::Kind::Changes:
      put(row, record.digest);
      put_short(row, record.last_insert_id);
      return put_short(row, record.rows_affected);
  }
}

std::optional<OnceRecord> take_record(std::string_view& row) {
  OnceRecord record;
  std::string_view rest = row;
  if (!take(rest, record.kind) || !take(rest, record.key) || !take_rest(rest, record)) return std::nullopt;
  row = rest;
  return record;
}

}  // namespace rq::executor
