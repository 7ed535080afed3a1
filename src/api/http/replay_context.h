// ReplayContext: the time, the random values and the new rowids of one request of a driver's transaction, so that a
// replay of it has the same results (docs/design/0028-drivers.md#replay).
//
// The driver keeps it as a signed text. It can neither choose a time nor learn the seed, and the text is valid only for
// the same user and statements, for kLifetime. Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "command/command.pb.h"

namespace rq::http {

class ReplayContext {
 public:
  static constexpr std::chrono::minutes kLifetime{15};

  ReplayContext(std::uint64_t cluster_key, std::string_view user, const pb::Request& statements, std::uint64_t nonce);
  // Continues an earlier one. A text that is not valid changes nothing: the driver then sees other results.
  void adopt(std::string_view text, WallTime now);

  [[nodiscard]] std::string seed() const;
  [[nodiscard]] std::int64_t wall_ms() const { return stamp_.wall_ms; }  // 0: it is new
  [[nodiscard]] const std::string& row_choices() const { return row_choices_; }
  // It omits choices that are too long for a URL.
  [[nodiscard]] std::string text(std::int64_t wall_ms, std::string_view row_choices = {}) const;

 private:
  struct Stamp {
    std::uint64_t nonce = 0;
    std::int64_t wall_ms = 0;
  };
  [[nodiscard]] std::string sign(std::string_view purpose, const Stamp& stamp) const;

  const std::uint64_t cluster_key_;
  const std::string subject_;
  Stamp stamp_;
  std::string row_choices_;
};

}  // namespace rq::http
