// ViewFile: a database "file" that shows what another connection's read transaction sees, and keeps to itself what is
// written to it. Connections open it by path() and vfs().
//
// Its pages come from the pager of that connection, so it costs no copy, and goes on while the database is written and
// checkpointed. A transaction on it is never committed: what it changes stays in SQLite's page cache, and only what
// doesn't fit there is written, with the journal in memory first and then to files without a name where SQLite has its
// temporary ones. After the transaction was rolled back and unpin() there is nothing of it.
//
// Threads: one at a time uses it, its connection and the reader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/result.h"
#include "sql/connection.h"

namespace rq::sql {

class ViewFile {
 public:
  // Beyond `bytes_max` of changed pages writes fail (Errc::TooLarge).
  explicit ViewFile(std::uint64_t bytes_max);
  ~ViewFile();  // connections on it are closed before
  ViewFile(const ViewFile&) = delete;

  const std::string& path() const { return path_; }
  static const char* vfs();

  // From now on it shows what `reader` sees, which is in a read transaction and stays there until unpin(). No
  // connection on it is in a transaction. SQLite notices by itself that pages it has cached are old.
  void pin(Connection& reader);
  void unpin();
  void set_bytes_max(std::uint64_t bytes);

  // After so many more pages, the next one to be read or written fails once, with Errc::Canceled. This stops what
  // SQLite does within a single step, such as emptying a table.
  static constexpr std::size_t kUnlimited = SIZE_MAX;
  void limit_pages(std::size_t pages);
  bool exceeded_pages() const;  // since the last limit_pages()

  // What `now` is for connections of this VFS on the calling thread.
  static void set_time(std::int64_t unix_ms);
  // The first error since the last call: of the reader, of the temporary files, or that there was too much.
  std::optional<Error> take_error();

 private:
  friend struct ViewVfs;  // what SQLite calls
  struct Parts;
  const std::string path_;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace rq::sql
