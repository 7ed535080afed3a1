#include "http/replay_context.h"

#include <cstring>
#include <optional>

#include "base/base64url.h"
#include "http/idempotency_key.h"

namespace rq::http {
namespace {

constexpr std::size_t kSignatureBytes = 16, kRowChoicesBytesMax = 2048;

template <class T>
std::string_view bytes_of(const T& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};  // all nodes are little-endian
}

std::string subject_of(std::string_view user, const pb::Request& statements) {
  const pb::Once hashes = once_of(user, {}, statements);
  return hashes.key() + hashes.digest();
}

}  // namespace

ReplayContext::ReplayContext(std::uint64_t cluster_key, std::string_view user, const pb::Request& statements,
                             std::uint64_t nonce)
    : cluster_key_(cluster_key), subject_(subject_of(user, statements)), stamp_{.nonce = nonce} {}

std::string ReplayContext::sign(std::string_view purpose, const Stamp& stamp) const {
  return hash_of({bytes_of(cluster_key_), purpose, subject_, bytes_of(stamp)});
}

std::string ReplayContext::seed() const { return sign("replay seed", {.nonce = stamp_.nonce}); }

std::string ReplayContext::text(std::int64_t wall_ms, std::string_view row_choices) const {
  const Stamp stamp{stamp_.nonce, wall_ms};
  const std::string choices(row_choices.size() <= kRowChoicesBytesMax ? row_choices : std::string_view());
  return base64url(std::string(bytes_of(stamp)) + sign("replay context" + choices, stamp) + choices);
}

void ReplayContext::adopt(std::string_view text, WallTime now) {
  const std::optional<std::string> bytes = decode_any_base64(text);
  if (!bytes || bytes->size() < sizeof(Stamp) + kSignatureBytes) return;
  Stamp stamp;
  std::memcpy(&stamp, bytes->data(), sizeof stamp);
  const std::string choices = bytes->substr(sizeof stamp + kSignatureBytes);
  // The comparison of hashes takes a time that says nothing about the signature.
  if (hash_of({bytes->substr(sizeof stamp, kSignatureBytes)}) != hash_of({sign("replay context" + choices, stamp)}))
    return;
  if (std::chrono::milliseconds(unix_ms(now) - stamp.wall_ms) > kLifetime) return;
  stamp_ = stamp;
  row_choices_ = choices;
}

}  // namespace rq::http
