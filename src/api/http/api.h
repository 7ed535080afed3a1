// Api: the HTTP API of a node (docs/reference/http.md). It finds the route of a request, makes the checks that come
// before its handler, and has the routes for what the backend does: SQL, the database as a whole, members. Other parts
// add routes of their own, and answer by the functions here, which add the common headers and count the answer.
//
// Threads: add() before the server is started; handle() and open() on net threads; the rest from any. Must outlive the
// server that calls it.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "auth/authority.h"
#include "base/audit_log.h"
#include "base/clock.h"
#include "base/database_name.h"
#include "base/json_tree.h"
#include "base/metrics.h"
#include "base/workers.h"
#include "http/backend.h"
#include "http/origin.h"
#include "http/rope_response.h"
#include "http/route.h"
#include "http/server.h"
#include "http/write_queue.h"

namespace rq::http {

inline constexpr std::string_view kJson = "Content-Type: application/json; charset=utf-8\r\n";
inline constexpr std::string_view kText =
    "Content-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n";
inline constexpr std::string_view kPlainText = "Content-Type: text/plain; charset=utf-8\r\n";

struct ApiOptions {
  std::string version = "10";
  std::string allow_origin;  // empty: header absent
  bool https = false;
  std::string advertised_addr, bind_addr;  // host:port of this API
  auth::Authority* authority = nullptr;    // null: no auth
  QueueOptions queue;
  std::string database{kMainDatabase};  // its routes are also served under /d/NAME/
};

using May = std::function<bool(std::string_view permission)>;

// The user name and password in a bearer token (`rqlite token create`). Empty if it is not such a token.
Credentials credentials_of_token(std::string_view token);

class Api final : public Service {
 public:
  Api(ApiOptions options, Backend& backend, Clock& clock, Metrics& metrics);
  ~Api() override;
  void add(Route route);  // where two fit a path, it belongs to the one that was added first
  bool serves(std::string_view path) const { return find(path) != nullptr; }

  // Service
  std::shared_ptr<BodySink> open(const std::shared_ptr<Exchange>& exchange) override;
  void handle(std::shared_ptr<Exchange> exchange) override;
  void reject(const std::shared_ptr<Exchange>& exchange, const Error& why) override;

  // Answers. `type` and `extra` are whole header lines, each ended by CRLF.
  void respond(Exchange& exchange, int status, std::string_view type, std::string body,
               std::string_view extra = {}) const;
  void respond(const std::shared_ptr<Exchange>& exchange, int status, std::string_view type, Rope body, Indent indent,
               std::string_view extra = {}) const;  // of any size: rope_response.h
  void respond_error(Exchange& exchange, int status, std::string_view text) const;  // a line of text
  void respond_busy(Exchange& exchange, std::string_view text) const;  // 503 with Retry-After: nothing was executed
  // This response and the next end when the caller loses the route's permissions (auth/revocation.h).
  void respond_in_pieces(Exchange& exchange, std::string_view type, std::string first,
                         std::shared_ptr<ByteSource> more) const;
  // The head of an answer whose body `rest` sends (Response::rest).
  void respond_head(Exchange& exchange, std::string_view type, std::string_view extra,
                    std::function<void(std::unique_ptr<Outlet>)> rest) const;
  void accept_web_socket(Exchange& exchange, Upgrade upgrade) const;
  // Whether a page of another site, which -http-allow-origin does not name, has sent the request.
  bool is_cross_site(const Request& request) const;
  // Tells what else the caller may do, on the net thread: at once, unless a password has to be hashed.
  void identify(Call& call, const std::function<void(Call&, const May&)>& done) const;
  // Logs who has sent this authorized request. Routes that need `load` or `remove` do so by themselves.
  void audit(const Call& call) const;
  // Logs that `user` was refused at `path`. Responses with status 401 or 403 do so by themselves, except for a login.
  void audit_refusal(const Credentials& user, std::string_view path) const;
  void audit(log::Audited kind, std::string_view action, const Credentials& user) const;
  // What GET `target` answers, for a part that passes it on: whoever calls this has checked who may see it. Any thread;
  // `done` is called once, on any.
  void show(const std::string& target, std::function<void(int status, std::string body)> done) const;
  void keep_console_read_only() { console_read_only_ = true; }       // before the server is started
  // A read-only node must not acknowledge a write that it would refuse later. Before the server is started.
  void refuse_queued_writes(std::string why) { queue_refusal_ = std::move(why); }
  ReplyFn replier(const Call& call) const;                           // keeps the exchange
  auth::Authority* authority() const { return options_.authority; }  // null: everybody may do everything
  // The console's cookie is named after the cluster. Set before the server is started; called from any thread.
  void name_cookie_after(std::function<std::uint64_t()> cluster_id) { cluster_id_ = std::move(cluster_id); }
  const std::string& database() const { return options_.database; }
  // Whom the request claims to be from. Nothing is checked.
  Credentials claimed_credentials(const Request& request) const;
  std::string cookie_name() const { return cluster_id_ ? cookie_name_of(cluster_id_()) : std::string(kSessionCookie); }

