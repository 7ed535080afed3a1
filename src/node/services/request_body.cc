#include "services/request_body.h"

#include <cmath>
#include <set>

#include "base/json_reader.h"
#include "base/json_writer.h"
#include "text/decoder.h"

namespace rq::services {
namespace {

constexpr std::size_t kOptionsBytesMax = std::size_t{64} * 1024;

// Also 1e9, as people and JavaScript write it. Null is 0.
std::optional<std::uint64_t> count_in(const JsonValue& value, double most) {
  if (value.is_null()) return 0;
  const double number = value.as<double>().value_or(-1);
  if (number < 0 || number > most || number != std::floor(number)) return std::nullopt;
  return static_cast<std::uint64_t>(number);
}

Result<> read_nodes(const JsonValue& value, catalog::Nodes& nodes) {
  const Error wrong{Errc::BadRequest, R"("nodes" must be a list of different node IDs, such as ["n1","n2","n3"])"};
  if (!value.front()) return fail(wrong);
  for (const JsonValue& node : value.elements())
    if (!node.is_string() || !nodes.insert(node.text()).second) return fail(wrong);
  return {};
}

Result<> read_option(const std::string& key, const JsonValue& value, catalog::Request& request) {
  if (key == "nodes") return read_nodes(value, request.nodes);
  if (key == "foreign_keys") {
    const std::optional<bool> enabled = value.as<bool>();
    if (!enabled) return fail(Errc::BadRequest, R"("foreign_keys" must be true or false)");
    request.foreign_keys = enabled;
  } else if (key == "max_bytes") {
    request.max_bytes = count_in(value, 1e13);
    if (!request.max_bytes)
      return fail(Errc::BadRequest, R"("max_bytes" must be a whole number of bytes up to 1e13, or 0 for no quota)");
  } else if (key == "replicas") {
    const std::optional<std::uint64_t> count = count_in(value, 1000);
    if (!count) return fail(Errc::BadRequest, R"("replicas" must be a number of nodes, or 0 for every node)");
    request.replicas = static_cast<std::uint32_t>(*count);
  } else {
    return fail(Errc::BadRequest, "unknown option " + json_string(key.substr(0, 100)) +
                                      " (options: foreign_keys, max_bytes, replicas, nodes)");
  }
  return {};
}

}  // namespace

Result<> read_database_options(std::string_view body, catalog::Request& request) {
  if (body.size() > kOptionsBytesMax)
    return fail(Errc::BadRequest, "the body is too large for options; POST data to /d/NAME/db/load");
  const Result<std::string> text = text::decode(body);
  if (!text) return fail(Errc::BadRequest, "the body is not JSON: " + text.error().text());
  if (text->find_first_not_of(" \t\r\n") == std::string::npos) return {};
  const JsonDocument document(*text);
  if (document.error()) return fail(Errc::BadRequest, "the body is not JSON: " + document.error()->go_reason);
  if (!document.is_object()) return fail(Errc::BadRequest, R"(the body must be a JSON object, such as {"replicas":3})");
  std::set<std::string> seen;
  for (const JsonField& member : document.fields()) {
    const std::string key(member.name);
    if (!seen.insert(key).second) return fail(Errc::BadRequest, "\"" + key + "\" occurs more than once");
    RQ_CHECK(read_option(key, member.value, request));
  }
  return {};
}

}  // namespace rq::services
