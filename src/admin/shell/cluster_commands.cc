#include <algorithm>
#include <set>

#include "base/strings.h"
#include "shell/files.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

std::string milliseconds(std::chrono::steady_clock::duration duration) {
  char text[64];
  std::snprintf(text, sizeof(text), "%.1f", std::chrono::duration<double, std::milli>(duration).count());
  return text;
}

struct NodeState {
  std::string id, role, address, version, latency, problem;
  std::optional<std::uint64_t> applied;
};

std::optional<std::uint64_t> number_of(const Json& value) { return to_number<std::uint64_t>(value.text()); }

std::string role_of(const Json& node) {
  if (node["leader"].truth()) return "leader";
  return node["voter"].truth() ? "voter" : "read replica";
}

std::set<std::string> ids_of(const Json& nodes) {
  std::set<std::string> ids;
  for (const Json& node : nodes.elements()) ids.insert(node["id"].text());
  return ids;
}

// `store` is from a node's /status, and `members` are those of the node that the shell is connected to. They differ
// while a node catches up, and after a recovery that left one of the two out.
std::string cluster_problem(const Json& store, const std::set<std::string>& members) {
  if (const std::set<std::string> own = ids_of(store["nodes"]); !own.empty() && own != members) {
    std::string problem = "different membership:";
    for (const std::string& id : own) problem += " " + id;
    return problem;
  }
  return store.has("leader") && store["leader"]["addr"].text().empty() ? "no leader" : "";
}

// Asks the node itself; what it cannot tell stays empty. Returns its problem, if any.
std::string ask_node(Client& client, const std::set<std::string>& members, NodeState& state) {
  const auto endpoint = client.endpoint_of(state.address);
  if (!endpoint) return "no API address";
  const auto begin = std::chrono::steady_clock::now();
  const auto response = client.ask(*endpoint, "/" + client.database_path() + "status");
  if (!response) return response.error().text();
  state.latency = milliseconds(std::chrono::steady_clock::now() - begin);
  if (response->status != 200) return response->status_text();
  const auto status = Json::parse(response->body);
  if (!status) return status.error().text();
  state.applied = number_of((*status)["store"]["raft"]["applied_index"]);
  if (!state.applied) state.applied = number_of((*status)["store"]["db_applied_index"]);
  if (const std::string& version = (*status)["build"]["version"].text(); !version.empty()) state.version = version;
  return cluster_problem((*status)["store"], members);
}

}  // namespace

void Session::run_cluster(const std::string&) {
  const auto nodes = request_json({.method = "GET", .target = "nodes?nonvoters&ver=2"}, StatusForm::WithBody);
  if (!nodes) return;
  const std::set<std::string> members = ids_of((*nodes)["nodes"]);
  std::vector<NodeState> states;
  for (const Json& node : (*nodes)["nodes"].elements()) {
    NodeState state{.id = node["id"].text(),
                    .role = role_of(node),
                    .address = node["api_addr"].text(),
                    .version = node["version"].text()};
    const bool unreachable = node["reachable"].is(Json::Kind::Boolean) && !node["reachable"].truth();
    state.problem = unreachable ? "unreachable" : ask_node(client_, members, state);
    states.push_back(std::move(state));
  }
  const std::vector<Json> findings = request_findings(client_.database_path() + "findings");
  for (NodeState& state : states)
    for (const Json& finding : findings)
      if (state.problem.empty() && finding["node"].text() == state.id) state.problem = finding["code"].text();
  std::uint64_t newest = 0;
  for (const NodeState& state : states)
    if (state.applied) newest = std::max(newest, *state.applied);
  Rows rows{.columns = {"id", "role", "api_addr", "version", "applied", "lag", "latency_ms", "state"}};
  const auto text = [](const std::string& value) { return value.empty() ? Json() : Json::string(value); };
  for (const NodeState& state : states) {
    const Json applied = state.applied ? Json::number(std::to_string(*state.applied)) : Json();
    const Json lag = state.applied ? Json::number(std::to_string(newest - *state.applied)) : Json();
    rows.values.push_back({text(state.id), text(state.role), text(state.address), text(state.version), applied, lag,
                           state.latency.empty() ? Json() : Json::number(state.latency),
                           text(state.problem.empty() ? "ok" : state.problem)});
  }
  show_rows(rows);
  note_findings(findings);
}

// An earlier release has none, and a user may lack the permission.
std::vector<Json> Session::request_findings(const std::string& target) {
  const auto response = client_.look_at_cluster(target, std::chrono::seconds(5));  // the node waits for the others
  Result<Json> body = Json::parse(response && response->status == 200 ? response->body : "{}");
  return body ? body->take("findings") : std::vector<Json>();
}

// They go to stderr unless a person is reading, because scripts parse the rows.
void Session::note_findings(const std::vector<Json>& findings) {
  for (const Json& finding : findings) {
    const std::string text = finding["severity"].text() + ": " + finding["area"].text() + ": " +
                             finding["cause"].text() + "\n  -> " + finding["remedy"].text() + "\n";
    if (settings_.style == Style::Interactive)
      print(text);
    else
      std::fputs(text.c_str(), stderr);
  }
}

void Session::run_sysdump(const std::string& argument) {
  if (argument.empty()) return error("please specify an output file for the sysdump");
  const auto response = client_.send({.method = "GET", .target = "nodes"});
  if (!response) return error(response.error());
  // The status of this answer isn't looked at: a refusal shows as a body that is no JSON.
  if (response->body.empty()) return error("EOF");
  const auto nodes = Json::parse(response->body);
  if (!nodes) return error(nodes.error().text());
  auto file = WholeFile::create(argument);
  if (!file) return error(file.error());
  for (const auto& [id, node] : nodes->members()) {
    const std::string& address = node["api_addr"].text();
    const auto endpoint = client_.endpoint_of(address);
    for (const char* route : {"status?pretty", "nodes?pretty", "readyz", "debug/vars"}) {
      const std::string page = "/" + client_.database_path() + route;
      std::string part = "\n" + std::string(41, '=') + "\nURL: " + address + page + "\nStatus: ";
      const auto answer = endpoint ? client_.ask(*endpoint, page) : Result<web::Response>(fail(endpoint.error()));
      part += answer ? answer->status_text() : answer.error().text();
      part += "\n\n";
      if (answer && answer->status == 200) part += answer->body;
      if (auto written = (*file)->write(part); !written) return error(written.error());
    }
  }
  if (auto finished = (*file)->finish(); !finished) error(finished.error());
}

}  // namespace rq::shell
