// Server: HTTP/1.x connections on net threads. It knows nothing of paths: every complete request goes to the Service.
//
// Threads: net-0..N-1, each with its own io_context; a connection stays on one. Service::handle() is called there and
// must not block. Exchange::respond() may be called once, from any thread, also inside handle(). Work that other
// threads hand in is collected, so that a busy net thread isn't woken for each. Order: answers leave in the order of
// the requests (pipelining). Bodies of any size: a request's may go to a BodySink piece by piece, an answer's may come
// from a ByteSource. The next piece is asked for when the one before is gone, so a slow client or disk slows down
// whoever feeds it. Errors: an answer whose source fails ends with a reset, so that the client can't take a part for
// the whole. A client that sends nothing, or half a request, or doesn't read its answers, is cut off (Limits). When
// there are too many connections the one that is idle for longest is closed. stop(): no new connections, idle ones are
// closed, running requests get `drain` to end. It may be called twice.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/byte_source.h"
#include "base/memory_budget.h"
#include "base/result.h"
#include "base/types.h"
#include "command/options.h"
#include "http/outlet.h"
#include "http/reactor.h"
#include "http/request_numbers.h"
#include "http/stats.h"
#include "http/web_socket.h"
#include "tls/tls.h"

namespace rq::http {

struct Limits {
  // of all that isn't the body; a single field has a limit of its own (kFieldBytes)
  std::size_t header_bytes = 1u << 20;
  std::size_t body_bytes = 512u << 20;     // of bodies without a sink, also of those that are thrown away
  std::size_t collected_bytes = 1u << 30;  // of large requests that are coming in, over all connections
  std::size_t connections = 10'000;
  std::size_t descriptors = SIZE_MAX;  // of the process; connections leave the highest quarter of the numbers free
  std::size_t pipelined = 64;  // requests of one connection under way
  std::chrono::seconds header_time{30}, body_stall{30}, idle_time{300}, write_stall{60};
  std::chrono::seconds ping_time{30};  // of silence on a WebSocket, which is closed after idle_time without a pong
  std::chrono::milliseconds drain{3000};
  std::chrono::seconds handshake_time{10};  // of TLS
  std::size_t handshakes = 512;             // of TLS, under way on one net thread
  MemoryBudget* budget = &process_budget();  // must outlive the server
  std::chrono::milliseconds memory_wait{20'000};  // how long a large request waits for its share of the budget
};

// For a 503 that guarantees that nothing was executed, and only for that: clients retry writes when they see it.
inline constexpr std::string_view kRetryAfter = "Retry-After: 1\r\n";

inline constexpr std::string_view kMinIndex = "X-Rqlite-Min-Index", kIdempotencyKey = "Idempotency-Key",
                                  kLastEventId = "Last-Event-ID";
inline constexpr std::string_view kIdempotencyKeyToo = "X-Idempotency-Key";  // by habit

// Headers that few requests have. They are allocated apart, to keep an Exchange small (server_parts.h).
struct RareHeaders {
  std::string if_none_match, range;
  std::string wanted_headers;  // a browser's: what the page would send
  std::string websocket_key, websocket_version, websocket_protocols;
  std::string libsql_namespace;  // x-namespace
  std::chrono::milliseconds relay_uptime{0};  // of the node that has relayed the request; 0: none, or an older one
  RaftId relay;                               // that node, as a member of `main`
  command::RelayedWrite relayed;
};

struct Request {
  const RareHeaders& rare() const {
    static const RareHeaders none;
    return rare_headers ? *rare_headers : none;
  }
  std::string address() const { return client ? *client : std::string(); }  // the IP address of the client
  RareHeaders& mutable_rare() {
    if (!rare_headers) rare_headers = std::make_shared<RareHeaders>();
    return *rare_headers;
  }

