// DnsNames: nodes whose addresses one name in DNS has (-disco-mode dns), or whose addresses and ports are in its SRV
// records (dns-srv).
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/json_tree.h"
#include "base/workers.h"
#include "discovery/config.h"
#include "discovery/names.h"

namespace rq::discovery {

class DnsNames final : public Names {
 public:
  enum class Records : std::uint8_t { Addresses, Services };
  // With Records::Addresses all nodes have the port of `config`. `fixed`: host:port, separated by commas, that take the
  // place of what DNS says; empty: they don't.
  DnsNames(DnsConfig config, Records records, std::string fixed, const Clock& clock);

  // A target of SRV records whose address isn't to be had is left out. Errc::NotFound: there is no such name, or it has
  // nothing yet.
  Result<std::vector<std::string>> look_up(const net::Patience& patience) override;

  void status(JsonTree& tree) const;  // any thread

 private:
  using Texts = std::vector<std::string>;
  Result<Texts> ask(const net::Patience& patience);
  Result<Texts> ask_for_services(const net::Patience& patience);
  std::string name() const;

  const DnsConfig config_;
  const Records records_;
  const std::string fixed_;
  const Clock& clock_;
  Workers look_ups_;

  mutable std::mutex mutex_;  // guards all below
  Texts last_;
  std::string error_;
  std::optional<WallTime> contact_;
};

}  // namespace rq::discovery
