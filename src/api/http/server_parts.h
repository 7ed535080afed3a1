// What the server is made of: its threads, connections and exchanges. Private to server.cc, net_thread.cc,
// connection.cc and the two halves of a connection.
#pragma once

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#pragma GCC diagnostic pop

#include <deque>
#include <list>
#include <mutex>
#include <optional>
#include <thread>
#include <unordered_set>
#include <vector>

#include "base/contain.h"
#include "base/mailbox.h"
#include "http/answer_writer.h"
#include "http/request_reader.h"
#include "http/server.h"
#include "http/server_stream.h"
#include "http/upgraded_connection.h"
#include "net/listen.h"

namespace rq::http {

namespace net = boost::asio;
using Tcp = net::ip::tcp;
using boost::system::error_code;
using Socket = Stream::Socket;
using rq::net::Acceptor;
using SteadyTime = std::chrono::steady_clock::time_point;

constexpr std::size_t kKeptBuffer = 16 * 1024;  // of an idle connection
constexpr std::string_view kPlainText = "Content-Type: text/plain; charset=utf-8\r\n";

class ServerImpl;
class NetThread;
class Http1Connection;

class HttpExchange final : public Exchange, public std::enable_shared_from_this<HttpExchange> {
 public:
  void respond(Response&& response) override;
  void bind(const std::shared_ptr<Service>& to) override;
  void take(Response&& response);  // net thread
  bool client_gone() const override { return gone.load(std::memory_order_relaxed); }
  void after(std::chrono::nanoseconds time, std::function<void()> work) override;
  void on_net_thread(std::function<void()> work) override;

  std::shared_ptr<Http1Connection> connection;
  std::atomic<bool> gone{false};
  bool keep_alive = true, head = false, http10 = false;
  bool responded = false;          // net thread
  std::optional<Response> answer;  // net thread
};
// glibc merges its free lists before each allocation of 1 KiB or more, which costs a small request 4 % of its time.
static_assert(sizeof(HttpExchange) <= 984);

// Calls `call` exactly once: with what say() is given, or with `lost` when it is destroyed before, since an exception
// ended whoever was to call say().
template <class T>
class LastWord {
 public:
  LastWord(const ServerImpl& server, T lost, std::function<void(T)> call)
      : server_(server), lost_(std::move(lost)), call_(std::move(call)) {}
  ~LastWord();
  void say(T value) {
    if (const auto call = std::exchange(call_, nullptr)) call(std::move(value));
  }

 private:
  const ServerImpl& server_;
  T lost_;
  std::function<void(T)> call_;
};

// What one net thread owns. Each handler calls serve() first: an exception then ends that connection and no other.
class NetThread final : public LateWaker, public Reactor {
 public:
  NetThread(ServerImpl& owner, unsigned which)
      : server(owner), number(which), name("net-" + std::to_string(which)), context(1), sweep(context) {
    update_date();
  }

  void run();
  void schedule_sweep();
  void update_date();
  void post(std::shared_ptr<HttpExchange> exchange, Response&& response);
  void post(std::shared_ptr<HttpExchange> exchange, std::function<void()> work);
  void post(std::function<void()> work);
  void drain();
  bool has_more_work() const { return next_taken_ < taken_.size() && taken_[next_taken_].work; }  // within drain()
  void serve(Http1Connection* connection) {  // null: all of them
    served_ = connection;
    if (sleeper_ != nullptr && std::chrono::steady_clock::now() >= wake_by_) wake();
  }
  void wake_later(Sleeper& sleeper) override;  // mailbox.h
  void after(std::chrono::nanoseconds delay, std::function<void()> work) override;
  Watch when(int socket, Event event, std::function<void()> work) override;
  std::vector<std::shared_ptr<Http1Connection>> held_connections() const;  // a copy, so that they can be closed
  void sweep_connections();  // closes those that have timed out, and idle ones during a shutdown
  void close_longest_idle();
  void handshake_failed(const std::string& who, const std::string& why);

  ServerImpl& server;
  const unsigned number;
  const std::string name;
  std::unordered_set<Http1Connection*> connections;  // outlives the context, whose handlers hold the connections
  std::list<Http1Connection*> handshaking;           // oldest first
  std::string scratch;
  net::io_context context;
  net::steady_timer sweep;
  std::string date;
  std::thread thread;
  std::thread::id id;

 private:
  struct Handed {
    std::shared_ptr<HttpExchange> exchange;  // null: work of no connection
    Response response;
    std::function<void()> work;  // null: the response is what was handed in
  };
  void hand_in(Handed&& handed);
  void resume();
  void end_served();
  void wake();
  std::mutex mutex_;  // guards handed_
  std::vector<Handed> handed_;
  std::vector<Handed> taken_;
  std::size_t next_taken_ = 0;
  bool sweeping_ = false;  // the timer runs
  Http1Connection* served_ = nullptr;
  Sleeper* sleeper_ = nullptr;  // has mail and sleeps
  SteadyTime wake_by_;
  SteadyTime complained_;
};

// One client. The reading half makes requests of what it sends, the writing half sends the answers in their order.
// After an upgrade to WebSocket both halves rest, and an UpgradedConnection uses the stream.
class Http1Connection final : public std::enable_shared_from_this<Http1Connection> {
 public:
  Http1Connection(NetThread& owner, Socket&& socket, const Limits& limits, std::unique_ptr<tls::Session> session)
      : owner_(owner), stream_(std::move(socket), std::move(session), owner.scratch), limits_(limits) {}
  ~Http1Connection();

