// ReadConnections: all connections by which this node reads its database.
//
//   - the pool (sql/read_pool.h) for reads that may take long;
//   - one inline reader for each net thread, for short reads without a change of thread;
//   - one that looks: plans of statements, sizes of the file.
// The executor closes them all while it exchanges the database file, and keeps readers out for moments so that SQLite's
// WAL can begin anew (executor::Readers).
//
// Threads: those of executor::Readers on the apply thread; connect() by the owner before all others; the rest from any.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "executor/listener.h"
#include "sql/connection.h"
#include "sql/read_pool.h"
#include "sql/reader.h"
#include "sql/shared_settings.h"
#include "sql/table_use.h"

namespace rq::store {

class ReadConnections final : public executor::Readers {
 public:
  struct Options {
    std::string path;
    const Clock* clock = nullptr;
    int pool_max = 256;  // <= 0: no limit
    bool pool_max_is_strict = false;
    unsigned net_threads = 1;
    std::function<void()> on_damage, on_io_error;  // a read met them; SQLite takes an I/O error for damage
    sql::EncoderChoice encoders = nullptr;
  };
  explicit ReadConnections(Options options) : options_(std::move(options)) {}

  // Once the database is there. Before, the executor finds nobody here. Errors: what can't be read is said now.
  Result<> connect();
  void interrupt();
  void stop();

  sql::ReadPool& pool() { return *pool_; }
  const sql::ReadPool& pool() const { return *pool_; }
  sql::SharedSettings& settings() { return settings_; }  // of the cluster: all readers follow them
  const sql::SharedSettings& settings() const { return settings_; }

  // Runs `open`, which opens connections of its own to the database, while the file is not being exchanged.
  void with_database(const std::function<void()>& open) const {
    const std::shared_lock lock(exchange_mutex_);
    open();
  }
  // Runs `work` on the connection that looks, one at a time. It refuses PRAGMAs that change something. False: it can't
  // be opened.
  bool look(const std::function<void(sql::Connection&)>& work) const;
  // Compiles the request on a connection of its own: not for long texts on a thread that must not wait.
  sql::TableUse tables_of(const pb::Request& request) const;

  // Apply thread. Closes the readers that nobody has used since the last call; they are opened again on demand.
  void close_unused();

  class Inline;

  void close() override;
  void open() override;
  bool drain(std::chrono::milliseconds within) override;
  void admit() override;

 private:
  struct InlineReader {
    std::unique_ptr<sql::Reader> reader;  // made when it is needed
    std::atomic<bool> busy{false};
    bool used = false;  // since close_unused(); guarded by `busy`
  };
  bool close_gate(std::chrono::milliseconds within);
  struct Names {                 // which tables statements use
    std::uint64_t settings = 0;  // version of those that it was made with
    std::unique_ptr<sql::Connection> connection;
    std::unique_ptr<sql::TableUses> uses;
  };
  std::unique_ptr<Names> open_names() const;

  const Options options_;
  sql::SharedSettings settings_;
  std::unique_ptr<sql::ReadPool> pool_;
  SteadyTime closed_unused_at_;
  sql::ReaderOptions inline_options_;
  std::vector<std::unique_ptr<InlineReader>> inline_;  // one for each net thread
  std::atomic<bool> gate_closed_{false};               // inline reads go to the pool, which makes them wait
  mutable std::shared_mutex exchange_mutex_;           // held by the apply thread while the file is exchanged
  mutable std::mutex looking_mutex_;                   // guards looking_; held by the apply thread at the same time
  mutable std::unique_ptr<sql::Connection> looking_;   // made when it is needed
  mutable std::mutex names_mutex_;                     // the same for names_
  mutable std::unique_ptr<Names> names_;
};

// The inline reader of one net thread, borrowed. While readers are kept out nobody gets one, nor while another thread
// is on it (a request that was parked, or classified in the pool, goes on elsewhere): the pool serves, when it does.
class ReadConnections::Inline {
 public:
  Inline(ReadConnections& connections, int net_thread);  // net_thread < 0: none
  ~Inline() { give_back(); }
  Inline(const Inline&) = delete;
  sql::Reader* get() const { return reader_; }  // null: none

 private:
  void give_back() {
    if (slot_ != nullptr) std::exchange(slot_, nullptr)->busy.store(false);
  }
  InlineReader* slot_;
  sql::Reader* reader_ = nullptr;
};

}  // namespace rq::store
