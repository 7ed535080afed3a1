// Addresses that somebody typed: -join.
#pragma once

#include <algorithm>

#include "discovery/names.h"

namespace rq::discovery {

class FixedNames final : public Names {
 public:
  explicit FixedNames(std::vector<std::string> addresses) : addresses_(std::move(addresses)) {
    std::ranges::sort(addresses_);
    const auto twice = std::ranges::unique(addresses_);
    addresses_.erase(twice.begin(), twice.end());
  }
  Result<std::vector<std::string>> look_up(const net::Patience&) override { return addresses_; }

 private:
  std::vector<std::string> addresses_;
};

}  // namespace rq::discovery
