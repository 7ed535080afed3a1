// Port: what the transports of all databases of a node share: the listening sockets, the `peer` thread, dialing, and
// the connections that other nodes have opened. A connection's hello names its database. Private to transport/.
//
// Call connections belong to the port and outlive their database, so that its last responses are delivered. A request
// for a database that is not open fails with Errc::NotReady, which promises that it had no effect.
//
// Threads: bind(), start(), run() and stop() on any but the peer thread; all else on the peer thread.
#pragma once

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/steady_timer.hpp>
#pragma GCC diagnostic pop

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "net/listen.h"
#include "transport/link.h"
#include "transport/name_dials.h"
#include "transport/transport.h"

namespace rq::transport {

using Timer = net::steady_timer;
using Milliseconds = std::chrono::milliseconds;

struct DialError {
  error_code code;   // success if TLS failed
  std::string text;  // for operators and clients
};
using Dialed = std::function<void(const DialError&, std::shared_ptr<Link>)>;  // the link is null after an error

// One database, as the port sees it.
class Endpoint {
 public:
  // False: the connection is refused.
  virtual bool accept_raft(const std::shared_ptr<Link>& link, const Hello& hello) = 0;
  virtual void serve_call(CallType type, std::string payload, std::shared_ptr<Responder> responder) = 0;
  virtual void sweep(SteadyTime now) = 0;  // once per second

  // Shared with the responders, which may outlive everything else.
  const std::shared_ptr<std::atomic<std::size_t>> calls_served = std::make_shared<std::atomic<std::size_t>>(0);

 protected:
  ~Endpoint() = default;
};

class Port final : public LinkOwner {
 public:
  Port(Options options, Metrics& metrics) : options_(std::move(options)), metrics_(metrics), context_(1) {}

  Result<> bind();
  void start();
  // Runs `work` after everything that was posted before, and waits. Does nothing unless the port is running.
  void run(const std::function<void()>& work);
  void stop();  // before the destructor, and not while another thread is in run()

  [[nodiscard]] bool running() const { return started_ && !stopped_; }
  [[nodiscard]] const Options& options() const { return options_; }
  net::io_context& context() override { return context_; }

  void attach(std::uint64_t database, Endpoint& endpoint);
  void detach(std::uint64_t database) { endpoints_.erase(database); }
  void dial(const std::string& addr, Milliseconds timeout, Dialed done);
  void forget(const std::shared_ptr<Link>& link) { accepted_.erase(link); }  // an accepted one that has ended
  void refuse(const std::shared_ptr<Link>& link, const std::string& why);
  void complain(const std::string& remote, const std::string& why) override;
  void tell_refused(const std::string& addr, const std::string& why);

 private:
  using Acceptor = rq::net::Acceptor;
  class CallResponder;

  [[nodiscard]] std::size_t connections_max() const;
  void accept(Acceptor& acceptor);
  void accepted(Socket&& socket);
  void make_room();
  bool on_first_frame(const std::shared_ptr<Link>& link, MessageFrame&& frame);
  void serve_calls(const std::shared_ptr<Link>& link, std::uint64_t database);
  bool on_request(const std::shared_ptr<Link>& link, std::uint64_t database, MessageFrame&& frame);
  void handshake_failed(const std::string& remote, const std::string& why) override;
  void sweep();

  const Options options_;
  Metrics& metrics_;
  net::io_context context_;
  NameDials name_dials_{context_};
  std::vector<std::unique_ptr<Acceptor>> acceptors_;
  std::thread thread_;
  std::atomic<bool> started_{false}, stopped_{false};
  std::unique_ptr<Timer> sweep_timer_;
  std::set<std::shared_ptr<Link>> accepted_;
  std::map<std::uint64_t, Endpoint*> endpoints_;  // by database ID; 0 is `main`
  SteadyTime complained_, told_refused_;
};

}  // namespace rq::transport
