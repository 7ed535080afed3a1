#include "backup/image_check.h"

#include "base/strings.h"
#include "sql/soundness.h"

namespace rq::backup {
namespace {

std::unexpected<Error> invalid(const std::string& why) { return fail(Errc::Corrupt, "invalid SQLite data: " + why); }

std::uint64_t page_bytes_of(std::string_view header) {
  const std::uint64_t bytes = big_endian(header.substr(16, 2));
  return bytes == 1 ? 65536 : bytes;
}

// libSQL keeps its entries in tables of their own, and leaves the index itself empty.
bool has_libsql_vector_index(sql::Connection& connection) {
  return connection.number("SELECT 1 FROM sqlite_schema WHERE name = 'libsql_vector_meta_shadow'").has_value();
}

}  // namespace

// The count of pages in the header is valid when whoever wrote it last also wrote the change counter.
std::uint64_t image_bytes(std::string_view header) {
  const std::uint64_t pages = big_endian(header.substr(28, 4));
  if (pages == 0 || big_endian(header.substr(24, 4)) != big_endian(header.substr(92, 4))) return UINT64_MAX;
  return pages * page_bytes_of(header);
}

Result<> check_image_header(std::string_view header, std::uint64_t file_bytes) {
  if (header.size() < kImageHeaderBytes) return invalid("the file has only " + std::to_string(file_bytes) + " bytes");
  if (!header.starts_with(kImageMagic) || header[kImageMagic.size()] != '\0')
    return fail(Errc::Corrupt, "invalid SQLite data");
  const std::uint64_t page_bytes = page_bytes_of(header), counted = image_bytes(header);
  if (page_bytes < 512 || (page_bytes & (page_bytes - 1)) != 0)
    return invalid("invalid page size " + std::to_string(page_bytes));
  for (const std::size_t at : {18u, 19u})
    if (header[at] != 1 && header[at] != 2) return invalid("unknown file format version");
  const std::string has = "the file has " + std::to_string(file_bytes) + " bytes, ";
  if (counted != UINT64_MAX && file_bytes < counted)
    return invalid(has + "but its header specifies " + std::to_string(counted / page_bytes) + " pages of " +
                   std::to_string(page_bytes) + " bytes: the file is truncated" + std::string(kCopyWhole));
  if (counted == UINT64_MAX && file_bytes % page_bytes != 0)
    return invalid(has + "which is not a multiple of the page size " + std::to_string(page_bytes) +
                   std::string(kCopyWhole));
  return {};
}

Result<ImageContent> check_image_pages(const std::string& path, const Clock* clock,
                                       const sql::Cancellation& cancellation) {
  // Opening it reads the schema: already that may fail.
  const Result<std::unique_ptr<sql::Connection>> connection = sql::Connection::open(
      sql::Purpose::Image, {.path = path, .clock = clock, .cache_kib = 8192, .statements_cached = 0});
  if (!connection)
    return connection.error().code == Errc::Corrupt ? invalid(connection.error().detail) : fail(connection.error());
  RQ_TRY(sql::Soundness seen, sql::check_soundness(**connection, {.cancellation = &cancellation}));
  if (seen.damage.starts_with("wrong # of entries") && has_libsql_vector_index(**connection))
    seen.damage += "; libSQL stores vector indexes differently, so load a SQL dump of this database instead";
  if (!seen.damage.empty()) return invalid(seen.damage);
  const Result<std::int64_t> objects = (*connection)->number("SELECT count(*) FROM sqlite_schema");
  return ImageContent{.remark = std::move(seen.remark), .no_objects = objects.value_or(1) == 0};
}

}  // namespace rq::backup
