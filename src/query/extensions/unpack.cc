#include "extensions/unpack.h"

#include <minizip/unzip.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>
#include <vector>

#include "extensions/tar.h"
#include "text/unpack.h"

namespace rq::extensions {
namespace {

constexpr std::size_t kPiece = 64 * 1024;
constexpr std::size_t kNameMax = 1024;

Result<> read(const std::string& path, const text::Sink& out) {
  std::ifstream in(path, std::ios::binary);
  if (!in) return fail(Errc::Io, "open " + path + ": " + std::strerror(errno));
  std::array<char, kPiece> piece;
  while (in.read(piece.data(), piece.size()) || in.gcount() > 0)
    RQ_CHECK(out({piece.data(), static_cast<std::size_t>(in.gcount())}));
  if (in.bad()) return fail(Errc::Io, "read " + path + ": " + std::strerror(errno));
  return {};
}

Result<> copy(const std::string& path, FileSink& out) {
  RQ_CHECK(out.begin(std::filesystem::path(path).filename().string()));
  return read(path, [&out](std::string_view bytes) { return out.add(bytes); });
}

Result<> copy_folder(const std::string& path, FileSink& out) {
  std::error_code error;
  std::vector<std::string> files;
  for (std::filesystem::directory_iterator one(path, error), end; !error && one != end; one.increment(error))
    if (one->is_regular_file() && !one->path().filename().string().starts_with('.')) files.push_back(one->path());
  if (error) return fail(Errc::Io, "read " + path + ": " + error.message());
  std::ranges::sort(files);
  for (const std::string& file : files) RQ_CHECK(copy(file, out));
  return {};
}

// ---- zip

constexpr const char* kZipFailed = "failed to load extensions from zip file: ";
constexpr const char* kTarFailed = "failed to load extensions from tar.gz file: ";

struct ZipCloser {
  void operator()(void* zip) const { unzClose(zip); }
};

// What archives of people hold beside what they packed.
bool passes_over(std::string_view name) {
  return name.empty() || name == "." || name.starts_with("__MACOSX/") ||
         name.substr(name.rfind('/') + 1).starts_with('.');
}

std::string_view without_dot(std::string_view name) {
  while (name.starts_with("./")) name.remove_prefix(2);
  return name;
}

Result<> unpack_zip(void* zip, FileSink& out) {
  std::array<char, kPiece> piece;
  int code = unzGoToFirstFile(zip);
  for (; code == UNZ_OK; code = unzGoToNextFile(zip)) {
    std::array<char, kNameMax> text{};
    unz_file_info64 info;
    if (unzGetCurrentFileInfo64(zip, &info, text.data(), text.size() - 1, nullptr, 0, nullptr, 0) != UNZ_OK) break;
    const std::string_view name = without_dot(text.data());
    if (passes_over(name)) continue;
    if (name.find_first_of("/\\") != std::string_view::npos)
      return fail(Errc::BadRequest, std::string(kZipFailed) + "zip file contains subdirectories");
    if (unzOpenCurrentFile(zip) != UNZ_OK)
      return fail(Errc::BadRequest,
                  std::string(kZipFailed) + std::string(name) +
                      " cannot be extracted: it is encrypted or uses an unsupported compression method");
    RQ_CHECK(out.begin(name));
    int size = 0;
    while ((size = unzReadCurrentFile(zip, piece.data(), piece.size())) > 0)
      RQ_CHECK(out.add({piece.data(), static_cast<std::size_t>(size)}));
    if (size < 0 || unzCloseCurrentFile(zip) != UNZ_OK)
      return fail(Errc::BadRequest, std::string(kZipFailed) + std::string(name) + " is damaged");
  }
  if (code != UNZ_END_OF_LIST_OF_FILE)
    return fail(Errc::BadRequest, std::string(kZipFailed) + "the archive is corrupt");
  return {};
}

// ---- tar.gz

Result<> unpack_tar(const std::string& path, FileSink& out) {
  TarReader tar(
      [&out](std::string_view whole) -> Result<bool> {
        const std::string_view name = without_dot(whole);
        if (passes_over(name)) return false;
        if (name.find('/') != std::string_view::npos)
          return fail(Errc::BadRequest, "tar.gz file contains subdirectories");
        RQ_CHECK(out.begin(name));
        return true;
      },
      [&out](std::string_view bytes) { return out.add(bytes); });
  text::Unpacker gzip;
  const text::Sink take = [&tar](std::string_view bytes) { return tar.add(bytes); };
  Result<> done = read(path, [&](std::string_view bytes) { return gzip.add(bytes, take); });
  if (done) done = gzip.end(take);
  if (done) done = tar.end();
  if (!done && done.error().code == Errc::BadRequest) return fail(Errc::BadRequest, kTarFailed + done.error().detail);
  return done;
}

bool is_gzip(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  return in.get() == 0x1f && in.get() == 0x8b;
}

}  // namespace

Result<> unpack(const std::string& path, FileSink& out) {
  std::error_code error;
  if (std::filesystem::is_directory(path, error)) return copy_folder(path, out);
  if (!std::filesystem::exists(path, error)) return fail(Errc::NotFound, "extension path does not exist: " + path);
  if (const std::unique_ptr<void, ZipCloser> zip(unzOpen64(path.c_str())); zip) return unpack_zip(zip.get(), out);
  return is_gzip(path) ? unpack_tar(path, out) : copy(path, out);
}

}  // namespace rq::extensions
