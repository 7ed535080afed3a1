// The arguments of .writes and .undo, and the responses of their routes as text (docs/reference/shell.md). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/result.h"
#include "shell/json.h"

namespace rq::shell {

struct WriteArguments {
  enum class Command : std::uint8_t { Writes, Undo };
  std::map<std::string, std::string> parameters;  // of the routes
  bool all = false, dry_run = false;

  // What is not an option is the ID, or else the text, with its quotes and comments.
  static Result<WriteArguments> parse(Command command, std::string_view argument);
  [[nodiscard]] bool has_filter() const;
  [[nodiscard]] std::string list_target() const;
  [[nodiscard]] std::string undo_target(bool previews) const;
};

std::string writes_text(const Json& response);  // a table, and what it omits
std::string no_writes_text(const Json& response, const WriteArguments& arguments);
std::string preview_text(const Json& preview);
// What the undo did, and the rows that need attention if the preview had other ones.
std::string undone_text(const Json& result, const Json& preview);

}  // namespace rq::shell
