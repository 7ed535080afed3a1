// OpenSSL's objects with owners, and its errors in Go's words. Private to this folder and to who reads its files
// (tls/files.h).
#pragma once

#include <openssl/ssl.h>

#include <memory>
#include <string>

#include "tls/tls.h"

namespace rq::tls {

template <auto Free>
struct Freer {
  template <class T>
  void operator()(T* object) const {
    Free(object);
  }
};
using SslPtr = std::unique_ptr<SSL, Freer<&SSL_free>>;
using StorePtr = std::unique_ptr<X509_STORE, Freer<&X509_STORE_free>>;
inline void free_names(STACK_OF(X509_NAME) * names) { sk_X509_NAME_pop_free(names, X509_NAME_free); }
using NamesPtr = std::unique_ptr<STACK_OF(X509_NAME), Freer<&free_names>>;

Session::Cause::Kind kind_of(unsigned long code);  // of a failure; `code` as ERR_get_error() gives it
// Takes the error that the last call left behind. `refused`: what refused_text() said of the peer's certificate.
std::string take_error(const SSL* ssl, const std::string& refused);
// Why a certificate is refused, in a verify callback.
std::string refused_text(X509_STORE_CTX* context, const std::string& host, const std::string& common_name);
std::string time_text(const ASN1_TIME* time);
std::string common_name_of(X509* certificate);

}  // namespace rq::tls
