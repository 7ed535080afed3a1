#include "backup/gzip.h"

#include <zlib.h>

namespace rq::backup {
namespace {

constexpr int kGzipWindow = 15 + 16;
constexpr std::size_t kOutBytes = 64 * 1024;

class Compressed final : public Source {
 public:
  explicit Compressed(std::unique_ptr<Source> source) : source_(std::move(source)) {}
  ~Compressed() override { deflateEnd(&stream_); }
  bool begin() { return deflateInit2(&stream_, Z_BEST_SPEED, Z_DEFLATED, kGzipWindow, 8, Z_DEFAULT_STRATEGY) == Z_OK; }

  Result<Piece> next() override {
    Piece out;
    while (out.bytes.size() < kPieceBytes / 2 && !out.last) {
      RQ_TRY(const Piece piece, source_->next());
      add(piece, out.bytes);
      out.last = piece.last;
    }
    return out;
  }
  void cancel() override { source_->cancel(); }

 private:
  void add(const Piece& piece, std::string& out) {
    stream_.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(piece.bytes.data()));
    stream_.avail_in = static_cast<uInt>(piece.bytes.size());
    do {
      const std::size_t size = out.size();
      out.resize(size + kOutBytes);
      stream_.next_out = reinterpret_cast<Bytef*>(out.data() + size);
      stream_.avail_out = static_cast<uInt>(kOutBytes);
      deflate(&stream_, piece.last ? Z_FINISH : Z_NO_FLUSH);
      out.resize(size + kOutBytes - stream_.avail_out);
    } while (stream_.avail_out == 0);
  }

  const std::unique_ptr<Source> source_;
  z_stream stream_{};
};

}  // namespace

Result<std::unique_ptr<Source>> compressed(std::unique_ptr<Source> source) {
  auto out = std::make_unique<Compressed>(std::move(source));
  if (!out->begin()) return fail(Errc::Internal, "out of memory");
  return std::unique_ptr<Source>(std::move(out));
}

}  // namespace rq::backup
