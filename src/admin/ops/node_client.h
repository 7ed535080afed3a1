// NodeClient: doctor's HTTP requests to the running node, with the certificates and users that the node's options name.
//
// The only trust anchor for the node is its own -http-cert file. Credentials are sent only to the node: over TLS after
// it has been verified, and without TLS only to its -http-addr on this machine. Redirects are not followed, no proxy is
// used, and errors contain no credentials. Blocks the calling thread; not thread-safe.
#pragma once

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "auth/credentials.h"
#include "config/options.h"
#include "io/disk.h"
#include "ops/doctor.h"
#include "web/client.h"

namespace rq::ops {

class NodeClient {
 public:
  // `local`: a process on this machine listens on -http-addr. Otherwise requests go to -http-adv-addr.
  // `options` and `access` must outlive the client.
  NodeClient(const config::Options& options, const Access& access, io::Disk& disk, bool local);

  // Requests `target` as a user with `permission`. The response has status 401 if no known user was accepted.
  // Errors: Errc::Unauthorized if the node accepts connections but TLS fails; otherwise those of web::Client.
  Result<web::Response> get(const std::string& target, std::string_view permission,
                            std::chrono::milliseconds timeout) const;

  // What the operator can do about status 401, and about Errc::Unauthorized.
  std::string credentials_advice() const;
  std::string tls_advice() const;

 private:
  std::vector<std::string> authorizations(std::string_view permission) const;
  Result<web::Response> exchange(const web::Url& url, web::Client::Settings settings,
                                 std::chrono::milliseconds timeout) const;

  const config::Options& options_;
  const Access& access_;
  const bool https_;
  const bool may_send_credentials_;
  const std::string address_;
  const Result<auth::CredentialStore> users_;
};

}  // namespace rq::ops
