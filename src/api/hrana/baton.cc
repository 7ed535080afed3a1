#include "hrana/baton.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <cstring>

#include "base/assert.h"
#include "base/base64url.h"
#include "base/go_text.h"

namespace rq::hrana {
namespace {

constexpr std::size_t kSignatureBytes = 16;

std::string signature(std::string_view bytes, std::uint64_t cluster_key) {
  std::array<unsigned char, 32> out{};
  std::string key = "rqlite++ baton ";
  key.append(reinterpret_cast<const char*>(&cluster_key), sizeof cluster_key);  // all nodes are little-endian
  const unsigned char* const done = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                                         reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), out.data(),
                                         nullptr);
  RQ_ASSERT(done != nullptr);
  return {reinterpret_cast<const char*>(out.data()), kSignatureBytes};
}

}  // namespace

std::string seal(const pb::Baton& baton, std::uint64_t cluster_key) {
  const std::string bytes = baton.SerializeAsString();
  return base64url(bytes + signature(bytes, cluster_key));
}

std::optional<pb::Baton> open_baton(std::string_view text, std::uint64_t cluster_key) {
  const std::optional<std::string> bytes = decode_any_base64(text);
  if (!bytes || bytes->size() <= kSignatureBytes) return std::nullopt;
  const std::string_view content = std::string_view(*bytes).substr(0, bytes->size() - kSignatureBytes);
  if (signature(content, cluster_key) != std::string_view(*bytes).substr(content.size())) return std::nullopt;
  pb::Baton baton;
  if (!baton.ParseFromArray(content.data(), static_cast<int>(content.size()))) return std::nullopt;
  return baton;
}

}  // namespace rq::hrana
