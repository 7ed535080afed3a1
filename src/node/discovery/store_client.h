// StoreClient: HTTP and gRPC to a key-value store, with the TLS settings of -disco-config. One thread.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "discovery/config.h"
#include "net/names.h"
#include "web/client.h"
#include "web/grpc.h"

namespace rq::discovery {

class StoreClient {
 public:
  // Errc::Io, BadRequest: the certificates can't be read. With `certificates` false they aren't looked at: no server
  // speaks TLS.
  static Result<std::unique_ptr<StoreClient>> create(const TlsConfig& tls, bool certificates);
  ~StoreClient();

  // Ends after `most` at the latest, too. Errors as web::Client's.
  Result<web::Response> exchange(const web::Endpoint& to, const web::Request& request, const net::Patience& patience,
                                 std::chrono::nanoseconds most = std::chrono::nanoseconds::max());
  // The same for a unary gRPC call. Errors as web::GrpcClient's.
  Result<std::string> call(const web::Endpoint& to, const std::string& method, std::string_view message,
                           const web::Headers& metadata, const net::Patience& patience, std::chrono::nanoseconds most);

 private:
  StoreClient() = default;
  Result<std::string> in_memory(const std::string& label, std::string_view text);

  std::vector<int> files_;  // in memory: TLS reads files only
  const net::Patience* patience_ = nullptr;
  std::unique_ptr<web::Client> http_;
  std::unique_ptr<web::GrpcClient> grpc_;
};

// "consul:8500 responded with 403 Forbidden: denied". Errc::Unauthorized for 401 and 403, else Internal: what was
// asked for may have been done.
Error refusal(const web::Endpoint& by, const web::Response& response, std::string_view why);

}  // namespace rq::discovery
