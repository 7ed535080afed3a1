#include "shell/recovery_text.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "base/go_text.h"
#include "base/strings.h"
#include "shell/client.h"
#include "shell/user_text.h"

namespace rq::shell {
namespace {

constexpr std::array<std::pair<std::string_view, std::string_view>, 7> kPhases{{
    {"search", "searching the archive"},
    {"base", "downloading the base backup"},
    {"replay", "replaying the log"},
    {"write", "writing the database file"},
    {"load", "loading the database on all nodes"},
    {"apply", "applying the transaction"},
    {"archive", "archiving the result"},
}};

double number_of(const Json& value) { return std::strtod(value.text().c_str(), nullptr); }

// ", 31%", or nothing if the total is unknown.
std::string percentage(const Json& progress) {
  const double total = number_of(progress["total"]);
  if (total <= 0) return {};
  return ", " + std::to_string(static_cast<int>(std::clamp(100 * number_of(progress["done"]) / total, 0.0, 100.0))) +
         "%";
}

std::string lag_text(const Json& seconds) {
  const double lag = std::min(number_of(seconds), 1e9);
  if (lag < 1) return "less than a second";
  const auto age = std::chrono::round<std::chrono::milliseconds>(std::chrono::duration<double>(lag));
  return "the oldest write that is not restorable yet is " + go_duration_text(age) + " old";
}

}  // namespace

Result<Rewind> Rewind::parse(const std::vector<std::string>& words) {
  constexpr std::string_view kTimeline = "--timeline=";
  Rewind rewind;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    if (word == "--dry-run") {
      rewind.dry_run = true;
    } else if (word == "--unproven") {
      rewind.unproven = true;
    } else if (word == "--no-undo") {
      rewind.no_undo = true;
    } else if (word == "--timeline" || word.starts_with(kTimeline)) {
      if (word.starts_with(kTimeline))
        rewind.timeline = word.substr(kTimeline.size());
      else if (++i < words.size())
        rewind.timeline = words[i];
      if (rewind.timeline.empty() || rewind.timeline.starts_with('-'))
        return fail(Errc::BadRequest, "--timeline requires an ID; rqlited history list shows the timelines");
    } else if (word.starts_with("--")) {
      return fail(Errc::BadRequest,
                  "unknown option '" + word + "'. Use --dry-run, --timeline ID, --unproven or --no-undo");
    } else {
      rewind.point += (rewind.point.empty() ? "" : " ") + word;
    }
  }
  if (rewind.point.empty())
    return fail(Errc::BadRequest,
                "please specify a point: latest, a time with a zone (2026-03-01T14:05:00Z), -15m, a log index, or "
                "before:INDEX. .history shows what is restorable");
  return rewind;
}

std::string Rewind::target() const {
  std::string target = "db/history/restore?at=" + query_escaped(point);
  if (!timeline.empty()) target += "&timeline=" + query_escaped(timeline);
  if (unproven) target += "&unproven";
  if (no_undo) target += "&no_undo";
  if (dry_run) target += "&dry_run";
  return target;
}

Result<std::string> rebuild_target(const std::vector<std::string>& words) {
  constexpr const char* kChoices = "use .rebuild latest or another point, .rebuild --backup NAME, or .rebuild --empty";
  std::string point, query;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    const std::string option = word.substr(0, word.find('='));
    if (word == "--empty" || word == "--unproven") {
      query += "&" + word.substr(2);
    } else if (option == "--timeline" || option == "--backup") {
      std::string value = word.substr(std::min(word.size(), option.size() + 1));
      if (word == option && ++i < words.size()) value = words[i];
      if (value.empty() || value.starts_with("--")) return fail(Errc::BadRequest, option + " requires a value");
      query += "&" + option.substr(2) + "=" + query_escaped(value);
    } else if (word.starts_with("--")) {
      return fail(Errc::BadRequest, "unknown option '" + word + "'; " + kChoices);
    } else {
      point += (point.empty() ? "" : " ") + word;
    }
  }
  if (!point.empty()) query += "&at=" + query_escaped(point);
  if (query.empty()) return fail(Errc::BadRequest, kChoices);
  return "rebuild?" + query.substr(1);
}

std::string rebuild_text(const Json& response) {
  std::string text = "Rebuilt the cluster with " + response["rebuilt"].text() + ".\n";
  if (response["users"].truth()) text += "Restored the newest users.\n";
  const std::string names = joined(texts_of(response["databases"]));
  if (!names.empty()) text += "These databases are being restored, and .ready succeeds after that: " + names + "\n";
  return text;
}

std::string point_text(const Json& point) {
  if (!point.has("index")) return "none";
  return "index " + point["index"].text() + " (" + point["time"].text() + ")";
}

std::string restore_progress_text(const Json& restore) {
  std::string phase = restore["phase"].text();
  for (const auto& [name, text] : kPhases)
    if (name == phase) phase = text;
  return phase + percentage(restore);
}

std::string history_text(const Json& history) {
  const std::string& timeline = history["timeline"].text();
  const char* const without = history["error"].text().empty() ? "none; nothing has been archived yet" : "unknown";
  std::string text = "timeline: " + (timeline.empty() ? without : timeline);
  text += history.has("needs_timeline_id") ? "; a restore must name it, because the archive has others\n" : "\n";
  text += history["ranges"].elements().empty() ? "restorable: nothing\n" : "restorable:\n";
  for (const Json& range : history["ranges"].elements())
    text += "  " + point_text(range["from"]) + " to " + point_text(range["to"]) + "\n";
  text += "archived up to: " + point_text(history["archived"]) + "\n";
  text += "lag: " + lag_text(history["unrestorable_seconds"]) + "\n";
  if (!history["error"].text().empty()) text += "archiving error: " + history["error"].text() + "\n";
  if (history.has("damage")) text += "gaps: " + history["damage"].text() + "\n";
  if (const Json& verify = history["verify"]; history.has("verify")) {
    text += "test restore: " + (verify.has("last_success_time")
                                    ? "last succeeded at " + verify["last_success_time"].text() + ", in " +
                                          verify["last_duration_ms"].text() + " ms\n"
                                    : "none has succeeded yet\n");
    if (!verify["error"].text().empty()) text += "test restore error: " + verify["error"].text() + "\n";
  }
  if (history.has("base_upload")) text += "base backup: uploading" + percentage(history["base_upload"]) + "\n";
  if (history.has("restore"))
    text += "rewind in progress: to " + history["restore"]["at"].text() + ", " +
            restore_progress_text(history["restore"]) + "\n";
  text += history["restores"].elements().empty() ? "rewinds: none\n" : "rewinds:\n";
  for (const Json& restore : history["restores"].elements()) {
    text += "  " + point_text(restore) + " restored index " + restore["restored_index"].text();
    if (restore["timeline"].text() != timeline) text += " of timeline " + restore["timeline"].text();
    if (!restore["undo"].text().empty()) text += "; to undo: .rewind " + restore["undo"].text();
    text += '\n';
  }
  return text;
}

}  // namespace rq::shell
