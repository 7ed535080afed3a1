#include "archive/journal_download.h"

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "sql/journal_files.h"
#include "text/unpack.h"

namespace rq::archive {
namespace {

Result<> remove_scratch_files(io::Disk& disk, const std::string& path) {
  for (const std::string_view suffix :
       {sql::kWalSuffix, sql::kRollbackSuffix, sql::kSharedMemorySuffix, std::string_view()})
    RQ_CHECK(io::remove_if_present(disk, path + std::string(suffix)));
  return {};
}

Result<> download_part(Storage& place, io::Disk& disk, const JournalDownload& wanted, const std::string& suffix) {
  RQ_TRY(const std::unique_ptr<io::File> file, disk.open(wanted.scratch + suffix, io::OpenMode::CreateNew));
  std::uint64_t size = 0;
  const text::Sink append = [&](std::string_view bytes) {
    size += bytes.size();
    return file->write_at(size - bytes.size(), bytes);
  };
  text::Unpacker unpacker;
  RQ_CHECK(place.get(
      wanted.file + suffix, wanted.timeout, [](const StoredFile& /*found*/) { return Result<>(); },
      [&](std::string_view chunk) { return unpacker.add(chunk, append); }));
  return unpacker.end(append);
}

Result<> download_and_absorb(Storage& place, io::Disk& disk, const JournalDownload& wanted, const Storage::Sink& sink) {
  constexpr std::size_t kChunkBytes = 1U << 20U;
  RQ_CHECK(download_part(place, disk, wanted, ""));
  for (const std::string& suffix : wanted.suffixes) RQ_CHECK(download_part(place, disk, wanted, suffix));
  RQ_CHECK(sql::absorb_journals(wanted.scratch));
  RQ_TRY(const std::unique_ptr<io::File> file, disk.open(wanted.scratch, io::OpenMode::ReadOnly));
  for (std::uint64_t offset = 0;; offset += kChunkBytes) {
    RQ_TRY(const std::string chunk, file->read_at(offset, kChunkBytes));
    RQ_CHECK(sink(chunk));
    if (chunk.size() < kChunkBytes) return {};
  }
}

}  // namespace

Result<std::vector<std::string>> journals_beside(Storage& place, const std::string& file, Storage::Timeout timeout) {
  std::vector<std::string> suffixes;
  for (const std::string_view suffix : {sql::kWalSuffix, sql::kRollbackSuffix}) {
    const Result<std::optional<StoredFile>> found = place.find(file + std::string(suffix), timeout);
    // A key may be restricted to the name of the backup.
    if (!found && found.error().code != Errc::Unauthorized) return fail(found.error());
    if (found && *found && (*found)->bytes > 0) suffixes.emplace_back(suffix);
  }
  return suffixes;
}

Result<> download_with_journals(Storage& place, io::Disk& disk, const JournalDownload& wanted,
                                const Storage::Sink& sink) {
  RQ_CHECK(remove_scratch_files(disk, wanted.scratch));
  const Result<> downloaded = download_and_absorb(place, disk, wanted, sink);
  const Result<> removed = remove_scratch_files(disk, wanted.scratch);
  return downloaded ? removed : downloaded;
}

}  // namespace rq::archive
