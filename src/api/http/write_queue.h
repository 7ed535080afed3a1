// WriteQueue: the queued writes of this node (docs/reference/http.md#queued-writes).
//
// Statements wait in memory. When there are enough, or the first has waited long enough, they are sent as one EXECUTE
// request, in the order in which they were accepted. A batch that couldn't be executed is tried again every second, as
// it is, and the later ones of its caller wait behind it. It carries a number by which it is executed once (pb::Once).
// Only while some node of the cluster doesn't know that, and it is open whether the batch was executed, are requests
// with `done` told so, and the others may be executed twice.
//
// Only requests with the same credentials share a batch, so that the leader can check them again. A request that begins
// or ends transactions, or changes settings, has a batch of its own: it would change what the others do. What the
// leader refuses for good is dropped, and `done` is told. A user whom the leader doesn't know may be new (files of
// users are replaced on one node after the other): his requests are set aside and tried again for some minutes, while
// those of others go on.
//
// Threads: add() and checkpoint() from any; the loop `queue` sends. `done` is called once, from any thread. stop()
// sends what is there, and waits for it for as long as the cluster has a leader, within its time.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/loop.h"
#include "base/metrics.h"
#include "http/backend.h"

namespace rq::http {

struct QueueOptions {
  std::string name;  // no other queue of the cluster has it
  std::size_t capacity = 1024;
  std::size_t batch_size = 128;  // requests
  std::chrono::nanoseconds timeout = std::chrono::milliseconds(50);
  bool transaction = false;
  std::size_t bytes_max = 256u << 20;  // of statements waiting
  // What a statement is; null: nothing is that.
  std::function<bool(std::string_view sql)> disallowed;  // nobody may run it: refused before it is queued
  std::function<bool(std::string_view sql)> alone;       // it would act on the requests beside it
};

class WriteQueue {
 public:
  struct Applied {
    std::int64_t sequence = 0;
    std::optional<WriteEffect> rolled_back;  // set if SQLite rolled back the batch, or a part of it: what remains
  };
  // Called when the request's batch was applied. After an error it is not tried again.
  using Done = std::function<void(const Result<Applied>&)>;

  WriteQueue(const QueueOptions& options, Backend& backend, Clock& clock, Metrics& metrics);
  ~WriteQueue();

  // The sequence number, or Errc::Busy when the queue is full (then `statements` stay with the caller). No statements:
  // a checkpoint, done when all before are applied. `memory` is taken with the statements, and kept as long as they.
  Result<std::int64_t> add(google::protobuf::RepeatedPtrField<pb::Statement>& statements,
                           const Credentials& credentials, const Done& done,
                           MemoryBudget::Reservation* memory = nullptr);
  bool stop(std::chrono::milliseconds within);  // false: some requests may not have been written
  std::int64_t written_sequence() const;        // of the last request whose batch was applied
  const QueueOptions& options() const { return options_; }
  std::size_t waiting() const;  // requests
  bool waits_for_space() const { return waits_for_space_; }  // its first batch does not fit on the disks

 private:
  class BatchCall;
  struct Item {
    google::protobuf::RepeatedPtrField<pb::Statement> statements;
    Credentials credentials;
    std::int64_t sequence = 0;
    std::size_t bytes = 0;
    bool alone = false;
    SteadyTime since;
    Done done;
    pb::Once once;      // of the batch that it was sent with, and stays in
    bool open = false;  // that may have been executed
    std::shared_ptr<MemoryBudget::Reservation> memory;  // null: the request is small
    std::optional<WriteEffect> rolled_back;             // for Applied
  };
  struct Aside {  // a caller whom the leader doesn't know, and all he asked for, in its order
    Credentials who;
    std::deque<Item> items;
    std::size_t bytes = 0;
    SteadyTime again, until;
  };
  Pause pass();
  // What is due next, in the order of acceptance for each caller. Empty: nothing is, until `pause` has passed.
  std::vector<Item> take_batch(Pause& pause);
  std::vector<Item> form_batch(std::deque<Item>& from, std::size_t& bytes) const;
  Aside* aside_of(const Credentials& who);
  // True: they wait aside. Else their time is up, and `batch` is all that he asked for.
  bool set_aside(const Credentials& who, std::vector<Item>& batch);
  void known(const Credentials& who);
  enum class Sent { Yes, Later, Unknown };  // Unknown: whose requests they are
  Sent send(std::vector<Item>& batch);
  Sent send_once(std::vector<Item>& batch);
  // True until a shutdown has reached its time limit, or has been without a leader for too long. Logs a long wait.
  bool keep_waiting();
  void note_rollback(const SqlReply& reply, std::vector<Item>& batch);
  void note_failure(const SqlReply& reply, bool for_good);
  static void give_up_waiting(std::vector<Item>& batch, const Error& why);
  const pb::Once& once_of(std::vector<Item>& batch);

  const QueueOptions options_;
  Backend& backend_;
  Clock& clock_;
  Metrics& metrics_;
  mutable std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  std::deque<Item> items_;
  std::vector<Aside> aside_;
  std::size_t bytes_ = 0;
  std::int64_t sequence_;
  std::int64_t written_ = 0;
  bool stopping_ = false, drained_ = false;
  bool dropped_ = false;  // since stop()
  SteadyTime stop_by_;
  SteadyTime leader_seen_, logged_wait_;                                // loop `queue`, since stop()
  bool gave_up_ = false;                                                // loop `queue`: keep_waiting() is false
  const std::string id_;                                                // of this queue since its start
  std::map<std::pair<std::string, std::string>, std::string> callers_;  // loop `queue`: their keys
  std::atomic<bool> waits_for_space_{false};
  Loop loop_{{"queue"}, [this] { return pass(); }};
};

}  // namespace rq::http
