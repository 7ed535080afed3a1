#include "http/server.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <future>
#include <thread>

#include "base/address.h"
#include "base/spill.h"
#include "http/server_parts.h"
#include "net/listen.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/post.hpp>
#pragma GCC diagnostic pop

namespace rq::http {

std::string_view reason_of(int status) {
  switch (status) {
    case 200:
      return "OK";
    case 201:
      return "Created";
    case 202:
      return "Accepted";
    case 204:
      return "No Content";
    case 301:
      return "Moved Permanently";
    case 302:
      return "Found";
    case 304:
      return "Not Modified";
    case 400:
      return "Bad Request";
    case 401:
      return "Unauthorized";
    case 403:
      return "Forbidden";
    case 404:
      return "Not Found";
    case 405:
      return "Method Not Allowed";
    case 408:
      return "Request Timeout";
    case 409:
      return "Conflict";
    case 410:
      return "Gone";
    case 412:
      return "Precondition Failed";
    case 413:
      return "Request Entity Too Large";
    case 422:
      return "Unprocessable Content";
    case 429:
      return "Too Many Requests";
    case 431:
      return "Request Header Fields Too Large";
    case 500:
      return "Internal Server Error";
    case 501:
      return "Not Implemented";
    case 503:
      return "Service Unavailable";
    case 505:
      return "HTTP Version Not Supported";
    default:
      return "Unknown";
  }
}

namespace {
constexpr std::size_t kOverLimit = 256;       // connections beyond the limit while idle ones are being closed
constexpr std::size_t kAcceptedAtOnce = 128;  // below kOverLimit: idle connections are closed in between
constexpr std::chrono::milliseconds kIdleGrace{200}, kLastRequests{1000};  // of stop_accepting()
}  // namespace

Result<> ServerImpl::bind(const std::string& addr) {
  const SteadyTime deadline = std::chrono::steady_clock::now() + std::chrono::seconds(10);
  auto acceptors = rq::net::listen_on(threads_[0]->context, addr, 4096, deadline);
  if (!acceptors) return fail(Errc::Io, "failed to listen on " + addr + ": " + acceptors.error().detail);
  for (Acceptor& acceptor : *acceptors) doors_.push_back(std::make_unique<Door>(Door{.acceptor = std::move(acceptor)}));
  return {};
}

void ServerImpl::start(Service& service) {
  service_ = &service;
  for (auto& thread : threads_) thread->thread = std::thread([raw = thread.get()] { raw->run(); });
}

// One thread accepts and hands out in turn: a few busy connections spread evenly.
void ServerImpl::open_doors() {
  for (auto& door : doors_)
    if (!door->watched && accepts()) watch(*door);
}

void ServerImpl::watch(Door& door) {
  door.acceptor.async_wait(Acceptor::wait_read, [this, &door](const error_code& error) {
    door.watched = false;
    threads_[0]->serve(nullptr);
    if (error || !accepts()) return;
    if (accept(door)) return watch(door);
    // Out of descriptors: connections that end make room; a busy loop would not help.
    auto timer = std::make_shared<net::steady_timer>(threads_[0]->context, std::chrono::milliseconds(50));
    timer->async_wait([this, &door, timer](const error_code& canceled) {
      door.watched = false;
      if (!canceled && accepts()) watch(door);
    });
    door.watched = true;
  });
  door.watched = true;
}

// The system gives out the lowest free number. If that is among the highest quarter, idle connections must make room.
// A few are always accepted, because the databases alone may have taken the other numbers.
bool ServerImpl::has_descriptor(Door& door) {
  if (last_descriptor_ < limits_.descriptors / 2) return true;
  const int next = ::fcntl(door.acceptor.native_handle(), F_DUPFD_CLOEXEC, 0);
  if (next >= 0) ::close(next);
  const std::size_t quarter = limits_.descriptors / 4;
  if (next >= 0 && (static_cast<std::size_t>(next) < limits_.descriptors - quarter || connection_count < quarter / 4))
    return true;
  const std::size_t each = connection_count.load() / 16 / threads_.size() + 1;
  for (const auto& thread : threads_)
    net::post(thread->context, [raw = thread.get(), each] {
      for (std::size_t i = 0; i < each; ++i) raw->close_longest_idle();
    });
  return false;
}

// All who wait, up to a limit: between two rounds the busy clients have their turn. False: the system gives no more
// connections.
bool ServerImpl::accept(Door& door) {
  for (std::size_t i = 0; i < kAcceptedAtOnce; ++i) {
    if (!has_descriptor(door)) return false;
    NetThread& target = *threads_[next_thread_ % threads_.size()];
    error_code error;
    Socket socket = door.acceptor.accept(target.context, error);
    if (error == net::error::would_block || error == net::error::try_again) return true;
    // gone before its turn
    if (error == net::error::connection_aborted || error == net::error::interrupted) continue;
    if (error) return false;
    ++next_thread_;
    last_descriptor_ = static_cast<std::size_t>(socket.native_handle());
    admit(target, std::move(socket));
  }
  return true;
}

void ServerImpl::admit(NetThread& target, Socket&& socket) {
  const std::size_t count = connection_count.load();
  if (count >= limits_.connections) net::post(target.context, [&target] { target.close_longest_idle(); });
  std::unique_ptr<tls::Session> session = tls_ ? tls_->session({}) : nullptr;
  if (count >= limits_.connections + kOverLimit || (tls_ && !session)) return;  // closed by going out of scope
  connection_count.fetch_add(1);
  auto connection = std::make_shared<Http1Connection>(target, std::move(socket), limits_, std::move(session));
  // no reference stays on this thread
  net::post(target.context, [connection = std::move(connection)] { connection->start(); });
}

void ServerImpl::close_doors() {
  if (!accepts_.exchange(false)) return;
  std::promise<void> closed;
  const std::future<void> all_counted = closed.get_future();  // a connection may be just being accepted
  net::post(threads_[0]->context, [this, closed = std::move(closed)]() mutable {
    for (auto& door : doors_) {
      if (!stopping()) accept(*door);  // closing would reset those that the system has already accepted
      error_code ignored;
      door->acceptor.close(ignored);
    }
    closed.set_value();
  });
  all_counted.wait();
}

// Returns the number of connections that remain, without WebSockets.
std::size_t ServerImpl::close_idle_http(bool close) {
  std::size_t remaining = 0;
  for (auto& thread : threads_) {
    std::promise<std::size_t> counted;
    std::future<std::size_t> count = counted.get_future();
    net::post(thread->context, [raw = thread.get(), close, counted = std::move(counted)]() mutable {
      std::size_t open = 0;
      for (const auto& connection : raw->held_connections()) {
        if (connection->is_upgraded()) continue;
        if (close && connection->idle())
          connection->close();
        else
          ++open;
      }
      counted.set_value(open);
    });
    remaining += count.get();
  }
  return remaining;
}

// A request that crosses the closing of an idle connection is lost, so busy clients get time to close theirs first.
void ServerImpl::stop_accepting() {
  if (service_ == nullptr) return;
  close_doors();
  const auto begun = std::chrono::steady_clock::now();
  for (auto now = begun; now - begun < kLastRequests; now = std::chrono::steady_clock::now()) {
    if (close_idle_http(now - begun >= kIdleGrace) == 0) return;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
}

void ServerImpl::stop() {
  if (std::exchange(stopped_, true)) return;
  if (service_ == nullptr) return;
  stopping_.store(true);
  limits_.budget->expire(SteadyTime::max());
  close_doors();
  const auto deadline = std::chrono::steady_clock::now() + limits_.drain;
  while (connection_count.load() > 0 && std::chrono::steady_clock::now() < deadline) {
    for (auto& thread : threads_) net::post(thread->context, [raw = thread.get()] { raw->sweep_connections(); });
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  for (auto& thread : threads_)
    net::post(thread->context, [raw = thread.get()] {
      for (const auto& connection : raw->held_connections()) connection->close();
      raw->drain();  // tells the handlers of WebSockets
      raw->sweep.cancel();
      raw->context.stop();
    });
  for (auto& thread : threads_)
    if (thread->thread.joinable()) thread->thread.join();
  limits_.budget->expire(SteadyTime::max());  // no callback may outlive the threads that it posts to
  wait_for_spill_io();
}

Result<std::unique_ptr<Server>> Server::listen(const std::string& addr, unsigned net_threads, const Limits& limits,
                                               std::shared_ptr<tls::Config> tls) {
  auto server = std::make_unique<ServerImpl>(std::max(1u, net_threads), limits, std::move(tls));
  RQ_CHECK(server->bind(addr));
  return std::unique_ptr<Server>(std::move(server));
}

}  // namespace rq::http
