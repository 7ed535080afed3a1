// /databases: lists, creates, changes, recovers and drops databases (docs/reference/http.md#databases). The permission
// depends on the name in the path, so the handler checks it.
#include <optional>

#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"
#include "hosting/database.h"
#include "hosting/databases.h"
#include "http/dry_run.h"
#include "services/request_body.h"
#include "services/services.h"
#include "services/status_for.h"

namespace rq::services {
namespace {

using Kind = catalog::Request::Kind;
using Names = std::set<std::string>;
using Who = std::optional<auth::Caller>;  // none: there are no users

constexpr std::string_view kList = "/databases", kRecover = "/recover";

struct Query {
  std::string after;
  std::size_t limit = SIZE_MAX;
  bool force = false;
};

Result<Query> read_query(std::string_view text) {
  RQ_TRY(const http::QueryPairs pairs, http::parse_query(text));
  Query query;
  for (const auto& [key, value] : pairs) {
    if (key == "foreign_keys" || key == "max_bytes" || key == "replicas" || key == "nodes")
      return fail(Errc::BadRequest, key + R"( belongs in the JSON body, as in {"replicas":3})");
    if (key == "after") query.after = value;
    if (key == "force") {
      const std::string word = lower_case(value);
      query.force = word.empty() || word == "true" || word == "1";
      if (!query.force && word != "false" && word != "0") return fail(Errc::BadRequest, "force must be true or false");
    }
    if (key != "limit") continue;
    query.limit = to_number<decltype(query.limit)>(value).value_or(0);
    if (query.limit == 0) return fail(Errc::BadRequest, "limit must be a positive number");
  }
  return query;
}

bool may_see(const Who& who, std::string_view name) {
  return !who || who->may("status", name) || who->may("databases", name) || who->sees_cluster();
}

// A pattern such as databases@tenant-* may match no database yet.
bool may_see_some(const auth::Caller& who, const std::string& username) {
  const auth::User* const user = who.users().find(username);
  return user != nullptr && std::ranges::any_of(user->permissions, [&who](std::string_view permission) {
           return may_see(who, permission.substr(permission.find('@') + 1));
         });
}

std::string json_names(const catalog::Nodes& first, const catalog::Nodes& second) {
  catalog::Nodes all = first;
  all.insert(second.begin(), second.end());
  return json_strings(all);
}

std::string text_of(const JsonTree& tree) {
  std::string out;
  tree.write(out);
  return out;
}

std::string describe(const catalog::Entry& entry, const hosting::Databases::Snapshot& state, const Names& restoring) {
  const catalog::Group* const known = state.status && state.current ? state.status->group(entry.id) : nullptr;
  const catalog::Group group = known != nullptr ? *known : catalog::Group();
  JsonTree tree;
  tree["name"] = entry.name;
  tree["id"] = hex_text(entry.id.value);
  tree["state"] = name_of(entry.state);
  tree["nodes"].set_raw(json_names(entry.voters, entry.learners));
  tree["voters"].set_raw(json_strings(group.voters));
  tree["moving"] = known != nullptr && (group.voters != entry.voters || group.learners != entry.learners);
  if (restoring.contains(entry.name)) tree["restoring"] = true;
  tree["leader"] = group.leader;
  tree["bytes"] = group.bytes;
  tree["max_bytes"] = entry.max_bytes;
  tree["replicas"] = std::uint64_t{entry.replicas};
  tree["pinned"] = entry.pinned;
  if (const auto copy = state.copies.find(entry.id); copy != state.copies.end() && !copy->second.error.empty())
    tree["error"] = copy->second.error;
  return text_of(tree);
}

class DatabaseRoutes final : public Part {
 public:
  void start(const Surroundings& around) override {
    around_ = std::make_unique<Surroundings>(around);
    const auto handler = [this](http::Call& call) { identify(call); };
    const std::vector<std::string_view> methods = {"GET", "PUT", "PATCH", "DELETE", "POST"};
    around.api.add({std::string(kList), http::Match::Exact, methods, {}, handler});
    around.api.add({std::string(kList) + "/", http::Match::Prefix, methods, {}, handler});
  }

