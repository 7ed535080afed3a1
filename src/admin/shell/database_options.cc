#include "shell/database_options.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"

namespace rq::shell {
namespace {

constexpr double kBytesMax = 1e13;  // the server's limit

// The units of the server's flags.
constexpr auto kUnits = std::to_array<std::pair<std::string_view, double>>({{"", 1},
                                                                            {"b", 1},
                                                                            {"kb", 1e3},
                                                                            {"mb", 1e6},
                                                                            {"gb", 1e9},
                                                                            {"tb", 1e12},
                                                                            {"k", 0x1p10},
                                                                            {"ki", 0x1p10},
                                                                            {"kib", 0x1p10},
                                                                            {"m", 0x1p20},
                                                                            {"mi", 0x1p20},
                                                                            {"mib", 0x1p20},
                                                                            {"g", 0x1p30},
                                                                            {"gi", 0x1p30},
                                                                            {"gib", 0x1p30},
                                                                            {"t", 0x1p40},
                                                                            {"ti", 0x1p40},
                                                                            {"tib", 0x1p40}});

Result<std::string> size_json(std::string_view text) {
  double number = -1;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const std::string unit = lower_case(text.substr(static_cast<std::size_t>(end - text.data())));
  for (const auto& [name, factor] : kUnits) {
    const double bytes = number * factor;
    if (error == std::errc() && unit == name && (bytes == 0 || bytes >= 1) && bytes <= kBytesMax)
      return std::to_string(static_cast<std::uint64_t>(bytes));
  }
  return fail(Errc::BadRequest, "--max-bytes requires a size up to 10TB, such as 500MB or 2GiB");
}

Result<std::string> count_json(std::string_view text) {
  if (const auto number = to_number<std::uint32_t>(text)) return std::to_string(*number);
  return fail(Errc::BadRequest, "--replicas requires a number of nodes, or 0 for every node");
}

Result<std::string> nodes_json(std::string_view text) {
  JsonArray out;
  for (std::size_t begin = 0; begin <= text.size();) {
    const std::string_view id = text.substr(begin, text.find(',', begin) - begin);
    if (id.empty()) return fail(Errc::BadRequest, "--nodes requires node IDs separated by commas, such as n1,n2,n3");
    out.raw(json_string(id));
    begin += id.size() + 1;
  }
  return out.json();
}

Result<std::string> switch_json(std::string_view text) {
  if (text != "on" && text != "off") return fail(Errc::BadRequest, "--foreign-keys requires on or off");
  return std::string(text == "on" ? "true" : "false");
}

struct Option {
  std::string_view name, field;
  Result<std::string> (*json)(std::string_view);
};
constexpr std::array<Option, 4> kOptions = {{{"--max-bytes", "max_bytes", &size_json},
                                             {"--replicas", "replicas", &count_json},
                                             {"--nodes", "nodes", &nodes_json},
                                             {"--foreign-keys", "foreign_keys", &switch_json}}};

}  // namespace

Result<std::string> database_options_json(std::span<const std::string> words) {
  std::map<std::string_view, std::string> fields;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    const std::size_t equals = word.find('=');
    const Option* const option = std::ranges::find(kOptions, word.substr(0, equals), &Option::name);
    if (option == kOptions.end())
      return fail(Errc::BadRequest,
                  "unknown option '" + words[i] + "' (options: --max-bytes, --replicas, --nodes, --foreign-keys)");
    std::string_view value;
    if (equals != std::string_view::npos)
      value = word.substr(equals + 1);
    else if (++i < words.size())
      value = words[i];
    RQ_TRY(fields[option->field], option->json(value));
  }
  JsonObject out;
  for (const auto& [field, json] : fields) out.raw(field, json);
  return out.json();
}

}  // namespace rq::shell
