#include "http/request_target.h"

#include <algorithm>
#include <utility>

#include "base/go_text.h"
#include "base/letters.h"
#include "base/strings.h"
#include "command/outcome.h"
#include "command/render.h"

namespace rq::http {
namespace {

constexpr std::size_t kUsualPairs = 8;  // of a driver's request

// The pairs of a query, in which some fifty names are looked up. Most are not there.
class Pairs {
 public:
  explicit Pairs(const QueryPairs& pairs) : pairs_(pairs) {
    for (const auto& pair : pairs) present_ |= bit_of(pair.first);
  }
  [[nodiscard]] const std::string* find(std::string_view key) const {
    return (present_ & bit_of(key)) == 0 ? nullptr : search(key);
  }

 private:
  static constexpr std::uint64_t bit_of(std::string_view key) {
    return key.empty() ? 0 : std::uint64_t{1} << (((key.size() * 7) + static_cast<unsigned char>(key.front())) % 64);
  }
  [[nodiscard]] const std::string* search(std::string_view key) const {
    const auto found = std::ranges::find(pairs_, key, [](const auto& pair) -> std::string_view { return pair.first; });
    return found == pairs_.end() ? nullptr : &found->second;  // the first value counts
  }

  const QueryPairs& pairs_;
  std::uint64_t present_ = 0;
};

Result<> read_duration(const Pairs& pairs, const char* key, std::chrono::nanoseconds& out) {
  const std::string* text = pairs.find(key);
  if (text == nullptr) return {};
  const auto value = parse_go_duration(*text);
  if (!value) return fail(Errc::BadRequest, std::string(key) + " is not a valid duration");
  out = *value;
  return {};
}

Result<> read_integer(const Pairs& pairs, const char* key, std::int64_t& out) {
  const std::string* text = pairs.find(key);
  if (text == nullptr) return {};
  std::string_view digits = *text;
  if (digits.starts_with('+') && digits.size() > 1 && digits[1] != '-') digits.remove_prefix(1);
  const auto value = to_number<std::int64_t>(digits);
  if (!value) return fail(Errc::BadRequest, std::string(key) + " is not a valid integer");
  out = *value;
  return {};
}

Result<> read_index(const Pairs& pairs, const char* key, Index& out) {
  const std::string* text = pairs.find(key);
  if (text == nullptr) return {};
  RQ_TRY(out, parse_index(key, *text));
  return {};
}

// Never taken for none: what is meant for a transaction must not run outside of it.
Result<> read_transaction(const std::string* text, std::string& out) {
  if (text == nullptr) return {};
  if (text->empty()) return fail(Errc::BadRequest, "tx is empty; use tx=begin or a transaction ID");
  out = lower_case(*text);
  return {};
}

pb::Request::Level level_of(const std::string* text) {
  if (text == nullptr) return pb::Request::WEAK;
  const std::string lower = lower_case(*text);
  if (lower == "none") return pb::Request::NONE;
  if (lower == "linearizable" || lower == "lease") return pb::Request::LINEARIZABLE;
  if (lower == "strong") return pb::Request::STRONG;
  if (lower == "auto") return pb::Request::AUTO;
  return pb::Request::WEAK;
}

// Drivers send `level=linearizable&lease`, because an older node would take `level=lease` for `weak`.
command::Lease lease_of(const std::string* level, const std::string* lease) {
  if (level != nullptr && equal_but_case(*level, "lease")) return command::Lease::Yes;
  if (lease == nullptr) return command::Lease::No;
  return lease->empty() ? command::Lease::Yes : *lease == "auto" ? command::Lease::FromEdition2 : command::Lease::No;
}

// In the order in which rqlite v10 checks.
Result<> read_parameters(const Pairs& pairs, Parameters& out) {
  const auto flag = [&](std::string_view key) { return pairs.find(key) != nullptr; };
  if (const std::string* q = pairs.find("q")) {
    if (q->empty()) return fail(Errc::BadRequest, "query parameter not set");
    out.q = *q;
  }
  out.options.freshness_strict = flag("freshness_strict");
  if (out.options.freshness_strict && !flag("freshness"))
    return fail(Errc::BadRequest, "freshness_strict requires freshness");
  RQ_CHECK(read_duration(pairs, "timeout", out.timeout));
  RQ_CHECK(read_duration(pairs, "freshness", out.options.freshness));
  RQ_CHECK(read_duration(pairs, "db_timeout", out.db_timeout));
  RQ_CHECK(read_duration(pairs, "linearizable_timeout", out.options.linearizable_timeout));
  RQ_CHECK(read_integer(pairs, "retries", out.retries));
  RQ_CHECK(read_integer(pairs, "trailing_logs", out.trailing_logs));
  RQ_CHECK(read_index(pairs, "min_index", out.options.min_index));
  out.options.min_index_timeout = out.timeout;
  if (const std::string* key = pairs.find("cancel_key")) {
    out.options.cancel_key = to_number<std::uint64_t>(*key).value_or(0);
    if (out.options.cancel_key == 0) return fail(Errc::BadRequest, "cancel_key must be a positive 64-bit integer");
  }
  RQ_CHECK(read_integer(pairs, "max_rows", out.max_rows));
  out.pretty = flag("pretty");
  out.timings = flag("timings");
  out.associative = flag("associative");
  out.blob_array = flag("blob_array");
  out.undeclared_blobs = flag("undeclared_blobs");
  out.qualify_columns = flag("qualify_columns");
  out.raft_index = flag("raft_index");
  out.exact = flag("exact") || out.undeclared_blobs;
  out.transaction = flag("transaction");
  out.redirect = flag("redirect");
  out.queue = flag("queue");
  out.wait = flag("wait");
  out.no_leader = flag("noleader");
  out.stop = flag("stop");
  out.all = flag("all");
  out.sync = flag("sync");
  out.non_voters = flag("nonvoters");
  out.scrub = flag("scrub");
  if (const std::string* node = pairs.find("trust")) out.trust = *node;
  out.level = level_of(pairs.find("level"));
  out.options.lease = lease_of(pairs.find("level"), pairs.find("lease"));
  const auto text = [&](std::string_view key) {
    const std::string* value = pairs.find(key);
    return value == nullptr ? std::string() : *value;
  };
  out.key = text("key");
  out.ver = text("ver");
  out.fmt = text("fmt");
  out.tables = text("tables");
  out.encoding = text("encoding");
  out.since = text("since");
  RQ_CHECK(read_transaction(pairs.find("tx"), out.tx));
  if (const std::string* token = pairs.find("session")) out.session = *token;
  if (const std::string* action = pairs.find("on_error")) out.on_error = lower_case(*action);
  if (const std::string* id = pairs.find("transaction_id")) out.transaction_id = lower_case(*id);
  if (const std::string* term = pairs.find("transaction_term")) out.transaction_term = *term;
  if (const std::string* number = pairs.find("request_number")) out.request_number = *number;
  if (const std::string* edition = pairs.find("edition")) out.edition = *edition;
  if (const std::string* generation = pairs.find("read_committed")) out.read_committed = *generation;
  if (const std::string* version = pairs.find("if_data_version")) out.if_data_version = *version;
  out.lock = flag("lock");
  out.replayable = flag("replayable");
  out.replay_context = text("replay_context");
  out.close = flag("close");
  out.brief = flag("brief");
  out.repeat = flag("repeat");
  out.vacuum = flag("vacuum");
  out.compress = flag("compress");
  return {};
}

}  // namespace

Result<QueryPairs> parse_query(std::string_view query) {
  QueryPairs out;
  if (query.find(';') != std::string_view::npos) return fail(Errc::BadRequest, "invalid semicolon separator in query");
  out.reserve(kUsualPairs);
  const bool is_plain = query.find('%') == std::string_view::npos && query.find('+') == std::string_view::npos;
  while (!query.empty()) {
    const std::string_view part = take_until(query, '&');
    if (part.empty()) continue;
    const std::size_t equals = std::min(part.find('='), part.size());
    auto& [key, value] = out.emplace_back(part.substr(0, equals), part.substr(std::min(equals + 1, part.size())));
    if (is_plain) continue;
    RQ_TRY(key, percent_decode(key, {.plus_is_space = true}));
    RQ_TRY(value, percent_decode(value, {.plus_is_space = true}));
  }
  return out;
}

Result<Target> parse_target(std::string_view text) {
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!text.starts_with(scheme)) continue;
    const std::size_t path = text.find_first_of("/?", scheme.size());
    text = path == std::string_view::npos ? std::string_view("/") : text.substr(path);
  }
  const std::size_t question = text.find('?');
  Result<Target> result;  // the only value that is returned, so that it is not moved
  Target& out = *result;
  out.raw_path = text.substr(0, question);
  out.raw_query = question == std::string_view::npos ? std::string_view() : text.substr(question + 1);
  Result<std::string> path = percent_decode(out.raw_path);
  if (!path) {
    result = fail(path.error());
    return result;
  }
  out.path = *std::move(path);
  if (out.raw_query.empty()) return result;
  const Result<QueryPairs> pairs = parse_query(out.raw_query);
  const Result<> read = pairs ? read_parameters(Pairs(*pairs), out.parameters) : Result<>(fail(pairs.error()));
  if (!read) out.bad_parameters = read.error();
  return result;
}

