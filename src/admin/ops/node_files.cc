#include "ops/node_files.h"

#include <filesystem>

#include "auth/credentials.h"
#include "base/address.h"
#include "base/localhost.h"
#include "ops/certificates.h"

namespace rq::ops {
namespace {

constexpr std::size_t kUsersBytesMax = 64U << 20;

void add_certificate(health::Node& node, const char* port, const std::string& path, const std::string& ca_path) {
  if (path.empty()) return;
  pb::health::Certificate& out = *node.add_certificates();
  out.set_port(port);
  const Result<Expiry> first = first_expiry(path, ca_path);
  if (!first) return out.set_error(first.error().text());
  out.set_path(first->path);
  out.set_subject(first->subject);
  out.set_not_after_unix(unix_ms(first->not_after) / 1000);
}

// Whether anyone may write.
Result<bool> read_users(const std::string& path, io::Disk& disk) {
  std::error_code ignored;
  if (std::filesystem::is_other(path, ignored)) return false;  // a pipe can be read only once
  RQ_TRY(const std::string text, io::read_file(disk, path, kUsersBytesMax));
  RQ_TRY(const auth::CredentialStore users, auth::CredentialStore::parse(text));
  return users.everybody() != nullptr && users.everybody()->may("execute");
}

}  // namespace

health::Node describe_files(const config::Options& options, io::Disk& disk) {
  health::Node node;
  node.set_id(options.node_id);
  add_certificate(node, "http", options.http_cert, options.http_ca_cert);
  add_certificate(node, "node", options.node_cert, options.node_ca_cert);
  pb::health::Access& access = *node.mutable_access();
  access.set_has_users(!options.auth.empty());
  const Result<bool> open = options.auth.empty() ? true : read_users(options.auth, disk);
  if (!open) access.set_error(open.error().text());
  const bool verifies = !options.http_cert.empty() && options.http_verify_client;
  if (open.value_or(false) && !verifies &&
      !is_loopback_host(split_address(options.http_addr).value_or(AddressParts()).host))
    access.set_open_at(options.http_addr);
  return node;
}

}  // namespace rq::ops
