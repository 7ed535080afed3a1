#include "session/state.h"

#include <xxhash.h>

#include <algorithm>

#include "base/base64url.h"
#include "base/go_text.h"
#include "base/letters.h"
#include "session/token.pb.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"
#include "sql/tuning.h"

namespace rq::session {
namespace {

// Any other may be a syntax error on a node that compiles the PRAGMA, which must then be so on all nodes.
bool is_plain_value(std::string_view value) {
  return std::ranges::all_of(value, [](char c) { return c >= '0' && c <= '9'; }) ||
         sql::is_among(value, {"on", "off", "yes", "no", "true", "false"});
}

constexpr std::size_t kChecksumBytes = 4;
constexpr std::uint32_t kDefaultBusyTimeoutMs = 5000;

// A truncated token would still parse, and might have lost its transaction.
std::string checksum(std::string_view bytes) {
  const XXH64_hash_t hash = XXH3_64bits(bytes.data(), bytes.size());
  std::string out;
  for (std::size_t i = 0; i < kChecksumBytes; ++i) out += static_cast<char>(hash >> (8 * i));
  return out;
}

void remove(std::vector<Setting>& settings, std::string_view name) {
  std::erase_if(settings, [name](const Setting& setting) { return setting.name == name; });
}

// As load(). Nearly all tokens that a thread sees have the same settings, which take as long to parse as a short query
// takes to run.
State load_with_last_settings(pb::SessionToken& token) {
  thread_local pb::SessionToken last;  // has only settings
  thread_local State parsed;
  pb::SessionToken settings;
  settings.mutable_settings()->Swap(token.mutable_settings());
  if (!std::ranges::equal(settings.settings(), last.settings())) {
    parsed = load(settings);
    last.Swap(&settings);
  }
  return load(token, parsed);
}

}  // namespace

void State::set(const Statement& statement) {
  const std::string name = lower_case(statement.facts.pragma_name);
  if (statement.kind == Kind::Tuning) {
    // Programs that set a shorter one have always waited for the default.
    if (name == "busy_timeout")
      options.set_busy_timeout_ms(std::max(milliseconds_of(statement).value_or(0), kDefaultBusyTimeoutMs));
    return;
  }
  if (name == "migration_timeout") return options.set_migration_timeout_ms(milliseconds_of(statement).value_or(0));
  if (name == "query_only") {
    query_only = sql::pragma_truth(statement.facts.pragma_value);
    return;
  }
  remove(settings, name);
  const std::string_view argument = sql::pragma_argument(statement.facts.text).value_or("0");
  const std::string_view value = statement.facts.pragma_value;
  const bool is_word = !argument.starts_with('-') && !argument.starts_with('+') && is_plain_value(value);
  settings.push_back({name, "PRAGMA " + name + "=" + std::string(argument), std::string(is_word ? value : "")});
}

void State::follow(const Statement& statement) {
  const bool was_open = nesting.open();
  nesting.apply(statement);
  if (was_open && !nesting.open()) return end_transaction();
  const bool begins_here = !was_open && ticket.empty() && statement.kind == Kind::Begin;
  if (begins_here && sql::begin_of(statement.facts.text) == sql::Begin::ReadCommitted) pending.emplace();
  if (!pending) return;
  if (statement.kind == Kind::Savepoint) pending->push_back(statement.savepoint);
  if (statement.kind != Kind::Release && statement.kind != Kind::RollbackTo) return;
  while (!pending->empty() && !equal_but_case(pending->back(), statement.savepoint)) pending->pop_back();
  if (statement.kind == Kind::Release && !pending->empty()) pending->pop_back();
}

void State::end_deferral() { remove(settings, "defer_foreign_keys"); }

void State::end_transaction() {
  end_deferral();
  nesting = {};
  ticket.clear();
  pending.reset();
  aborted.clear();
  next_step = 0;
}

std::string token_of(const State& state) {
  pb::SessionToken token;
  save(state, token);
  token.set_group(state.origin.group);
  token.set_load_count(state.origin.load_count);
  token.set_index(state.origin.index.value);
  if (state.origin.edition != 1) token.set_edition(state.origin.edition);
  token.set_next_step(state.next_step);
  const std::string bytes = token.SerializeAsString();
  return base64url(checksum(bytes) + bytes);
}

std::optional<State> state_of(std::string_view token) {
  const std::optional<std::string> bytes = decode_any_base64(token);
  if (!bytes || bytes->size() < kChecksumBytes) return std::nullopt;
  const std::string_view content = std::string_view(*bytes).substr(kChecksumBytes);
  pb::SessionToken message;
  if (!bytes->starts_with(checksum(content)) ||
      !message.ParseFromArray(content.data(), static_cast<int>(content.size())))
    return std::nullopt;
  State state = load_with_last_settings(message);
  state.origin = {message.group(), message.load_count(), Index{message.index()}, std::max(message.edition(), 1U)};
  state.next_step = message.next_step();
  return state;
}

}  // namespace rq::session
