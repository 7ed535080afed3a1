#include "changes/cdc_config.h"

#include <re2/re2.h>

#include <algorithm>
#include <memory>

#include "base/backoff.h"
#include "base/database_name.h"
#include "base/letters.h"
#include "base/strings.h"
#include "text/config_object.h"
#include "text/decoder.h"
#include "web/client.h"

namespace rq::changes {
namespace {

using std::chrono::nanoseconds;
using text::ConfigObject;

constexpr std::size_t kFileBytesMax = 1u << 20;
constexpr std::int64_t kBatchMax = 100'000;
constexpr std::uint64_t kBatchBytesMin = 1024;
constexpr std::size_t kGoodKeyBytes = 16;
constexpr std::int64_t kLikelyMilliseconds = 100'000;  // a smaller number of nanoseconds is hardly meant

// As URLs begin; empty: this is none.
std::string scheme_of(std::string_view endpoint) {
  const std::size_t colon = endpoint.find(':');
  if (colon == std::string_view::npos) return {};
  const std::string scheme = lower_case(endpoint.substr(0, colon));
  const bool good = std::ranges::all_of(scheme, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '+' || c == '-' || c == '.';
  });
  return good ? scheme : std::string();
}

std::unexpected<Error> no_sink(const std::string& why) {
  return fail(Errc::BadRequest, "failed to create sink: cdc: " + why);
}

Result<Destination> parse_web_hook(const std::string& scheme, std::string_view rest) {
  Destination out{.kind = Destination::Kind::Http};
  rest.remove_prefix(2);
  const std::string_view authority = rest.substr(0, rest.find_first_of("/?#"));
  if (const std::size_t at = authority.rfind('@'); at != std::string_view::npos) {
    std::string user = *percent_decode(authority.substr(0, at), {.keep_invalid = true});
    if (user.find(':') == std::string::npos) user += ':';
    out.authorization = web::basic_authorization(user);
    rest.remove_prefix(at + 1);
  }
  const Result<web::Url> url = web::parse_url(scheme + "://" + std::string(rest));
  if (!url && rest.find('@') != std::string_view::npos)  // the error would show a part of the password
    return no_sink("the user name or password in the URL must be percent-encoded: %2F for /, %3F for ? and %23 for #");
  if (!url) return no_sink(url.error().detail);
  out.url = *url;
  // What stands behind a question mark is often a secret, too.
  const std::size_t query = url->target.find('?');
  out.shown = url->to.url() + url->target.substr(0, query) + (query == std::string::npos ? "" : "?...");
  return out;
}

Result<Destination> parse_file(std::string_view rest) {
  if (rest.starts_with("//")) {
    rest.remove_prefix(2);
    if (rest.starts_with("localhost/")) rest.remove_prefix(9);
    if (!rest.starts_with('/'))
      return no_sink("file://" + std::string(rest) + " starts with a host name; use file:" + std::string(rest) +
                     " for a relative path, or file:///... for an absolute path");
  }
  if (rest.empty() || rest.ends_with('/')) return no_sink("file: must be followed by the path of a file");
  Destination out{.kind = Destination::Kind::File, .path = *percent_decode(rest, {.keep_invalid = true})};
  out.shown = "file:" + out.path;
  return out;
}

Result<TableFilter> parse_filter(const std::string& pattern) {
  if (pattern.empty()) return TableFilter();
  auto filter = std::make_shared<const re2::RE2>(pattern, re2::RE2::Quiet);
  if (!filter->ok()) return fail(Errc::BadRequest, "invalid regexp \"" + pattern + "\": " + filter->error());
  return TableFilter([filter](std::string_view table) {
    return re2::RE2::PartialMatch(re2::StringPiece(table.data(), table.size()), *filter);
  });
}

Result<std::uint64_t> whole_number(ConfigObject& keys, std::string_view key, std::uint64_t standard, std::int64_t min) {
  const JsonValue value = keys.find(key);
  if (!value) return standard;
  const auto number = value.as<std::int64_t>();
  if (!number || *number < min || *number > kBatchMax)
    return keys.wrong(key, "an integer from " + std::to_string(min) + " to " + std::to_string(kBatchMax));
  return static_cast<std::uint64_t>(*number);
}

Result<> take_duration(ConfigObject& keys, std::string_view key, nanoseconds& out, std::vector<std::string>& remarks) {
  RQ_TRY(const std::optional<nanoseconds> given, keys.duration(key));
  if (!given) return {};
  if (given->count() < 0) return keys.wrong(key, "0 or more");
  if (keys.find(key).is_number() && given->count() > 0 && given->count() < kLikelyMilliseconds)
    remarks.push_back(std::string(key) + " is " + std::to_string(given->count()) + " nanoseconds; use \"" +
                      std::to_string(given->count()) + "ms\" if you meant milliseconds");
  out = *given;
  return {};
}

Result<> take_retry_rule(ConfigObject& keys, RetryRule& out, std::vector<std::string>& remarks) {
  RQ_TRY(out.tries_max, whole_number(keys, "transmit_max_retries", 0, 0));
  RQ_CHECK(take_duration(keys, "transmit_min_backoff", out.min, remarks));
  RQ_CHECK(take_duration(keys, "transmit_max_backoff", out.max, remarks));
  const JsonValue policy = keys.find("transmit_retry_policy");
  if (!policy) return {};
  const std::string name = lower_case(policy.text());
  out.doubles = policy.as<std::int32_t>() == 1 || name == "exponentialretrypolicy" || name == "exponential";
  if (out.doubles || policy.as<std::int32_t>() == 0 || name == "linearretrypolicy" || name == "linear") return {};
  return keys.wrong("transmit_retry_policy", "0 or \"LinearRetryPolicy\", 1 or \"ExponentialRetryPolicy\"");
}

Result<> take_tls(ConfigObject& keys, tls::ClientOptions& out, std::vector<std::string>& remarks) {
  const JsonValue value = keys.find("tls");
  if (!value) return {};
  if (!value.is_object()) return keys.wrong("tls", "an object");
  ConfigObject tls(value, "tls.");
  RQ_TRY(out.ca_file, tls.text("ca_cert_file"));
  RQ_TRY(out.cert_file, tls.text("cert_file"));
  RQ_TRY(out.key_file, tls.text("key_file"));
  RQ_TRY(out.server_name, tls.text("server_name"));
  RQ_TRY(const bool skip, tls.flag("insecure_skip_verify"));
  out.verify_server = !skip;
  tls.name_unknown(remarks);
  return {};
}

Result<> take_form(ConfigObject& keys, CdcConfig& out) {
  RQ_TRY(const std::string format, keys.text("format"));
  out.cloud_events = lower_case(format) == "cloudevents";
  if (!out.cloud_events && !format.empty()) return keys.wrong("format", "\"cloudevents\", or left out");
  if (out.cloud_events && out.service_id.empty())
    return fail(Errc::BadRequest, "service_id is missing: CloudEvents requires it as the event source");
  // Who speaks CloudEvents gets several in one request only if they ask for it (its HTTP binding).
  RQ_TRY(out.batch_max, whole_number(keys, "max_batch_size", out.cloud_events ? 1 : out.batch_max, 1));
  if (const JsonValue bytes = keys.find("max_batch_bytes")) {
    if (bytes.as<std::uint64_t>().value_or(0) < kBatchBytesMin)
      return keys.wrong("max_batch_bytes", "a number of bytes, at least " + std::to_string(kBatchBytesMin));
    out.batch_bytes_max = *bytes.as<std::uint64_t>();
  }
  const JsonValue key = keys.find("signature");
  if (!key) return {};
  if (key.text().empty()) return keys.wrong("signature", "a non-empty string (the signing key)");
  out.signature_key = key.text();
  if (out.signature_key.size() < kGoodKeyBytes)
    out.remarks.push_back("the signature key has only " + std::to_string(out.signature_key.size()) +
                          " bytes and could be guessed; use at least 32");
  return {};
}

Result<> take_databases(ConfigObject& keys, CdcConfig& out) {
  const JsonValue value = keys.find("databases");
  if (!value) return {};
  static constexpr const char* kWanted = R"(an array of database names or patterns, such as ["main", "tenant-*"])";
  if (!value.front()) return keys.wrong("databases", kWanted);
  out.databases.clear();
  for (const JsonValue& item : value.elements()) {
    const std::string pattern = item.text();
    if (!is_database_pattern(pattern)) return keys.wrong("databases", kWanted);
    out.databases.emplace_back(pattern);
  }
  if (!out.covers(kMainDatabase))
    out.remarks.emplace_back(R"(the changes of the database main are not sent, because "databases" does not list it)");
  return {};
}

// Everything but the destination, whose errors have a prefix of their own.
Result<CdcConfig> parse_file_of_keys(std::string_view bytes, std::string& endpoint) {
  CdcConfig out;
  RQ_TRY(const std::string json, text::decode(bytes));
  JsonDocument document;
  RQ_CHECK(text::parse_config(json, document));
  ConfigObject keys(document, "");
  RQ_TRY(endpoint, keys.text("endpoint"));
  RQ_TRY(out.service_id, keys.text("service_id"));
  RQ_TRY(out.row_ids_only, keys.flag("row_ids_only"));
  RQ_TRY(out.snapshot, keys.flag("snapshot"));
  RQ_TRY(const std::string filter, keys.text("table_filter"));
  RQ_TRY(out.tables, parse_filter(filter));
  RQ_CHECK(take_tls(keys, out.tls, out.remarks));
  RQ_CHECK(take_form(keys, out));
  RQ_CHECK(take_databases(keys, out));
  RQ_CHECK(take_duration(keys, "max_batch_delay", out.batch_delay, out.remarks));
  RQ_CHECK(take_duration(keys, "high_watermark_interval", out.position_interval, out.remarks));
  nanoseconds timeout = *out.timeout;
  RQ_CHECK(take_duration(keys, "transmit_timeout", timeout, out.remarks));
  out.timeout = timeout.count() > 0 ? std::optional(timeout) : std::nullopt;
  RQ_CHECK(take_retry_rule(keys, out.retry, out.remarks));
  keys.name_unknown(out.remarks);
  return out;
}

}  // namespace

