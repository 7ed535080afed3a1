#include "text/unpack.h"

#include <zlib.h>

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

namespace rq::text {
namespace {

constexpr std::string_view kGzip = "\x1f\x8b\x08";
constexpr int kGzipWindow = 16 + MAX_WBITS;  // 16: gzip only

}  // namespace

struct Unpacker::Inflater {
  Inflater() { good = ::inflateInit2(&stream, kGzipWindow) == Z_OK; }
  ~Inflater() {
    if (good) ::inflateEnd(&stream);
  }
  Inflater(const Inflater&) = delete;
  Inflater& operator=(const Inflater&) = delete;

  z_stream stream{};
  bool good = false;
  enum class Where : unsigned char { Within, Behind, Padding } where = Where::Within;  // of a member
  std::array<char, 64 * 1024> out{};
};

Unpacker::Unpacker() = default;
Unpacker::~Unpacker() = default;

Result<> Unpacker::add(std::string_view bytes, const Sink& out) {
  if (kind_ == Kind::Plain) return bytes.empty() ? Result<>() : out(bytes);
  if (kind_ == Kind::Packed) return unpack(bytes, out);
  head_ += bytes;
  if (!head_.starts_with(kGzip)) {
    if (kGzip.starts_with(head_)) return {};  // too short to tell
    kind_ = Kind::Plain;
    return out(std::exchange(head_, {}));
  }
  kind_ = Kind::Packed;
  inflater_ = std::make_unique<Inflater>();
  return unpack(std::exchange(head_, {}), out);
}

Result<> Unpacker::unpack(std::string_view bytes, const Sink& out) {
  using Where = Inflater::Where;
  Inflater& in = *inflater_;
  if (!in.good) return fail(Errc::Internal, "out of memory");
  while (!bytes.empty()) {
    if (in.where != Where::Within) {
      const std::size_t zeros = std::min(bytes.find_first_not_of('\0'), bytes.size());
      if (zeros > 0) in.where = Where::Padding;
      bytes.remove_prefix(zeros);
      if (bytes.empty()) break;
      if (in.where == Where::Padding) return fail(Errc::BadRequest, "the gzip data is corrupt: it has trailing bytes");
      ::inflateReset(&in.stream);
      in.where = Where::Within;
    }
    const std::size_t taken = std::min<std::size_t>(bytes.size(), std::numeric_limits<uInt>::max());
    in.stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(bytes.data()));
    in.stream.avail_in = static_cast<uInt>(taken);
    do {
      in.stream.next_out = reinterpret_cast<Bytef*>(in.out.data());
      in.stream.avail_out = static_cast<uInt>(in.out.size());
      const int code = ::inflate(&in.stream, Z_NO_FLUSH);
      const std::size_t size = in.out.size() - in.stream.avail_out;
      if (size > 0) RQ_CHECK(out(std::string_view(in.out.data(), size)));
      if (code != Z_OK && code != Z_STREAM_END && code != Z_BUF_ERROR)
        return fail(Errc::BadRequest, "the gzip data is corrupt");
      if (code == Z_STREAM_END) in.where = Where::Behind;
    } while (in.where == Where::Within && in.stream.avail_out == 0);
    bytes.remove_prefix(taken - in.stream.avail_in);
  }
  return {};
}

Result<> Unpacker::end(const Sink& out) {
  if (kind_ == Kind::Unknown && !head_.empty()) return out(std::exchange(head_, {}));
  if (kind_ == Kind::Packed && inflater_->where == Inflater::Where::Within)
    return fail(Errc::BadRequest, "the gzip data is truncated");
  return {};
}

}  // namespace rq::text
