// GrpcClient: one unary call of gRPC and its answer, over a connection of its own, plain or TLS. Blocks the caller's
// thread, like Client. (HTTP/2 by nghttp2; no streams, no retries, no compression.)
//
// One thread calls; cancel() may come from any.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "tls/tls.h"
#include "web/client.h"
#include "web/endpoint.h"

namespace rq::web {

class GrpcClient {
 public:
  // `canceled`: as in Client::Settings.
  explicit GrpcClient(tls::ClientOptions tls, std::function<bool()> canceled = nullptr);
  ~GrpcClient();

  // `method`: "/package.Service/Method". The value: the answer's message.
  // Errors; the detail begins with the server's address: Unreachable, Timeout, Closed as Client::exchange();
  // BadRequest: the server answered with a status, which the detail names; TooLarge; Canceled.
  Result<std::string> call(const Endpoint& to, const std::string& method, std::string_view message,
                           const Headers& headers, std::chrono::nanoseconds time);

  void cancel() noexcept;
  void resume();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace rq::web