  void start();
  void hold(const std::shared_ptr<Service>& service);  // Exchange::bind()
  void answered();  // some exchange has its answer now
  void sweep(SteadyTime now, bool stopping);
  void close();
  void reset();
  bool closed() const { return closed_; }
  bool busy() const { return !exchanges_.empty() || writer_.writing() || writer_.streaming(); }
  bool is_upgraded() const { return upgraded_ != nullptr; }
  bool idle() const { return upgraded_ ? upgraded_->idle() : parting_ || (!busy() && !reader_.in_request()); }
  SteadyTime last_read() const { return reader_.last_read(); }
  NetThread& owner() { return owner_; }
  const std::shared_ptr<const std::string>& address() const { return address_; }

  // What the halves asked for is done.
  void on_read(const error_code& error, std::size_t size);
  void set_on_disconnect(std::function<void()> work);  // Exchange::on_disconnect, with each response
  void on_sink(bool lost);
  void on_written(const error_code& error, std::size_t size);
  void on_piece(Result<Piece>&& piece);

 private:
  void parse();
  void flush();
  void add_answers();
  void part();
  void leave();
  void upgrade();
  void handshake_over();
  void forget();
  bool uses(const std::shared_ptr<Service>& service) const;
  std::string client() const;

  NetThread& owner_;
  Stream stream_;
  std::optional<std::list<Http1Connection*>::iterator> handshake_;  // place in owner_.handshaking
  const Limits& limits_;
  std::vector<std::shared_ptr<Service>> services_;  // bound ones that it may use; they outlive the members below
  std::weak_ptr<Service> written_for_;              // of the newest response
  Exchanges exchanges_;
  RequestReader reader_{*this, owner_, stream_, limits_, exchanges_};
  AnswerWriter writer_{*this, owner_, stream_};
  std::shared_ptr<UpgradedConnection> upgraded_;  // refers back to this object; close() breaks the cycle
  std::function<void()> on_disconnect_;
  std::shared_ptr<const std::string> address_;  // Request::client
  bool has_responded_ = false;
  bool closed_ = false;
  bool parsing_ = false;  // answers that come meanwhile are sent afterwards, together
  bool parting_ = false;  // refused: the answer is sent, the client may still be sending
  std::size_t drained_ = 0;
  SteadyTime parting_since_;
};

class ServerImpl final : public Server {
 public:
  ServerImpl(unsigned net_threads, const Limits& limits, std::shared_ptr<tls::Config> tls)
      : limits_(limits), tls_(std::move(tls)) {
    for (unsigned i = 0; i < net_threads; ++i) threads_.push_back(std::make_unique<NetThread>(*this, i));
  }
  ~ServerImpl() override { stop(); }

  Result<> bind(const std::string& addr);
  void start(Service& service) override;
  void stop_accepting() override;
  void stop() override;
  std::size_t connections() const override { return connection_count.load(std::memory_order_relaxed); }
  RequestNumbers& request_numbers() override { return request_numbers_; }
  unsigned net_threads() const override { return static_cast<unsigned>(threads_.size()); }
  void on_net_thread(unsigned number, std::function<void()> work) override {
    threads_[number % threads_.size()]->post(std::move(work));
  }
  Reactor& reactor(unsigned number) override { return *threads_[number % threads_.size()]; }

  Service& service() { return *service_; }
  const Limits& limits() const { return limits_; }
  bool stopping() const { return stopping_.load(std::memory_order_relaxed); }
  bool accepts() const { return accepts_.load(std::memory_order_relaxed); }
  std::atomic<std::size_t> connection_count{0};
  std::atomic<std::size_t> collected{0};  // bytes of large requests that are coming in
  void open_doors();

 private:
  // Where clients come in. All on the first net thread.
  struct Door {
    Acceptor acceptor;
    bool watched = false;
  };
  void watch(Door& door);
  bool has_descriptor(Door& door);
  bool accept(Door& door);
  void admit(NetThread& target, Socket&& socket);
  void close_doors();
  std::size_t close_idle_http(bool close);
  std::atomic<bool> accepts_{true}, stopping_{false};
  const Limits limits_;
  const std::shared_ptr<tls::Config> tls_;
  RequestNumbers request_numbers_;  // outlives the connections
  std::vector<std::unique_ptr<NetThread>> threads_;
  std::vector<std::unique_ptr<Door>> doors_;
  std::size_t next_thread_ = 0;
  std::size_t last_descriptor_ = SIZE_MAX;  // of the connection that was accepted last
  Service* service_ = nullptr;
  bool stopped_ = false;
};

template <class T>
LastWord<T>::~LastWord() {
  if (!call_ || server_.stopping()) return;  // at its end nobody waits for it any more
  (void)contained("net", [this] { say(std::move(lost_)); });
}

}  // namespace rq::http
