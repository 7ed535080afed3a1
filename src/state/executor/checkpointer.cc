#include "executor/checkpointer.h"

#include "base/assert.h"

namespace rq::executor {

Checkpointer::Checkpointer(std::string path, ledger::ShimVfs& shim, const Clock* clock)
    : path_(std::move(path)), shim_(shim), clock_(clock) {}

Checkpointer::~Checkpointer() {
  loop_.request_stop();
  if (sql::Connection* connection = open_) connection->interrupt();
  loop_.stop();
}

Result<> Checkpointer::connect() {
  if (connection_) return {};
  sql::OpenOptions open;
  open.path = path_;
  open.vfs = shim_.name();
  open.clock = clock_;
  open.cache_kib = 64;
  open.statements_cached = 0;
  open.busy_timeout_ms = 0;
  RQ_TRY(open.extensions, sql::find_extensions(0));  // some write when they are loaded, and the writer is at work
  RQ_TRY(connection_, sql::Connection::open(sql::Purpose::Writer, open));
  int keep_wal = 1;
  sqlite3_file_control(connection_->handle(), "main", SQLITE_FCNTL_PERSIST_WAL, &keep_wal);
  sqlite3_wal_autocheckpoint(connection_->handle(), 0);
  RQ_CHECK(connection_->run("PRAGMA synchronous=NORMAL"));
  RQ_TRY(const std::int64_t objects, connection_->number("SELECT count(*) FROM sqlite_schema"));
  (void)objects;
  open_ = connection_.get();
  return {};
}

Result<Checkpointer::Progress> Checkpointer::run() {
  RQ_CHECK(connect());
  int frames = 0;
  int moved = 0;
  const int rc = sqlite3_wal_checkpoint_v2(connection_->handle(), "main", SQLITE_CHECKPOINT_PASSIVE, &frames, &moved);
  if (rc != SQLITE_OK && rc != SQLITE_BUSY) return fail(connection_->error(rc));
  if (rc == SQLITE_BUSY || frames < 0) return Progress{};
  return Progress{static_cast<std::uint32_t>(frames), static_cast<std::uint32_t>(moved)};
}

// SQLite does this only after a pass during which nothing was committed. Under load that is the last one, which the
// apply thread runs, and it would then wait for the pages of all.
Result<> Checkpointer::sync_database() {
  sqlite3_file* file = nullptr;
  sqlite3_file_control(connection_->handle(), "main", SQLITE_FCNTL_FILE_POINTER, static_cast<void*>(&file));
  const int rc = file->pMethods->xSync(file, SQLITE_SYNC_NORMAL);
  return rc == SQLITE_OK ? Result<>() : fail(sql::errc_of(rc), sqlite3_errstr(rc));
}

Result<Checkpointer::Progress> Checkpointer::pass() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return !wanted_ && !running_; });
  running_ = true;
  lock.unlock();
  auto result = run();
  lock.lock();
  running_ = false;
  return result;
}

Result<bool> Checkpointer::empty_wal() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return !wanted_ && !running_; });
  RQ_CHECK(connect());
  const int rc = sqlite3_wal_checkpoint_v2(connection_->handle(), "main", SQLITE_CHECKPOINT_TRUNCATE, nullptr, nullptr);
  if (rc == SQLITE_BUSY) return false;
  if (rc != SQLITE_OK) return fail(connection_->error(rc));
  return true;
}

void Checkpointer::begin_pass() {
  const std::lock_guard lock(mutex_);
  if (wanted_ || running_) return;
  wanted_ = true;
  loop_.wake();
}

bool Checkpointer::busy() const {
  const std::lock_guard lock(mutex_);
  return wanted_ || running_;
}

std::optional<Result<Checkpointer::Progress>> Checkpointer::take_result() {
  const std::lock_guard lock(mutex_);
  return std::exchange(result_, std::nullopt);
}

Pause Checkpointer::background_pass() {
  std::unique_lock lock(mutex_);
  RQ_ASSERT(wanted_);
  wanted_ = false;
  running_ = true;
  lock.unlock();
  auto result = run();
  if (result && result->moved != 0) {
    if (const Result<> synced = sync_database(); !synced) result = fail(synced.error());
  }
  lock.lock();
  running_ = false;
  result_ = std::move(result);
  changed_.notify_all();
  return Loop::kUntilWoken;
}

}  // namespace rq::executor
