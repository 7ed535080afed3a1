#include "sql/parameters.h"

#include <engine.h>

#include <string>
#include <string_view>

#include "base/hex.h"

namespace rq::sql {
namespace {

// A letter as Unicode has it, roughly: ASCII letters, and whatever is not ASCII.
bool begins_with_letter(std::string_view name) {
  const auto first = static_cast<unsigned char>(name.front());
  return first >= 0x80 || ((first | 0x20) >= 'a' && (first | 0x20) <= 'z');
}

using command::ParameterView;

int bind_value(sqlite3_stmt* statement, int place, const ParameterView& value) {
  const char* const bytes = value.bytes.empty() ? "" : value.bytes.data();  // without an address SQLite would bind NULL
  switch (value.kind) {
    case pb::Value::kInteger:
      return sqlite3_bind_int64(statement, place, value.integer);
    case pb::Value::kReal:
      return sqlite3_bind_double(statement, place, value.real);
    case pb::Value::kText:
      return sqlite3_bind_text64(statement, place, bytes, value.bytes.size(), SQLITE_STATIC, SQLITE_UTF8);
    case pb::Value::kBlob:
      return sqlite3_bind_blob64(statement, place, bytes, value.bytes.size(), SQLITE_STATIC);
    case pb::Value::KIND_NOT_SET:
      return sqlite3_bind_null(statement, place);
  }
  return SQLITE_MISUSE;
}

Result<> bound(Statement& statement, int code) {
  if (code == SQLITE_OK) return {};
  return fail(errc_of(code) == Errc::Internal ? Errc::Internal : Errc::Sql,
              sqlite3_errmsg(sqlite3_db_handle(statement.handle())));
}

Result<> bind_all(Statement& statement, std::span<const ParameterView> values) {
  int place = 0;
  for (const ParameterView& value : values) RQ_CHECK(bound(statement, bind_value(statement.handle(), ++place, value)));
  return {};
}

// As Go's %q shows ASCII; other bytes stay as they are.
std::string in_quotes(std::string_view name) {
  std::string out = "\"";
  for (const char c : name) {
    constexpr std::string_view kNamed = "\a\b\f\n\r\t\v\\\"";
    constexpr std::string_view kLetters = "abfnrtv\\\"";
    if (const std::size_t at = kNamed.find(c); at != std::string_view::npos) {
      out += '\\';
      out += kLetters[at];
    } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) {
      out += "\\x" + hex_of({&c, 1});
    } else {
      out += c;
    }
  }
  return out + '"';
}

}  // namespace

Result<> ParameterFeed::check_names() const {
  if (source_.malformed()) return fail(Errc::BadRequest, "malformed parameters");
  for (const ParameterView& parameter : list_)
    if (!parameter.name.empty() && !begins_with_letter(parameter.name))
      return fail(Errc::BadRequest, "name " + in_quotes(parameter.name) + " does not begin with a letter");
  return {};
}

// The next values go to the variables of their places; named ones go by their names alone, wherever in the list they
// stand. Every variable is bound or cleared, because an earlier execution may have left a value.
Result<> ParameterFeed::bind(Statement& statement) {
  const int wanted = sqlite3_bind_parameter_count(statement.handle());
  if (wanted == 0) return {};
  if (list_.empty() && missing_ == Missing::Null) return bound(statement, sqlite3_clear_bindings(statement.handle()));
  if (std::ssize(list_) - taken_ < wanted)
    return fail(Errc::BadRequest, "not enough args to execute query: want " + std::to_string(wanted) + " got " +
                                      std::to_string(list_.size()));
  // The plan of a write decides what replicas store, so it must not depend on earlier executions in any way.
  if (statement.read_only()) statement.keep_integers();
  const auto next = std::span(list_).subspan(static_cast<std::size_t>(taken_), static_cast<std::size_t>(wanted));
  RQ_CHECK(named().empty() ? bind_all(statement, next) : bind_with_names(statement, next));
  taken_ += wanted;
  return {};
}

const ParameterFeed::Named& ParameterFeed::named() {
  if (!named_) {
    named_.emplace();
    for (const ParameterView& parameter : list_)
      if (!parameter.name.empty()) named_->insert_or_assign(parameter.name, &parameter);
  }
  return *named_;
}

// Variable by variable: SQLite looks up a name by going through all of them.
Result<> ParameterFeed::bind_with_names(Statement& statement, std::span<const ParameterView> next) {
  struct Binding {
    const Named& named;
    std::vector<ParameterView> values;  // by place
  } binding{*named_, {}};
  for (const ParameterView& value : next) binding.values.push_back(value.name.empty() ? value : ParameterView());
  const auto find = [](void* context, int place, const char* name) {
    auto& to = *static_cast<Binding*>(context);
    const auto value = *name == '?' ? to.named.end() : to.named.find(name + 1);
    if (value != to.named.end()) to.values[static_cast<std::size_t>(place) - 1] = *value->second;
  };
  rq_each_name(statement.handle(), find, &binding);
  return bind_all(statement, binding.values);
}

}  // namespace rq::sql
