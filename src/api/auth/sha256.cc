#include "auth/sha256.h"

#include <openssl/sha.h>

#include "base/assert.h"

namespace rq::auth {

// OpenSSL's EVP interface takes longer to allocate and free its context than to hash a secret.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
Digest sha256(std::initializer_list<std::string_view> parts) {
  SHA256_CTX context;
  RQ_ASSERT(SHA256_Init(&context) == 1);
  for (const std::string_view part : parts) RQ_ASSERT(SHA256_Update(&context, part.data(), part.size()) == 1);
  Digest digest{};
  RQ_ASSERT(SHA256_Final(digest.data(), &context) == 1);
  return digest;
}
#pragma GCC diagnostic pop

}  // namespace rq::auth
