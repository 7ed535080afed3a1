#include "console/zip.h"

#include <zlib.h>

#include <ctime>

#include "base/assert.h"

namespace rq::console {
namespace {

constexpr std::uint32_t kFile = 0x04034b50, kEntry = 0x02014b50, kEnd = 0x06054b50;
constexpr unsigned kVersion = 20, kUtf8 = 1u << 11, kDeflated = 8;

void put(std::string& out, std::uint64_t value, int bytes) {
  for (; bytes > 0; --bytes, value >>= 8) out += static_cast<char>(value);
}

std::string deflated(std::string_view content) {
  z_stream stream{};
  RQ_ASSERT(deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, -MAX_WBITS, 8, Z_DEFAULT_STRATEGY) == Z_OK);
  std::string out(deflateBound(&stream, content.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(content.data()));
  stream.avail_in = static_cast<uInt>(content.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  RQ_ASSERT(deflate(&stream, Z_FINISH) == Z_STREAM_END);
  out.resize(stream.total_out);
  deflateEnd(&stream);
  return out;
}

}  // namespace

Zip::Zip(WallTime time) {
  const std::time_t seconds = std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count();
  std::tm parts{};
  gmtime_r(&seconds, &parts);
  date_ = static_cast<unsigned>((parts.tm_year - 80) << 9 | (parts.tm_mon + 1) << 5 | parts.tm_mday);
  clock_ = static_cast<unsigned>(parts.tm_hour << 11 | parts.tm_min << 5 | parts.tm_sec / 2);
}

// What stands both before a file and in the directory.
std::string Zip::head(std::string_view path, std::string_view content, std::string_view packed) const {
  std::string out;
  put(out, kVersion, 2);
  put(out, kUtf8, 2);
  put(out, kDeflated, 2);
  put(out, clock_, 2);
  put(out, date_, 2);
  put(out, ::crc32_z(0, reinterpret_cast<const Bytef*>(content.data()), content.size()), 4);
  put(out, packed.size(), 4);
  put(out, content.size(), 4);
  put(out, path.size(), 2);
  put(out, 0, 2);
  return out;
}

void Zip::add(std::string_view path, std::string_view content) {
  const std::string packed = deflated(content), common = head(path, content, packed);
  put(directory_, kEntry, 4);
  put(directory_, kVersion, 2);
  directory_ += common;
  put(directory_, 0, 10);  // no comment, first disk, no attributes
  put(directory_, out_.size(), 4);
  directory_ += path;
  put(out_, kFile, 4);
  out_.append(common).append(path).append(packed);
  ++count_;
}

std::string Zip::take() {
  const std::size_t begin = out_.size();
  out_ += directory_;
  put(out_, kEnd, 4);
  put(out_, 0, 4);
  put(out_, count_, 2);
  put(out_, count_, 2);
  put(out_, directory_.size(), 4);
  put(out_, begin, 4);
  put(out_, 0, 2);
  return std::move(out_);
}

}  // namespace rq::console
