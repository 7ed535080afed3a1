// Issuer: a private certificate authority, which signs certificates with new P-256 keys. It writes no files.
//
// One thread. Errors: Errc::BadRequest, those of tls/files.h, and Errc::Internal if OpenSSL fails.
#pragma once

#include <chrono>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "tls/files.h"

namespace rq::tls {

struct PemPair {
  std::string certificate, key;
};

class Issuer {
 public:
  static Result<Issuer> create(const std::string& common_name, WallTime now, std::chrono::days lifetime);
  static Result<Issuer> open(const std::string& cert_path, const std::string& key_path);

  [[nodiscard]] Result<PemPair> pem() const;
  // For both ends of a connection. `host` is a DNS name or an IP address. Fails if the authority would expire first.
  [[nodiscard]] Result<PemPair> issue(const std::string& common_name, const std::string& host, WallTime now,
                                      std::chrono::days lifetime) const;

 private:
  Issuer(CertificatePtr certificate, KeyPtr key) : certificate_(std::move(certificate)), key_(std::move(key)) {}

  CertificatePtr certificate_;
  KeyPtr key_;
};

}  // namespace rq::tls
