// .erase: removes deleted data from the files of all nodes (docs/operate/erasure.md). Every step can be repeated.
#include <map>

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

// Returns the log index.
Result<std::string> write_entry(Client& client, const std::vector<std::string>& statements = {"SELECT 1"}) {
  const web::Request request{
      .method = "POST", .target = "db/execute?raft_index&timeout=24h", .body = json_strings(statements)};
  RQ_TRY(const Json body, successful_body(client.send(request, Client::Patience::Endless)));
  return body["raft_index"].text();
}

Result<std::vector<Json>> query_rows(Client& client, std::string_view sql) {
  const web::Request request{.target = "db/query?timeout=24h&q=" + web::url_escaped(sql)};
  RQ_TRY(Json body, successful_body(client.send(request, Client::Patience::Endless)));
  std::vector<Json> results = body.take("results");
  if (results.size() != 1) return fail(Errc::Unreachable, "the response has no result");
  return results.front().take("values");
}

Result<> erase_table(Client& client, const TableErasure& table) {
  if (!table.cleanup.empty()) RQ_CHECK(write_entry(client, {table.cleanup}));
  if (table.orphans.empty()) return {};
  RQ_TRY(const std::vector<Json> orphans, query_rows(client, table.orphans));
  if (orphans.empty()) return {};
  return fail(Errc::Sql,
              "its index has rows that were deleted only from its content table; "
              "run INSERT INTO name(name) VALUES('rebuild'), and then .erase again");
}

// Returns warnings.
Result<std::vector<std::string>> erase_virtual_tables(Client& client) {
  RQ_TRY(const std::vector<Json> rows,
         query_rows(client, "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage = 0"));
  std::vector<std::string> warnings;
  for (const Json& row : rows) {
    if (row.elements().size() != 2) return fail(Errc::Unreachable, "the response has a malformed row");
    const std::string& name = row.elements()[0].text();
    const TableErasure table = plan_erasure(name, row.elements()[1].text());
    if (const Result<> erased = erase_table(client, table); !erased)
      return fail(erased.error().code, "table " + name + ": " + erased.error().text());
    if (!table.warning.empty()) warnings.push_back("the table " + name + " " + table.warning);
  }
  return warnings;
}

// Returns an index from which the database has no deleted data.
Result<std::string> vacuum_database(Client& client) {
  RQ_CHECK(write_entry(client, {"SELECT 1", "VACUUM"}));  // alone, VACUUM could change rowids
  return write_entry(client);
}

// Errc::Busy: the node is still waiting.
Result<> erase_node(Client& client, const Json& node, const std::string& index) {
  if (node["api_addr"].text().empty()) return fail(Errc::Unreachable, "the node is unreachable");
  RQ_TRY(const web::Endpoint host, client.endpoint_of(node["api_addr"].text()));
  const std::string target = "/" + client.database_path() + "db/erase/files?min_index=" + index;
  RQ_TRY(const Json body, successful_body(client.post_to(host, target)));
  if (body["node"].text() != node["id"].text()) return fail(Errc::Unreachable, "another node responded at its address");
  if (body.has("waiting")) return fail(Errc::Busy, body["waiting"].text());
  std::string copies;
  for (const Json& path : body["copies"].elements()) copies += " " + path.text();
  return copies.empty() ? Result<>() : fail(Errc::BadRequest, "it has earlier copies of the database:" + copies);
}

using ErasedNodes = std::map<std::string, Result<>>;

// A leader that has finished is still asked in each round, because that makes it record what the others wait for.
Result<ErasedNodes> erase_everywhere(Client& client) {
  RQ_TRY(const std::string index, vacuum_database(client));
  RQ_TRY(const Json members, successful_body(client.send({.target = "nodes?ver=2&nonvoters&timeout=5s"})));
  ErasedNodes nodes;
  for (int round = 1;; ++round) {
    bool waits = false;
    for (const Json& node : members["nodes"].elements()) {
      Result<>& erased = nodes[node["id"].text()];
      if (erased || erased.error().code == Errc::Busy) erased = erase_node(client, node, index);
      waits = waits || (!erased && erased.error().code == Errc::Busy);
    }
    if (!waits || round == kEraseRounds) return nodes;
    RQ_CHECK(write_entry(client));
    if (!client.pause(kErasePause)) return nodes;
  }
}

}  // namespace

void Session::run_erase(const std::string& argument) {
  if (!trimmed(argument).empty()) return error(".erase takes no argument; delete the rows first, and then run .erase");
  if (refused_in_transaction(".erase")) return;
  const auto report = [this](const Error& why) { error("the erasure is incomplete: " + why.text()); };
  const Result<Json> responses = successful_body(client_.send({.method = "POST", .target = "db/erase/responses"}));
  if (!responses) return report(responses.error());
  const Result<std::vector<std::string>> warnings = erase_virtual_tables(client_);
  if (!warnings) return report(warnings.error());
  for (const std::string& warning : *warnings) warn(warning);
  const Result<ErasedNodes> nodes = erase_everywhere(client_);
  if (!nodes) return report(nodes.error());
  bool complete = !nodes->empty();
  for (const auto& [id, erased] : *nodes) {
    print(id + (erased ? ": erased" : ": NOT ERASED: " + erased.error().text()) + "\n");
    complete = complete && erased;
  }
  if (!complete) return error("the erasure is incomplete; remove the cause, and run .erase again");
  print(
      "New backups lack the deleted data. Earlier backups have it until they are removed, and a history archive\n"
      "usually for its period keep plus two days. See docs/operate/erasure.md for the exceptions.\n");
}

}  // namespace rq::shell
