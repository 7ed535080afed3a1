// What -disco-config says, as rqlite's nodes take it. Names may be in any case. Those that aren't known change nothing,
// and are in `unknown`, so that the operator can be told. Pure.
//
// All return Errc::BadRequest: the JSON can't be read (in Go's words), or names something that can't be. An empty text
// means that all is as by default.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "web/endpoint.h"

namespace rq::discovery {

struct TlsConfig {
  std::string server_name;  // expected in the certificate, in place of the host
  std::string ca_file, ca_path, cert_file, key_file;
  std::string ca_pem, cert_pem, key_pem;  // the texts themselves
  bool verify = true;
  bool operator==(const TlsConfig&) const = default;
};

struct ConsulConfig {
  web::Endpoint server;
  std::string user;  // name:password; empty: none
  std::string token, token_file, datacenter, space, partition;
  TlsConfig tls;
  std::vector<std::string> unknown;
};
// What it doesn't say is as the environment has it (`variable` is std::getenv): CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN and
// the others that the command `consul` takes.
Result<ConsulConfig> consul_config(std::string_view json, const std::function<const char*(const char*)>& variable);

struct EtcdConfig {
  std::vector<web::Endpoint> servers;  // at least one
  std::string username, password;
  std::chrono::nanoseconds dial_timeout{0};  // how long one of several may be silent; 0: not said
  TlsConfig tls;
  std::vector<std::string> unknown;
};
Result<EtcdConfig> etcd_config(std::string_view json);

struct DnsConfig {
  std::string name = "rqlite";
  std::uint16_t port = 0;          // of the nodes; 0: not said
  std::string service = "rqlite";  // for SRV records: _service._tcp.name
  std::vector<std::string> unknown;
};
Result<DnsConfig> dns_config(std::string_view json);

}  // namespace rq::discovery
