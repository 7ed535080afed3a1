// Workspace: one connection to the three states of undo.h, and functions that compose SQL for it.
// Threads and errors: as for sql::Connection.
#pragma once

#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "sql/captured_tables.h"
#include "undo/undo.h"

namespace rq::undo {

// The schema names of the states.
inline constexpr const char* kBefore = "rq_before";
inline constexpr const char* kAfter = "rq_after";
inline constexpr const char* kPresent = "main";
inline constexpr const char* kRangeBefore = "rq_range_before";  // these two only with Options::runs; see range.cc
inline constexpr const char* kRangeAfter = "rq_range_after";

using Strings = std::vector<std::string>;

class Workspace {
 public:
  // Without Options::after, that state must be attached later. SQL can call NewKeys::last_run() as
  // rq_inserted_in(TABLE, KEY...), and likewise as rq_inserted_after(), rq_overwritten() and rq_assigned().
  Result<> open(const Options& options);
  Result<> attach(const char* state, const std::string& path);  // later writes to the file are not visible
  const Trace& trace() const { return *trace_; }

  Result<> run(const std::string& sql);
  Result<std::int64_t> number(const std::string& sql) { return connection_->number(sql.c_str()); }
  Result<std::vector<Strings>> rows(const std::string& sql);  // NULL is an empty string
  // Passes each row as a list of SQL expressions on one line, which give exactly its values.
  Result<> literal_rows(const std::string& sql, const Sink& visit);
  Result<std::string> collation(const char* state, const std::string& table, const std::string& column);
  sql::Connection& connection() { return *connection_; }

 private:
  Result<> each_row(const std::string& sql, const std::function<Result<>(sql::Statement&)>& visit);
  Result<std::string> literal(sql::Statement& row, int column);

  std::unique_ptr<sql::Connection> connection_;
  Trace* trace_ = nullptr;
  bool utf16_ = false;
};

using sql::quoted_name;
std::string quoted_text(std::string_view text);
// Replaces $1 to $9 in the pattern, but not in the arguments.
std::string compose(std::string_view pattern, std::initializer_list<std::string_view> arguments);

template <class Items, class Render>
std::string list_of(const Items& items, std::string_view separator, const Render& render) {
  std::string out;
  for (const auto& item : items) out.append(out.empty() ? "" : separator).append(render(item));
  return out;
}

inline auto refuse(const std::string& why) {
  return fail(Errc::Unsupported, "the write cannot be reversed exactly: " + why);
}

}  // namespace rq::undo
