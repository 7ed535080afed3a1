// The SQL functions that we add to SQLite's (docs/develop/sql.md), as tables. sql/additions.h registers them.
//
// Their results and their error messages are replicated data: once released, a change needs a new level of the apply
// rules. They depend on nothing but their arguments, the connection's random numbers and the time of its VFS.
#pragma once

#include <sqlite3.h>

#include <cstddef>
#include <functional>
#include <span>
#include <string_view>

namespace rq::sql {

using RandomBytes = std::function<void(void* out, std::size_t bytes)>;

// One call of a function. The result is NULL unless the function sets another one.
struct FunctionCall {
  sqlite3_context* context;
  std::span<sqlite3_value*> arguments;
  const RandomBytes& random;

  bool is_null(std::size_t argument) const { return sqlite3_value_type(arguments[argument]) == SQLITE_NULL; }
  std::string_view text(std::size_t argument) const {  // empty for NULL
    const auto* begin = reinterpret_cast<const char*>(sqlite3_value_text(arguments[argument]));
    if (begin == nullptr) return "";
    return {begin, static_cast<std::size_t>(sqlite3_value_bytes(arguments[argument]))};
  }
  void return_text(std::string_view value) const {
    sqlite3_result_text64(context, value.empty() ? "" : value.data(), value.size(), SQLITE_TRANSIENT, SQLITE_UTF8);
  }
  void return_error(std::string_view message) const {
    sqlite3_result_error(context, message.data(), static_cast<int>(message.size()));
  }
};

struct Function {
  const char* name;
  std::size_t arguments_min, arguments_max;
  void (*call)(const FunctionCall&);
  bool deterministic = true;
};

std::span<const Function> text_functions();    // regular expressions, soundex, UUIDs
std::span<const Function> vector_functions();  // sql/vectors.h
std::span<const Function> hash_functions();    // MD5 and SHA

std::span<const Function> dialect_functions();  // Unicode case, microseconds, raise_error()

// An aggregate function of one argument, which is also a window function.
struct Aggregate {
  const char* name = nullptr;
  void (*add)(sqlite3_context*, int, sqlite3_value**) = nullptr;
  void (*remove)(sqlite3_context*, int, sqlite3_value**) = nullptr;
  void (*result)(sqlite3_context*) = nullptr;
};

std::span<const Aggregate> statistics_functions();  // variance and standard deviation

}  // namespace rq::sql
