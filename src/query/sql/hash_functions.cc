// md5() and the SHA functions (docs/develop/sql.md#hashes).
#include <openssl/evp.h>

#include <array>
#include <new>

#include "base/hex.h"
#include "sql/functions.h"

namespace rq::sql {
namespace {

// Those of a BLOB, or of the text in UTF-8.
std::string_view bytes_of(const FunctionCall& call) {
  sqlite3_value* const value = call.arguments[0];
  if (sqlite3_value_type(value) != SQLITE_BLOB) return call.text(0);
  const auto* const begin = static_cast<const char*>(sqlite3_value_blob(value));
  return {begin, static_cast<std::size_t>(sqlite3_value_bytes(value))};
}

template <const EVP_MD* (*Algorithm)()>
void hex_digest(const FunctionCall& call) {
  if (call.is_null(0)) return;
  const std::string_view bytes = bytes_of(call);
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  // A failure is this node's alone, so it must not become the statement's result.
  if (EVP_Digest(bytes.data(), bytes.size(), digest.data(), &size, Algorithm(), nullptr) != 1) throw std::bad_alloc();
  call.return_text(hex_of({reinterpret_cast<const char*>(digest.data()), size}));
}

constexpr std::array kHashFunctions = {
    Function{"md5", 1, 1, hex_digest<EVP_md5>},       Function{"sha1", 1, 1, hex_digest<EVP_sha1>},
    Function{"sha224", 1, 1, hex_digest<EVP_sha224>}, Function{"sha256", 1, 1, hex_digest<EVP_sha256>},
    Function{"sha384", 1, 1, hex_digest<EVP_sha384>}, Function{"sha512", 1, 1, hex_digest<EVP_sha512>},
};

}  // namespace

std::span<const Function> hash_functions() { return kHashFunctions; }

}  // namespace rq::sql
