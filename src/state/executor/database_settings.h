// PRAGMA row_locks and PRAGMA edition. They change the database's settings whichever request has them, while the other
// settings of a script or session end with the request. Pure. Errors: Errc::Sql, with a text that the log can store.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/result.h"
#include "command/command.pb.h"
#include "ledger/ledger.h"

namespace rq::executor {

// For one request.
class DatabaseSettings {
 public:
  static bool has(std::string_view pragma);

  // A statement of the request assigns `value` to such a PRAGMA.
  enum class Place : std::uint8_t { Alone, Script, Transaction };
  Result<> take(const pb::Request& request, Place place, std::string_view pragma, std::string_view value);
  void apply_to(ledger::Registers& registers) const;

 private:
  std::optional<bool> row_locks_;
  std::optional<std::uint32_t> edition_;
};

}  // namespace rq::executor
