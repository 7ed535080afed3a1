// Connection: the one SQLite connection of a run of the shell. It is a session of the server (POST /db/session), whose
// token holds the settings, the counters and the open transaction, so any host can continue it. Used by one thread.
//
// Servers without sessions (rqlite v10, older releases, a rolling upgrade) get stateless requests instead. Those cannot
// leave a transaction open, and the connection's settings are repeated at the start of each.
//
// The only writes that are sent twice are a COMMIT and one with a key: the server reports the first one's outcome.
// If any other request has an unknown effect, the open transaction is rolled back: nobody knows what it contains.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "session/script.h"
#include "shell/client.h"
#include "shell/json.h"

namespace rq::shell {

class Connection {
 public:
  enum class OnError : std::uint8_t { Stop, Rollback, Continue };  // as on_error of /db/session
  struct Options {
    std::string parameters;  // for the URL, each preceded by '&'
    OnError on_error = OnError::Stop;
    bool complete = false;      // no transaction is open before or after the statements
    bool brief = false;         // only rows and errors are needed; for run(), the texts are one transaction
    bool repeatable = false;    // running the statements twice is harmless
    bool commits = false;       // it is the one statement that commits the open transaction
    bool may_commit = true;     // false: queries, or statements that only add to a transaction
    bool force_writes = false;  // queries go through the log
    bool edits_schema = false;  // a dump that sets writable_schema, which only /db/load allows
    Client::Patience patience = Client::Patience::Whole;
    std::string idempotency_key = {};  // of a stateless request
  };
  static constexpr std::size_t kNoText = SIZE_MAX;  // the commit of run_atomically()
  struct Element {
    std::size_t text = 0;  // the index of the text that the statement is part of, or kNoText
    Json result;
    std::size_t offset = 0;  // of the statement in that text
  };
  struct Reply {
    std::vector<Element> elements;  // in order
    Json time;
    std::uint64_t raft_index = 0;
    // Of the statement that failed.
    WriteEffect effect = WriteEffect::None;
    bool stopped = false;      // it was canceled or timed out, so the shell must not run it again
    bool merged = false;       // the texts were sent as one, which has a single result
    bool rolled_back = false;  // a transaction ended without COMMIT or ROLLBACK
    bool aborted = false;      // and not by SQLite's rules: the leader changed, or a limit was exceeded
  };

  explicit Connection(Client& client) : client_(client) {}

  // Errors: those of Client::send; Errc::Unreachable for a status other than 200; Errc::Sql for an error of the whole
  // request; Errc::Unsupported if the texts are not complete and the server has no sessions (nothing was run). Each has
  // its effect.
  Result<Reply> run(std::span<const std::string> texts, const Options& options);
  // `statements` are the elements of a JSON array. If one fails none has an effect, and an open transaction continues.
  // A reply with an error means that they may be sent again. Any other failure is an error, with its effect.
  Result<Reply> run_atomically(const std::string& statements, Options options);
  // Runs one element of a JSON array atomically, outside a transaction, with one result. It is retried during a
  // failover, which is safe because a write gets an idempotency key. A failed statement is an error, with its effect.
  enum class Access : bool { Read, Write };
  Result<Reply> run_with_retries(const std::string& statement, Access access);

  [[nodiscard]] bool in_transaction() const { return token_ != idle_token_; }
  void roll_back();  // if the server cannot be reached, its timeout does it
  void reset();      // starts a new session; no transaction may be open

  [[nodiscard]] bool has_sessions() const { return has_sessions_; }
  void assume_no_sessions() { has_sessions_ = false; }
  // Makes the settings of this connection those of the cluster.
  Result<> share_settings();

 private:
  using Settings = std::map<std::string, std::string>;  // PRAGMA statements by name

  Result<Reply> try_atomically(const std::string& statements, Options options);
  Result<Json> post(web::Request request, const Options& options);
  Result<Json> post_in_session(const std::string& statements, const std::string& parameters, const Options& options);
  Result<Json> learn_outcome_of_commit(Result<Json> response, const Options& options);
  Result<Reply> run_in_session(const std::string& statements, const std::string& parameters, const Options& options);
  Result<Reply> run_texts(std::span<const std::string> texts, const Options& options);
  Result<Reply> run_in_groups(std::span<const std::string> texts, const Options& options);
  Result<Reply> run_stateless(std::span<const std::string> texts, const Options& options);
  Result<Reply> post_stateless(std::string_view route, const Settings& settings, const std::string& statements,
                               const Options& options);
  Result<Reply> load(std::span<const std::string> texts);
  [[nodiscard]] bool needs_stateless(std::span<const std::string> texts, const Options& options) const;
  void remember_settings(std::string_view text);

  Client& client_;
  bool has_sessions_ = true;  // until a server says otherwise
  std::string token_;         // empty: a new session
  std::string idle_token_;    // the last one without a transaction
  int status_ = 0;            // of the last response; 0: there was none
  bool refused_ = false;      // the server stated that the last request had no effect
  Settings settings_;         // for stateless requests
  bool query_only_ = false;
};

// Whether a response body or an error text says that the database does not exist. Its status, 404, otherwise means that
// the server's release lacks the route.
inline bool lacks_database(std::string_view text) { return text.find("no such database") != std::string_view::npos; }

// Whether the statement is a PRAGMA that a stateless request can set for the whole cluster.
bool is_cluster_setting(const session::Statement& statement);

}  // namespace rq::shell
