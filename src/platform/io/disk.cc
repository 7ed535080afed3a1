#include "io/disk.h"

#include <algorithm>

namespace rq::io {

Result<> Disk::link(const std::string& from, const std::string&) { return fail(Errc::Unsupported, "link " + from); }

Result<> write_file_atomically(Disk& disk, const std::string& path, std::string_view bytes) {
  const std::string scratch = path + ".tmp";
  RQ_CHECK(remove_if_present(disk, scratch));
  {
    RQ_TRY(const std::unique_ptr<File> file, disk.open(scratch, OpenMode::CreateNew));
    RQ_CHECK(file->write_at(0, bytes));
    RQ_CHECK(file->sync());
  }
  RQ_CHECK(disk.rename(scratch, path));
  return disk.sync_dir(path.substr(0, path.rfind('/')));
}

namespace {

Result<> write_again_once(File& file, std::uint64_t begin, std::uint64_t end) {
  constexpr std::uint64_t kPiece = 1u << 20;
  while (begin < end) {
    RQ_TRY(const std::string bytes, file.read_at(begin, static_cast<std::size_t>(std::min(kPiece, end - begin))));
    if (bytes.empty()) return fail(Errc::Io, "unexpected end of file while rewriting it");
    RQ_CHECK(file.write_at(begin, bytes));
    begin += bytes.size();
  }
  return file.sync();
}

}  // namespace

Result<> write_again(File& file, std::uint64_t begin, std::uint64_t end) {
  if (write_again_once(file, begin, end)) return {};
  return write_again_once(file, begin, end);
}

Result<std::string> read_file(Disk& disk, const std::string& path, std::size_t size_max) {
  RQ_TRY(const std::unique_ptr<File> file, disk.open(path, OpenMode::ReadOnly));
  RQ_TRY(const std::uint64_t size, file->size());
  if (size > size_max) return fail(Errc::TooLarge, path + " has " + std::to_string(size) + " bytes");
  return file->read_at(0, static_cast<std::size_t>(size));
}

Result<> remove_if_present(Disk& disk, const std::string& path) {
  const Result<> removed = disk.remove(path);
  return !removed && removed.error().code == Errc::NotFound ? Result<>() : removed;
}

Result<std::vector<std::string>> list_if_present(Disk& disk, const std::string& dir) {
  Result<std::vector<std::string>> names = disk.list(dir);
  if (!names && names.error().code == Errc::NotFound) return std::vector<std::string>();
  return names;
}

Result<> remove_with_files(Disk& disk, const std::string& dir) {
  RQ_TRY(const bool there, disk.exists(dir));
  if (!there) return {};
  RQ_TRY(const std::vector<std::string> names, disk.list(dir));
  for (const std::string& name : names) RQ_CHECK(disk.remove(dir + "/" + name));
  return disk.remove_dir(dir);
}

}  // namespace rq::io
