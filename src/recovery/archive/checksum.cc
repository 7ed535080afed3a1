#include "archive/checksum.h"

#include <openssl/evp.h>

#include <array>

#include "backup/image_check.h"
#include "base/assert.h"
#include "base/hex.h"

namespace rq::archive {

struct Sha256::State {
  EVP_MD_CTX* const context = EVP_MD_CTX_new();
  State() { RQ_ASSERT(context != nullptr && EVP_DigestInit_ex(context, EVP_sha256(), nullptr) == 1); }
  ~State() { EVP_MD_CTX_free(context); }
};

Sha256::Sha256() : state_(std::make_unique<State>()) {}
Sha256::~Sha256() = default;

void Sha256::add(std::string_view bytes) { EVP_DigestUpdate(state_->context, bytes.data(), bytes.size()); }

std::string Sha256::value() {
  std::array<unsigned char, 32> hash{};
  EVP_DigestFinal_ex(state_->context, hash.data(), nullptr);
  return hex_of({reinterpret_cast<const char*>(hash.data()), hash.size()});
}

std::string sha256_of(std::string_view bytes) {
  Sha256 sum;
  sum.add(bytes);
  return sum.value();
}

Result<Checksum> checksum(backup::Source& source) {
  Sha256 sum;
  Checksum out;
  for (bool last = false; !last;) {
    RQ_TRY(const Piece piece, source.next());
    sum.add(piece.bytes);
    out.bytes += piece.bytes.size();
    last = piece.last;
  }
  out.sha256 = sum.value();
  RQ_CHECK(source.rewind());
  return out;
}

text::Sink UnpackedSum::sink() {
  return [this](std::string_view bytes) {
    header_ += bytes.substr(0, backup::kImageHeaderBytes - header_.size());
    sum_.add(bytes);
    bytes_ += bytes.size();
    return Result<>();
  };
}

void UnpackedSum::add(std::string_view stored) { damaged_ = damaged_ || !unpacker_.add(stored, sink()); }

std::optional<Checksum> UnpackedSum::end() {
  if (damaged_ || !unpacker_.end(sink())) return std::nullopt;
  return Checksum{.bytes = bytes_, .sha256 = sum_.value()};
}

}  // namespace rq::archive