Result<Index> parse_index(std::string_view name, std::string_view text) {
  if (const auto index = to_number<std::uint64_t>(text)) return Index{*index};
  return fail(Errc::BadRequest, std::string(name) + " is not a valid index");
}

std::uint32_t render_of(const Parameters& parameters, bool has_key) {
  // Beside kExact, that bit lists the undeclared BLOBs. It is also part of the digest of a request with a key.
  const bool blob_array = parameters.exact && !has_key ? parameters.undeclared_blobs : parameters.blob_array;
  return (parameters.timings ? command::kTimings : 0u) | (parameters.associative ? command::kAssociative : 0u) |
         (blob_array ? command::kBlobArray : 0u) |
         (parameters.qualify_columns ? command::kQualifyColumns : 0u) |
         (parameters.raft_index ? command::kRaftIndex : 0u) | (parameters.pretty ? command::kPretty : 0u) |
         (parameters.exact ? command::kExact : 0u) | command::render_max_rows(parameters.max_rows);
}

std::string_view path_of(std::string_view text, std::string& decoded) {
  const std::string_view path = text.substr(0, text.find('?'));
  if (path.starts_with('/') && path.find('%') == std::string_view::npos) return path;
  Result<Target> target = parse_target(path);
  return decoded = target ? std::move(target->path) : std::string();
}

std::string_view without_database(std::string_view path) {
  if (const auto name = database_in(path)) path.remove_prefix(kDatabasePrefix.size() + name->size());
  return path;
}

}  // namespace rq::http
