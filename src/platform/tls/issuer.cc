#include "tls/issuer.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/letters.h"
#include "base/strings.h"

namespace rq::tls {
namespace {

constexpr auto kClockSkew = std::chrono::days(1);  // a certificate is valid on a machine that is so far behind
constexpr int kSerialBits = 127;

using Extensions = std::vector<std::pair<int, std::string>>;  // NID, and the value in the syntax of x509v3_config(5)

std::unexpected<Error> openssl_failure() {
  const char* const reason = ERR_reason_error_string(ERR_get_error());
  return fail(Errc::Internal, std::string("cannot create a certificate: ") + (reason != nullptr ? reason : "unknown"));
}

std::time_t seconds_of(WallTime time) {
  return std::chrono::floor<std::chrono::seconds>(time.time_since_epoch()).count();
}

bool add_extensions(X509* certificate, X509* issuer, const Extensions& extensions) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  return std::ranges::all_of(extensions, [&](const auto& one) {
    const std::unique_ptr<X509_EXTENSION, Freer<&X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, &context, one.first, one.second.c_str()));
    return extension && X509_add_ext(certificate, extension.get(), -1) == 1;
  });
}

struct Subject {
  std::string common_name;
  WallTime now;
  std::chrono::days lifetime;
  Extensions extensions;
};

// Without an `issuer`, the certificate is signed by its own key.
Result<std::pair<CertificatePtr, KeyPtr>> sign(const Subject& subject, X509* issuer, EVP_PKEY* issuer_key) {
  KeyPtr key(EVP_EC_gen("P-256"));
  CertificatePtr certificate(X509_new());
  const std::unique_ptr<BIGNUM, Freer<&BN_free>> serial(BN_new());
  if (!key || !certificate || !serial) return openssl_failure();
  X509* const made = certificate.get();
  X509* const signer = issuer != nullptr ? issuer : made;
  const std::vector<unsigned char> name(subject.common_name.begin(), subject.common_name.end());
  const WallTime first = subject.now - kClockSkew;
  const WallTime last = first + subject.lifetime - std::chrono::seconds(1);  // RFC 5280 counts both ends
  const bool done = X509_set_version(made, X509_VERSION_3) == 1 &&
                    BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                    BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
                    ASN1_TIME_set(X509_getm_notBefore(made), seconds_of(first)) != nullptr &&
                    ASN1_TIME_set(X509_getm_notAfter(made), seconds_of(last)) != nullptr &&
                    X509_NAME_add_entry_by_NID(X509_get_subject_name(made), NID_commonName, MBSTRING_UTF8, name.data(),
                                               static_cast<int>(name.size()), -1, 0) == 1 &&
                    X509_set_issuer_name(made, X509_get_subject_name(signer)) == 1 &&
                    X509_set_pubkey(made, key.get()) == 1 && add_extensions(made, signer, subject.extensions) &&
                    X509_sign(made, issuer != nullptr ? issuer_key : key.get(), EVP_sha256()) > 0;
  if (!done) return openssl_failure();
  return std::pair(std::move(certificate), std::move(key));
}

// `write` returns 1 for success, as OpenSSL's PEM_write_bio functions do.
template <class Write>
Result<std::string> written_by(Write write) {
  const std::unique_ptr<BIO, Freer<&BIO_free>> memory(BIO_new(BIO_s_mem()));
  if (!memory || write(memory.get()) != 1) return openssl_failure();
  std::string text(BIO_ctrl_pending(memory.get()), '\0');
  (void)BIO_read(memory.get(), text.data(), static_cast<int>(text.size()));
  return text;
}

Result<std::string> pem_of(const X509* certificate) {
  return written_by([certificate](BIO* out) { return PEM_write_bio_X509(out, certificate); });
}

Result<PemPair> pem_of(const X509* certificate, const EVP_PKEY* key) {
  const auto write_key = [key](BIO* out) {
    return PEM_write_bio_PrivateKey(out, key, nullptr, nullptr, 0, nullptr, nullptr);
  };
  PemPair pem;
  RQ_TRY(pem.certificate, pem_of(certificate));
  RQ_TRY(pem.key, written_by(write_key));
  return pem;
}

}  // namespace

std::string alternative_name(const std::string& host) {
  in6_addr bytes{};
  std::array<char, INET6_ADDRSTRLEN> text{};
  for (const int family : {AF_INET, AF_INET6})
    if (::inet_pton(family, host.c_str(), &bytes) == 1)
      return std::string("IP:") + ::inet_ntop(family, &bytes, text.data(), text.size());
  return "DNS:" + lower_case(host);
}

