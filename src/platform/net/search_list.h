// SearchList: the names that DNS is asked for in place of a host name, by the rules of resolv.conf(5). Pure.
//
// c-ares reads the same settings, but its recent versions do not return them, and its own search may take the IPv4 and
// the IPv6 addresses from different domains.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace rq::net {

class SearchList {
 public:
  struct Sources {
    std::string resolv_conf;             // the content
    const char* local_domain = nullptr;  // the variables LOCALDOMAIN and RES_OPTIONS; null if they are not set
    const char* res_options = nullptr;
    std::string host_name;  // of this machine
  };
  explicit SearchList(const Sources& sources);

  // In the order in which to try them.
  [[nodiscard]] std::vector<std::string> candidates(const std::string& host) const;

 private:
  void set_domains(std::string_view words);
  void set_options(std::string_view words);

  std::vector<std::string> domains_;
  std::size_t ndots_ = 1;  // a name with this many dots is first tried as it is
};

}  // namespace rq::net
