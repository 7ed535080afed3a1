// The journal: which rows each committed entry of the Raft log changed. This header is for those who read it.
//
// Contract
//   - While capture is on (a replicated setting: on all members or on none) every entry leaves exactly one record, in
//     the order of the log: one that changed no row an empty one. A record can be read if and only if its entry is
//     committed and applied here. An entry that failed or was rolled back has an empty one; rows that were undone
//     (ROLLBACK TO, a failed statement) are in none.
//   - A large record comes in pieces, number 0, 1, 2 ...; `last` ends it. Where a record is cut depends on its rows
//     alone: the pieces are equal on all members, and (index, number) names the same rows everywhere, for ever.
//   - Rows are those of all tables of the database but `sqlite_...`, in the order in which they were changed: what a
//     trigger or a foreign key did stands behind the row that brought it about. Generated columns that are not stored
//     are left out. An UPDATE that set the values that were there has a row, too.
//   - From apply rules 5 on, the shadow tables of virtual tables are left out, and tables whose rows changed without a
//     row in the record are listed in `invalidated`. That list, like `reset`, is the last piece and has no rows.
//   - `reset`: here rows are missing, or all of the database was replaced. Who keeps a copy reads the tables anew, at
//     this index or a later one, and goes on behind it.
//   - The oldest records go when the journal has reached its limit; readers are never waited for. Those that this
//     member never had (it got an image of the database, capture was off) are missing as well. Held::after tells.
//   - Power loss: a record that was read may be gone after the start, together with its effect. The log then brings
//     both back, equal to the byte.
//
// Threads: everything from any thread; one Reader by one thread at a time, but cancel() by any.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "base/types.h"

namespace rq::journal {

enum class Op : std::uint8_t { Insert = 1, Update = 2, Delete = 3 };

struct Blob {
  std::string_view bytes;
  bool operator==(const Blob&) const = default;
};
// NULL, INTEGER, REAL (infinite ones as well), TEXT (UTF-8 as far as the client wrote it so), BLOB.
using Value = std::variant<std::monostate, std::int64_t, double, std::string_view, Blob>;

struct Table {
  std::string_view name;
  std::vector<std::string_view> columns;  // as they were called when the row was changed
};

struct Row {
  Op op = Op::Insert;
  std::uint32_t table = 0;                             // in Piece::tables
  std::optional<std::int64_t> old_row_id, new_row_id;  // none: the table is WITHOUT ROWID, or the op has no such row
  std::vector<Value> before, after;                    // one for each column; empty: the op has no such row
};

// A table that a consumer has to read again, at the index of the record or later. The values are stored.
struct Invalidation {
  enum class Cause : std::uint8_t {
    Dropped = 1,
    Renamed = 2,  // from or to this name
    Altered = 3,
    BlobWritten = 4,  // sqlite3_blob_write(), which reports no new value
    NotCaptured = 5,  // the name now belongs to a virtual table or a view
  };
  std::string table;
  Cause cause = Cause::Dropped;
  bool operator==(const Invalidation&) const = default;
};

// A record or, of a large one, a part of it. Everything in it points into `bytes`: it can be moved, not copied.
struct Piece {
  Index index;               // of the entry
  std::uint32_t number = 0;  // within the record
  bool last = true;
  WallTime committed{};         // when the entry's leader made it: equal on all members; whole milliseconds
  bool schema_changed = false;  // the entry created, altered or dropped something; in the last piece only
  std::string reset;            // why the tables are to be read anew; empty: no need
  // Of a reset: changes up to this index are missing, no member has them any more (database/journal_exchange.h). Else
  // the entry itself replaced all of the database.
  bool missing = false;
  std::vector<Table> tables;
  std::vector<Row> rows;
  std::unique_ptr<const std::string> bytes;
  std::vector<Invalidation> invalidated;
};

class Reader {
 public:
  virtual ~Reader() = default;
  // The next piece; waits for it up to `patience` (0: doesn't wait).
  //   Errc::DeadlineExceeded  nothing new was committed
  //   Errc::Canceled          cancel() was called, or the node stops
  //   Errc::NotFound          the next record is not held (any more), or capture is off: see Journal::held()
  //   Errc::Io, Corrupt       the file can't be read: what follows is lost to this reader
  virtual Result<Piece> next(std::chrono::milliseconds patience) = 0;
  // From any thread: a next() that waits ends at once, and so does every later one.
  virtual void cancel() = 0;
};

struct Held {
  bool on = false;  // capture is on
  // All records behind this index can be read, up to `newest`. 0: the journal began with an empty database, its records
  // are all there ever was.
  Index after;
  Index newest;     // of the newest entry that is applied here; behind it a reader waits
  // What Proposal.journal said last (command.proto), and of which history of the log. 0: this journal knows of nothing.
  Index delivered;
  std::uint32_t delivered_history = 0;
  bool split = false;  // the entry after `delivered` is being sent in parts (changes/delivery_rules.h)
  std::uint64_t bytes = 0;
  std::uint64_t dropped = 0;  // records that went since the start because of the limit
};

// What an erasure does with the records after Held::delivered.
enum class Undelivered : std::uint8_t { Keep, Remove };

class Journal {
 public:
  virtual ~Journal() = default;
  virtual Held held() const = 0;
  // Begins with the first record behind `after`, whether it is there already or not. What is wrong with `after` is told
  // by next(). The journal outlives its readers.
  virtual std::unique_ptr<Reader> read(Index after) = 0;
};

}  // namespace rq::journal
