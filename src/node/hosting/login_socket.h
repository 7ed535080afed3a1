// Serves a libSQL WebSocket whose handshake names no database. Such a client sends its token only in its first message,
// so the socket is accepted first, and connected to the default database of that token's user afterwards.
//
// A later hello of a user with another default database closes the socket. Threads: the exchange's net thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "http/server.h"
#include "relay/net_threads.h"

namespace rq::hosting {

struct LoginRouting {
  // The default database of the user whom a token names. Empty: `main`. An error: the client should retry.
  std::function<Result<std::string>(const std::string& token)> database_of;
  // Passes a handshake to a database, which checks the token itself.
  std::function<void(const std::string& database, std::shared_ptr<http::Exchange> handshake)> handle;
};

void accept_login_socket(relay::NetThread thread, std::shared_ptr<http::Exchange> exchange,
                         const LoginRouting& routing);

}  // namespace rq::hosting
