#include "command/unit_parts.h"

#include <zstd.h>
#include <zstd_errors.h>

#include <climits>
#include <new>

namespace rq::command {

std::string compress_part(const pb::Request& part) {
  const std::string plain = part.SerializeAsString();
  std::string bytes(ZSTD_compressBound(plain.size()), '\0');
  const std::size_t size = ZSTD_compress(bytes.data(), bytes.size(), plain.data(), plain.size(), 1);
  if (ZSTD_isError(size) != 0) throw std::bad_alloc();  // the buffer is large enough
  return bytes.substr(0, size);
}

Result<pb::Request> decompress_part(std::string_view bytes) {
  const auto expected = ZSTD_getFrameContentSize(bytes.data(), bytes.size());  // errors are large values
  std::string plain(expected <= INT_MAX ? expected : 0, '\0');
  const std::size_t size = ZSTD_decompress(plain.data(), plain.size(), bytes.data(), bytes.size());
  if (ZSTD_getErrorCode(size) == ZSTD_error_memory_allocation) throw std::bad_alloc();
  pb::Request part;
  if (ZSTD_isError(size) != 0 || size != expected || !part.ParseFromString(plain) ||
      part.statements_size() != part.unit().steps_size())
    return fail(Errc::Corrupt, "cannot decode a part of a large transaction");
  return part;
}

}  // namespace rq::command
