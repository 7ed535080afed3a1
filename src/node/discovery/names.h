// Names: where nodes find each other's addresses without being told them one by one (-disco-mode dns, dns-srv; -join
// serves formation in the same form). What is true is the latest answer: pods get new addresses.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "net/names.h"

namespace rq::discovery {

class Names {
 public:
  virtual ~Names() = default;
  // Raft addresses (host:port), sorted, each once. Blocks until the answer, the deadline, or `canceled`. Errors as
  // net::addresses_of(), with the name that was asked for; Errc::NotFound also means that it has no address yet. One
  // thread.
  virtual Result<std::vector<std::string>> look_up(const net::Patience& patience) = 0;
};

}  // namespace rq::discovery
