// .history and .rewind (docs/operate/point-in-time-recovery.md), and .rebuild (docs/operate/recovery.md).
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <thread>

#include "shell/confirm.h"
#include "shell/effect.h"
#include "shell/files.h"
#include "shell/recovery_text.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

constexpr std::chrono::milliseconds kProgressInterval{500};
constexpr std::string_view kRewindPermissions = "the backup and load permissions";

Json body_of(const web::Response& response) { return Json::parse(response.body).value_or(Json()); }

std::string restored_text(const Json& restored) {
  return point_text(restored) + " of timeline " + restored["timeline"].text();
}

std::string question(const Rewind& rewind, const Json& restored, const std::string& database) {
  std::string text = "The database " + (database.empty() ? "" : database + " ") +
                     "on all nodes will be replaced with its state at\n  " + restored_text(restored) +
                     "\nAll later writes will be removed from it. ";
  text += rewind.no_undo ? "With --no-undo, they may be lost permanently.\n" : "You can undo this.\n";
  if (rewind.unproven) text += "With --unproven, the result may differ from the original state.\n";
  return text;
}

bool changed_nothing(const web::Response& response) {
  if (const std::optional<WriteEffect> effect = stated_effect(response)) return effect == WriteEffect::None;
  // An older node sends these errors before it proposes the restored database. Any other can follow the proposal.
  const Json body = body_of(response);
  return (response.status >= 400 && response.status < 500) || (response.status == 500 && body.has("error")) ||
         body["error"].text().starts_with("the database was not changed");
}

}  // namespace

// The calling thread must print nothing until the result is destroyed.
std::jthread Session::show_history_progress(const char* field, const char* label) const {
  if (::isatty(STDERR_FILENO) != 1) return {};
  return client_.poll("db/history", kProgressInterval, [field, label](const web::Response& response) {
    const Json history = body_of(response);
    if (history.has(field)) show_progress(label + (": " + restore_progress_text(history[field])));
  });
}

void Session::report_history_error(const web::Response& response, std::string_view permissions) {
  if (response.status == 401)
    return error(settings_.has_user && !client_.token_expired()
                     ? "unauthorized: the user name or password is wrong, or the user lacks " + std::string(permissions)
                     : unauthorized(),
                 2);
  const Json body = body_of(response);
  if (!body.has("error")) {
    if (response.status == 404 && !lacks_database(response.body))
      return error("this node's release does not support point-in-time recovery; connect to an upgraded node", 2);
    if (response.status == 200) return error("the response is not one of /db/history; check the host and port", 2);
    return error(status_problem(response, StatusForm::Plain), 2);
  }
  std::string text = body["error"].text();
  if (response.status == 409 && text.find("no_undo") != std::string::npos) text += "\n  The option is --no-undo.";
  if (response.status == 409 && text.find("unproven") != std::string::npos) text += "\n  The option is --unproven.";
  error(text, response.status == 503 ? 2 : 1);
}

void Session::run_history(const std::string& argument) {
  if (!argument.empty()) return error(".history takes no argument; to restore a point, use .rewind POINT");
  const Result<web::Response> response = client_.send({.method = "GET", .target = "db/history"});
  if (!response) return error(response.error());
  const Json history = body_of(*response);
  if (response->status != 200 || !history.has("ranges"))
    return report_history_error(*response, "the backup permission");
  put(settings_.render.mode == Mode::Json ? std::string(trimmed(response->body)) + "\n" : history_text(history));
}

void Session::run_rebuild(const std::string& argument) {
  const Result<std::string> target = rebuild_target(command_words(argument));
  if (!target) return error(target.error());
  const Result<web::Response> response = client_.send_once({.method = "POST", .target = *target});
  schema_read_ = {};
  if (!response) return error(response.error().text() + "; it is safe to repeat .rebuild", 2);
  const Json body = body_of(*response);
  if (response->status == 404 && !body.has("error"))
    return error(".rebuild requires the database main, and a node of a release that has this command", 2);
  if (response->status != 200 || !body.has("rebuilt")) return report_history_error(*response, "the all permission");
  print(rebuild_text(body));
  if (!body["databases"].elements().empty())
    note_on_stderr(
        "the first line describes only the database main. Each of the others is restored from its own files, and can "
        "have later writes");
  for (const Json& warning : body["warnings"].elements()) note(warning.text());
}

void Session::run_rewind(const std::string& argument) {
  Result<Rewind> rewind = Rewind::parse(command_words(argument));
  if (!rewind) return error(rewind.error());
  if (refused_in_transaction(".rewind")) return;

  Rewind preview = *rewind;
  preview.dry_run = true;
  const Result<web::Response> response = client_.send(
      {.method = "POST", .target = preview.target(), .repeatable = true}, Client::Patience::Endless);
  if (!response) return error(as_harmless(response.error()));
  const Json restored = body_of(*response)["restored"];
  if (response->status != 200 || !restored.has("index")) return report_history_error(*response, kRewindPermissions);
  if (rewind->dry_run) return print("Would rewind to " + restored_text(restored) + ".\n");
  if (settings_.style == Style::Interactive && !confirm(question(*rewind, restored, client_.database()), "rewind"))
    return error("not confirmed; nothing was changed");

  // A point such as -15m has moved since the dry run.
  rewind->point = restored["index"].text();
  rewind->timeline = restored["timeline"].text();
  rewind_to(rewind->target(), rewind->point);
}

void Session::rewind_to(const std::string& target, const std::string& index) {
  const Result<web::Response> response = [&] {
    const std::jthread progress = show_history_progress("restore", "rewind");
    return client_.send_once({.method = "POST", .target = target});
  }();
  schema_read_ = {};
  if (!response && response.error().effect == WriteEffect::None)
    return error(response.error().text() + "; the rewind was not started", 2);
  if (response && changed_nothing(*response)) return report_history_error(*response, kRewindPermissions);

  const Json body = response ? body_of(*response) : Json();
  if (!response || response->status != 200 || !body.has("restored")) {
    if (!response && response.error().code == Errc::Canceled && settings_.style == Style::Interactive)
      print("\n");  // after the terminal's ^C
    const std::string cause = !response           ? response.error().text()
                              : body.has("error") ? body["error"].text()
                                                  : "server responded with " + response->status_text();
    return error(cause +
                     "\n  The outcome of the rewind is unknown, and it may still be running. Run .history until no "
                     "rewind is in progress\n  and the lag is less than a second. If it then lists a new rewind that "
                     "restored index " +
                     index + ", this one succeeded.\n  Otherwise, run .rewind again.",
                 2);
  }
  written_ = std::max<std::uint64_t>(written_, std::strtoull(body["raft_index"].text().c_str(), nullptr, 10));
  print("Rewound to " + restored_text(body["restored"]) +
        (body["restored"]["proven"].truth() ? ": proven.\n" : ": not proven.\n"));
  if (!body["undo"].text().empty()) print("To undo: .rewind " + body["undo"].text() + "\n");
  if (!body["warning"].text().empty()) note(body["warning"].text());
  check_loaded_data();
}

}  // namespace rq::shell
