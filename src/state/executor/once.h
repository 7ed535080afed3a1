// OnceTable: what became of the requests that are done once however often they come (pb::Once).
//
// It stands in the database itself, in the table sqlite_rq_once (docs/formats/once.md): one row for each entry that had
// such requests, written in the entry's own transaction, the same on all nodes. So a request is known exactly while its
// effect is there: after crashes, in images and backups, behind a load. In memory is only where to look; it is read
// from the table when the first such request comes after a start, and changes when an entry is committed.
//
// Rows go when 100,000 newer requests are known and they are older than five minutes. Time is counted by rows: each
// adds what passed since the one before it, one second at most, so that a wrong clock can't make all be forgotten. The
// last batch of each queue stays for thirty days, however much comes from elsewhere.
//
// Errors: those of the device (Writer::of_device): the entry is to be given up. Errc::Sql: the table can't be used, or
// has no room (max_page_count); the same on all nodes.
// Thread: apply.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "command/outcome.h"
#include "executor/executor.h"
#include "executor/once_index.h"
#include "executor/once_record.h"
#include "executor/writer.h"

namespace rq::executor {

// Whether the record of this idempotent request has all that a session needs: error codes, row counts and counters.
bool stores_session(const pb::Request& request, const ledger::Registers& registers);
// Whether a load may have removed the record of an earlier attempt of this request.
bool spans_load(const pb::Request& request, const ledger::Registers& registers);

class OnceTable {
 public:
  // `writer` must outlive it.
  static Result<std::unique_ptr<OnceTable>> open(Writer& writer, const OnceLimits& limits);

  // An entry begins, or begins again: nothing of it is known. `wall_ms`: when it was sealed.
  void begin(Index entry, std::int64_t wall_ms);
  // find() will be asked for it: the more are told before, the less each waits for the memory.
  void expect(const pb::Once& once) const { rows_of_.expect(OnceHash::of(once.key()).first); }
  // What the request answered when it came first (Outcome::raft_index says when), or that its key is another one's.
  // nullopt: it is new.
  Result<std::optional<command::Outcome>> find(const pb::Once& once);
  // Results that are too long, or say so (command::Tally), are stored as "done". Others must not be spilled.
  void add(const pb::Request& request, const command::Outcome& outcome);
  bool is_too_long(const command::Outcome& outcome) const;
  // Whether nothing was forgotten yet of what entries behind this one did.
  bool reaches_back_to(Index entry) const;
  // Writes the entry's row, within its transaction. The registers stay as they are.
  Result<> write();
  void committed();
  // Replaces the responses that can contain values with command::kErased, within the entry's transaction. Their keys
  // stay, so no request runs twice. The table must be opened again after the commit, because its size has changed.
  Result<> erase_responses();
  std::uint64_t file_bytes() const;  // about what the committed table takes in the database file

 private:
  struct Row {
    std::int64_t number = 0, age_ms = 0;
    std::uint64_t total = 0;  // of requests, with those of the rows before it
    Index entry;
    std::uint64_t file_bytes = 0;
  };
  struct Batch {
    std::int64_t row = 0;
    std::uint64_t number = 0;
  };
  struct Finalizer {
    void operator()(sqlite3_stmt* statement) const { sqlite3_finalize(statement); }
  };
  using Handle = std::unique_ptr<sqlite3_stmt, Finalizer>;
  class Owner;  // while it lives, SQL is this table's own

  OnceTable(Writer& writer, const OnceLimits& limits) : writer_(writer), limits_(limits) {}
  Result<> load();
  Result<> prepare_all();
  Result<Handle> prepare(const char* sql);
  Result<bool> step(sqlite3_stmt* statement);
  Result<> insert();
  Result<> drop_old();
  void remember_row(Index entry, std::size_t bytes);
  void know(std::int64_t row, const OnceRecord& record);
  std::optional<command::Outcome> find_new(const OnceHash& key, const pb::Once& once) const;
  bool is_new(const OnceHash& key) const;
  Result<std::optional<command::Outcome>> find_in(std::int64_t row, const OnceHash& key, const pb::Once& once);
  command::Outcome answer(const OnceRecord& record, const pb::Once& once, Index entry) const;

  Writer& writer_;
  const OnceLimits limits_;
  Handle insert_, select_, old_, delete_;
  std::uint64_t schema_stamp_ = 0;  // that they were compiled for

  // As the committed table has it.
  bool exists_ = false;
  OnceIndex rows_of_;  // of keys: the rows to look at
  std::unordered_map<OnceHash, Batch, OnceHash::Hash> batches_;
  std::deque<Row> rows_;
  std::int64_t last_row_ = 0, wall_ms_ = 0, age_ms_ = 0;  // of the newest row
  std::uint64_t total_ = 0, file_bytes_ = 0;
  std::int64_t last_loaded_row_ = 0;  // the newest one whose successor does not have a higher index

  // The entry under way.
  Index entry_;
  std::string row_;  // its records
  OnceIndex new_;    // of keys: where their records begin in row_
  std::int64_t new_wall_ms_ = 0, new_age_ms_ = 0;
  std::size_t rows_dropped_ = 0;
  std::vector<std::pair<OnceHash, std::int64_t>> dropped_;  // keys and their rows
};

}  // namespace rq::executor