 private:
  void identify(const http::Call& call) {
    auth::Authority* const users = around_->api.authority();
    if (users == nullptr) return handle(call, std::nullopt);
    users->identify(call.credentials.username, call.credentials.password,
                    [this, call](const Result<auth::Caller>& caller) {
                      caller ? handle(call, *caller) : refuse(call, caller.error());
                    });
  }

  void handle(const http::Call& call, const Who& who) {
    const std::string& method = call.exchange->request.method;
    std::string name = call.target.path.substr(std::min(call.target.path.size(), kList.size() + 1));
    if (name.ends_with('/')) name.pop_back();
    const bool recovers = name.ends_with(kRecover);
    if (recovers) name.resize(name.size() - kRecover.size());
    const bool permitted = method == "GET" ? name.empty() || may_see(who, name) : !who || who->may("databases", name);
    if (!permitted) return unauthorized(call);
    if (recovers != (method == "POST") || (name.empty() && method != "GET"))
      return around_->api.respond_error(
          *call.exchange, 405, "use PUT, GET, PATCH or DELETE /databases/NAME, or POST /databases/NAME/recover");
    const Result<Query> query = read_query(call.target.raw_query);
    if (!query) return refuse(call, query.error());
    const bool special = method == "GET" && (name.empty() || name == kMainDatabase);
    if (const Result<> valid = special ? Result<>() : catalog::check_name(name); !valid)
      return refuse(call, valid.error());
    if (method == "GET") return show(call, who, name, *query);
    const Kind kind = recovers            ? Kind::Recover
                      : method == "PUT"   ? Kind::Create
                      : method == "PATCH" ? Kind::Alter
                                          : Kind::Drop;
    change(call, {.kind = kind,
                  .name = name,
                  .force = query->force,
                  .user = catalog::Request::User{call.credentials.username, call.credentials.password}});
  }

  void show(const http::Call& call, const Who& who, const std::string& name, const Query& query) {
    around_->databases.refresh([=, this](const Result<>& refreshed) {
      name.empty() ? list(call, who, query, refreshed) : show_one(call, name, refreshed);
    });
  }

  void show_one(const http::Call& call, const std::string& name, const Result<>& refreshed) const {
    if (name == kMainDatabase) return respond(call, 200, describe_main());
    const std::shared_ptr<const hosting::Databases::Snapshot> state = around_->databases.snapshot();
    if (const catalog::Entry* const entry = state->catalog->find(name))
      return respond(call, 200, describe(*entry, *state, restoring()));
    refuse(call, refreshed ? Error{Errc::NotFound, "no such database: " + name} : refreshed.error());
  }

  void list(const http::Call& call, const Who& who, const Query& query, const Result<>& refreshed) const {
    const std::shared_ptr<const hosting::Databases::Snapshot> state = around_->databases.snapshot();
    std::set<std::string> names{std::string(kMainDatabase)};
    for (const auto& [name, entry] : state->catalog->databases) names.insert(name);
    std::erase_if(names, [&who](const std::string& name) { return !may_see(who, name); });
    if (names.empty() && !may_see_some(*who, call.credentials.username)) return unauthorized(call);
    if (around_->node.store_if_open() == nullptr) return refuse(call, {Errc::NotOpen, {}});
    if (!refreshed && refreshed.error().code == Errc::Corrupt) return refuse(call, refreshed.error());
    std::string body = R"({"databases":[)";
    const Names held = restoring();
    auto name = names.upper_bound(query.after);
    for (std::size_t count = 0; name != names.end() && count < query.limit; ++name, ++count)
      body.append(count == 0 ? "" : ",")
          .append(*name == kMainDatabase ? describe_main() : describe(*state->catalog->find(*name), *state, held));
    body += ']';
    if (name != names.end()) append_json_string(body += R"(,"next":)", *std::prev(name));
    respond(call, 200, body + "}");
  }

