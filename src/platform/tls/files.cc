#include "tls/files.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "base/go_text.h"

namespace rq::tls {
namespace {

constexpr std::size_t kFileMax = 16u << 20;

using BioPtr = std::unique_ptr<BIO, Freer<&BIO_free_all>>;
inline void free_infos(STACK_OF(X509_INFO) * infos) { sk_X509_INFO_pop_free(infos, X509_INFO_free); }
using InfosPtr = std::unique_ptr<STACK_OF(X509_INFO), Freer<&free_infos>>;

Result<std::string> read_file(const File& source) {
  const std::string& path = source.name;
  const auto failed = [&] {
    const std::string reason = errno_text(errno);
    return fail(Errc::Io, "open " + path + ": " + reason);
  };
  const std::unique_ptr<FILE, Freer<&std::fclose>> file(std::fopen(source.path.c_str(), "re"));
  if (!file) return failed();
  std::string out;
  char piece[16384];
  while (const std::size_t size = std::fread(piece, 1, sizeof piece, file.get())) {
    out.append(piece, size);
    if (out.size() > kFileMax) return fail(Errc::BadRequest, "tls: " + path + " is too large for a PEM file");
  }
  if (std::ferror(file.get()) != 0) return failed();
  return out;
}

// PEM is ASCII, whatever an editor or a shell made of it.
std::string plain(std::string text) {
  const bool little = text.starts_with("\xff\xfe"), big = text.starts_with("\xfe\xff");
  if (little || big) {
    std::string narrow;
    for (std::size_t i = 2; i + 1 < text.size(); i += 2) narrow += text[i + 1 - (little ? 1 : 0)];
    text = std::move(narrow);
  }
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);
  for (std::size_t i = 0; i + 1 < text.size(); ++i)
    if (text[i] == '\r' && text[i + 1] != '\n') text[i] = '\n';
  return text;
}

// What a file without PEM is; empty: nothing that is known.
std::string other_form(const std::string& path, const std::string& bytes) {
  if (bytes.empty()) return "tls: " + path + " is empty";
  const auto begin = [&] { return reinterpret_cast<const unsigned char*>(bytes.data()); };
  const auto size = static_cast<long>(bytes.size());
  std::string out;
  const unsigned char* at = begin();
  if (X509* certificate = d2i_X509(nullptr, &at, size)) {
    out = "a certificate in DER format, not PEM: convert it with `openssl x509 -inform der -in " + path +
          " -out NEW.pem`";
    X509_free(certificate);
  } else if (PKCS12* bundle = d2i_PKCS12(nullptr, &(at = begin()), size)) {
    out = "a PKCS#12 file, not PEM: convert it with `openssl pkcs12 -nodes -in " + path +
          " -out NEW.pem`, which writes both the certificate and the key";
    PKCS12_free(bundle);
  } else if (EVP_PKEY* key = d2i_AutoPrivateKey(nullptr, &(at = begin()), size)) {
    out = "a key in DER format, not PEM: convert it with `openssl pkey -inform der -in " + path + " -out NEW.key`";
    EVP_PKEY_free(key);
  }
  ERR_clear_error();
  return out.empty() ? out : "tls: " + path + " is " + out;
}

// `unknown_form`: the error for a file that is neither PEM nor any other known form.
Result<std::string> read_pem(const File& file, const std::string& unknown_form) {
  RQ_TRY(std::string bytes, read_file(file));
  std::string text = plain(bytes);
  if (text.find("-----BEGIN ") != std::string::npos) return text;
  const std::string form = other_form(file.name, bytes);
  return fail(Errc::BadRequest, form.empty() ? unknown_form : form);
}

Result<std::string> read_pem(const File& file) {
  return read_pem(file, "tls: failed to find any PEM data in " + file.name);
}

BioPtr reader(const std::string& text) { return BioPtr(BIO_new_mem_buf(text.data(), static_cast<int>(text.size()))); }

bool at_the_end() {
  const unsigned long code = ERR_peek_last_error();
  return ERR_GET_LIB(code) == ERR_LIB_PEM && ERR_GET_REASON(code) == PEM_R_NO_START_LINE;
}

std::string last_reason() {
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return reason == nullptr ? "" : std::string(": ") + reason;
}

Result<std::vector<CertificatePtr>> certificates_in(const std::string& text, const std::string& path) {
  ERR_clear_error();
  const BioPtr bio = reader(text);
  std::vector<CertificatePtr> out;
  while (X509* one = PEM_read_bio_X509_AUX(bio.get(), nullptr, nullptr, nullptr)) out.emplace_back(one);
  if (!at_the_end()) return fail(Errc::BadRequest, "tls: " + path + " is corrupt or truncated" + last_reason());
  ERR_clear_error();
  const bool key = text.find("PRIVATE KEY-----") != std::string::npos;
  if (out.empty())
    return fail(Errc::BadRequest,
                "tls: no certificate in " + path +
                    (key ? ", which contains a key; check whether the certificate and key files are swapped" : ""));
  return out;
}

struct Asking {
  const AskPassphrase& ask;
  const std::string& path;
  bool wanted = false, given = false;
};

// Without this OpenSSL asks on the terminal by itself.
int on_passphrase(char* to, int size, int, void* data) {
  auto* asking = static_cast<Asking*>(data);
  asking->wanted = true;
  const std::string passphrase = asking->ask ? asking->ask(asking->path) : std::string();
  if (passphrase.empty() || passphrase.size() > static_cast<std::size_t>(size)) return -1;
  asking->given = true;
  std::memcpy(to, passphrase.data(), passphrase.size());
  return static_cast<int>(passphrase.size());
}

Result<KeyPtr> key_in(const std::string& text, const std::string& path, const AskPassphrase& ask) {
  ERR_clear_error();
  Asking asking{ask, path};
  KeyPtr key(PEM_read_bio_PrivateKey(reader(text).get(), nullptr, &on_passphrase, &asking));
  const std::string reason = last_reason();
  if (key) return key;
  if (asking.given) return fail(Errc::BadRequest, "tls: wrong passphrase for the key in " + path);
  if (asking.wanted)
    return fail(Errc::BadRequest,
                "tls: the key in " + path +
                    " is encrypted, and its passphrase cannot be prompted for: decrypt it with `openssl pkey -in " +
                    path + " -out NEW.key`");
  const bool certificate = text.find("CERTIFICATE-----") != std::string::npos;
  if (text.find("PRIVATE KEY-----") == std::string::npos)
    return fail(
        Errc::BadRequest,
        "tls: no private key in " + path +
            (certificate ? ", which contains a certificate; check whether the certificate and key files are swapped"
                         : ""));
  return fail(Errc::BadRequest, "tls: the key in " + path + " is corrupt or truncated" + reason);
}

// Servers must send their own certificate first, then each one's issuer; files of authorities have them the other way
// round at times.
template <class IsOwn>
bool put_in_order(std::vector<CertificatePtr>& chain, IsOwn is_own) {
  const auto own = std::ranges::find_if(chain, is_own);
  if (own == chain.end()) return false;
  std::rotate(chain.begin(), own, own + 1);
  for (std::size_t done = 1; done < chain.size(); ++done) {
    const auto from = chain.begin() + static_cast<std::ptrdiff_t>(done);
    const auto issuer = std::find_if(from, chain.end(), [&](const CertificatePtr& one) {
      return X509_check_issued(one.get(), chain[done - 1].get()) == X509_V_OK;
    });
    if (issuer == chain.end()) break;
    std::rotate(from, issuer, issuer + 1);
  }
  return true;
}

}  // namespace

