// Replaces the nodes' secrets. Machines get a step one after the other, so each step works beside the previous one.
#include <algorithm>

#include "base/json_reader.h"
#include "base/json_writer.h"
#include "setup/operations.h"
#include "setup/users.h"

namespace rq::setup {
namespace {

constexpr const char* kRotationFile = "rotation.json";
constexpr int kAcceptNew = 1, kUseNew = 2, kRefuseOld = 3;

Result<Rotation> read_rotation(const ClusterDirectory& directory) {
  RQ_TRY(const std::string text, directory.text_if_present(kRotationFile));
  if (text.empty()) return Rotation();
  const JsonDocument file(text);
  bool valid = true;
  const Rotation rotation{.authority = file["ca"].required<bool>(valid),
                          .join_password = file["nodes"].required<bool>(valid),
                          .step = file["step"].required<int>(valid)};
  if (valid && (rotation.step == kAcceptNew || rotation.step == kUseNew)) return rotation;
  return fail(Errc::BadRequest, std::string(kRotationFile) + " is damaged; delete it, and begin again with -rotate");
}

Result<> rotate_authority(ClusterDirectory& directory, const Nodes& nodes, int step) {
  if (step == kAcceptNew) {
    RQ_CHECK(add_authority(directory, nodes));
    return {};
  }
  RQ_TRY(const tls::Issuer issuer, open_authority(directory));
  if (step == kUseNew) {
    for (const Node& node : nodes) {
      RQ_TRY(Names names, names_of(directory, node));
      RQ_CHECK(issue_certificate(directory, issuer, node, std::move(names)));
    }
    return {};
  }
  RQ_TRY(const tls::PemPair authority, issuer.pem());
  directory.put("ca.pem", authority.certificate);
  for (const Node& node : nodes) directory.put(node.name + "/ca.pem", authority.certificate);
  directory.remove(kSupersededDirectory);
  return {};
}

Result<> rotate_join_password(ClusterDirectory& directory, const Nodes& nodes, int step) {
  const std::string& user = nodes.front().options.join_as;
  RQ_TRY(std::string users, directory.read_users(nodes));
  RQ_TRY(std::vector<auth::Password> passwords, passwords_of(users, user));
  if (step == kUseNew && passwords.size() < 2)
    return fail(Errc::BadRequest, "users.json has lost the secondary password of " + user + "; delete " +
                                      kRotationFile + ", and begin again with -rotate");
  if (step == kUseNew)
    std::ranges::reverse(passwords);
  else
    passwords.resize(1);
  if (step == kAcceptNew) {
    RQ_TRY(passwords.emplace_back(), new_password());
  }
  RQ_TRY(users, with_passwords(users, user, passwords));
  directory.put_users(nodes, users);
  return {};
}

Result<Change> next_step(ClusterDirectory& directory, Rotation rotation) {
  RQ_TRY(Nodes nodes, directory.read_nodes());
  const int step = ++rotation.step;
  if (rotation.authority) RQ_CHECK(rotate_authority(directory, nodes, step));
  if (rotation.join_password) RQ_CHECK(rotate_join_password(directory, nodes, step));
  JsonObject state;
  state.flag("ca", rotation.authority).flag("nodes", rotation.join_password).number("step", step);
  if (step == kRefuseOld)
    directory.remove(kRotationFile);
  else
    directory.put(kRotationFile, state.json() + "\n");
  return Change{.nodes = std::move(nodes), .rotation = rotation};
}

}  // namespace

Result<> check_no_rotation(const ClusterDirectory& directory) {
  RQ_TRY(const Rotation rotation, read_rotation(directory));
  if (rotation.step == 0) return {};
  return fail(Errc::BadRequest, "a rotation is at step " + std::to_string(rotation.step) +
                                    " of 3; install that step on every running machine, then use -continue");
}

Result<Change> renew_certificates(ClusterDirectory& directory, const NameChanges& names) {
  RQ_TRY(Nodes nodes, directory.read_nodes());
  RQ_CHECK(check_no_rotation(directory));
  RQ_TRY(const tls::Issuer issuer, open_authority(directory));
  for (const Node& node : nodes) {
    RQ_TRY(Names own, names_of(directory, node));
    RQ_TRY(own, changed_names(own, names, node, nodes));
    RQ_CHECK(supersede_certificate(directory, issuer, node));
    RQ_CHECK(issue_certificate(directory, issuer, node, std::move(own)));
  }
  return Change{.nodes = std::move(nodes)};
}

Result<Change> begin_rotation(ClusterDirectory& directory, Rotation rotation) {
  RQ_CHECK(check_no_rotation(directory));
  return next_step(directory, rotation);
}

Result<Change> continue_rotation(ClusterDirectory& directory) {
  RQ_TRY(const Rotation rotation, read_rotation(directory));
  if (rotation.step > 0) return next_step(directory, rotation);
  RQ_TRY(Nodes nodes, directory.read_nodes());
  RQ_TRY(const std::vector<std::string> lists, directory.list(kSupersededDirectory));
  if (lists.empty()) return fail(Errc::BadRequest, "there is nothing to continue; begin with -renew or -rotate");
  for (const std::string& list : lists)
    RQ_CHECK(revoke_superseded(directory, std::filesystem::path(list).stem(), nodes));
  directory.remove(kSupersededDirectory);
  return Change{.nodes = std::move(nodes)};
}

}  // namespace rq::setup
