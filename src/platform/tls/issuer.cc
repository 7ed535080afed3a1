#include "tls/issuer.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace rq::tls {
namespace {

constexpr auto kClockSkew = std::chrono::days(1);  // a certificate is valid on a machine that is so far behind
constexpr int kSerialBits = 127;

using Extensions = std::vector<std::pair<int, std::string>>;  // NID, and the value in the syntax of x509v3_config(5)

tl::unexpected<Error> openssl_failure() {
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
  const bool done = X509_set_version(made, X509_VERSION_3) == 1 &&
                    BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                    BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
                    ASN1_TIME_set(X509_getm_notBefore(made), seconds_of(subject.now - kClockSkew)) != nullptr &&
                    ASN1_TIME_set(X509_getm_notAfter(made), seconds_of(subject.now + subject.lifetime)) != nullptr &&
                    X509_NAME_add_entry_by_NID(X509_get_subject_name(made), NID_commonName, MBSTRING_UTF8, name.data(),
                                               static_cast<int>(name.size()), -1, 0) == 1 &&
                    X509_set_issuer_name(made, X509_get_subject_name(signer)) == 1 &&
                    X509_set_pubkey(made, key.get()) == 1 && add_extensions(made, signer, subject.extensions) &&
                    X509_sign(made, issuer != nullptr ? issuer_key : key.get(), EVP_sha256()) > 0;
  if (!done) return openssl_failure();
  return std::pair(std::move(certificate), std::move(key));
}

Result<PemPair> pem_of(const X509* certificate, const EVP_PKEY* key) {
  const std::unique_ptr<BIO, Freer<&BIO_free>> memory(BIO_new(BIO_s_mem()));
  const auto take = [&memory] {
    std::string text(BIO_ctrl_pending(memory.get()), '\0');
    (void)BIO_read(memory.get(), text.data(), static_cast<int>(text.size()));
    return text;
  };
  if (!memory || PEM_write_bio_X509(memory.get(), certificate) != 1) return openssl_failure();
  PemPair pem{.certificate = take()};
  if (PEM_write_bio_PrivateKey(memory.get(), key, nullptr, nullptr, 0, nullptr, nullptr) != 1) return openssl_failure();
  pem.key = take();
  return pem;
}

}  // namespace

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

Result<PemPair> Issuer::issue(const std::string& common_name, const std::string& host, WallTime now,
                              std::chrono::days lifetime) const {
  const ASN1_TIME* const end = X509_get0_notAfter(certificate_.get());
  if (ASN1_TIME_cmp_time_t(end, seconds_of(now + lifetime)) < 0)
    return fail(Errc::BadRequest, "the certificate authority expires at " + time_text(end) +
                                      ", before a new certificate would; replace it first (docs/security.md)");
  if (host.find(',') != std::string::npos) return fail(Errc::BadRequest, "invalid host " + host);
  const std::unique_ptr<ASN1_OCTET_STRING, Freer<&ASN1_OCTET_STRING_free>> address(a2i_IPADDRESS(host.c_str()));
  const Extensions extensions = {
      {NID_basic_constraints, "critical,CA:FALSE"}, {NID_key_usage, "critical,digitalSignature"},
      {NID_ext_key_usage, "serverAuth,clientAuth"}, {NID_subject_key_identifier, "hash"},
      {NID_authority_key_identifier, "keyid"},      {NID_subject_alt_name, (address ? "IP:" : "DNS:") + host}};
  RQ_TRY(const auto made, sign({common_name, now, lifetime, extensions}, certificate_.get(), key_.get()));
  return pem_of(made.first.get(), made.second.get());
}

}  // namespace rq::tls
