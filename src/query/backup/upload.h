// Upload: a body that a client sends to replace the database (an SQLite image) or to change it (SQL text).
//
// It comes in pieces. An image goes to a file in the staging folder and is checked as a whole at the end, which
// also rebuilds wrong indexes (sql/index_repair.h); text is collected in memory as UTF-8, up to a limit. Which of the
// two it is its first bytes tell, and whether it is packed with gzip, whatever a client says of it. (Packed twice is
// taken, too: a backup that was packed, sent by a program that packs what it sends.) An image ends up as a file in WAL
// mode, complete and synced with its name; until finish() hands it out, the file goes away with the Upload. Threads:
// one at a time, but cancel(), received() and checking() from any. Blocks on the disk. Errors of write() and finish():
// Errc::Corrupt "invalid SQLite data...", BadRequest (damaged gzip), Sql (no text in its encoding; says where),
// TooLarge (text; says what to do), Truncated "EOF" (images_only: less than 32 bytes), NoSpace, Io, Canceled. After an
// error it is over.
//
// Text that the memory budget has no buffer space for waits in the staging folder. finish() reserves its
// request_cost(), or fails with Errc::Busy.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/digest.h"
#include "base/memory_budget.h"
#include "io/disk.h"
#include "sql/connection.h"
#include "text/decoder.h"
#include "text/unpack.h"

namespace rq::backup {

struct Received {
  bool is_image = false;
  std::string sql;   // otherwise
  std::string name;  // of the image's file in the staging folder; its reader owns it from now on
  std::uint64_t bytes = 0;
  std::string digest;  // rq::Digest of it
  MemoryBudget::Reservation memory = {};  // for `sql`
  std::string warning = {};               // about the image
};

struct UploadOptions {
  io::Disk* disk = nullptr;
  const Clock* clock = nullptr;
  std::string staging_dir;   // exists; SQLite sees it too
  std::string name;          // of the image's file in the end; unique
  std::string encoding;      // of a text, as text::Decoder knows it; empty: what its bytes say
  bool images_only = false;  // text is refused
  std::size_t sql_bytes_max = 128u << 20;
  MemoryBudget* budget = &process_budget();
};

// Files begin with it while they are incomplete: what a crash left of them may be removed when no Upload is alive.
inline constexpr std::string_view kUploadPrefix = "upload-";

class Upload final : private sql::Cancellation {
 public:
  explicit Upload(UploadOptions options) : options_(std::move(options)) {}
  ~Upload() override;
  Result<> write(std::string_view bytes);
  Result<Received> finish();
  void cancel() { canceled_.store(true); }
  std::uint64_t received() const { return received_.load(std::memory_order_relaxed); }  // bytes, unpacked
  bool checking() const { return checking_.load(std::memory_order_relaxed); }

 private:
  bool canceled() const override { return canceled_.load(std::memory_order_relaxed); }
  Result<> take(std::string_view bytes);
  Result<> decide(bool at_end);
  Result<> take_text(std::string_view bytes, bool last);
  Result<> keep_text(std::string_view utf8);
  Result<Received> finish_text();
  Result<> append_to_image(std::string_view bytes);
  Result<Received> finish_image();
  Result<> measure_again(Received& received);
  std::string unfinished_path() const {
    return options_.staging_dir + "/" + std::string(kUploadPrefix) + options_.name;
  }

  const UploadOptions options_;
  text::Unpacker outer_, inner_;
  std::unique_ptr<text::Decoder> decoder_;
  enum class Kind : unsigned char { Unknown, Image, Sql } kind_ = Kind::Unknown;
  std::string head_;  // until the kind is known; then the header of an image, or how a text begins
  std::string sql_;   // what follows the text in the file, if there is one
  MemoryBudget::Reservation buffer_{*options_.budget, MemoryBudget::Use::Buffer};  // for sql_
  std::unique_ptr<io::File> file_;
  std::uint64_t bytes_ = 0;               // in the file
  std::uint64_t bytes_max_ = UINT64_MAX;  // what comes behind isn't the database's
  bool was_wal_ = false;                  // an image's mode, as it was sent
  Digest digest_;
  std::atomic<bool> canceled_{false}, checking_{false};
  std::atomic<std::uint64_t> received_{0};
};

}  // namespace rq::backup
