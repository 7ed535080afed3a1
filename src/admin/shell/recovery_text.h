// The arguments of .rewind, and the responses of /db/history as text (docs/reference/shell.md). Pure.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "shell/json.h"

namespace rq::shell {

struct Rewind {
  std::string point;     // the server checks its syntax
  std::string timeline;  // empty: the cluster's own
  bool unproven = false;
  bool no_undo = false;
  bool dry_run = false;

  // Words that are not options form the point, so that a time can contain a space.
  static Result<Rewind> parse(const std::vector<std::string>& words);
  [[nodiscard]] std::string target() const;  // of the request, without the leading slash
};

// "index 8811 (2026-03-01T14:05:00Z)"
// The request for the arguments of .rebuild. The server checks their combination.
Result<std::string> rebuild_target(const std::vector<std::string>& words);
std::string rebuild_text(const Json& response);

std::string point_text(const Json& point);
// One line without a line feed, for the field `restore` of GET /db/history.
std::string restore_progress_text(const Json& restore);
// The output of .history.
std::string history_text(const Json& history);

}  // namespace rq::shell
