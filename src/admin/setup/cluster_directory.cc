#include "setup/cluster_directory.h"

#include <algorithm>
#include <map>

#include "base/json_writer.h"
#include "base/strings.h"
#include "config/flags.h"
#include "io/posix_disk.h"
#include "setup/users.h"
#include "text/decoder.h"

namespace rq::setup {
namespace {

using Access = FileSet::Access;

constexpr std::chrono::days kAuthorityLifetime{7300}, kNodeLifetime{825};  // Apple's clients accept no more
constexpr std::size_t kFileBytesMax = std::size_t{64} << 20;
constexpr std::string_view kHealthChecks = R"([{"username": "*", "perms": ["ready"]}])";

// Of "n12": 12.
std::optional<unsigned> number_of(std::string_view name) {
  return name.starts_with('n') ? to_number<unsigned>(name.substr(1)) : std::nullopt;
}

std::vector<Host> hosts_of(const Nodes& nodes) {
  std::vector<Host> hosts;
  for (const Node& node : nodes) hosts.push_back(node.host);
  return hosts;
}

Result<std::vector<std::string>> list(const std::filesystem::path& directory) {
  return io::PosixDisk().list(std::filesystem::absolute(directory));
}

bool listens_everywhere(const std::string& address) {
  const std::string_view host = split_address(address).value_or(AddressParts()).host;
  return host.empty() || host == "0.0.0.0" || host == "::";
}

Values joined_values(Values first, const Values& second) {
  first.insert(second.begin(), second.end());
  return first;
}

}  // namespace

// ---- reading

Result<std::string> ClusterDirectory::read(const std::string& name) const {
  io::PosixDisk disk;
  return io::read_file(disk, std::filesystem::absolute(path_ / name), kFileBytesMax);
}

Result<Node> ClusterDirectory::read_node(const std::string& name) const {
  const std::string file = path_ / name / "rqlited.toml";
  const auto parsed = config::parse(
      {.command = config::Invocation::Command::Recover, .arguments = {"-config", file}, .more = more_flags_});
  if (const auto* const exit = std::get_if<config::Exit>(&parsed))
    return fail(Errc::BadRequest, std::string(trimmed(exit->text)));
  const config::Options& options = std::get<config::Settings>(parsed).options;
  const Result<Address> http = parse_address(options.http_adv_addr), raft = parse_address(options.raft_adv_addr);
  if (!http || !raft || options.node_id != name)
    return fail(Errc::BadRequest, file + " must set http-adv-addr, raft-adv-addr, and node-id to " + name);
  return Node{name, {*http, *raft}, options};
}

Result<Nodes> ClusterDirectory::read_nodes() const {
  Result<std::vector<std::string>> names = list(path_);
  if (!names && names.error().code != Errc::NotFound) return fail(names.error());
  std::map<unsigned, Node> found;
  for (const std::string& name : names.value_or(std::vector<std::string>())) {
    const std::optional<unsigned> number = number_of(name);
    if (!number) continue;
    RQ_TRY(found[*number], read_node(name));
  }
  if (found.empty())
    return fail(Errc::BadRequest, path_.string() + " has no nodes; set -o to the directory of `rqlited init -hosts`");
  Nodes nodes;
  for (const auto& [number, node] : found) nodes.push_back(node);
  return nodes;
}

Result<std::string> ClusterDirectory::read_users(const Nodes& nodes) const {
  const auto name_of = [](const Node& node) { return node.name + "/users.json"; };
  RQ_TRY(std::string users, read(name_of(nodes.front())));
  for (const Node& node : nodes) {
    RQ_TRY(const std::string other, read(name_of(node)));
    if (other != users)
      return fail(Errc::BadRequest, name_of(nodes.front()) + " and " + name_of(node) +
                                        " differ; copy the correct one to every node's directory");
  }
  return users;
}

Result<tls::Issuer> ClusterDirectory::read_issuer() const {
  return tls::Issuer::open(path_ / "ca.pem", path_ / "ca.key");
}

// ---- writing

Result<> ClusterDirectory::issue_certificate(const tls::Issuer& issuer, const Node& node) {
  if (node.host.http.host != node.host.raft.host)
    return fail(Errc::BadRequest, node.name + " advertises two different hosts; issue its certificate by hand");
  RQ_TRY(tls::PemPair pem, issuer.issue(kNodeCommonName, node.host.http.host, now_, kNodeLifetime));
  files_.put(node.name + "/node.pem", std::move(pem.certificate), Access::Public);
  files_.put(node.name + "/node.key", std::move(pem.key));
  return {};
}

// Also those that people have added, such as the key of the history archive.
Result<> ClusterDirectory::copy_files(const std::string& from, const std::string& to) {
  RQ_TRY(const std::vector<std::string> names, list(path_ / from));
  for (const std::string& name : names) {
    if (std::error_code unreadable; std::filesystem::is_directory(path_ / from / name, unreadable)) continue;
    const std::string suffix = "/" + name;
    RQ_TRY(std::string content, read(from + suffix));
    files_.put(to + suffix, std::move(content), name == "ca.pem" ? Access::Public : Access::Secret);
  }
  return {};
}

// Writes `name` with the content of `source` and these values.
Result<> ClusterDirectory::update(const std::string& name, const std::string& source, const Values& values) {
  RQ_TRY(const std::string bytes, read(source));
  Result<std::string> content = text::decode(bytes);
  if (content) content = with_values(*content, values);
  if (!content)
    return fail(Errc::BadRequest, "cannot update " + (path_ / source).string() + ": " + content.error().text());
  files_.put(name, *std::move(content));
  return {};
}

// For a file that may have been moved to where it is used.
Result<> ClusterDirectory::update_if_present(const std::string& name, const Values& values) {
  const Result<> updated = update(name, name, values);
  return !updated && updated.error().code == Errc::NotFound ? Result<>() : updated;
}

Result<Change> ClusterDirectory::commit_users(const std::string& users, Change change) {
  for (const Node& node : change.nodes) files_.put(node.name + "/users.json", users);
  RQ_CHECK(files_.commit());
  return change;
}

// ---- operations

Result<Change> ClusterDirectory::create(const std::vector<Host>& hosts, const std::optional<History>& history) {
  const Result<std::vector<std::string>> present = list(path_);
  if (!present && present.error().code != Errc::NotFound) return fail(present.error());
  if (present && !present->empty())
    return fail(Errc::AlreadyExists, path_.string() + " is not empty, and nothing is overwritten; choose another -o, " +
                                         "or use -add-node, -renew, -add-user or -remove-user");

  // doctor checks a running node as the joining user, the only one whose password is in the file.
  std::vector<NewUser> wanted = {{.name = "admin", .permissions = {"all"}},
                                 {.name = "app", .permissions = {"query", "execute"}},
                                 {.name = "prometheus", .permissions = {"status"}},
                                 {.name = kJoinUser, .permissions = {"join", "status"}, .joins = true}};
  std::string users(kHealthChecks);
  std::map<std::string, std::string> passwords;
  for (NewUser& user : wanted) {
    RQ_TRY(user.password, random_password());
    RQ_TRY(users, with_user(users, user));
    passwords[user.name] = user.password;
    if (!user.joins) files_.put("passwords/" + user.name, user.password + "\n");
  }

  RQ_TRY(const std::string unique, random_password());
  RQ_TRY(const auto issuer, tls::Issuer::create("rqlite CA " + unique.substr(0, 8), now_, kAuthorityLifetime));
  RQ_TRY(const tls::PemPair authority, issuer.pem());
  files_.put("ca.pem", authority.certificate, Access::Public);
  files_.put("ca.key", authority.key);
  RQ_TRY(std::string admin, with_values(admin_template(passwords["admin"]), admin_values(hosts)));
  files_.put("admin.toml", std::move(admin));
  RQ_TRY(std::string prometheus, with_values(prometheus_template(), prometheus_values(hosts)));
  files_.put("prometheus.yml", std::move(prometheus));

  Change change{.password = passwords["app"]};
  for (const Host& host : hosts) {
    const Node& node = change.nodes.emplace_back(Node{"n" + std::to_string(change.nodes.size() + 1), host});
    const Values values = joined_values(node_values(node.name, host), cluster_values(hosts));
    RQ_TRY(std::string settings, with_values(node_template(history.has_value()), values));
    files_.put(node.name + "/rqlited.toml", std::move(settings));
    files_.put(node.name + "/ca.pem", authority.certificate, Access::Public);
    RQ_CHECK(issue_certificate(issuer, node));
    if (history) files_.put(node.name + "/history.json", history->file);
    if (!history || history->directory.empty()) continue;
    RQ_TRY(std::string service, service_settings(history->directory));
    files_.put(node.name + "/service.conf", std::move(service), Access::Public);
  }
  return commit_users(users, std::move(change));
}

Result<Change> ClusterDirectory::add_node(const Host& host, const std::string& replaced) {
  RQ_TRY(Nodes nodes, read_nodes());
  RQ_TRY(const std::string users, read_users(nodes));
  RQ_TRY(const tls::Issuer issuer, read_issuer());
  const std::string model = replaced.empty() ? nodes.front().name : replaced;
  const Node added{replaced.empty() ? "n" + std::to_string(number_of(nodes.back().name).value_or(0) + 1) : replaced,
                   host};
  const auto old = std::ranges::find(nodes, replaced, &Node::name);
  if (!replaced.empty() && old == nodes.end())
    return fail(Errc::BadRequest,
                "there is no node " + config::go_quoted(replaced) + "; give an ID, such as " + nodes.back().name);
  if (!replaced.empty() && nodes.size() < 3)
    return fail(Errc::BadRequest, "without " + replaced + " there is no quorum from which the new node could get the " +
                                      "data; see docs/recovery.md");
  const config::Options options = (replaced.empty() ? nodes.front() : *old).options;  // of the model
  (replaced.empty() ? nodes.emplace_back() : *old) = added;
  const std::vector<Host> hosts = hosts_of(nodes);
  RQ_CHECK(check_hosts(hosts));

  RQ_CHECK(copy_files(model, added.name));
  RQ_CHECK(issue_certificate(issuer, added));
  Values own = joined_values(node_values(added.name, host), cluster_values(hosts));
  // If the model listens on one interface only, so does the new node.
  if (!listens_everywhere(options.http_addr)) own["http-addr"] = own["http-adv-addr"];
  if (!listens_everywhere(options.raft_addr)) own["raft-addr"] = own["raft-adv-addr"];
  if (replaced.empty() && options.raft_avoid_leader) own["raft-avoid-leader"] = "false";
  RQ_CHECK(update(added.name + "/rqlited.toml", model + "/rqlited.toml", own));
  for (const Node& node : nodes) {
    const std::string file = node.name + "/rqlited.toml";
    if (node.name != added.name) RQ_CHECK(update(file, file, cluster_values(hosts)));
  }
  RQ_CHECK(update_if_present("admin.toml", admin_values(hosts)));
  RQ_CHECK(update_if_present("prometheus.yml", prometheus_values(hosts)));
  return commit_users(users, {.nodes = std::move(nodes), .added = added.name});
}

Result<Change> ClusterDirectory::renew_certificates() {
  RQ_TRY(Nodes nodes, read_nodes());
  RQ_TRY(const tls::Issuer issuer, read_issuer());
  for (const Node& node : nodes) RQ_CHECK(issue_certificate(issuer, node));
  RQ_CHECK(files_.commit());
  return Change{.nodes = std::move(nodes)};
}

Result<Change> ClusterDirectory::add_user(const std::string& name, const std::vector<std::string>& permissions) {
  RQ_TRY(Nodes nodes, read_nodes());
  RQ_TRY(std::string users, read_users(nodes));
  RQ_TRY(std::string password, random_password());
  RQ_TRY(users, with_user(users, {.name = name, .password = password, .permissions = permissions}));
  files_.put("passwords/" + name, password + "\n");
  if (name == "admin") RQ_CHECK(update_if_present("admin.toml", {{"password", json_string(password)}}));
  return commit_users(users, {.nodes = std::move(nodes), .password = std::move(password)});
}

Result<Change> ClusterDirectory::remove_user(const std::string& name) {
  RQ_TRY(Nodes nodes, read_nodes());
  for (const Node& node : nodes)
    if (node.options.join_as == name) return fail(Errc::BadRequest, "the nodes need the user " + name + " to join");
  RQ_TRY(std::string users, read_users(nodes));
  RQ_TRY(users, without_user(users, name));
  RQ_TRY(Change change, commit_users(users, {.nodes = std::move(nodes)}));
  std::error_code ignored;  // that password is useless now
  if (name.find('/') == std::string::npos) std::filesystem::remove(path_ / "passwords" / name, ignored);
  return change;
}

}  // namespace rq::setup
