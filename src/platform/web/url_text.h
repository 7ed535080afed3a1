// Writes URLs. Any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace rq::web {

// Percent-encodes all but the unreserved characters of RFC 3986 and those in `kept`.
std::string url_escaped(std::string_view text, std::string_view kept = {});

// What an application gives to one of our drivers.
struct DriverUrl {
  bool tls = false;
  std::string user, secret;
  std::vector<std::string> hosts;  // HOST:PORT
  std::string database, ca_file;   // each may be empty

  [[nodiscard]] std::string text() const;
};

}  // namespace rq::web
