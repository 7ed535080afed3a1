#include "executor/staged_image.h"

#include "base/digest.h"

namespace rq::executor {
namespace {

constexpr std::size_t kDigestPiece = 1u << 20;

}  // namespace

Result<std::string> digest_of(io::Disk& disk, const std::string& path, std::uint64_t size) {
  RQ_TRY(const auto file, disk.open(path, io::OpenMode::ReadOnly));
  RQ_TRY(const std::uint64_t bytes, file->size());
  if (bytes != size) return fail(Errc::NotFound, path + " is not complete");
  Digest digest;
  for (std::uint64_t at = 0; at < bytes;) {
    RQ_TRY(const std::string piece, file->read_at(at, kDigestPiece));
    if (piece.empty()) return fail(Errc::Io, path + " is truncated");
    digest.add(piece);
    at += piece.size();
  }
  return digest.value();
}

}  // namespace rq::executor
