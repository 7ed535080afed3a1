// Connection: a socket to a server, TLS on it or not. Blocks as long as its Waiter allows.
//
// Errors of all calls: Errc::Timeout, Canceled; Closed with the reason; Unreachable: the server refused our TLS.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <string_view>

#include "base/address.h"
#include "tls/tls.h"
#include "web/waiter.h"

namespace rq::web {

class Connection {
 public:
  // Errc::Unreachable, also when the time is over; Canceled.
  static Result<std::unique_ptr<Connection>> open(const Address& to, Waiter& waiter);
  static Result<std::unique_ptr<Connection>> open_unix(const std::string& path, Waiter& waiter);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // From now on it speaks TLS. `host`: whose certificate is expected.
  Result<> secure(tls::Config& config, const std::string& host);

  Result<> write(std::string_view bytes);
  // Puts what comes behind what is in received(), at least a byte. False: the server has ended, orderly.
  Result<bool> read();
  std::string& received() { return received_; }  // the caller takes it away

  // Whether something came unasked for: an idle connection that the server has closed, or on which it spoke.
  bool is_stale() const;
  bool reused = false;

 private:
  static constexpr std::size_t kPieceBytes = 64 * 1024;
  using Piece = std::array<char, kPieceBytes>;

  Connection(int socket, Waiter& waiter) : socket_(socket), waiter_(waiter) {}
  Result<> send(std::string_view bytes);
  Result<std::size_t> receive(Piece& piece);
  Result<> tls_failed() const;

  const int socket_;
  Waiter& waiter_;
  std::unique_ptr<tls::Session> session_;
  std::string received_;
};

}  // namespace rq::web
