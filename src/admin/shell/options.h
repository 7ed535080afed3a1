// The command line and the environment of the shell (docs/reference/shell.md#flags-and-environment). Pure: the
// environment is handed in.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/result.h"

namespace rq::shell {

struct Options {
  bool help = false;
  bool version = false;
  std::string alternatives;
  std::string scheme = "http";
  std::string host = "127.0.0.1";
  std::uint64_t port = 4001;
  std::string prefix = "/";
  bool insecure = false;
  std::string ca_cert, client_cert, client_key;
  std::string user;  // "name:password"; the password may hold colons
  std::chrono::nanoseconds http_timeout = std::chrono::seconds(30);
  // ours
  std::optional<std::string> database;                // by -D, or from the end of the prefix, which then lacks it
  std::vector<std::pair<bool, std::string>> scripts;  // in the order given: {is a file, text or path}
  bool quiet = false;
  bool bail = false;
  bool dry_run = false;
  bool require_semicolons = false;
  std::string mode;
  std::string output;
  std::string consistency;
  std::string encoding;
  bool timer = false;
  std::optional<std::string> profile;

  bool host_given = false;           // -H, -p or -s
  std::vector<std::string> ignored;  // words that belong to no flag
};

// The error is for stderr, behind "ERR! ".
Result<Options> parse_options(const std::vector<std::string>& arguments);
std::string usage_text(bool bold);
std::string short_usage_text();  // for `rqlite help`

// RQLITE_HOST: `[scheme:]//host[:port]` into scheme, host and port. A path is ignored unless it ends in /d/NAME; then
// it supplies the prefix and the database, where the flags do not. The error is for stderr, as it is.
Result<> apply_host_variable(std::string_view value, Options& options);

// RQLITE_DATABASE, and the database of RQLITE_HOST, which also applies if the flags name another host. Either value may
// be empty. The flags override both.
Result<> apply_database_variables(std::string_view database, std::string_view host, Options& options);

// Removes d/NAME or d/NAME/ from the end of a path, and returns NAME.
std::optional<std::string> take_database(std::string& path);

// Errc::BadRequest unless a database can have this name.
Result<> check_database_name(std::string_view name);

// The proxy for a host by HTTP_PROXY, HTTPS_PROXY and NO_PROXY (either case) as Go reads them; empty: none.
std::string proxy_url(bool tls, std::string_view host, std::uint16_t port,
                      const std::function<std::string(const char*)>& environment);

}  // namespace rq::shell
