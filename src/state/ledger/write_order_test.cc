// SQLite writes a WAL frame's header before its page until 3.54, and after it from 3.55. Both orders must give the same
// files, chains and recovery. A VFS above the shim turns the first order into the second.
#include <gtest/gtest.h>
#include <sqlite3.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "ledger/effect.h"
#include "ledger/recovery.h"
#include "ledger/shim_vfs.h"
#include "ledger/sqlite_wal.h"
#include "support/disk_vfs.h"
#include "support/memory_disk.h"

namespace rq::ledger {
namespace {

using rq::test::DiskVfs;
using rq::test::MemoryDisk;
using rq::test::SeededRng;

enum class Order { Native, PageFirst };

// Makes the calls of SQLite 3.55's walWriteOneFrame(). One may exist at a time, for one connection.
class PageFirstVfs {
 public:
  explicit PageFirstVfs(const char* base) : base_(sqlite3_vfs_find(base)), vfs_(*base_) {
    current = this;
    vfs_.zName = kName;
    vfs_.xOpen = open;
    sqlite3_vfs_register(&vfs_, 0);
  }
  ~PageFirstVfs() { sqlite3_vfs_unregister(&vfs_); }
  PageFirstVfs(const PageFirstVfs&) = delete;

  static constexpr const char* kName = "rq-page-first";
  static bool needed() { return sqlite3_libversion_number() < 3055000; }

 private:
  static int open(sqlite3_vfs*, sqlite3_filename name, sqlite3_file* file, int flags, int* out_flags) {
    const int rc = current->base_->xOpen(current->base_, name, file, flags, out_flags);
    if (rc != SQLITE_OK || (flags & SQLITE_OPEN_WAL) == 0) return rc;
    current->base_methods_ = file->pMethods;
    current->methods_ = *file->pMethods;
    current->methods_.xRead = read;
    current->methods_.xWrite = write;
    file->pMethods = &current->methods_;
    return rc;
  }
  static int read(sqlite3_file* file, void* out, int size, sqlite3_int64 at) {
    const int rc = current->base_methods_->xRead(file, out, size, at);
    current->read_at_ = rc == SQLITE_OK ? at : -1;
    return rc;
  }
  static int write(sqlite3_file* file, const void* bytes, int size, sqlite3_int64 at) {
    constexpr int kHeader = kFrameHeaderBytes;
    // walRewriteChecksums() reads a frame and then writes only its header.
    const bool rewritten = std::exchange(current->read_at_, -1) == at;
    if (size == kHeader && !rewritten) {
      current->header_.assign(static_cast<const char*>(bytes), kFrameHeaderBytes);
      return SQLITE_OK;
    }
    const std::string header = std::exchange(current->header_, {});
    const int rc = current->base_methods_->xWrite(file, bytes, size, at);
    if (rc != SQLITE_OK || header.empty()) return rc;
    return current->base_methods_->xWrite(file, header.data(), kHeader, at - kHeader);
  }