bool CdcConfig::covers(std::string_view database) const {
  return std::ranges::any_of(databases,
                             [database](std::string_view pattern) { return matches_database(pattern, database); });
}

nanoseconds RetryRule::pause(std::uint64_t failed) const {
  return doubles ? Backoff(min, max).after(failed) : min;
}

Result<Destination> parse_destination(std::string_view endpoint) {
  if (lower_case(endpoint) == "stdout") return Destination{.shown = "stdout"};
  const std::string scheme = scheme_of(endpoint);
  const std::string_view rest = endpoint.substr(std::min(endpoint.size(), scheme.size() + 1));
  if ((scheme == "http" || scheme == "https") && rest.starts_with("//")) return parse_web_hook(scheme, rest);
  if (scheme == "file") return parse_file(rest);
  return no_sink("unsupported scheme \"" + scheme + "\"");
}

Result<CdcConfig> read_cdc_config(const std::string& value, io::Disk& disk) {
  const std::string scheme = scheme_of(value);
  if (lower_case(value) == "stdout" || scheme == "http" || scheme == "https" || scheme == "file") {
    CdcConfig out;
    RQ_TRY(out.to, parse_destination(value));
    return out;
  }
  const Result<std::string> file = io::read_file(disk, value, kFileBytesMax);
  std::string endpoint;
  Result<CdcConfig> out = file ? parse_file_of_keys(*file, endpoint) : fail(file.error());
  if (!out) return fail(Errc::BadRequest, "failed to create CDC config: " + out.error().text());
  RQ_TRY(out->to, parse_destination(endpoint));
  if (out->to.kind != Destination::Kind::Http && !out->signature_key.empty())
    out->remarks.emplace_back("signature has no effect: only webhook requests are signed");
  return out;
}

}  // namespace rq::changes
