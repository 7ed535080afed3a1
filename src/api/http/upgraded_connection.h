// UpgradedConnection: what an Http1Connection delegates to once it has become a WebSocket (web_socket.h).
//
// Used on the connection's net thread. Private to the server.
#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "http/server.h"
#include "http/server_stream.h"

namespace rq::http {

class Http1Connection;

class UpgradedConnection {
 public:
  // Responds to the handshake in `exchange`. No read or write of `stream`, which belongs to `connection`, may be in
  // progress. `received`: the bytes that followed the request.
  static std::shared_ptr<UpgradedConnection> accept(std::shared_ptr<Http1Connection> connection, Stream& stream,
                                                    const Exchange& exchange, Upgrade upgrade, std::string received);
  virtual ~UpgradedConnection() = default;

  // Enforces the time limits. May close the connection.
  virtual void sweep(std::chrono::steady_clock::time_point now, bool stopping) = 0;
  // Closing it would lose nothing.
  virtual bool idle() const = 0;
  // The connection has closed its stream.
  virtual void disconnected() = 0;
};

}  // namespace rq::http