Result<std::vector<CertificatePtr>> read_certificates(const std::string& path) {
  RQ_TRY(const std::string text, read_pem(path));
  RQ_TRY(std::vector<CertificatePtr> chain, certificates_in(text, path));
  // Without the key: the one that signed none of the others.
  (void)put_in_order(chain, [&](const CertificatePtr& own) {
    return std::ranges::none_of(chain, [&](const CertificatePtr& other) {
      return other != own && X509_check_issued(own.get(), other.get()) == X509_V_OK;
    });
  });
  ERR_clear_error();
  return chain;
}

Result<Pair> read_pair(const File& cert, const File& key, const AskPassphrase& ask, const std::string& other_key) {
  RQ_TRY(const std::string cert_text, read_pem(cert));
  std::string key_text = cert_text;
  if (key.path != cert.path) {
    RQ_TRY(key_text, read_pem(key));
  }
  Pair out;
  RQ_TRY(out.chain, certificates_in(cert_text, cert.name));
  RQ_TRY(out.key, key_in(key_text, key.name, ask));
  const bool fits = put_in_order(
      out.chain, [&](const CertificatePtr& one) { return X509_check_private_key(one.get(), out.key.get()) == 1; });
  ERR_clear_error();
  if (!fits) return fail(Errc::BadRequest, other_key);
  return out;
}

