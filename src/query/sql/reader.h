// Reader: one read-only connection that runs requests of reads and encodes their results (sql/encoder.h).
//
// Threads: one at a time uses a Reader; interrupt() from any. Nothing outlives a request: transactions are ended,
// bindings cleared. Without `transaction` each statement sees one committed state, with it the whole list does. Errors
// inside statements are part of the outcome; run() itself doesn't fail.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "command/outcome.h"
#include "command/progress.h"
#include "sql/connection.h"
#include "sql/encoder_choice.h"
#include "sql/shared_settings.h"

namespace rq::sql {

struct ReaderOptions {
  std::string path;
  std::string vfs;
  const Clock* clock = nullptr;
  // followed from request to request; must outlive the reader. Null: SQLite's own
  const SharedSettings* settings = nullptr;
  // No memory map: a page that the disk can't give back would end the process, not the read. And SQLite maps the file
  // anew after each commit, which costs more than the reads it saves (docs/design/0012-failed-disk.md).
  std::int64_t cache_kib = 512;
  int busy_timeout_ms = 5000;
  // Of one reader, and of all that share the memory: programs that write values into their texts have thousands of
  // them.
  std::size_t statements_cached = 2048, statement_bytes_cached = 16u << 20;
  std::shared_ptr<StatementMemory> statement_memory = std::make_shared<StatementMemory>(64u << 20);
  // SQLite found the database malformed (or a shadow table that somebody wrote to)
  std::function<void()> on_damage = {};
  std::function<void()> on_io_error = {};  // a file could not be read, perhaps the database
  EncoderChoice encoders = nullptr;
  std::uint64_t file_generation = 0;  // how often the database file had been replaced when the reader was opened
};

using command::Counters;

class ResultWriter;

// Whether a /db/request may run on read connections.
enum class Access : std::uint8_t { Reads, Writes };

class Reader final : private Authorizer {
 public:
  static Result<std::unique_ptr<Reader>> open(const ReaderOptions& options);

  struct RunOptions {
    std::uint64_t max_steps = UINT64_MAX;  // beyond it, or beyond 1 MiB of results: Exceeded; the text is remembered
    const Cancellation* cancellation = nullptr;
    bool keep_transaction = false;  // begin_snapshot() was called: run inside, leave it open
    Counters counters = {};
    // Is told when each statement after the first begins. The caller begins the first and ends the last, with clock
    // readings that it needs anyway.
    command::Progress* progress = nullptr;
    std::chrono::milliseconds time_limit{0};  // of the user, for the whole request; 0: none
  };
  enum class Ran : std::uint8_t { Done, Exceeded };
  Ran run(const pb::Request& request, command::Outcome& outcome, const RunOptions& options);

  // Some statement of it exceeded its steps before, or takes long to compile: not to be tried inline.
  bool known_long(const pb::Request& request) const;
  Access classify(const pb::Request& request);
  // Opens a read transaction now: what run() with keep_transaction sees is what is committed at this moment.
  Result<> begin_snapshot();
  void end_snapshot();
  // Indexes on expressions (or generated columns) with mathematical functions. Another program has filled them by its
  // own C library, if the file is its.
  Result<std::vector<std::string>> mathematical_indexes();
  void interrupt() {
    const std::lock_guard lock(exchange_mutex_);
    connection_->interrupt();
  }
  Connection& connection() { return *connection_; }
  std::uint64_t file_generation() const { return options_.file_generation; }

 private:
  explicit Reader(const ReaderOptions& options) : options_(options), clock_(*options.clock) {}
  Result<std::unique_ptr<Connection>> connect();
  int authorize(Connection& connection, int action, const char* first, const char* second, const char* schema,
                const char* trigger) override;
  Result<> describe(std::string_view sql, ResultWriter& writer);
  Result<> run_string(const pb::Statement& statement, ResultWriter& writer);
  Access classify(std::string_view sql);
  bool clock_passed(const Budget& budget) const;
  void reset();
  Result<> control(const char* sql);
  void follow_settings();

  const ReaderOptions options_;
  const Clock& clock_;
  std::mutex exchange_mutex_;  // held while connection_ is replaced, against interrupt()
  std::unique_ptr<Connection> connection_;
  bool tainted_ = false;                // a PRAGMA changed the connection: it is replaced behind the request
  std::uint64_t settings_version_ = 0;  // of those that connection_ was made with
  bool row_locks_ = false;              // among them
  std::uint32_t edition_ = 1;           // the same
  std::unordered_set<std::string> long_texts_;
  bool compiled_ = false;  // the statement that failed last had been compiled
};

}  // namespace rq::sql