Result<std::set<std::string>> read_alternative_names(const std::string& cert_path) {
  RQ_TRY(const std::vector<CertificatePtr> chain, read_certificates(cert_path));
  const std::unique_ptr<GENERAL_NAMES, Freer<&GENERAL_NAMES_free>> all(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(chain.front().get(), NID_subject_alt_name, nullptr, nullptr)));
  std::set<std::string> names;
  for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i) {
    GENERAL_NAME* const name = sk_GENERAL_NAME_value(all.get(), i);
    RQ_TRY(std::string text, written_by([name](BIO* out) { return GENERAL_NAME_print(out, name); }));
    if (name->type == GEN_IPADD)
      names.insert(alternative_name(text.substr(text.find(':') + 1)));
    else if (name->type == GEN_DNS)
      names.insert("DNS" + lower_case(text.substr(text.find(':'))));
    else if (name->type == GEN_EMAIL || name->type == GEN_URI)
      names.insert(text);
    else
      return fail(Errc::BadRequest,
                  text.append(" in " + cert_path + " cannot be kept; renew it by hand, or delete it"));
  }
  return names;
}

Result<std::string> certificates_pem(const std::string& path) {
  RQ_TRY(const std::vector<CertificatePtr> certificates, read_certificates(path));
  std::string all;
  for (const CertificatePtr& certificate : certificates) {
    RQ_TRY(const std::string one, pem_of(certificate.get()));
    all += one;
  }
  return all;
}

Result<Issuer> Issuer::create(const std::string& common_name, WallTime now, std::chrono::days lifetime) {
  const Extensions extensions = {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                                 {NID_key_usage, "critical,keyCertSign,cRLSign"},
                                 {NID_subject_key_identifier, "hash"}};
  RQ_TRY(auto made, sign({common_name, now, lifetime, extensions}, nullptr, nullptr));
  return Issuer(std::move(made.first), std::move(made.second));
}

Result<Issuer> Issuer::open(const std::string& cert_path, const std::string& key_path) {
  RQ_TRY(Pair pair, read_pair(cert_path, key_path, {}, key_path + " is not the key of " + cert_path));
  if (X509_check_ca(pair.chain.front().get()) == 0)
    return fail(Errc::BadRequest, cert_path + " is not the certificate of an authority");
  return Issuer(std::move(pair.chain.front()), std::move(pair.key));
}

Result<PemPair> Issuer::pem() const { return pem_of(certificate_.get(), key_.get()); }

Result<PemPair> Issuer::issue(const std::string& common_name, const std::set<std::string>& names, WallTime now,
                              std::chrono::days lifetime) const {
  const ASN1_TIME* const end = X509_get0_notAfter(certificate_.get());
  if (ASN1_TIME_cmp_time_t(end, seconds_of(now + lifetime)) < 0)
    return fail(Errc::BadRequest,
                "the certificate authority expires at " + time_text(end) +
                    ", before a new certificate would; replace it first with `rqlited init -rotate ca`");
  for (const std::string& name : names)
    if (name.find(',') != std::string::npos) return fail(Errc::BadRequest, "invalid name " + name);
  const Extensions extensions = {
      {NID_basic_constraints, "critical,CA:FALSE"}, {NID_key_usage, "critical,digitalSignature"},
      {NID_ext_key_usage, "serverAuth,clientAuth"}, {NID_subject_key_identifier, "hash"},
      {NID_authority_key_identifier, "keyid"},      {NID_subject_alt_name, joined(names, ",")}};
  RQ_TRY(const auto made, sign({common_name, now, lifetime, extensions}, certificate_.get(), key_.get()));
  return pem_of(made.first.get(), made.second.get());
}

Result<std::string> Issuer::revoke(const std::string& cert_path, WallTime now) const {
  RQ_TRY(const std::vector<CertificatePtr> chain, read_certificates(cert_path));
  X509* const revoked = chain.front().get();
  if (X509_check_issued(certificate_.get(), revoked) != X509_V_OK) return "";
  const std::unique_ptr<X509_CRL, Freer<&X509_CRL_free>> list(X509_CRL_new());
  const std::unique_ptr<ASN1_TIME, Freer<&ASN1_TIME_free>> time(ASN1_TIME_set(nullptr, seconds_of(now)));
  std::unique_ptr<X509_REVOKED, Freer<&X509_REVOKED_free>> entry(X509_REVOKED_new());
  const bool done = list && time && entry &&
                    X509_REVOKED_set_serialNumber(entry.get(), X509_get_serialNumber(revoked)) == 1 &&
                    X509_REVOKED_set_revocationDate(entry.get(), time.get()) == 1 &&
                    X509_CRL_add0_revoked(list.get(), entry.release()) == 1 &&
                    X509_CRL_set_issuer_name(list.get(), X509_get_issuer_name(revoked)) == 1 &&
                    X509_CRL_set1_lastUpdate(list.get(), time.get()) == 1 &&
                    X509_CRL_set1_nextUpdate(list.get(), X509_get0_notAfter(certificate_.get())) == 1 &&
                    X509_CRL_sign(list.get(), key_.get(), EVP_sha256()) > 0;
  if (!done) return openssl_failure();
  return written_by([&list](BIO* out) { return PEM_write_bio_X509_CRL(out, list.get()); });
}

}  // namespace rq::tls
