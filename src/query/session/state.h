// The state of one client connection between requests: what a SQLite connection would remember. Pure.
//
// It holds nothing on any node except the open transaction, so a front end can hand it to the client (in a baton or a
// token) and continue on another node.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/types.h"
#include "command/counters.h"
#include "command/outcome.h"
#include "session/script.h"

namespace rq::session {

struct Setting {
  std::string name;  // lower case
  std::string sql;   // PRAGMA name=value
  std::string word;  // the value without its quotes, if it is a number or a truth value; otherwise empty
};

// In place of the ticket of a pending transaction. An older node refuses it, and does not commit each statement.
inline constexpr std::string_view kPendingTicket = "pending";

struct State {
  // The data that a token was issued for. After a load, or in a database that was created again, the idempotency
  // records no longer show what became of a request.
  struct Origin {
    std::uint32_t group = 0;       // identifies the Raft group; 0: not known
    std::uint32_t load_count = 0;  // executor::load_count()
    Index index;                   // was committed by then; 0: not known
    std::uint32_t edition = 1;
  };

  std::vector<Setting> settings;  // without query_only and the timeouts, which SQLite never sees
  bool query_only = false;
  // Every request of the session carries these unchanged. PRAGMAs set the timeouts, and save() keeps only those; the
  // front end adds what the client has asked for in its present request.
  pb::Session options;
  command::Counters counters;
  Nesting nesting;     // open also while the transaction is aborted
  std::string ticket;  // of the transaction on the leader; kept after an abort only if it may have been committed
  // A READ COMMITTED transaction is pending until its first write or FOR UPDATE. Until then the leader knows nothing of
  // it, and these are its savepoints, outermost first.
  std::optional<std::vector<std::string>> pending;
  // Why the transaction ended although the client did not end it; empty otherwise. Until the client does, its
  // statements are refused: they must not run outside of the transaction that they were meant for.
  std::string aborted;
  // The last statement was a COMMIT that conflicted. The transaction has ended, but a ROLLBACK succeeds: in SQLite it
  // would still be open, and some clients rely on that.
  bool conflicted = false;
  // These are only in tokens: save() and load() omit them.
  Origin origin;
  std::uint32_t next_step = 0;  // command::Options::step of the transaction's next request

  // `statement` is a Kind::Setting or a Kind::Tuning.
  void set(const Statement& statement);
  void follow(const Statement& statement);  // that has succeeded, as to where transactions begin and end
  // PRAGMA defer_foreign_keys lasts until the next commit or rollback.
  void end_deferral();
  void end_transaction();
};

// Writes and reads the state in any message that has the fields of pb::SessionToken.
template <class Message>
void save(const State& state, Message& message) {
  for (const Setting& setting : state.settings) message.add_settings(setting.sql);
  if (state.query_only) message.add_settings("PRAGMA query_only=1");
  if (const std::uint32_t ms = state.options.migration_timeout_ms())
    message.add_settings("PRAGMA migration_timeout=" + std::to_string(ms));
  if (const std::uint32_t ms = state.options.busy_timeout_ms())
    message.add_settings("PRAGMA busy_timeout=" + std::to_string(ms));
  command::put(state.counters, message);
  message.set_transaction(state.pending ? std::string(kPendingTicket) : state.ticket);
  for (const std::string& name : state.pending ? *state.pending : state.nesting.savepoints())
    message.add_savepoints(name);
  message.set_aborted(state.aborted);
  message.set_conflicted(state.conflicted);
}

// The message's settings are added to those of `state`, which has nothing else.
template <class Message>
State load(const Message& message, State state = {}) {
  state.counters = command::counters_in(message);
  state.ticket = message.transaction();
  state.aborted = message.aborted();
  state.conflicted = message.conflicted();
  for (const std::string& sql : message.settings())
    for (const Statement& statement : split(sql))
      if (statement.kind == Kind::Setting || statement.kind == Kind::Tuning) state.set(statement);
  std::vector<std::string> savepoints(message.savepoints().begin(), message.savepoints().end());
  if (state.ticket == kPendingTicket) {
    state.ticket.clear();
    state.pending = std::exchange(savepoints, {});
  }
  if (state.pending || !state.ticket.empty() || !state.aborted.empty()) state.nesting = Nesting(std::move(savepoints));
  return state;
}

// The state as URL-safe text, never empty. It is not signed: it grants nothing that its holder could not do with SQL,
// and a ticket is valid only for the user who opened the transaction.
std::string token_of(const State& state);
// nullopt: the text is not a token, or was cut or changed.
std::optional<State> state_of(std::string_view token);

}  // namespace rq::session