  // The databases whose copy on this node serves no SQL until it has been restored.
  [[nodiscard]] Names restoring() const {
    Names names;
    if (const store::Store* const store = around_->node.store_if_open(); store != nullptr && store->held())
      names.emplace(kMainDatabase);
    for (const std::shared_ptr<hosting::Database>& database : around_->databases.open_here())
      if (database->store()->held()) names.insert(database->info().name);
    return names;
  }

  [[nodiscard]] std::string describe_main() const {
    const cluster::View& view = around_->node.view();
    catalog::Entry entry{.name = std::string(kMainDatabase), .state = catalog::State::Ready};
    catalog::Group group;
    const raft::ConfState conf = view.conf();
    for (const replica::Member& member : view.members()) {
      (member.read_replica ? entry.learners : entry.voters).insert(member.node_id);
      (conf.is_voter(member.raft_id) ? group.voters : group.learners).insert(member.node_id);
    }
    if (const std::optional<cluster::View::Leader> leader = view.leader()) group.leader = leader->member.node_id;
    if (const store::Store* const store = around_->node.store_if_open()) group.bytes = store->database_bytes();
    const auto status = std::make_shared<const catalog::Status>(catalog::Status{.groups = {{entry.id, group}}});
    return describe(entry, {.status = status}, restoring());
  }

  void change(const http::Call& call, catalog::Request request) {
    const std::string& options = call.exchange->request.body;
    if (request.kind == Kind::Create || request.kind == Kind::Alter) {
      if (const Result<> read = read_database_options(options, request); !read) return refuse(call, read.error());
      if (request.kind == Kind::Alter && !request.max_bytes && !request.replicas && request.nodes.empty() &&
          !request.foreign_keys)
        return refuse(call, {Errc::BadRequest, "nothing to change: set max_bytes, replicas or nodes"});
    } else if (http::dry_run_field(options).value_or(http::mentions_dry_run(options))) {
      // A drop or recovery ignores its body and cannot be undone, so a form that the Api cannot read counts too.
      return refuse(call, {Errc::BadRequest, std::string(http::kNoDryRun)});
    }
    around_->api.audit(call);
    around_->databases.request(
        request, call.target.parameters.timeout,
        [this, call, request](const Result<hosting::Databases::Outcome>& outcome) {
          if (!outcome && outcome.error().code == Errc::Unauthorized) return unauthorized(call);
          if (!outcome) return refuse(call, outcome.error());
          if (outcome->pending)
            return refuse(call, {Errc::Timeout, "the change of database " + request.name +
                                                    " continues in the background; repeat the request to wait for it"});
          const std::shared_ptr<const hosting::Databases::Snapshot> state = around_->databases.snapshot();
          const catalog::Entry* const entry = request.kind == Kind::Drop ? nullptr : state->catalog->find(request.name);
          respond(call, request.kind == Kind::Create && outcome->changed ? 201 : 200,
                  entry != nullptr ? describe(*entry, *state, restoring()) : "{}");
        });
  }

  void respond(const http::Call& call, int status, const std::string& body) const {
    around_->api.respond(*call.exchange, status, http::kJson,
                         (call.target.parameters.pretty ? pretty_json(body) : body) + "\n");
  }
  void refuse(const http::Call& call, const Error& error) const {
    around_->api.respond_error(*call.exchange, status_for(error.code), error.text());
  }
  void unauthorized(const http::Call& call) const { around_->api.respond(*call.exchange, 401, http::kJson, {}); }

  std::unique_ptr<Surroundings> around_;
};

}  // namespace

std::unique_ptr<Part> make_database_routes() { return std::make_unique<DatabaseRoutes>(); }

}  // namespace rq::services
