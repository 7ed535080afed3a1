// The three calls that discovery makes to an etcd server, over either of etcd's two protocols.
//
// The JSON gateway passes through HTTP/1.1 proxies. Only gRPC works when the gateway is disabled (the default of etcd
// 3.4 with --config-file), and when the user is the CN of the client certificate.
//
// Errors: those of web::Client; Errc::Unauthorized: the token is invalid or the user lacks a permission; Unsupported:
// the gateway cannot serve this client and did nothing; Internal: any other error response. One thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"
#include "discovery/store_client.h"

namespace rq::discovery {

struct EtcdRequest {
  enum class Type : std::uint8_t { Authenticate, Range, Put };
  Type type = Type::Range;
  std::string key, value;  // Authenticate: the user name and the password
  // Put succeeds only if the key is at this revision; nullopt: only if the key does not exist.
  std::optional<std::int64_t> revision;
};

struct EtcdResponse {
  bool succeeded = false;     // Range: the key exists. Put: it was written
  std::string value;          // Authenticate: the token
  std::int64_t revision = 0;  // Range
};

struct EtcdCall {
  StoreClient& client;
  const web::Endpoint& server;
  const std::string& token;  // empty: none
  const net::Patience& patience;
  std::chrono::nanoseconds timeout;
};

Result<EtcdResponse> call_gateway(const EtcdCall& call, const EtcdRequest& request);
Result<EtcdResponse> call_grpc(const EtcdCall& call, const EtcdRequest& request);

}  // namespace rq::discovery