  static inline PageFirstVfs* current = nullptr;
  sqlite3_vfs* const base_;
  sqlite3_vfs vfs_;
  const sqlite3_io_methods* base_methods_ = nullptr;
  sqlite3_io_methods methods_{};
  sqlite3_int64 read_at_ = -1;  // of the previous call, if it was a read
  std::string header_;          // waits for its page
};

Paths paths() { return paths_in("/data"); }

// One process with a page cache of 8 pages, so that most transactions spill.
class Process {
 public:
  Process(MemoryDisk& disk, Order order) : disk_vfs_(disk) {
    RQ_ASSERT(disk.make_dirs("/data") && disk.sync_dir("/"));
    Result<std::unique_ptr<Ledger>> recovered = recover(disk, paths(), {Index{1}, Term{1}, kFirstChain, {}});
    RQ_ASSERT(recovered);
    ledger_ = std::move(*recovered);
    shim_ = *ShimVfs::install(disk_vfs_.name(), ledger_.get());
    if (order == Order::PageFirst && PageFirstVfs::needed())
      reordering_ = std::make_unique<PageFirstVfs>(shim_->name());
    sqlite3_open_v2(paths().database.c_str(), &db_, SQLITE_OPEN_READWRITE,
                    reordering_ ? PageFirstVfs::kName : shim_->name());
    sqlite3_db_config(db_, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    sqlite3_wal_autocheckpoint(db_, 0);
    RQ_ASSERT(exec("PRAGMA synchronous=OFF; PRAGMA cache_size=8; PRAGMA cache_spill=8; SELECT * FROM sqlite_schema"));
    RQ_ASSERT(shim_->hold_locks() && disk.sync_dir("/data"));
  }
  ~Process() { sqlite3_close(db_); }
  Process(const Process&) = delete;

  bool exec(const std::string& sql) { return sqlite3_exec(db_, sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK; }
  // As the executor does, it abandons the entry after any error of the disk, even one that SQLite ignored.
  bool apply(const std::string& sql) {
    Position next = position();
    next.index = next.index.next();
    bool done = exec("BEGIN;" + sql) && !shim_->take_error();
    shim_->arm(next);
    done = done && exec("COMMIT");
    const bool wrote = shim_->disarm();
    if (!done) {
      exec("ROLLBACK");
      shim_->take_error();
      return false;
    }
    if (wrote) next.chain = shim_->chain();
    wrote ? ledger_->committed(next) : ledger_->advance(next);
    return true;
  }
  bool checkpoint() { return shim_->sync_wal() && exec("PRAGMA wal_checkpoint"); }
  std::string rows() {
    std::string text;
    const auto add = [](void* out, int, char** values, char**) {
      *static_cast<std::string*>(out) += values[0];
      return 0;
    };
    const char* const sql = "PRAGMA integrity_check; SELECT ' ' || id || ':' || n || ':' || length(pad) FROM t";
    sqlite3_exec(db_, sql, add, &text, nullptr);
    return text;
  }
  Position position() const { return ledger_->position(); }
  ShimVfs& shim() { return *shim_; }

 private:
  DiskVfs disk_vfs_;
  std::unique_ptr<Ledger> ledger_;
  std::unique_ptr<ShimVfs> shim_;
  std::unique_ptr<PageFirstVfs> reordering_;
  sqlite3* db_ = nullptr;
};

constexpr const char* kCreate =
    "CREATE TABLE t(id INTEGER PRIMARY KEY, n, pad);"
    "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM c WHERE i<14) INSERT INTO t SELECT i, 0, "
    "zeroblob(3000) "
    "FROM c;";
// Each row has its own page. The first update of all rows spills, and the second overwrites the spilled frames.
std::string update(std::uint64_t rows = 14) { return "UPDATE t SET n=n+1 WHERE id<=" + std::to_string(rows) + ";"; }
std::string undone(const std::string& sql) { return "SAVEPOINT s;" + sql + "ROLLBACK TO s; RELEASE s;"; }

std::string random_statements(SeededRng& rng) {
  std::string sql;
  for (std::uint64_t left = 1 + rng.below(4); left > 0; --left) {
    const std::uint64_t kind = rng.below(5);
    const std::uint64_t rows = 1 + rng.below(14);
    if (kind == 0) {
      sql += "UPDATE t SET pad=zeroblob(" + std::to_string(3000 + rng.below(150000)) + ") WHERE id=1;";
    } else {
      sql += kind == 1 ? undone(update() + update(rows)) : update(rows);
    }
  }
  return sql;
}

// The ledger, the database and the committed part of the WAL after each step of a random workload.
std::vector<std::string> files_after_each_step(Order order, std::uint64_t seed) {
  sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, 1, nullptr);  // for equal salts
  SeededRng rng(seed);
  MemoryDisk disk;
  auto process = std::make_unique<Process>(disk, order);
  EXPECT_TRUE(process->apply(kCreate));
  std::vector<std::string> files;
  for (int step = 0; step < 25; ++step) {
    const std::uint64_t kind = rng.below(8);
    if (kind == 0) {
      EXPECT_TRUE(process->checkpoint());
    } else if (kind == 1) {
      process.reset();
      process = std::make_unique<Process>(disk, order);
    } else if (kind == 2) {
      EXPECT_TRUE(process->exec("BEGIN;" + random_statements(rng) + "ROLLBACK"));
    } else if (kind == 3) {
      EXPECT_FALSE(process->apply(random_statements(rng) + "INSERT INTO t(id) VALUES(1)"));
    }
    EXPECT_TRUE(process->apply(random_statements(rng)));
    files.push_back(disk.contents(paths().ledger) + disk.contents(paths().database) +
                    disk.contents(paths().wal).substr(0, process->shim().wal_bytes()));
  }
  sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, 0, nullptr);
  return files;
}

TEST(WalWriteOrder, DoesNotChangeTheFiles) {
  if (!PageFirstVfs::needed()) GTEST_SKIP() << "this SQLite writes the page first, so there is only one order";
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    EXPECT_TRUE(files_after_each_step(Order::Native, seed) == files_after_each_step(Order::PageFirst, seed)) << seed;
  }
}

// Plain frames, overwritten frames with rewritten checksums, and frames in the place of those that were rolled back.
std::vector<std::string> entries() {
  return {kCreate, update(1), update() + update(), undone(update() + update()) + update(2), update(3)};
}

struct State {
  std::uint64_t chain = 0;
  std::string rows;
  bool operator==(const State&) const = default;
};
State state_of(Process& process) { return {process.position().chain, process.rows()}; }

// The state before the first entry and after each one, in SQLite's own order and without faults.
std::vector<State> expected_states() {
  MemoryDisk disk;
  Process process(disk, Order::Native);
  std::vector<State> states = {state_of(process)};
  for (const std::string& sql : entries()) {
    EXPECT_TRUE(process.apply(sql));
    states.push_back(state_of(process));
  }
  return states;
}

class WalWriteFaults : public ::testing::TestWithParam<Order> {};
INSTANTIATE_TEST_SUITE_P(BothOrders, WalWriteFaults, ::testing::Values(Order::Native, Order::PageFirst));

TEST_P(WalWriteFaults, AnEntryThatIsRetriedAfterAnyFailedWriteHasTheSameChain) {
  const std::vector<State> expected = expected_states();
  for (std::uint64_t call = 1;; ++call) {
    MemoryDisk disk;
    {
      Process process(disk, GetParam());
      ASSERT_TRUE(process.apply(kCreate));  // starts the epoch, whose failed syncs could not be retried
      disk.leave_half_written();
      disk.fail_call(call, call % 2 == 0 ? Errc::Io : Errc::NoSpace);
      for (std::size_t i = 1; i < entries().size(); ++i) {
        ASSERT_TRUE(process.apply(entries()[i]) || process.apply(entries()[i])) << call;
        ASSERT_EQ(state_of(process), expected[i + 1]) << call;
      }
    }
    if (!disk.failed()) break;
    Process restarted(disk, GetParam());
    ASSERT_EQ(state_of(restarted), expected.back()) << call;
  }
}

// Allocating pages spills others without reading the WAL, so the last call before the failure can be an overwrite.
TEST_P(WalWriteFaults, AnAbandonedEntryLeavesNothingForTheNextOne) {
  const std::vector<State> expected = expected_states();
  for (int pages = 1; pages <= 10; ++pages) {
    MemoryDisk disk;
    Process process(disk, GetParam());
    ASSERT_TRUE(process.apply(kCreate));
    const std::string grow = "INSERT INTO t VALUES(15, 0, zeroblob(4096 * " + std::to_string(pages) + "));";
    ASSERT_FALSE(process.apply(update() + update() + grow + "not SQL"));
    ASSERT_TRUE(process.apply(entries()[1]));
    ASSERT_EQ(state_of(process), expected[2]) << pages;
  }
}

TEST_P(WalWriteFaults, ACrashAtAnyCallLeavesTheStateOfOneIndex) {
  const std::vector<State> expected = expected_states();
  for (const MemoryDisk::Loss loss : {MemoryDisk::Loss::None, MemoryDisk::Loss::Sectors}) {
    bool failed = true;
    for (std::uint64_t call = 1; failed; ++call) {
      MemoryDisk disk;
      Index applied;
      {
        Process process(disk, GetParam());
        disk.fail_call(call, Errc::Io, true);
        for (const std::string& sql : entries()) {
          if (!process.apply(sql)) break;
        }
        applied = process.position().index;
        failed = disk.failed();
        SeededRng rng(call);
        disk.lose_power(rng, loss);
      }
      disk.heal();
      Process restarted(disk, GetParam());
      const Index index = restarted.position().index;
      ASSERT_TRUE(loss != MemoryDisk::Loss::None || index >= applied) << call;
      ASSERT_EQ(state_of(restarted), expected.at(index.value - 1)) << call;
    }
  }
}

}  // namespace
}  // namespace rq::ledger