Result<> use_pair(SSL_CTX* context, const Pair& pair, const std::string& cert_path) {
  ERR_clear_error();
  bool good = SSL_CTX_use_certificate(context, pair.chain.front().get()) == 1 &&
              SSL_CTX_use_PrivateKey(context, pair.key.get()) == 1;
  for (std::size_t i = 1; good && i < pair.chain.size(); ++i)
    good = SSL_CTX_add1_chain_cert(context, pair.chain[i].get()) == 1;
  if (!good) return fail(Errc::BadRequest, "tls: " + cert_path + " cannot be used" + last_reason());
  return {};
}

Result<Authorities> read_authorities(const File& file) {
  const std::string failed = "failed to parse root certificate(s) in \"" + file.name + "\"";
  Result<std::string> text = read_pem(file, "");
  if (!text && text.error().code == Errc::Io) return fail(text.error());
  if (!text) return fail(Errc::BadRequest, text.error().detail.empty() ? failed : failed + ": " + text.error().detail);
  ERR_clear_error();
  // Keys in the file aren't looked at: one with a passphrase doesn't matter.
  const InfosPtr infos(PEM_X509_INFO_read_bio(
      reader(*text).get(), nullptr, [](char*, int, int, void*) { return -1; }, nullptr));
  if (!infos) return fail(Errc::BadRequest, failed + last_reason());
  Authorities out{StorePtr(X509_STORE_new()), NamesPtr(sk_X509_NAME_new_null())};
  // A certificate that stands in the file is trusted, even if it is no CA: that is how Go has it.
  X509_STORE_set_flags(out.store.get(), X509_V_FLAG_PARTIAL_CHAIN);
  for (int i = 0; i < sk_X509_INFO_num(infos.get()); ++i) {
    const X509_INFO* info = sk_X509_INFO_value(infos.get(), i);
    if (info->crl != nullptr) X509_STORE_add_crl(out.store.get(), info->crl);
    if (info->x509 == nullptr) continue;
    X509_STORE_add_cert(out.store.get(), info->x509);
    sk_X509_NAME_push(out.names.get(), X509_NAME_dup(X509_get_subject_name(info->x509)));
  }
  ERR_clear_error();
  if (sk_X509_NAME_num(out.names.get()) == 0)
    return fail(Errc::BadRequest, failed + ": the file contains no certificate");
  return out;
}

bool is_revoked(const X509_STORE_CTX* context, X509* certificate) {
  STACK_OF(X509_CRL)* const lists = X509_STORE_CTX_get1_crls(context, X509_get_issuer_name(certificate));
  bool revoked = false;
  for (int i = 0; !revoked && i < sk_X509_CRL_num(lists); ++i)
    revoked = X509_CRL_get0_by_cert(sk_X509_CRL_value(lists, i), nullptr, certificate) == 1;
  sk_X509_CRL_pop_free(lists, X509_CRL_free);
  return revoked;
}

std::string out_of_time(const X509* certificate) {
  if (X509_cmp_current_time(X509_get0_notAfter(certificate)) < 0)
    return "expired " + time_text(X509_get0_notAfter(certificate));
  if (X509_cmp_current_time(X509_get0_notBefore(certificate)) > 0)
    return "is not valid before " + time_text(X509_get0_notBefore(certificate));
  return {};
}

}  // namespace rq::tls
