#include "setup/node_certificates.h"

#include <algorithm>

#include "base/strings.h"
#include "setup/users.h"

namespace rq::setup {
namespace {

constexpr std::chrono::days kAuthorityLifetime{7300}, kNodeLifetime{825};  // Apple's clients accept no more

std::string superseded_file(const std::string& node) { return std::string(kSupersededDirectory) + "/" + node + ".pem"; }

Result<Names> names_for(const Node& node, std::string_view list, const Nodes& nodes) {
  Names names;
  for (const std::string_view item : list_items(list, " \t\r\n")) {
    const std::size_t equals = item.find('=');
    const std::string_view owner = equals == std::string_view::npos ? node.name : item.substr(0, equals);
    if (std::ranges::count(nodes, owner, &Node::name) == 0)
      return fail(Errc::BadRequest, config::go_quoted(item) + " names no node that gets a certificate");
    RQ_TRY(const std::string name, parse_certificate_name(item.substr(equals + 1)));
    if (owner == node.name) names.insert(tls::alternative_name(name));
  }
  return names;
}

}  // namespace

Result<tls::Issuer> open_authority(const ClusterDirectory& directory) {
  RQ_TRY(const bool has_key, directory.has("ca.key"));
  if (!has_key)
    return fail(Errc::BadRequest, (directory.path() / "ca.key").string() +
                                      " is missing; restore it, or replace the authority with -rotate ca");
  return tls::Issuer::open(directory.path() / "ca.pem", directory.path() / "ca.key");
}

Result<tls::Issuer> add_authority(ClusterDirectory& directory, const Nodes& nodes) {
  RQ_TRY(const std::string unique, random_password());
  RQ_TRY(auto issuer, tls::Issuer::create("rqlite CA " + unique.substr(0, 8), directory.now(), kAuthorityLifetime));
  RQ_TRY(const tls::PemPair pem, issuer.pem());
  directory.put("ca.key", pem.key);
  RQ_CHECK(directory.append("ca.pem", pem.certificate));
  for (const Node& node : nodes) RQ_CHECK(directory.append(node.name + "/ca.pem", pem.certificate));
  return issuer;
}

Result<Names> names_of(const ClusterDirectory& directory, const Node& node) {
  RQ_TRY(const bool has_one, directory.has(node.name + "/node.pem"));
  return has_one ? tls::read_alternative_names(directory.path() / node.name / "node.pem") : Names();
}

Result<Names> changed_names(Names names, const NameChanges& changes, const Node& node, const Nodes& nodes) {
  RQ_TRY(const Names dropped, names_for(node, changes.dropped, nodes));
  for (const std::string& name : dropped) {
    if (name == tls::alternative_name(node.host.http.host) || name == tls::alternative_name(node.host.raft.host))
      return fail(Errc::BadRequest, node.name + " advertises " + name + ", so its certificate needs that name");
    if (names.erase(name) == 0)
      return fail(Errc::BadRequest,
                  "the certificate of " + node.name + " does not have " + name + "; for one node, write ID=NAME");
  }
  RQ_TRY(Names added, names_for(node, changes.added, nodes));
  names.merge(added);
  return names;
}

Result<> issue_certificate(ClusterDirectory& directory, const tls::Issuer& issuer, const Node& node, Names names) {
  for (const std::string& host : {node.host.http.host, node.host.raft.host, node.options.node_verify_server_name})
    if (!host.empty()) names.insert(tls::alternative_name(host));
  const std::string& required = node.options.node_verify_common_name;
  RQ_TRY(auto pem, issuer.issue(required.empty() ? kNodeCommonName : required, names, directory.now(), kNodeLifetime));
  directory.put(node.name + "/node.pem", std::move(pem.certificate));
  directory.put(node.name + "/node.key", std::move(pem.key));
  return {};
}

Result<bool> supersede_certificate(ClusterDirectory& directory, const tls::Issuer& issuer, const Node& node) {
  RQ_TRY(const bool has_one, directory.has(node.name + "/node.pem"));
  if (!has_one) return false;
  RQ_TRY(const std::string list, issuer.revoke(directory.path() / node.name / "node.pem", directory.now()));
  if (list.empty()) return false;
  RQ_CHECK(directory.append(superseded_file(node.name), list));
  return true;
}

// The ca.pem for clients gets no lists, because some of their libraries cannot read such a file.
Result<> revoke_superseded(ClusterDirectory& directory, const std::string& owner, const Nodes& nodes) {
  RQ_TRY(const std::string lists, directory.text_if_present(superseded_file(owner)));
  for (const Node& node : nodes) RQ_CHECK(directory.append(node.name + "/ca.pem", lists));
  directory.remove(superseded_file(owner));
  return {};
}

}  // namespace rq::setup
