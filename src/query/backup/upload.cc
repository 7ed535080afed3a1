#include "backup/upload.h"

#include <algorithm>

#include "backup/image_check.h"
#include "base/log.h"
#include "sql/index_repair.h"
#include "text/line_ends.h"

namespace rq::backup {
namespace {

constexpr std::size_t kDecideBytes = 32;
constexpr std::size_t kShortestImage = 14;  // as rqlite v10 decides
constexpr std::string_view kImageStart = "SQLite format";
constexpr std::size_t kVersions = 18;  // of the format, two bytes: 1, 1 DELETE mode, 2, 2 WAL mode
constexpr std::string_view kDeleteMode("\1\1", 2), kWalMode("\2\2", 2);
constexpr std::size_t kLooksBytes = 256;  // of a text that turns out to be none
constexpr std::string_view kUseShell = ". The shell's .restore loads a dump of any size";
constexpr std::string_view kNoDatabase =
    "the file is neither an SQLite database nor SQL text. If it is an encrypted database, export an unencrypted copy "
    "first (SQLCipher: ATTACH 'plain.db' AS plain KEY ''; SELECT sqlcipher_export('plain'))";

// Bytes as if drawn: those of an encrypted file are, from the first one on. Text in any encoding has few control
// characters.
bool looks_encrypted(std::string_view head) {
  const auto control = std::ranges::count_if(
      head, [](unsigned char c) { return c < 32 && c != '\t' && c != '\n' && c != '\r'; });
  const auto high = std::ranges::count_if(head, [](unsigned char c) { return c >= 128; });
  return head.size() == kLooksBytes && control >= 8 && high >= 64;
}

}  // namespace

Upload::~Upload() {
  if (!file_) return;
  file_.reset();
  if (const Result<> gone = io::remove_if_present(*options_.disk, unfinished_path()); !gone)
    log::warn("backup", "failed to remove the uploaded file: " + gone.error().text());
}

Result<> Upload::write(std::string_view bytes) {
  if (canceled()) return fail(Errc::Canceled);
  return outer_.add(bytes, [this](std::string_view once) {
    return inner_.add(once, [this](std::string_view unpacked) { return take(unpacked); });
  });
}

Result<> Upload::take(std::string_view bytes) {
  received_.fetch_add(bytes.size(), std::memory_order_relaxed);
  switch (kind_) {
    case Kind::Unknown:
      head_ += bytes;
      return head_.size() < kDecideBytes ? Result<>() : decide(false);
    case Kind::Image:
      return append_to_image(bytes);
    case Kind::Sql:
      return take_text(bytes, false);
  }
  return {};
}

// Every byte so far is in head_.
Result<> Upload::decide(bool at_end) {
  const bool image = head_.size() >= kShortestImage && head_.starts_with(kImageStart);
  if (options_.images_only && at_end) return fail(Errc::Truncated, "EOF");
  if (options_.images_only && !image)
    return fail(Errc::Corrupt, "invalid SQLite data" + (looks_encrypted(std::string_view(head_).substr(0, kLooksBytes))
                                                            ? ": " + std::string(kNoDatabase)
                                                            : ""));
  kind_ = image ? Kind::Image : Kind::Sql;
  const std::string head = std::exchange(head_, {});
  if (!image) {
    Result<std::unique_ptr<text::Decoder>> decoder = text::Decoder::create(
        {.encoding = options_.encoding, .option = "?encoding=", .sql = true});
    if (!decoder) return fail(Errc::Sql, decoder.error().detail);
    decoder_ = *std::move(decoder);
    return take_text(head, false);
  }
  RQ_TRY(file_, options_.disk->open(unfinished_path(), io::OpenMode::CreateNew));
  return append_to_image(head);
}

Result<> Upload::take_text(std::string_view bytes, bool last) {
  if (head_.size() < kLooksBytes) head_ += bytes.substr(0, kLooksBytes - head_.size());
  const text::Sink keep = [this](std::string_view utf8) { return keep_text(utf8); };
  const Result<> taken = last ? decoder_->end(keep) : decoder_->add(bytes, keep);
  if (taken || taken.error().code != Errc::BadRequest) return taken;
  return fail(Errc::Sql, looks_encrypted(head_) ? std::string(kNoDatabase) : taken.error().detail);
}

Result<> Upload::keep_text(std::string_view utf8) {
  const std::size_t size = bytes_ + sql_.size() + utf8.size();
  if (size > options_.sql_bytes_max)
    return fail(Errc::TooLarge, "SQL text is longer than " + std::to_string(options_.sql_bytes_max >> 20) +
                                    " MiB: load an SQLite file instead, or split the text" + std::string(kUseShell));
  if (request_cost(size) > options_.budget->largest())
    return fail(Errc::TooLarge, options_.budget->refuse(request_cost(size)).detail + std::string(kUseShell));
  sql_ += utf8;
  // While a string grows, it and its successor of twice the size exist together.
  if (sql_.size() <= kUnreservedBytes || (!file_ && buffer_.try_resize(3 * sql_.capacity()))) return {};
  if (!file_) {
    RQ_TRY(file_, options_.disk->open(unfinished_path(), io::OpenMode::CreateNew));
  }
  RQ_CHECK(file_->write_at(bytes_, sql_));
  bytes_ += sql_.size();
  std::string().swap(sql_);
  buffer_.release();
  return {};
}

Result<Received> Upload::finish_text() {
  RQ_CHECK(take_text({}, true));
  const std::size_t size = bytes_ + sql_.size();
  Received received{.memory = {*options_.budget, MemoryBudget::Use::Work}};
  if (size > kUnreservedBytes && !received.memory.try_resize(request_cost(size)))
    return fail(options_.budget->refuse(request_cost(size)));
  if (file_) {
    RQ_CHECK(file_->write_at(bytes_, sql_));
    RQ_TRY(sql_, file_->read_at(0, size));
    if (sql_.size() != size) return fail(Errc::Io, "read " + unfinished_path() + ": the file is truncated");
  }
  text::end_comments(sql_);
  received.sql = std::move(sql_);
  buffer_.release();
  return received;
}

// The file is in DELETE mode until it is checked, so that SQLite makes no files beside it; what counts is the WAL-mode
// file.
Result<> Upload::append_to_image(std::string_view bytes) {
  std::string patched;
  if (bytes_ <= kVersions + 1 && bytes_ + bytes.size() > kVersions && head_.size() < kImageHeaderBytes) {
    patched = bytes;
    for (std::size_t i = kVersions; i < kVersions + 2; ++i) {
      if (i < bytes_ || i >= bytes_ + patched.size()) continue;
      char& version = patched[i - bytes_];
      was_wal_ = was_wal_ || version == 2;
      if (version == 1) version = 2;
    }
    bytes = patched;
  }
  if (head_.size() < kImageHeaderBytes) {
    head_ += bytes.substr(0, kImageHeaderBytes - head_.size());
    if (head_.size() == kImageHeaderBytes) bytes_max_ = std::max<std::uint64_t>(image_bytes(head_), kImageHeaderBytes);
  }
  bytes = bytes.substr(0, static_cast<std::size_t>(std::min<std::uint64_t>(bytes.size(), bytes_max_ - bytes_)));
  if (bytes.empty()) return {};
  digest_.add(bytes);
  RQ_CHECK(file_->write_at(bytes_, bytes));
  bytes_ += bytes.size();
  return {};
}

Result<Received> Upload::finish() {
  const text::Sink to_take = [this](std::string_view unpacked) { return take(unpacked); };
  RQ_CHECK(outer_.end([&](std::string_view once) { return inner_.add(once, to_take); }));
  RQ_CHECK(inner_.end(to_take));
  if (kind_ == Kind::Unknown) RQ_CHECK(decide(true));
  return kind_ == Kind::Image ? finish_image() : finish_text();
}

Result<Received> Upload::finish_image() {
  checking_.store(true, std::memory_order_relaxed);
  RQ_CHECK(check_image_header(head_, bytes_));
  RQ_CHECK(file_->write_at(kVersions, kDeleteMode));
  RQ_TRY(const ImageContent content, check_image_pages(unfinished_path(), options_.clock, *this));
  if (!content.remark.empty())
    log::warn("backup", "the database file is usable, but SQLite's integrity check reports: " + content.remark);
  if (content.no_objects && was_wal_)
    log::warn("backup",
              "the database file has no tables. If it was copied while in use, they may still be in its -wal file" +
                  std::string(kCopyWhole));
  RQ_TRY(const sql::IndexRepair repair,
         sql::repair_indexes(
             {.path = unfinished_path(), .clock = options_.clock, .cache_kib = 8192, .statements_cached = 0},
             {.cancellation = this}));
  if (!repair.problem.empty()) return fail(Errc::Corrupt, "invalid SQLite data: " + repair.problem);
  Received received{.is_image = true, .name = options_.name, .bytes = bytes_, .digest = digest_.value()};
  received.warning = repair.warning();
  if (!received.warning.empty()) log::warn("backup", received.warning);
  RQ_CHECK(file_->write_at(kVersions, kWalMode));
  if (repair.modified) RQ_CHECK(measure_again(received));
  RQ_CHECK(file_->sync());
  RQ_CHECK(options_.disk->rename(unfinished_path(), options_.staging_dir + "/" + options_.name));
  file_.reset();
  RQ_CHECK(options_.disk->sync_dir(options_.staging_dir));
  return received;
}

Result<> Upload::measure_again(Received& received) {
  constexpr std::size_t kChunkBytes = 1u << 20;
  Digest digest;
  for (received.bytes = 0; !canceled();) {
    RQ_TRY(const std::string chunk, file_->read_at(received.bytes, kChunkBytes));
    if (chunk.empty()) return received.digest = digest.value(), Result<>();
    digest.add(chunk);
    received.bytes += chunk.size();
  }
  return fail(Errc::Canceled);
}

}  // namespace rq::backup
