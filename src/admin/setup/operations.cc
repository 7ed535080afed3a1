#include "setup/operations.h"

#include <algorithm>

#include "base/json_writer.h"
#include "base/strings.h"
#include "setup/users.h"

namespace rq::setup {
namespace {

constexpr std::string_view kHealthChecks = R"([{"username": "*", "perms": ["ready"]}])";
constexpr const char* kJoinAsReplica = "join-read-only";

bool listens_everywhere(const std::string& address) {
  const std::string_view host = split_address(address).value_or(AddressParts()).host;
  return host.empty() || host == "0.0.0.0" || host == "::";
}

Nodes voters_of(Nodes nodes) {
  std::erase_if(nodes, [](const Node& node) { return node.options.raft_non_voter; });
  return nodes;
}

Result<Node> find_node(const Nodes& nodes, const std::string& name) {
  if (const auto found = std::ranges::find(nodes, name, &Node::name); found != nodes.end()) return *found;
  return fail(Errc::BadRequest,
              "there is no node " + config::go_quoted(name) + "; give an ID, such as " + nodes.back().name);
}

bool has_setting(const Node& node, std::string_view key) {
  return std::ranges::count(node.options.given, key, &config::GivenSetting::name) > 0;
}

// A new key goes before the first table, which would otherwise own it.
Result<> put_setting(ClusterDirectory& directory, const Node& node, const std::string& key, const std::string& value) {
  const std::string file = node.name + "/rqlited.toml";
  if (has_setting(node, key)) return directory.update(file, {{key, value}});
  RQ_TRY(std::string text, directory.text_if_present(file));
  if (!text.ends_with('\n')) text += '\n';
  directory.put(file, text.insert(std::min(text.find("\n["), text.size() - 1) + 1, key + " = " + value + "\n"));
  return {};
}

Result<> update_client_files(ClusterDirectory& directory, const Nodes& nodes) {
  RQ_CHECK(directory.update_if_present("admin.toml", admin_values(hosts_of(nodes))));
  return directory.update_if_present("prometheus.yml", prometheus_values(hosts_of(nodes)));
}

Result<> update_addresses(ClusterDirectory& directory, const Nodes& nodes) {
  const std::vector<Host> voters = hosts_of(voters_of(nodes));
  if (voters.empty()) return fail(Errc::BadRequest, "the cluster would have no voter");
  for (const Node& node : nodes) {
    Values values = cluster_values(voters);
    if (node.options.raft_non_voter) values["bootstrap-expect"] = "0";
    if (node.options.raft_non_voter && !has_setting(node, "bootstrap-expect")) values.erase("bootstrap-expect");
    RQ_CHECK(directory.update(node.name + "/rqlited.toml", values));
  }
  return update_client_files(directory, nodes);
}

Values login_values(const std::string& user, const std::string& password) {
  return {{"user", json_string(user)}, {"password", json_string(password)}};
}

void put_client_files(ClusterDirectory& directory, const std::string& admin_password) {
  directory.put("admin.toml", admin_template(admin_password));
  directory.put("prometheus.yml", prometheus_template());
  directory.put("alerts.yml", alert_rules());
}

// The names that all these nodes have besides their own, such as that of a load balancer.
Result<Names> shared_names(const ClusterDirectory& directory, const Nodes& nodes) {
  RQ_TRY(Names shared, names_of(directory, nodes.front()));
  for (const Node& node : nodes) {
    RQ_TRY(Names own, names_of(directory, node));
    for (const Address& address : {node.host.http, node.host.raft}) own.erase(tls::alternative_name(address.host));
    std::erase_if(shared, [&own](const std::string& name) { return !own.contains(name); });
  }
  return shared;
}

Result<> copy_node(ClusterDirectory& directory, const Node& model, const Node& added) {
  Values own = node_values(added.name, added.host);
  // If the model listens on one interface only, so does the new node.
  if (!listens_everywhere(model.options.http_addr)) own["http-addr"] = own["http-adv-addr"];
  if (!listens_everywhere(model.options.raft_addr)) own["raft-addr"] = own["raft-adv-addr"];
  if (added.name != model.name) {
    RQ_CHECK(directory.copy_files(model.name, added.name));
    if (model.options.raft_avoid_leader) own["raft-avoid-leader"] = "false";
  }
  if (added.options.raft_non_voter != model.options.raft_non_voter)
    RQ_CHECK(put_setting(directory, added, "raft-non-voter", added.options.raft_non_voter ? "true" : "false"));
  return directory.update(added.name + "/rqlited.toml", own);
}

// Release 4 did not grant this.
Result<> check_replica_may_join(const std::string& file, const std::string& name) {
  RQ_TRY(const auth::CredentialStore users, auth::CredentialStore::parse(file));
  if (const auth::User* const user = users.find(name); user == nullptr || user->may(kJoinAsReplica)) return {};
  return fail(Errc::BadRequest, "first add " + json_string(kJoinAsReplica) + " to the perms of " + name +
                                    " in every node's users.json, and install that");
}

// A rotation would lock out a node whose directory is missing.
Result<> check_complete(const Nodes& nodes) {
  for (const std::string_view address : list_items(nodes.front().options.join_list, " "))
    if (std::ranges::none_of(nodes, [address](const Node& node) { return to_string(node.host.raft) == address; }))
      return fail(Errc::BadRequest, "the directory of the node at " + std::string(address) +
                                        " is missing; export it too, or if that machine is lost, take its address " +
                                        "out of `join` in " + nodes.front().name + "/rqlited.toml");
  return {};
}

}  // namespace

Result<Change> create(ClusterDirectory& directory, const std::vector<Host>& hosts, const NameChanges& names) {
  RQ_TRY(const std::vector<std::string> present, directory.list("."));
  if (!present.empty())
    return fail(Errc::AlreadyExists, directory.path().string() + " is not empty, and nothing is overwritten; choose " +
                                         "another -o, or see `rqlited init -h` for the ways to change it");

  // doctor checks a running node as the joining user, the only one whose password is in the file.
  std::vector<NewUser> wanted = {{.name = "admin", .permissions = {"all"}},
                                 {.name = "app", .permissions = {"query", "execute"}},
                                 {.name = "prometheus", .permissions = {"status"}},
                                 {.name = kJoinUser, .permissions = {"join", kJoinAsReplica, "status"}, .joins = true}};
  std::string users(kHealthChecks);
  std::map<std::string, std::string> passwords;
  for (NewUser& user : wanted) {
    RQ_TRY(user.password, random_password());
    RQ_TRY(users, with_user(users, user));
    passwords[user.name] = user.password;
    if (!user.joins) directory.put("passwords/" + user.name, user.password + "\n");
  }
  put_client_files(directory, passwords["admin"]);

  Nodes nodes;
  for (const Host& host : hosts) nodes.push_back({"n" + std::to_string(nodes.size() + 1), host});
  RQ_TRY(const tls::Issuer issuer, add_authority(directory, nodes));
  for (const Node& node : nodes) {
    RQ_TRY(std::string settings, with_values(node_template(), node_values(node.name, node.host)));
    directory.put(node.name + "/rqlited.toml", std::move(settings));
    RQ_TRY(Names own, changed_names({}, names, node, nodes));
    RQ_CHECK(issue_certificate(directory, issuer, node, std::move(own)));
  }
  directory.put_users(nodes, users);
  RQ_CHECK(update_addresses(directory, nodes));
  return Change{.nodes = std::move(nodes), .password = passwords["app"]};
}

Result<Change> recreate(ClusterDirectory& directory) {
  RQ_TRY(const Nodes nodes, directory.read_nodes());
  RQ_TRY(const bool has_key, directory.has("ca.key"));
  if (has_key) return fail(Errc::BadRequest, "the directory has its ca.key; to replace the authority, use -rotate ca");
  RQ_CHECK(check_complete(nodes));

  RQ_TRY(std::string users, directory.read_users(nodes));
  RQ_TRY(const std::string password, random_password());
  // The cluster overrides the file for a user that the shell has changed, so only a new name is sure to work.
  RQ_TRY(const std::string unique, random_password());
  const std::string admin = "admin-" + unique.substr(0, 6);
  RQ_TRY(users, with_user(without_user(users, "admin").value_or(users), {admin, password, {"all"}}));
  directory.put_users(nodes, users);
  directory.put("passwords/" + admin, password + "\n");
  put_client_files(directory, password);
  RQ_CHECK(directory.update("admin.toml", login_values(admin, password)));
  RQ_CHECK(update_client_files(directory, nodes));

  const std::string first = nodes.front().name + "/";
  RQ_TRY(std::string authorities, tls::certificates_pem(directory.path() / first / "ca.pem"));
  directory.put("ca.pem", std::move(authorities));
  for (const char* const name : {kArchiveFile, kArchiveKeyFile, kArchiveCredentialsFile}) {
    RQ_TRY(std::string content, directory.text_if_present(first + name));
    if (!content.empty()) directory.put(name, std::move(content));
  }
  return begin_rotation(directory, {.authority = true, .join_password = true});
}

Result<> set_archive(ClusterDirectory& directory, const Nodes& nodes, const Archive& archive) {
  for (const auto& [name, content] : archive.files) directory.put(name, content);
  for (const Node& node : nodes) {
    for (const auto& [name, content] : archive.files) directory.put(node.name + "/" + name, content);
    RQ_CHECK(put_setting(directory, node, "history", json_string(kArchiveFile)));
    if (!has_setting(node, "history-verify-int"))
      RQ_CHECK(put_setting(directory, node, "history-verify-int", json_string("24h")));
    if (archive.directory.empty()) continue;
    RQ_TRY(const std::string service, service_settings(archive.directory));
    RQ_TRY(const std::string present, directory.text_if_present(node.name + "/service.conf"));
    if (present.find(service) == std::string::npos) RQ_CHECK(directory.append(node.name + "/service.conf", service));
  }
  return {};
}

Result<Change> add_node(ClusterDirectory& directory, const NewNode& wanted) {
  RQ_TRY(Nodes nodes, directory.read_nodes());
  RQ_CHECK(check_no_rotation(directory));
  RQ_TRY(const std::string users, directory.read_users(nodes));
  if (wanted.is_read_replica) RQ_CHECK(check_replica_may_join(users, nodes.front().options.join_as));
  RQ_TRY(const tls::Issuer issuer, open_authority(directory));
  const bool replaces = !wanted.replaced.empty();
  RQ_TRY(const Node model, find_node(nodes, replaces ? wanted.replaced : nodes.front().name));
  if (replaces && !model.options.raft_non_voter && voters_of(nodes).size() < 3)
    return fail(Errc::BadRequest, "without " + model.name + " there is no quorum from which the new node could get " +
                                      "the data; see docs/operate/recovery.md");
  RQ_TRY(Names names, shared_names(directory, replaces ? Nodes{model} : nodes));

  Node added{model.name, wanted.host, model.options};
  bool revoked = false;
  if (replaces) {
    *std::ranges::find(nodes, model.name, &Node::name) = added;
    RQ_TRY(revoked, supersede_certificate(directory, issuer, model));
    RQ_CHECK(revoke_superseded(directory, model.name, nodes));
  } else {
    RQ_TRY(added.name, directory.unused_node_name(nodes));
    added.options.raft_non_voter = wanted.is_read_replica;
    nodes.push_back(added);
  }
  RQ_CHECK(check_hosts(hosts_of(nodes)));
  RQ_CHECK(copy_node(directory, model, added));
  RQ_TRY(names, changed_names(names, wanted.names, added, {added}));
  RQ_CHECK(issue_certificate(directory, issuer, added, std::move(names)));
  RQ_CHECK(update_addresses(directory, nodes));
  return Change{.nodes = std::move(nodes), .added = added.name, .revoked = revoked};
}

Result<Change> remove_node(ClusterDirectory& directory, const std::string& name) {
  RQ_TRY(Nodes nodes, directory.read_nodes());
  RQ_CHECK(check_no_rotation(directory));
  RQ_TRY(const tls::Issuer issuer, open_authority(directory));
  RQ_TRY(const Node removed, find_node(nodes, name));
  std::erase_if(nodes, [&name](const Node& node) { return node.name == name; });
  RQ_CHECK(update_addresses(directory, nodes));
  RQ_TRY(const bool revoked, supersede_certificate(directory, issuer, removed));
  RQ_CHECK(revoke_superseded(directory, name, nodes));
  directory.remove(name);
  return Change{.nodes = std::move(nodes), .revoked = revoked};
}

Result<Change> add_user(ClusterDirectory& directory, const std::string& name,
                        const std::vector<std::string>& permissions) {
  RQ_TRY(Nodes nodes, directory.read_nodes());
  RQ_TRY(std::string users, directory.read_users(nodes));
  RQ_TRY(std::string password, random_password());
  RQ_TRY(users, with_user(users, {.name = name, .password = password, .permissions = permissions}));
  RQ_TRY(const std::string profile, directory.text_if_present("admin.toml"));
  const bool has_token = profile.find("rqt_") != std::string::npos;  // the cluster may accept nothing else
  directory.put_users(nodes, users);
  directory.put("passwords/" + name, password + "\n");
  if (name == "admin" && !has_token) RQ_CHECK(directory.update_if_present("admin.toml", login_values(name, password)));
  return Change{.nodes = std::move(nodes), .password = std::move(password)};
}

Result<Change> remove_user(ClusterDirectory& directory, const std::string& name) {
  RQ_TRY(Nodes nodes, directory.read_nodes());
  for (const Node& node : nodes)
    if (node.options.join_as == name)
      return fail(Errc::BadRequest, "the nodes need the user " + name + " to join; -rotate nodes changes its password");
  RQ_TRY(std::string users, directory.read_users(nodes));
  RQ_TRY(users, without_user(users, name));
  directory.put_users(nodes, users);
  if (is_user_name(name)) directory.remove("passwords/" + name);
  return Change{.nodes = std::move(nodes)};
}

}  // namespace rq::setup
