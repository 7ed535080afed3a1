#include "ops/node_client.h"

#include <utility>

#include "base/address.h"
#include "ops/certificates.h"
#include "ops/probe.h"

namespace rq::ops {
namespace {

constexpr std::size_t kUsersFileBytesMax = 64u << 20;

// The address at which this machine reaches a listener on `bind_address`.
std::string local_address(const std::string& bind_address) {
  Result<Address> address = parse_address(bind_address);
  if (!address) return bind_address;
  if (address->host.empty() || address->host == "0.0.0.0") address->host = "127.0.0.1";
  if (address->host == "::") address->host = "::1";
  return to_string(*address);
}

Result<auth::CredentialStore> read_users(io::Disk& disk, const std::string& path) {
  if (path.empty()) return auth::CredentialStore();
  RQ_TRY(const std::string text, io::read_file(disk, path, kUsersFileBytesMax));
  return auth::CredentialStore::parse(text);
}

bool holds_everywhere(const auth::User& user, std::string_view permission) {
  return user.permissions.contains(permission) || user.permissions.contains("all");
}

// "NAME:PASSWORD" of a user with the permission and a plain-text password, or empty. Avoids users with "all".
// The permission must not be limited to some databases, which also excludes users who have a default database.
std::string user_with(const auth::CredentialStore& users, std::string_view permission) {
  std::string found;
  for (const auto& [name, user] : users.users()) {
    if (name == "*" || name.find(':') != std::string::npos || !holds_everywhere(user, permission)) continue;
    for (const auth::Password& password : user.passwords) {
      if (password.text.empty() || !password.matches(password.text)) continue;
      found = name + ":" + password.text;
      if (!user.permissions.contains("all")) return found;
      break;
    }
  }
  return found;
}

// Trusts the certificate in the node's own file, under a name that it is valid for. The address that doctor dials, such
// as 127.0.0.1, need not be one of those names.
tls::ClientOptions trust_in_own_certificate(const config::Options& options) {
  tls::ClientOptions trust;
  trust.ca_file = options.http_cert;
  trust.server_name = split_address(options.http_adv_addr).value_or(AddressParts()).host;
  if (names_host(options.http_cert, trust.server_name)) return trust;
  if (const Result<CertificateFacts> facts = read_certificate(options.http_cert)) {
    trust.take_common_name = facts->names.empty();
    trust.server_name = facts->names.empty() ? facts->subject : facts->names.front();
  }
  return trust;
}

// The certificate and key files to present, in the order in which they are tried. Empty names: no certificate.
std::vector<std::pair<std::string, std::string>> client_certificates(const config::Options& options,
                                                                     const Access& access) {
  if (!options.http_verify_client) return {{"", ""}};
  if (!access.client_cert.empty())
    return {{access.client_cert, access.client_key.empty() ? access.client_cert : access.client_key}};
  if (options.node_cert.empty()) return {{options.http_cert, options.http_key}};
  return {{options.http_cert, options.http_key}, {options.node_cert, options.node_key}};
}

}  // namespace

NodeClient::NodeClient(const config::Options& options, const Access& access, io::Disk& disk, bool local)
    : options_(options), access_(access), https_(!options.http_cert.empty()), may_send_credentials_(https_ || local),
      address_(local ? local_address(options.http_addr) : options.http_adv_addr),
      users_(read_users(disk, options.auth)) {}

Result<web::Response> NodeClient::get(const std::string& target, std::string_view permission,
                                      std::chrono::milliseconds timeout) const {
  RQ_TRY(const web::Url url, web::parse_url(http_url(https_, address_) + target));
  web::Client::Settings settings;
  if (https_) settings.tls = trust_in_own_certificate(options_);
  Result<web::Response> response;
  for (const std::string& authorization : authorizations(permission)) {
    settings.authorization = authorization;
    response = exchange(url, settings, timeout);
    if (!response || response->status != 401) break;
  }
  if (!response && https_ && response.error().code != Errc::Timeout && reach(address_, timeout))
    return fail(Errc::Unauthorized, response.error().detail);
  return response;
}

std::string NodeClient::credentials_advice() const {
  if (options_.auth.empty() || !may_send_credentials_)
    return "run doctor on the node's machine, with the same configuration as the node";
  return std::string(users_ ? "" : "the -auth file is invalid (see the node's log); correct it, or ") +
         "set RQLITE_USER and RQLITE_PASSWORD to a user with the status and ready permissions";
}

std::string NodeClient::tls_advice() const {
  return std::string("run doctor with the same configuration as the node") +
         (options_.http_verify_client ? ", and set RQLITE_CLIENT_CERT and RQLITE_CLIENT_KEY to the files of a client "
                                        "certificate that it accepts"
                                      : "");
}

// Values of the Authorization header, in the order in which they are tried. At least one; empty: no credentials.
std::vector<std::string> NodeClient::authorizations(std::string_view permission) const {
  const auth::User* everybody = users_ ? users_->everybody() : nullptr;
  if (options_.auth.empty() || !may_send_credentials_ ||
      (everybody != nullptr && holds_everywhere(*everybody, permission)))
    return {""};
  std::vector<std::string> values;
  for (const std::string& user : {users_ ? user_with(*users_, permission) : "", access_.user})
    if (!user.empty()) values.push_back(web::basic_authorization(user));
  if (values.empty()) values.emplace_back();
  return values;
}

Result<web::Response> NodeClient::exchange(const web::Url& url, web::Client::Settings settings,
                                           std::chrono::milliseconds timeout) const {
  Result<web::Response> response;
  for (const auto& [cert_file, key_file] : client_certificates(options_, access_)) {
    settings.tls.cert_file = cert_file;
    settings.tls.key_file = key_file;
    response = web::Client(settings).exchange(url.to, {.target = url.target}, {.whole = timeout});
    if (response || response.error().code == Errc::Timeout) break;
  }
  return response;
}

}  // namespace rq::ops
