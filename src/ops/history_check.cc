#include "ops/history_check.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include "base/go_text.h"

namespace rq::ops {
namespace {

using Level = Finding::Level;

// A write may stay unrestorable for this long in addition to the archive's interval.
constexpr std::chrono::seconds kToleratedLag{60};

struct Archiving {
  bool enabled = false;
  std::string destination;  // empty if unknown
  bool encrypted = false;
  std::string keep;
  std::chrono::nanoseconds interval{};
  std::chrono::seconds lag{};
  std::string error, damage;
  std::string contested_timeline;  // the cluster's, if a restore must name it
  std::optional<TestRestores> verify;
};

std::optional<TestRestores> parse_verify(const rapidjson::Value& block) {
  const auto found = block.FindMember("verify");
  if (found == block.MemberEnd() || !found->value.IsObject()) return std::nullopt;
  const rapidjson::Value& verify = found->value;
  const auto number = [&verify](const char* name) {
    return verify.HasMember(name) && verify[name].IsInt64() ? verify[name].GetInt64() : 0;
  };
  const bool has_error = verify.HasMember("error") && verify["error"].IsString();
  return TestRestores{has_error ? verify["error"].GetString() : "", number("last_success_unix"),
                      number("last_duration_ms")};
}

// Accepts the status block and the body of GET /db/history, which share the fields for the lag and the error.
std::optional<Archiving> parse(const std::string& json) {
  rapidjson::Document document;
  document.Parse<rapidjson::kParseIterativeFlag>(json.data(), json.size());
  if (document.HasParseError() || !document.IsObject()) return std::nullopt;
  const auto text = [&document](const char* name) -> std::string {
    return document.HasMember(name) && document[name].IsString() ? document[name].GetString() : "";
  };
  const auto lag = document.FindMember("unrestorable_seconds");
  if (lag == document.MemberEnd() || !lag->value.IsNumber()) return Archiving{};
  const bool contested = document.HasMember("needs_timeline_id") && document["needs_timeline_id"].IsTrue();
  return Archiving{.enabled = true,
                   .destination = text("destination"),
                   .encrypted = document.HasMember("encrypted") && document["encrypted"].IsTrue(),
                   .keep = text("keep"),
                   .interval = parse_go_duration(text("interval")).value_or(std::chrono::nanoseconds()),
                   .lag = std::chrono::seconds(static_cast<std::int64_t>(std::clamp(lag->value.GetDouble(), 0.0, 1e9))),
                   .error = text("error"),
                   .damage = text("damage"),
                   .contested_timeline = contested ? text("timeline") : "",
                   .verify = parse_verify(document)};
}

std::optional<Archiving> state_of(const HistoryStatus& node, const std::optional<web::Response>& from_leader) {
  if (node.json) return parse(*node.json);
  if (!node.leader || !from_leader) return std::nullopt;
  if (from_leader->status == 404) return Archiving{};
  return from_leader->status == 200 ? parse(from_leader->body) : std::nullopt;
}

std::string settings_text(const Archiving& state) {
  if (!state.enabled) return "runs without -history";
  if (state.destination.empty()) return "archives";
  return "archives to " + state.destination + " (" + (state.encrypted ? "encrypted" : "not encrypted") + ", keep " +
         state.keep + ")";
}

bool differ(const Archiving& one, const Archiving& other) {
  if (one.enabled != other.enabled) return true;
  return !one.destination.empty() && !other.destination.empty() && settings_text(one) != settings_text(other);
}

Finding finding(Level level, std::string text, std::string advice = {}) {
  return {.level = level, .area = "history", .text = std::move(text), .advice = std::move(advice)};
}

Finding check_leader(const std::string& node, const Archiving& state, std::chrono::nanoseconds interval) {
  if (!state.enabled)
    return finding(Level::Bad, "nothing is being archived, because the leader " + node + " runs without -history",
                   "restart it with -history, or transfer leadership with .stepdown in the shell");
  const std::string lag = state.lag.count() == 0
                              ? "all writes older than a second are restorable"
                              : "the oldest write that is not restorable is " + go_duration_text(state.lag) + " old";
  if (!state.error.empty())
    return finding(Level::Bad, "archiving fails on the leader " + node + ": " + state.error + "; " + lag,
                   "check the destination and the credentials in the -history file; the leader retries automatically");
  if (state.lag > interval + kToleratedLag)
    return finding(Level::Warning, lag,
                   "run .history in the shell to see whether a base backup is being uploaded; otherwise check the "
                   "leader's connection to the archive");
  return finding(Level::Ok, lag);
}

}  // namespace

Finding check_test_restores(const TestRestores& state) {
  const std::string last = state.last_success_unix == 0
                               ? "no test restore has succeeded on the leader yet"
                               : "a test restore last succeeded at " +
                                     rfc3339_text(WallTime(std::chrono::seconds(state.last_success_unix))) + ", in " +
                                     go_duration_text(std::chrono::milliseconds(state.last_duration_ms));
  if (!state.error.empty())
    return finding(Level::Bad, "the last test restore failed: " + state.error + "; " + last,
                   "the leader retries, after a new base if a file was the cause; `rqlited history verify` checks all");
  if (state.last_success_unix == 0) return finding(Level::Warning, last, "run doctor again when the first has ended");
  return finding(Level::Ok, last);
}

Finding damage_finding(const std::string& what) {
  return finding(
      Level::Warning, "some past states are not restorable: " + what,
      "make sure that no lifecycle rule or person deletes files of the archive; `rqlited history list` shows "
      "the remaining ranges");
}

std::vector<Finding> check_history(const std::vector<HistoryStatus>& nodes,
                                   const std::optional<web::Response>& from_leader) {
  std::vector<std::optional<Archiving>> states;
  states.reserve(nodes.size());
  for (const HistoryStatus& node : nodes) states.push_back(state_of(node, from_leader));
  if (std::ranges::none_of(states, [](const auto& state) { return state && state->enabled; })) return {};
  const std::optional<Archiving>& own = states.front();
  if (!own) return {};

  std::vector<Finding> findings;
  std::string not_compared;
  for (std::size_t i = 1; i < nodes.size(); ++i) {
    const std::optional<Archiving>& state = states[i];
    if (state && differ(*own, *state))
      findings.push_back(
          finding(Level::Warning,
                  "node " + nodes[i].node + " " + settings_text(*state) + ", but this node " + settings_text(*own),
                  "start all nodes with the same -history file: the settings of whichever node is the leader apply"));
    else if (!state || (state->enabled && state->destination.empty()))
      not_compared += (not_compared.empty() ? "" : ", ") + nodes[i].node;
  }
  if (findings.empty() && not_compared.empty())
    findings.push_back(finding(Level::Ok, "every node " + settings_text(*own)));
  if (!not_compared.empty())
    findings.push_back(finding(Level::Ok, "this node " + settings_text(*own) + "; run doctor on " + not_compared +
                                              " to compare, because their status is not readable from here"));

  const auto leader = std::ranges::find_if(nodes, &HistoryStatus::leader);
  if (leader == nodes.end()) return findings;  // the membership check reports it
  if (const std::optional<Archiving>& state = states[static_cast<std::size_t>(leader - nodes.begin())]) {
    findings.push_back(check_leader(leader->node, *state, std::max(state->interval, own->interval)));
    if (!state->damage.empty()) findings.push_back(damage_finding(state->damage));
    if (!state->contested_timeline.empty())
      findings.push_back(finding(Level::Warning,
                                 "a restore must name this cluster's timeline, " + state->contested_timeline +
                                     ", because the archive has one that is unreadable or from another cluster",
                                 "record that ID for -history-timeline; `rqlited history list` shows the others"));
    if (state->verify) findings.push_back(check_test_restores(*state->verify));
  } else {
    findings.push_back(finding(Level::Warning, "the check of the archive is skipped: only the leader knows its state",
                               "run doctor on the leader " + leader->node +
                                   ", or set RQLITE_USER and RQLITE_PASSWORD to a user with the backup permission"));
    findings.back().skipped = true;
  }
  return findings;
}

}  // namespace rq::ops
