// Certificates, keys and authorities as people have them in files: PEM, with any line ends, with a byte-order mark or
// in UTF-16 (what PowerShell writes), a chain in any order, certificate and key in one file. What isn't taken has a
// text that says what to do: DER and PKCS#12 files, keys with a passphrase, files half written or exchanged. Nobody is
// ever asked for a passphrase, but by `ask`.
//
// Errors: Errc::Io: the file can't be read; BadRequest: all others.
#pragma once

#include <openssl/ssl.h>

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"
#include "tls/openssl.h"

namespace rq::tls {

using CertificatePtr = std::unique_ptr<X509, Freer<&X509_free>>;
using KeyPtr = std::unique_ptr<EVP_PKEY, Freer<&EVP_PKEY_free>>;
// The passphrase of the key in this file. Empty: there is none to be had.
using AskPassphrase = std::function<std::string(const std::string& path)>;

// A file, and its name in errors: by default its path.
struct File {
  File(std::string at, const std::string& shown = {}) : path(std::move(at)), name(shown.empty() ? path : shown) {}
  File(const char* at) : File(std::string(at)) {}
  std::string path, name;
};

struct Pair {
  std::vector<CertificatePtr> chain;  // that of the key, then each one's issuer
  KeyPtr key;
};
// the detail when the two don't belong together
inline constexpr const char* kOtherKey = "tls: private key does not match public key";
Result<Pair> read_pair(const File& cert, const File& key, const AskPassphrase& ask = {},
                       const std::string& other_key = kOtherKey);
Result<> use_pair(SSL_CTX* context, const Pair& pair, const std::string& cert_path);

// At least one; the end of the chain first, then each one's issuer.
Result<std::vector<CertificatePtr>> read_certificates(const std::string& path);

// A store that trusts what is in the file, intermediates too, and knows its revocation lists.
struct Authorities {
  StorePtr store;
  NamesPtr names;  // told to clients, so that they can choose a certificate
};
Result<Authorities> read_authorities(const File& file);

// Whether a revocation list in the store of a verification names the certificate. The lists are as trusted as the file
// that holds them, so they do not expire, and an authority may have none or several.
bool is_revoked(const X509_STORE_CTX* context, X509* certificate);

// "expired 2026-01-02T03:04:05Z", "is not valid before ..."; empty: valid now.
std::string out_of_time(const X509* certificate);

}  // namespace rq::tls
