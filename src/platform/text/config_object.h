// ConfigObject: an object of a JSON file that people write. Keys count whatever their case, null is as good as a key
// that isn't there, durations are texts or nanoseconds, and what nobody asked for is named: a typo is the commonest
// cause of "nothing happens". Pure.
//
// Errors: Errc::BadRequest; the detail names the key and what it must be.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/json_reader.h"
#include "base/result.h"

namespace rq::text {

// Errors as above; the detail says at which byte. The document outlives its ConfigObjects.
Result<> parse_config(std::string_view json, JsonDocument& document);

class ConfigObject {
 public:
  // `where`: what stands before a key in messages, such as "sub."
  ConfigObject(const JsonValue& object, std::string where) : object_(object), where_(std::move(where)) {}

  JsonValue find(std::string_view key);            // missing: not there
  Result<std::string> text(std::string_view key);  // empty: not there
  Result<std::string> needed_text(std::string_view key);
  Result<bool> flag(std::string_view key, bool standard = false);
  // A text ("5m", "30d"), or a number of nanoseconds. nullopt: not there.
  Result<std::optional<std::chrono::nanoseconds>> duration(std::string_view key);
  std::unexpected<Error> wrong(std::string_view key, std::string_view wanted) const;
  // Appends "unknown key ..." for each that none of the above asked for.
  void name_unknown(std::vector<std::string>& remarks) const;

 private:
  const JsonValue object_;
  const std::string where_;
  std::vector<std::string> known_;
};

// Go's durations, and days: "30d".
std::optional<std::chrono::nanoseconds> parse_duration(std::string_view text);

}  // namespace rq::text
