// Issuer: a private certificate authority, which signs certificates with new P-256 keys. It writes no files.
//
// One thread. Errors: Errc::BadRequest, those of tls/files.h, and Errc::Internal if OpenSSL fails.
#pragma once

#include <chrono>
#include <set>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "tls/files.h"

namespace rq::tls {

struct PemPair {
  std::string certificate, key;
};

// Of a host name or an IP address: "DNS:db1", "IP:10.0.0.1".
std::string alternative_name(const std::string& host);
// Those of a certificate, which may also be "email:..." or "URI:...". Any other kind is an error.
Result<std::set<std::string>> read_alternative_names(const std::string& cert_path);
// The certificates of a file, without anything else that it contains.
Result<std::string> certificates_pem(const std::string& path);

class Issuer {
 public:
  static Result<Issuer> create(const std::string& common_name, WallTime now, std::chrono::days lifetime);
  static Result<Issuer> open(const std::string& cert_path, const std::string& key_path);

  [[nodiscard]] Result<PemPair> pem() const;
  // For both ends of a connection. The lifetime begins a day before `now`. Fails if the authority would expire first.
  [[nodiscard]] Result<PemPair> issue(const std::string& common_name, const std::set<std::string>& names, WallTime now,
                                      std::chrono::days lifetime) const;
  // A revocation list for one certificate, as PEM. Empty if another authority issued it.
  [[nodiscard]] Result<std::string> revoke(const std::string& cert_path, WallTime now) const;

 private:
  Issuer(CertificatePtr certificate, KeyPtr key) : certificate_(std::move(certificate)), key_(std::move(key)) {}

  CertificatePtr certificate_;
  KeyPtr key_;
};

}  // namespace rq::tls
