// Outlet: a client's connection that has left the server (Response::rest): whoever holds it sends the rest of the
// answer by itself, over a plain or a TLS connection. For answers without an end that many clients get at the same
// time: one thread with epoll(7) serves thousands, all from the same buffers.
//
// The socket doesn't block. One thread at a time.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "tls/tls.h"

namespace rq::http {

// While this is on, any close of the socket is a TCP reset, also the kernel's when the process is killed. An orderly
// close would tell an HTTP/1.0 client that the body is complete, and wget also accepts it in the middle of a chunk.
void reset_on_close(int socket, bool on);

class Outlet {
 public:
  // `session`: null without TLS. `chunked`: the head of the answer said so; else the end of the connection is that of
  // the body. `revoked`: as in Response.
  Outlet(int socket, std::unique_ptr<tls::Session> session, bool chunked, std::function<bool()> revoked = nullptr);
  ~Outlet();  // without finish() the client sees a broken connection
  Outlet(const Outlet&) = delete;

  int socket() const { return socket_; }
  bool chunked() const { return chunked_; }  // the holder makes the chunks, also the last one
  // The client has lost its access: write() fails from now on. The holder of an idle outlet checks this periodically.
  bool revoked() const { return revoked_ && revoked_(); }

  // How much of it was taken. Less than all, or unsent() afterwards: to be called again when the socket is writable,
  // with the rest, perhaps nothing. Errc::Closed: the client is gone, or revoked().
  Result<std::size_t> write(std::string_view bytes);
  std::size_t unsent() const { return wire_.size() - wire_at_; }  // taken, but encrypted and still here
  // Throws away what the client sent, who has no more to ask on this connection. False: it is gone.
  bool drain();
  // All was sent.
  void finish();

 private:
  Result<bool> send_wire();

  const int socket_;
  const std::unique_ptr<tls::Session> session_;
  const bool chunked_;
  const std::function<bool()> revoked_;
  std::string wire_;  // encrypted, not sent yet from wire_at_ on
  std::size_t wire_at_ = 0;
};

}  // namespace rq::http
