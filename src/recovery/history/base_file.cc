#include "history/base_file.h"

#include <zstd.h>

#include <memory>

#include "archive/checksum.h"
#include "base/assert.h"
#include "history/reader.h"

namespace rq::history {
namespace {

class Compressed final : public backup::Source {
 public:
  explicit Compressed(backup::Source& plain) : plain_(plain) {
    RQ_ASSERT(context_ != nullptr);
    ZSTD_CCtx_setParameter(context_.get(), ZSTD_c_compressionLevel, 1);
    ZSTD_CCtx_setParameter(context_.get(), ZSTD_c_checksumFlag, 1);
  }

  Result<Piece> next() override {
    RQ_TRY(const Piece plain, plain_.next());
    sum_.add(plain.bytes);
    bytes_ += plain.bytes.size();
    Piece piece{.bytes = {}, .last = plain.last};
    ZSTD_inBuffer in{plain.bytes.data(), plain.bytes.size(), 0};
    for (bool done = false; !done;) {
      ZSTD_outBuffer out{buffer_.data(), buffer_.size(), 0};
      const std::size_t left = ZSTD_compressStream2(context_.get(), &out, &in,
                                                    plain.last ? ZSTD_e_end : ZSTD_e_continue);
      if (ZSTD_isError(left) != 0) return fail(Errc::Internal, ZSTD_getErrorName(left));
      piece.bytes.append(buffer_.data(), out.pos);
      done = plain.last ? left == 0 : in.pos == in.size;
    }
    return piece;
  }
  void cancel() override { plain_.cancel(); }

  std::uint64_t bytes() const { return bytes_; }
  std::string sha256() { return sum_.value(); }

 private:
  backup::Source& plain_;
  const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context_{ZSTD_createCCtx(), ZSTD_freeCCtx};
  std::string buffer_ = std::string(ZSTD_CStreamOutSize(), '\0');
  archive::Sha256 sum_;
  std::uint64_t bytes_ = 0;
};

}  // namespace

Result<> upload_image(archive::Storage& storage, Base& base, backup::Source& image) {
  Compressed compressed(image);
  RQ_CHECK(storage.upload(base.name.image_file(), ZSTD_compressBound(base.bytes), compressed));
  RQ_ASSERT(compressed.bytes() == base.bytes);
  base.sha256 = compressed.sha256();
  return {};
}

Result<> publish(archive::Storage& storage, const Base& base) {
  // Retention takes an image into account only if it sees it. If it did not see this one, then this listing shows the
  // base that it keeps.
  RQ_TRY(const std::vector<archive::StoredFile> files, storage.list(bases_directory(base.name.timeline)));
  for (const ListedBase& other : bases_in(base.name.timeline, files))
    if (other.name.mark.index > base.name.mark.index || other.name.segment > base.name.segment)
      return fail(Errc::Canceled, "another leader has published a base in the meantime");
  const Result<Segment> segment = Reader(storage).segment(base.name.timeline, base.name.segment);
  if (!segment && segment.error().code == Errc::Corrupt) return fail(Errc::NotFound, segment.error().detail);
  if (!segment) return fail(segment.error());
  Result<> created = storage.create(base.name.manifest_file(), encode(base));
  if (!created && created.error().code == Errc::AlreadyExists) return {};  // no other writer knows the name
  return created;
}

Result<> download_image(archive::Storage& storage, const Base& base, const archive::Storage::Sink& sink) {
  const std::string name = base.name.image_file();
  const auto damaged = [&name](const std::string& why) { return fail(Errc::Corrupt, name + " is damaged: " + why); };
  const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context(ZSTD_createDCtx(), ZSTD_freeDCtx);
  RQ_ASSERT(context != nullptr);
  std::string buffer(backup::kPieceBytes, '\0');
  archive::Sha256 sum;
  std::uint64_t bytes = 0;
  bool complete = false;
  const Result<> read = storage.read(name, [&](std::string_view chunk) -> Result<> {
    ZSTD_inBuffer in{chunk.data(), chunk.size(), 0};
    for (bool full = false; in.pos < in.size || (full && !complete);) {
      ZSTD_outBuffer out{buffer.data(), buffer.size(), 0};
      const std::size_t left = ZSTD_decompressStream(context.get(), &out, &in);
      if (ZSTD_isError(left) != 0) return damaged(ZSTD_getErrorName(left));
      complete = left == 0;
      full = out.pos == out.size;
      bytes += out.pos;
      if (bytes > base.bytes) return damaged("it is larger than its manifest says");
      sum.add({buffer.data(), out.pos});
      RQ_CHECK(sink({buffer.data(), out.pos}));
    }
    return {};
  });
  if (!read) return read.error().code == Errc::NotFound ? fail(Errc::Corrupt, name + " is missing") : read;
  if (!complete) return damaged("it is truncated");
  if (sum.value() != base.sha256) return damaged("its SHA-256 differs from that in its manifest");
  return {};
}

}  // namespace rq::history
