// The target of a request, taken apart: path and query parameters (docs/reference/http.md#parameters). Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "command/command.pb.h"
#include "command/options.h"

namespace rq::http {

struct Parameters {
  std::optional<std::string> q;
  bool undeclared_blobs = false;
  bool pretty = false, timings = false, associative = false, blob_array = false, qualify_columns = false,
       raft_index = false, exact = false;
  bool transaction = false, redirect = false, queue = false, wait = false, no_leader = false, sync = false,
       stop = false, all = false,
       non_voters = false;
  bool scrub = false;
  std::optional<std::string> trust;
  pb::Request::Level level = pb::Request::WEAK;
  std::chrono::nanoseconds timeout = std::chrono::seconds(30);
  std::chrono::nanoseconds db_timeout{0};
  command::Options options;
  std::int64_t retries = 0, trailing_logs = 0, max_rows = 0;
  std::string key, ver, fmt, tables, encoding, since;
  std::string tx;  // SqlTransaction::ticket; a word in lower case
  bool vacuum = false, compress = false;
  std::optional<std::string> if_data_version, edition;
  std::optional<std::string> session, on_error, transaction_id, request_number, transaction_term, read_committed;
  bool close = false, brief = false, repeat = false, lock = false, replayable = false;
  std::string replay_context;
};

// All parameters of a query string, decoded and in order. Errc::BadRequest.
using QueryPairs = std::vector<std::pair<std::string, std::string>>;
Result<QueryPairs> parse_query(std::string_view query);

// A log index as clients send it back: digits alone. Errc::BadRequest: "NAME is not a valid index".
Result<Index> parse_index(std::string_view name, std::string_view text);

// The form of the answer that they ask for: command::Render. `has_key`: the request has an idempotency key.
std::uint32_t render_of(const Parameters& parameters, bool has_key = false);

inline constexpr std::string_view kDatabasePrefix = "/d/";
// NAME of a path /d/NAME or /d/NAME/...; it may be no valid name.
inline std::optional<std::string_view> database_in(std::string_view path) {
  if (!path.starts_with(kDatabasePrefix)) return std::nullopt;
  path.remove_prefix(kDatabasePrefix.size());
  return path.substr(0, path.find('/'));
}

struct Target {
  std::string path;                      // percent-decoded
  std::string_view raw_path, raw_query;  // of the text that was parsed
  Parameters parameters;
  std::optional<Error> bad_parameters;  // Errc::BadRequest; told after OPTIONS, before routing
};

// `text` is what stands in the request line: origin form or absolute form. Errc::BadRequest: not a target at all.
// The views point into `text`.
Result<Target> parse_target(std::string_view text);

// Target::path without the cost of parsing the query; empty if `text` is no target. It points into an argument.
std::string_view path_of(std::string_view text, std::string& decoded);
std::string_view without_database(std::string_view path);  // without a leading /d/NAME

}  // namespace rq::http