  std::string method, target, body;
  std::string host, content_type, content_encoding, authorization, accept, accept_encoding;
  std::optional<std::string> origin;  // a browser's: the site whose page sends this
  std::optional<std::string> min_index, idempotency_key, last_event_id;
  std::string fetch_site;  // a browser's: `same-origin`, `cross-site` ...
  std::string cookies, csrf_token;
  bool by_console = false;  // our page asks: it has its own way to log in
  bool has_content_length = false;
  bool websocket = false;                     // the client wants to speak that from here on
  bool proxied = false;                       // it has Forwarded or X-Forwarded-For
  bool owns_connection = false;               // Keep-Alive: rqlite-session, and no sign of an HTTP proxy
  std::shared_ptr<RareHeaders> rare_headers;  // may be null
  std::shared_ptr<const std::string> client;  // address(), which the requests of a connection share
};

struct Response {
  int status = 200;
  std::string headers;  // complete lines, each ended by CRLF; without length, date and connection
  std::string body;
  std::shared_ptr<ByteSource> more;  // what follows `body`; sent in chunks
  // Instead of `more` and `body`: who sends all that follows. It is called on the net thread when the head is out; the
  // connection then no longer belongs to the server and doesn't count there. Not for HEAD.
  std::function<void(std::unique_ptr<Outlet>)> rest;
  // The size of `body` and `more` together, if known. HTTP/1.0 has no chunks, so it is sent as Content-Length there.
  std::optional<std::uint64_t> total_bytes;
  bool sized = false;  // with total_bytes: HTTP/1.1 gets a Content-Length too, and no chunks
  // For `more` and `rest`: once it returns true, nothing more is sent and the connection is reset. May be null.
  std::function<bool()> revoked;
  // For a GET with Request::websocket, instead of all other fields: the connection becomes a WebSocket.
  std::shared_ptr<Upgrade> upgrade;
};

// Where the body of one request goes. Used on the net thread, must not block. Whoever answers the exchange before the
// end gets no more of the body. If the sink is destroyed before end() was called, the client is gone or has its answer.
class BodySink {
 public:
  virtual ~BodySink() = default;
  // `taken` is called once, from any thread: there is room for the next piece.
  virtual void write(std::string&& piece, std::function<void()> taken) = 0;
  // The body is complete and all of it was taken.
  virtual void end() = 0;
};

class Service;

class Exchange {
 public:
  virtual ~Exchange() {
    if (stats != nullptr && (!bound || service.lock())) stats->in_flight.fetch_sub(1, std::memory_order_relaxed);
  }
  // For a service that can end before the server does; on the net thread, before it sees the exchange. The server then
  // holds a reference for as long as the request, its response, a WebSocket or posted work may use the service, and
  // drops work that is posted after the last reference has gone. So the service may be destroyed once it has expired.
  virtual void bind(const std::shared_ptr<Service>& to) {
    service = to;
    bound = true;
  }
  virtual void respond(Response&& response) = 0;
  virtual bool client_gone() const = 0;  // any thread
  // Calls `work` on the net thread after that time (at most 24 days); on the net thread only.
  virtual void after(std::chrono::nanoseconds time, std::function<void()> work) = 0;
  virtual void on_net_thread(std::function<void()> work) = 0;  // any thread
  // Noted by the service: whose statistics the answer belongs to, and since when it is worked on.
  void count_for(EndpointStats& endpoint, std::chrono::steady_clock::time_point now) {
    stats = &endpoint;
    begun = now;
    endpoint.in_flight.fetch_add(1, std::memory_order_relaxed);
  }
  Request request;
  MemoryBudget::Reservation memory;  // for the request; whoever keeps its data for longer takes it
  unsigned net_thread = 0;
  bool bound = false;
  bool body_has_arrived = false;  // with its head, so that refusing it in Service::open() would save nothing
  // What a response with an error status says in X-Rqlite-Effect. The service clears it when a handler takes over.
  std::optional<WriteEffect> effect = WriteEffect::None;
  std::weak_ptr<Service> service;  // if bound
  // Set before respond(). Called on the net thread if the client then closes a connection that it has used for several
  // requests, without having begun another.
  std::function<void()> on_disconnect;
  EndpointStats* stats = nullptr;
  std::string_view cross_origin;  // noted by the service: RouteTraits
  std::chrono::steady_clock::time_point begun;
};

class Service {
 public:
  virtual ~Service() = default;
  // The head of a request is here. Null: its body is collected for handle(). Else handle() is not called: the sink (or
  // this function, when it refuses) answers. Its `request` has no body yet.
  virtual std::shared_ptr<BodySink> open(const std::shared_ptr<Exchange>& exchange) { return (void)exchange, nullptr; }
  virtual void handle(std::shared_ptr<Exchange> exchange) = 0;
  // A bound service has stopped. The server ends the connections that still use it.
  virtual bool closed() const { return false; }
  // Instead of handle(): responds to a request whose body the server cannot take. `why` is Errc::Busy or TooLarge.
  virtual void reject(const std::shared_ptr<Exchange>& exchange, const Error& why) {
    const bool busy = why.code == Errc::Busy;
    exchange->respond(
        {.status = busy ? 503 : 413, .headers = std::string(busy ? kRetryAfter : ""), .body = why.detail});
  }
};

class Server {
 public:
  // Errc::Io "failed to listen on ADDR: ...". `addr` is host:port; an empty host means all addresses. With `tls`: HTTPS
  // only.
  static Result<std::unique_ptr<Server>> listen(const std::string& addr, unsigned net_threads, const Limits& limits,
                                                std::shared_ptr<tls::Config> tls = nullptr);
  virtual ~Server() = default;
  virtual void start(Service& service) = 0;
  // Before stop(), so that a proxy moves to other nodes without losing a request. Refuses new connections, and ends
  // each one after its next response or a short idle time, except WebSockets. Blocks for at most a second.
  virtual void stop_accepting() = 0;
  virtual void stop() = 0;
  virtual unsigned net_threads() const = 0;
  virtual std::size_t connections() const = 0;
  virtual RequestNumbers& request_numbers() = 0;
  virtual void on_net_thread(unsigned number, std::function<void()> work) = 0;
  virtual Reactor& reactor(unsigned number) = 0;  // its work holds no bound service
};

std::string_view reason_of(int status);

}  // namespace rq::http
