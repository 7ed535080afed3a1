// .erase: removes deleted data from the files of all nodes (docs/operate/erasure.md). Every step can be repeated.
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <span>

#include "base/json_writer.h"
#include "base/strings.h"
#include "shell/erase_rules.h"
#include "shell/session.h"
#include "web/url_text.h"

namespace rq::shell {
namespace {

constexpr auto kErasePause = std::chrono::milliseconds(250);
constexpr int kEraseRounds = 240;

Result<Json> successful_body(const Result<web::Response>& response) {
  RQ_CHECK(response);
  if (response->status == 401)
    return fail(Errc::Unauthorized, "unauthorized: .erase needs query, execute, snapshot and status for this database");
  if (response->status != 200)
    return fail(Errc::Unreachable,
                "status " + std::to_string(response->status) + " " + std::string(trimmed(response->body)));
  RQ_TRY(Json body, Json::parse(response->body));
  for (const char* const field : {"error", "warning"})  // the latter if VACUUM has not run
    if (body.has(field)) return fail(Errc::Sql, body[field].text());
  for (const Json& result : body["results"].elements())
    if (result.has("error")) return fail(Errc::Sql, result["error"].text());
  return body;
}

Result<Json> post_statements(Client& client, const std::string& target, const std::vector<std::string>& statements) {
  const web::Request request{.method = "POST", .target = target + "&timeout=24h", .body = json_strings(statements)};
  return successful_body(client.send(request, Client::Patience::Endless));
}

// Returns the log index.
Result<std::string> write_entry(Client& client, const std::vector<std::string>& statements = {"SELECT 1"}) {
  RQ_TRY(const Json body, post_statements(client, "db/execute?raft_index", statements));
  return body["raft_index"].text();
}

Result<std::vector<Json>> query_rows(Client& client, std::string_view sql) {
  const web::Request request{.target = "db/query?timeout=24h&q=" + web::url_escaped(sql)};
  RQ_TRY(Json body, successful_body(client.send(request, Client::Patience::Endless)));
  std::vector<Json> results = body.take("results");
  if (results.size() != 1) return fail(Errc::Unreachable, "the response has no result");
  return results.front().take("values");
}

// What the steps could not remove. They continue, so that as little as possible remains.
struct Remainder {
  std::vector<std::string> failures;  // deleted data remains
  std::set<std::string> warnings;     // it may remain
};

Result<> erase_table(Client& client, const std::string& name, const TableErasure& table, Remainder& remainder) {
  if (!table.exact.empty()) {
    const Result<Json> erased = post_statements(client, "db/execute?transaction", table.exact);
    if (erased || erased.error().code != Errc::Sql) return erased ? Result<>() : fail(erased.error());
  }
  if (!table.cleanup.empty()) RQ_CHECK(write_entry(client, {table.cleanup}));
  if (!table.remains.empty()) {
    RQ_TRY(const Json body, post_statements(client, "db/request?transaction", table.remains));
    if (std::ranges::any_of(body["results"].elements(),
                            [](const Json& one) { return !one["values"].elements().empty(); }))
      return fail(Errc::Sql,
                  "its index has rows that were deleted only from its content table, or words of their old values; "
                  "run INSERT INTO name(name) VALUES('rebuild'), and then .erase again");
  }
  if (!table.warning.empty()) remainder.warnings.insert("the table " + name + " " + table.warning);
  return {};
}

Result<> erase_tables(Client& client, Remainder& remainder) {
  RQ_TRY(const std::vector<Json> rows, query_rows(client, kTablesToErase));
  for (const Json& row : rows) {
    if (row.elements().size() != 2) return fail(Errc::Unreachable, "the response has a malformed row");
    const std::string& name = row.elements()[0].text();
    const Result<> erased = erase_table(client, name, plan_erasure(name, row.elements()[1].text()), remainder);
    if (erased) continue;
    remainder.failures.push_back("table " + name + ": " + erased.error().text());
    if (erased.error().code != Errc::Sql) return fail(erased.error().code, remainder.failures.back());
  }
  return {};
}

// Returns an index from which the database has no deleted data.
Result<std::string> vacuum_database(Client& client) {
  RQ_CHECK(write_entry(client, {"SELECT 1", "VACUUM"}));  // alone, VACUUM could change rowids
  return write_entry(client);
}

Result<Json> ask_node(Client& client, const Json& node, const std::string& target) {
  if (node["api_addr"].text().empty()) return fail(Errc::Unreachable, "the node is unreachable");
  RQ_TRY(const web::Endpoint host, client.endpoint_of(node["api_addr"].text()));
  RQ_TRY(Json body, successful_body(client.post_to(host, target)));
  if (body["node"].text() != node["id"].text()) return fail(Errc::Unreachable, "another node responded at its address");
  return body;
}

// Errc::Busy: the node is still waiting.
Result<> judge_files(const Json& body, Remainder& remainder) {
  for (const Json& path : body["unknown"].elements())
    remainder.warnings.insert(body["node"].text() + " has " + path.text() +
                              ", which it does not use and leaves as it is");
  if (body.has("waiting")) return fail(Errc::Busy, body["waiting"].text());
  std::string copies;
  for (const Json& path : body["copies"].elements()) copies += " " + path.text();
  return copies.empty() ? Result<>() : fail(Errc::BadRequest, "it has earlier copies of the database:" + copies);
}

using ErasedNodes = std::map<std::string, Result<>>;
constexpr const char* kAllNodes = "nodes?ver=2&nonvoters&timeout=5s";

// A node without this database can have an earlier copy. `last` is the response of a node that has the database.
void check_other_nodes(Client& client, const Json& last, ErasedNodes& nodes, Remainder& remainder) {
  std::optional<Result<Json>> members;
  for (const Json& id : last["cluster"].elements()) {
    if (nodes.contains(id.text())) continue;
    if (!members) members = successful_body(client.send_to_cluster({.target = std::string("d/main/") + kAllNodes}));
    Result<Json> body = fail(*members ? Error{Errc::NotFound, "it is not a member"} : members->error());
    for (const Json& node : *members ? (**members)["nodes"].elements() : std::span<const Json>())
      if (node["id"].text() == id.text())
        body = ask_node(client, node, "/d/main/db/erase/files?copies_of=" + web::url_escaped(last["database"].text()));
    if (!body)
      remainder.warnings.insert(
          id.text() + " may have earlier copies of this database; asking it in main failed: " + body.error().text());
    else if (Result<> judged = judge_files(*body, remainder); !judged)
      nodes[id.text()] = std::move(judged);
  }
}

// A leader that has finished is still asked in each round, because that makes it record what the others wait for.
Result<ErasedNodes> erase_everywhere(Client& client, Remainder& remainder) {
  RQ_CHECK(erase_tables(client, remainder));
  RQ_TRY(const std::string index, vacuum_database(client));
  RQ_TRY(const Json members, successful_body(client.send({.target = kAllNodes})));
  const std::string target = "/" + client.database_path() + "db/erase/files?min_index=" + index;
  ErasedNodes nodes;
  Json last;
  for (int round = 1;; ++round) {
    bool waits = false;
    for (const Json& node : members["nodes"].elements()) {
      Result<>& erased = nodes[node["id"].text()];
      if (!erased && erased.error().code != Errc::Busy) continue;
      Result<Json> body = ask_node(client, node, target);
      erased = body ? judge_files(*body, remainder) : fail(body.error());
      if (body && body->has("cluster")) last = *std::move(body);
      waits = waits || (!erased && erased.error().code == Errc::Busy);
    }
    if (!waits || round == kEraseRounds) break;
    RQ_CHECK(write_entry(client));
    if (!client.pause(kErasePause)) return nodes;
  }
  check_other_nodes(client, last, nodes, remainder);
  return nodes;
}

}  // namespace

void Session::run_erase(const std::string& argument) {
  if (!trimmed(argument).empty()) return error(".erase takes no argument; delete the rows first, and then run .erase");
  if (refused_in_transaction(".erase")) return;
  const auto report = [this](const Error& why) { error("the erasure is incomplete: " + why.text()); };
  const Result<Json> responses = successful_body(client_.send({.method = "POST", .target = "db/erase/responses"}));
  if (!responses) return report(responses.error());
  Remainder remainder;
  const Result<ErasedNodes> nodes = erase_everywhere(client_, remainder);
  for (const std::string& warning : remainder.warnings) warn(warning);
  if (!nodes) return report(nodes.error());
  for (const std::string& failure : remainder.failures) report({Errc::Sql, failure});
  bool complete = !nodes->empty() && remainder.failures.empty();
  const std::string success = !remainder.failures.empty()  ? ": NOT ERASED: a table keeps deleted data"
                              : remainder.warnings.empty() ? ": erased"
                                                           : ": erased, except possibly for what the warnings name";
  for (const auto& [id, erased] : *nodes) {
    print(id + (erased ? success : ": NOT ERASED: " + erased.error().text()) + "\n");
    complete = complete && erased;
  }
  if (!complete) return error("the erasure is incomplete; remove the cause, and run .erase again");
  print(
      "AUTOINCREMENT counters and the records of recent writes keep rowids, and those records a hash of the request.\n"
      "New backups lack the deleted data. Earlier backups have it until they are removed, and a history archive\n"
      "usually for its period keep plus two days. See docs/operate/erasure.md for the exceptions.\n");
}

}  // namespace rq::shell