  void status(JsonTree& tree) const;  // writes the member `http` of /status

  void stop_workers() { workers_.stop(); }  // before the server stops; all handlers then run on net threads
  bool stop_queue(std::chrono::milliseconds within) { return queue_.stop(within); }
  const std::vector<std::unique_ptr<EndpointStats>>& stats() const { return stats_; }
  const WriteQueue& queue() const { return queue_; }

 private:
  class DbCall;
  class WaitingSink;
  class Replacement;
  struct Entry {
    Route route;
    std::vector<EndpointStats*> stats;  // one, or one for each read level
  };
  // A queued write on its way into the queue.
  struct Enqueued {
    google::protobuf::RepeatedPtrField<pb::Statement> statements;
    Credentials credentials;
    SteadyTime until;                            // then a full queue is an error
    std::function<void(std::int64_t)> accepted;  // without `wait`
    WriteQueue::Done done;                       // with `wait`
    std::atomic<bool> answered{false};
  };

  void add_own_routes();
  template <auto kMethod>
  auto by();
  Result<Target> target_of(const Request& request) const;  // Target::path is without the prefix
  void run(const Route& route, Call& call);
  void run_here(const Route& route, Call& call);
  void refuse_for_memory(Exchange& exchange, const Route& route, const Error& why) const;
  const Entry* find(std::string_view path, bool web_socket = false) const;
  EndpointStats& stats_of(const Entry* entry, const Parameters& parameters) const;
  const Route* locate(const std::shared_ptr<Exchange>& exchange, Call& call);
  static bool permitted(const auth::Caller& caller, const Route& route);
  std::optional<bool> permitted_now(Call& call, const Route& route) const;
  using Identified = std::function<void(bool may)>;
  void permitted_later(const Call& call, const Route& route, Identified done);
  void note_credentials(Call& call) const;
  std::function<bool()> revocation_check(const Exchange& exchange) const;  // null without users
  bool enter(const Call& call, const Route& route, bool may);
  bool is_foreign(const Call& call, const Route& route);
  bool has_session(const Call& call) const;
  std::string headers_for(const Exchange& exchange, std::string_view type, std::string_view extra = {}) const;
  std::string note_refusal(const Exchange& exchange) const;
  std::string effect_headers(WriteEffect effect) const;
  void respond_empty(Exchange& exchange, int status, bool json) const;
  void respond(Exchange& exchange, TextReply&& reply, std::string_view raw_path, std::string_view raw_query) const;

  std::string_view allowed_headers(const Request& request) const;
  void execute(Call& call);
  void query(Call& call);
  void request(Call& call);
  void run_sql(Call& call, pb::Request::Kind kind);
  void enqueue(Call& call);
  void put_into_queue(const std::shared_ptr<Exchange>& exchange, const std::shared_ptr<Enqueued>& waiting);
  void nodes(Call& call);
  void leader(Call& call);
  void remove(Call& call);
  void ready(Call& call);
  void health(Call& call);
  void proof(Call& call);
  void snapshot(Call& call);
  void reap(Call& call);
  void backup(Call& call);
  void dump(Call& call);
  std::shared_ptr<BodySink> load(Call& call);
  std::shared_ptr<BodySink> boot(Call& call);
  std::shared_ptr<BodySink> replace(Call& call, bool boot);
  void redirect_to_console(Exchange& exchange, std::string_view raw_path, int status) const;
  void sql_answered(const std::shared_ptr<Exchange>& holder, std::uint32_t render, std::string_view type,
                    std::string_view path, std::string_view raw_query, SqlReply&& reply) const;
  Routing routing(const Call& call) const;

  const ApiOptions options_;
  Backend& backend_;
  Clock& clock_;
  Metrics& metrics_;
  struct Counts {  // of each request: found once
    Counter& auth_ok;
    std::array<Counter*, 3> requests, statements;  // as pb::Request::Kind counts
  } counts_;
  std::string version_header_, cross_origin_;  // on each answer
  std::string challenge_;  // makes a browser ask for a password
  bool console_read_only_ = false;
  std::string queue_refusal_;  // empty: queued writes are accepted
  std::function<std::uint64_t()> cluster_id_;
  const OwnOrigins own_origins_;
  std::atomic<SteadyTime::rep> told_foreign_{0};  // when the log said so last
  // In the order of the routes; the last one is of requests without a route.
  std::vector<std::unique_ptr<EndpointStats>> stats_;
  std::vector<Entry> entries_;
  std::vector<std::string> opened_paths_;  // of the routes that take bodies piece by piece
  WriteQueue queue_;
  Workers workers_{"request", 4};  // RouteTraits::any_thread
};

}  // namespace rq::http
