// Connection: the server's side of Hrana over WebSocket (docs/reference/hrana.md), without the socket.
//
// The first message authenticates the client. Each stream runs its requests in the order they arrived, one at a time;
// different streams run concurrently. Every request gets one response, unless the socket closes first. When it closes,
// for whatever reason, queued requests are dropped, running reads are interrupted and open transactions are rolled
// back. The socket is closed when the client's access is revoked.
//
// Threads: the socket's net thread only. The object keeps itself alive until its rollbacks have finished.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/byte_source.h"
#include "base/memory_budget.h"
#include "base/result.h"
#include "base/rope.h"
#include "hrana/conversation.h"
#include "hrana/protocol.h"
#include "hrana/stored_sql.h"
#include "http/web_socket.h"
#include "session/backend.h"

namespace rq::hrana {

struct Subprotocol {
  std::string_view name;  // empty: the client offered none
  int version = 1;
};
// The newest supported one in a Sec-WebSocket-Protocol header. nullopt: it names only others.
std::optional<Subprotocol> choose_subprotocol(std::string_view offered);

// An authenticated client.
struct Identity {
  session::Credentials credentials;
  pb::Request::Kind kind = pb::Request::REQUEST;  // as in Caller
  std::function<bool()> revoked;                  // null: never
};

// Shared by all connections of a node.
struct SocketBudget {
  struct Limits {
    // Of one connection. At the first two, no more messages are read until a response has been sent.
    std::size_t requests = 1024, request_bytes = std::size_t{64} << 20;
    std::size_t streams = 4096;
    std::size_t expanded_bytes = std::size_t{512} << 20;  // of one request, with the stored SQL that it refers to
    // Of the node.
    std::size_t all_connections = 5000, all_streams = 100'000;
    std::size_t all_text_bytes = process_budget().scaled(std::size_t{256} << 20, 32);
  } limits;
  std::atomic<std::size_t> connections{0}, streams{0}, text_bytes{0};  // in use; connections count from their hello
};

class Connection final : public http::WebSocketHandler, public std::enable_shared_from_this<Connection> {
 public:
  struct Context {
    session::Backend& backend;
    SocketBudget& budget;
    int version = 3;
    unsigned net_thread = 0;
    RaftId relay;  // session::Routing
    // Checks the token of a hello message. `done` is called once, on any thread. Errc::Unauthorized, Errc::Busy.
    std::function<void(const std::string& token, std::function<void(Result<Identity>)> done)> authenticate;
  };
  Connection(Context context, std::shared_ptr<http::WebSocket> socket)
      : context_(std::move(context)), socket_(std::move(socket)) {}

  void receive(std::string&& text, MemoryBudget::Reservation memory) override;
  bool wants_message() const override;
  bool authenticated() const override { return identity_ != nullptr; }
  bool busy() const override { return authenticating_ || requests_ > 0; }
  void drained() override;
  void tick() override { (void)still_authorized(identity_.get()); }
  void closed() override;

 private:
  // A request that waits for its stream, or runs on it.
  struct Job {
    Message message;
    std::size_t bytes = 0;
    std::shared_ptr<const Identity> identity;  // at the time it arrived
    MemoryBudget::Reservation memory;          // of a large request
  };
  // Entries that have not been fetched yet: lines[at, end), followed by what `more` produces.
  struct Cursor {
    void set_lines(std::string&& next);
    // Moves lines to `entries`. False: the fetch needs more lines.
    bool collect(std::uint32_t max_count);

    std::string lines;
    std::size_t at = 0;
    std::shared_ptr<ByteSource> more;
    MemoryBudget::Reservation memory{process_budget(), MemoryBudget::Use::Buffer};  // for `lines`

    // The fetch in progress.
    Rope entries;
    std::uint32_t count = 0;
    bool within_entry = false;
  };
  // A stream and its queue.
  struct Lane {
    Stream stream;
    std::list<Job> jobs;
    std::optional<std::int32_t> cursor_id;  // as of the last message received
    std::unique_ptr<Cursor> cursor;         // as of the last job finished
  };
  using LanePtr = std::shared_ptr<Lane>;

  void hello(const std::string& token);
  void greet(Result<Identity>&& identity);
  bool still_authorized(const Identity* identity);

  void dispatch(Job&& job);
  void open_stream(const Message& message);
  void close_stream(Job&& job);
  void close_all_streams();
  void store_sql(Message& message);
  void close_sql(const Message& message);
  void route_to_stream(Job&& job);
  void route_to_cursor(Job&& job);
  std::optional<std::string> expand_stored_sql(Job& job) const;

  void enqueue(const LanePtr& lane, Job&& job);
  void start_next(const LanePtr& lane);
  void run(const LanePtr& lane);
  Rope response_to(Lane& lane, Conversation::Ended&& ended) const;
  void fetch(const LanePtr& lane);
  void refill(const LanePtr& lane);
  void spill_entries(const LanePtr& lane);
  void fail_cursor(const LanePtr& lane, const Error& why);
  void finish(const LanePtr& lane, Rope&& response);
  void charge_jobs();
  Caller caller_for(const Job& job) const;

  const Context context_;
  const std::shared_ptr<http::WebSocket> socket_;
  std::shared_ptr<const Identity> identity_;  // null before the first hello
  bool authenticating_ = false;
  // Read by the backend's threads.
  const std::shared_ptr<std::atomic<bool>> closed_ = std::make_shared<std::atomic<bool>>(false);
  std::unordered_map<std::int32_t, LanePtr> streams_, cursors_;
  std::vector<LanePtr> stalled_;  // their first job waits until the client has read more
  StoredSql texts_;
  std::size_t requests_ = 0, request_bytes_ = 0;  // of all jobs
  // Small jobs have no reservations of their own. When the budget has no room for them, no more are read.
  std::size_t small_job_bytes_ = 0;
  MemoryBudget::Reservation small_jobs_{process_budget(), MemoryBudget::Use::Buffer};
  bool short_of_memory_ = false;
};

}  // namespace rq::hrana
