// .writes and .undo (docs/operate/point-in-time-recovery.md).
#include <algorithm>

#include "base/strings.h"
#include "shell/confirm.h"
#include "shell/effect.h"
#include "shell/recovery_text.h"
#include "shell/session.h"
#include "shell/undo_text.h"

namespace rq::shell {

// Ctrl-C cancels the work on the leader.
std::optional<Json> Session::request_writes(const std::string& target, bool applies) {
  const Result<web::Response> response = [&] {
    const std::jthread progress = show_history_progress("undo", "undo");
    return client_.send_write({.method = applies ? "POST" : "GET", .target = target}, Client::Patience::Endless);
  }();
  if (!response) {
    error(applies ? response.error() : as_harmless(response.error()));
    if (applies) note_effect(response.error().effect);
    return std::nullopt;
  }
  Json body = Json::parse(response->body).value_or(Json());
  if (body.has("searched"))
    for (const Json& one : body["notes"].elements()) note(one.text());
  if (body.has("writes")) return body;
  if (response->status == 404 && !body.has("error") && !lacks_database(response->body))
    error("this node's release does not support this command; connect to an upgraded node", 2);
  else
    report_history_error(*response, applies ? "the backup and load permissions" : "the backup permission");
  if (!applies && response->status == 503) note("nothing was changed, so you can repeat the command");
  return std::nullopt;
}

void Session::run_writes(const std::string& argument) {
  const Result<WriteArguments> arguments = WriteArguments::parse(WriteArguments::Command::Writes, argument);
  if (!arguments) return error(arguments.error());
  const std::optional<Json> list = request_writes(arguments->list_target(), false);
  if (!list) return;
  put((*list)["writes"].elements().empty() ? no_writes_text(*list, *arguments) + "\n" : writes_text(*list));
  if (settings_.style == Style::Interactive && list->has("range")) print("To see what a write changed: .undo ID\n");
}

void Session::run_undo(const std::string& argument) {
  Result<WriteArguments> arguments = WriteArguments::parse(WriteArguments::Command::Undo, argument);
  if (!arguments) return error(arguments.error());
  if (refused_in_transaction(".undo")) return;
  if (!arguments->parameters.contains("id")) {
    const std::optional<Json> list = request_writes(arguments->list_target(), false);
    if (!list) return;
    if (!list->has("range")) return error(no_writes_text(*list, *arguments));
    if (!arguments->has_filter() || ((*list)["matches"].text() != "1" && !arguments->all)) {
      print(writes_text(*list));
      return error(
          "nothing was undone: choose a write with .undo ID" +
          (arguments->has_filter() ? ", or add --all for all " + (*list)["matches"].text() + " that match" : ""));
    }
    arguments->parameters["id"] = (*list)["range"].text();
  }

  const std::optional<Json> preview = request_writes(arguments->undo_target(/*previews=*/true), false);
  if (!preview) return;
  print(preview_text(*preview));
  if (preview->has("problem")) return error((*preview)["problem"].text());
  if (arguments->dry_run) return print("This was a dry run; nothing was changed.\n");
  const std::string database = client_.database().empty() ? "" : " in the database " + client_.database();
  if (settings_.style == Style::Interactive && !confirm("\nThese changes will be reversed" + database + ". ", "undo"))
    return error("not confirmed; nothing was changed");

  arguments->parameters["id"] = (*preview)["range"].text();  // a range may end in the future
  const std::optional<Json> result = request_writes(arguments->undo_target(/*previews=*/false), true);
  schema_read_ = {};
  if (!result) return;
  if (result->has("error")) {
    print(preview_text(*result));
    return error("nothing was undone: " + (*result)["error"].text());
  }
  written_ = std::max(written_, to_number<std::uint64_t>((*result)["raft_index"].text()).value_or(0));
  print(undone_text(*result, *preview));
}

}  // namespace rq::shell
