// ReadPool: read connections with threads of their own (read-N), which it keeps while they are needed.
//
// Busy threads, connections and waiting jobs (Errc::Busy beyond) each have a limit, which is divided among the users as
// FairShares. Users take turns; the node's own work and anonymous clients are the user "". A thread takes a job only
// when there is a connection for it, so one that holds its own (pin()) always finds a thread.
// Threads: all functions from any thread. stop() interrupts what runs and fails what waits; may be called twice.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/workers.h"
#include "sql/fair_shares.h"
#include "sql/reader.h"

namespace rq::sql {

class ReadPool;

// A connection whose read transaction was opened at a certain moment. Ends it and gives it back when destroyed.
class PinnedRead {
 public:
  PinnedRead(ReadPool& pool, std::unique_ptr<Reader> reader, std::string user)
      : pool_(&pool), reader_(std::move(reader)), user_(std::move(user)) {}
  PinnedRead(PinnedRead&&) = default;
  PinnedRead& operator=(PinnedRead&&) = delete;
  ~PinnedRead();
  Reader& reader() { return *reader_; }
  const std::string& user() const { return user_; }
  bool outdated() const;  // the database file has been replaced, and this connection still shows the old one
  // Goes on with what is committed now. On error there is no transaction.
  Result<> renew() {
    reader_->end_snapshot();
    return reader_->begin_snapshot();
  }

 private:
  ReadPool* pool_;
  std::unique_ptr<Reader> reader_;
  std::string user_;
};

class ReadPool {
 public:
  struct Options {
    ReaderOptions reader;
    int connections_max = 256;  // <= 0: no limit
    bool connections_max_is_strict = false;
    std::size_t queue_max = 10'000;
    unsigned threads_max = 4;
  };
  struct Stats {
    std::size_t connections = 0, busy = 0, waiting = 0;
    std::uint64_t waits = 0;
    SteadyTime oldest_use = SteadyTime::max();  // when the connection that has been in use longest was taken
  };
  // Gets a reader, or nullptr and why: stopped, or no connection could be opened.
  using Job = std::function<void(Reader* reader, const Error* error)>;
  using KeepingJob = std::function<void(Result<std::shared_ptr<PinnedRead>>)>;

  explicit ReadPool(Options options) : options_(std::move(options)) {}
  ~ReadPool() { stop(); }

  // The user to name for work that is known to wait for the disk, so that it cannot take all threads from other work.
  static std::string disk_share_of(const std::string& user) { return user + '\0'; }

  Result<> submit(Job job, const std::string& user = {});  // Errc::Busy, NotOpen: the job is dropped uncalled
  // Opens a read transaction on the calling thread, now; waits for nobody. Errc::Busy: no connection is free; Io ...
  // `replaces`: one that the caller holds and is about to give up. drain() waits for the caller then in any case, and
  // does not keep it out.
  Result<PinnedRead> pin(const PinnedRead* replaces = nullptr);
  Result<PinnedRead> pin_for(const std::string& user);
  // The same for a short read that others wait for: it ignores drain() and may exceed the limit of connections.
  // Errc::Busy only while the database file is being replaced.
  Result<PinnedRead> pin_urgently();
  // As submit(), but whoever gets the connection keeps it for as long as he likes. Nothing is held fast yet: renew().
  Result<> submit_to_keep(KeepingJob job, const std::string& user = {});
  Result<> submit_pinned(std::shared_ptr<PinnedRead> pinned, std::function<void(Reader&)> job,
                         const std::string* user = nullptr);  // null: that of `pinned`
  // The database file is exchanged: between the two nobody gets a connection; those in use show the old file until they
  // are given back, and are closed then.
  void begin_exchange();
  void end_exchange();
  // Keeps new readers waiting until admit(): true when nobody reads any more within that time. False at once while a
  // long read goes on.
  bool drain(std::chrono::milliseconds within);
  void admit();
  struct Spares {  // the newest unused connections, which drop_unused() leaves open whatever its arguments
    std::size_t count = 0;
    SteadyTime used_since;
    bool includes(std::size_t nth_newest, SteadyTime used) const { return nth_newest <= count && used >= used_since; }
  };
  void keep_spares(Spares spares);
  void drop_unused(SteadyTime since, std::size_t keep = 8);  // closes connections that nobody has used since then
  void interrupt();                                          // what runs now
  void stop();
  Stats stats() const;

 private:
  friend class PinnedRead;
  struct Waiting {
    Job job;
    KeepingJob keeps;  // or this one
    std::function<void()> pinned;  // or this one, which has its connection
  };
  struct Queue {
    std::list<Waiting> pinned, others;
  };
  using Queues = std::map<std::string, Queue>;  // by user; none is empty
  using Lock = std::unique_lock<std::mutex>;
  void run();
  Queues::iterator next_queue();  // locked: the one whose turn it is, among those that can start a job
  void run_first(Queues::iterator queue, Lock& lock);
  bool free(const std::string& user) const;            // locked: it may have a connection now
  bool has_connection(const std::string& user) const;  // locked: the same, but for drain()
  Result<std::unique_ptr<Reader>> take_reader(Lock& lock, const std::string& user);  // when free()
  Result<PinnedRead> pin(Lock& lock, const std::string& user);                       // unlocks
  void interrupt_readers();                                                          // locked
  void give_back(std::unique_ptr<Reader> reader, const std::string& user);
  Result<> enqueue(Waiting waiting, const std::string& user);
  void run(Waiting&& waiting, Result<std::unique_ptr<Reader>>&& reader, const std::string& user);
  void wake_one(const std::string& user);  // locked

  const Options options_;
  mutable std::mutex mutex_;       // guards all below
  std::condition_variable ready_;  // there is something to do, and a connection for it
  std::condition_variable freed_;  // for those who wait until nobody reads
  Queues queues_;
  std::string served_last_;
  FairShares waiting_{options_.queue_max}, working_{options_.threads_max};
  FairShares connections_{options_.connections_max <= 0 ? SIZE_MAX
                                                        : static_cast<std::size_t>(options_.connections_max),
                          options_.connections_max_is_strict};
  struct Idle {
    std::unique_ptr<Reader> reader;
    SteadyTime since;
  };
  std::deque<Idle> idle_;  // the one that was used last is at the end
  Spares spares_;
  struct InUse {
    Reader* reader;           // null: it is being opened
    std::uint64_t exchanges;  // at that time
    SteadyTime since;
  };
  std::vector<InUse> in_use_;
  std::size_t running_ = 0, sleeping_ = 0;  // calls of run() that are posted, and those of them that wait
  std::uint64_t waits_ = 0;
  std::uint64_t exchanges_ = 0;  // of the file: a connection from before is closed when it is free
  bool exchanging_ = false, draining_ = false;
  bool stopping_ = false;
  Workers threads_{"read", FairShares::kOverdraft* options_.threads_max};
};

}  // namespace rq::sql
