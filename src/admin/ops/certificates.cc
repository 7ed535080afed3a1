#include "ops/certificates.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
#include <functional>
#include <memory>

#include "tls/files.h"

namespace rq::ops {
namespace {

using tls::CertificatePtr;
using StoreContext = std::unique_ptr<X509_STORE_CTX, tls::Freer<&X509_STORE_CTX_free>>;

struct FreeStack {
  void operator()(STACK_OF(X509) * stack) const { sk_X509_pop_free(stack, X509_free); }
};
using Chain = std::unique_ptr<STACK_OF(X509), FreeStack>;

WallTime time_of(const ASN1_TIME* time) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(time, &parts) != 1) return {};
  return WallTime(std::chrono::seconds(::timegm(&parts)));
}

std::string common_name(X509* certificate) {
  char text[256] = {};
  X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, text, sizeof text);
  return text;
}

std::vector<std::string> alternative_names(X509* certificate) {
  std::vector<std::string> out;
  auto* names = static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  for (int i = 0; names != nullptr && i < sk_GENERAL_NAME_num(names); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names, i);
    if (name->type == GEN_DNS) {
      out.emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(name->d.dNSName)),
                       static_cast<std::size_t>(ASN1_STRING_length(name->d.dNSName)));
    } else if (name->type == GEN_IPADD) {
      char text[INET6_ADDRSTRLEN] = {};
      const int family = ASN1_STRING_length(name->d.iPAddress) == 4 ? AF_INET : AF_INET6;
      out.emplace_back(
          ::inet_ntop(family, ASN1_STRING_get0_data(name->d.iPAddress), text, sizeof text) == nullptr ? "?" : text);
    }
  }
  GENERAL_NAMES_free(names);
  return out;
}

}  // namespace

Result<CertificateFacts> read_certificate(const std::string& path) {
  RQ_TRY(const std::vector<CertificatePtr> chain, tls::read_certificates(path));
  X509* leaf = chain.front().get();
  CertificateFacts facts{.subject = common_name(leaf),
                         .names = alternative_names(leaf),
                         .not_before = time_of(X509_get0_notBefore(leaf)),
                         .not_after = time_of(X509_get0_notAfter(leaf))};
  for (const CertificatePtr& one : chain)
    facts.not_after = std::min(facts.not_after, time_of(X509_get0_notAfter(one.get())));
  return facts;
}

Result<Expiry> first_expiry(const std::string& cert_path, const std::string& ca_path) {
  RQ_TRY(const std::vector<CertificatePtr> chain, tls::read_certificates(cert_path));
  const auto end_of = [](const CertificatePtr& one) { return time_of(X509_get0_notAfter(one.get())); };
  const CertificatePtr& earliest = *std::ranges::min_element(chain, {}, end_of);
  Expiry first{cert_path, common_name(earliest.get()), end_of(earliest)};
  if (ca_path.empty()) return first;
  RQ_TRY(std::vector<CertificatePtr> authorities, tls::read_certificates(ca_path));
  std::ranges::sort(authorities, std::greater(), end_of);  // during a rotation, the new one of a name counts
  const auto issuer_of = [&authorities](const CertificatePtr& issued) {
    return std::ranges::find_if(authorities, [&issued](const CertificatePtr& one) {
      return X509_check_issued(one.get(), issued.get()) == X509_V_OK;
    });
  };
  auto issuer = issuer_of(chain.back());
  if (issuer == authorities.end()) issuer = authorities.begin();
  constexpr int kDepthMax = 8;  // a root is its own issuer
  for (int depth = 0; depth < kDepthMax && issuer != authorities.end(); ++depth, issuer = issuer_of(*issuer))
    if (end_of(*issuer) < first.not_after) first = {ca_path, common_name(issuer->get()), end_of(*issuer)};
  return first;
}

Result<> key_fits(const std::string& cert_path, const std::string& key_path) {
  const std::string other_key = "the key in " + key_path + " does not match the certificate in " + cert_path;
  RQ_CHECK(tls::read_pair(cert_path, key_path, {}, other_key));
  return {};
}

Result<> is_vouched_for(const std::string& cert_path, const std::string& ca_path) {
  RQ_TRY(const std::vector<CertificatePtr> chain, tls::read_certificates(cert_path));
  RQ_TRY(const tls::Authorities authorities, tls::read_authorities(ca_path));  // with the rules of the server
  const Chain others(sk_X509_new_null());
  for (std::size_t i = 1; i < chain.size(); ++i) {
    X509_up_ref(chain[i].get());
    sk_X509_push(others.get(), chain[i].get());
  }
  const StoreContext context(X509_STORE_CTX_new());
  X509_STORE_CTX_init(context.get(), authorities.store.get(), chain.front().get(), others.get());
  const bool good = X509_verify_cert(context.get()) == 1;
  ERR_clear_error();
  if (!good) return fail(Errc::BadRequest, X509_verify_cert_error_string(X509_STORE_CTX_get_error(context.get())));
  if (tls::is_revoked(context.get(), chain.front().get())) return fail(Errc::BadRequest, "certificate revoked");
  return {};
}

bool names_host(const std::string& cert_path, const std::string& host) {
  const Result<std::vector<CertificatePtr>> chain = tls::read_certificates(cert_path);
  if (!chain) return false;
  constexpr unsigned kAsTlsClients = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS;
  return X509_check_ip_asc(chain->front().get(), host.c_str(), 0) == 1 ||
         X509_check_host(chain->front().get(), host.data(), host.size(), kAsTlsClients, nullptr) == 1;
}

}  // namespace rq::ops
