// Client: requests to a cluster of which several hosts are known. Gives a dead host up, goes on with the next one,
// follows redirects; never sends again what may have been done, unless it only reads. Used by one thread.
//
// Every error has its effect. Ctrl-C ends the wait for a response with Errc::Canceled, and from then until
// clear_interrupt() only repeatable requests are sent, which lets the shell clean up. See also send_write().
#pragma once

#include <string>
#include <thread>
#include <vector>

#include "shell/json.h"
#include "web/client.h"

namespace rq::shell {

class Client {
 public:
  struct Settings {
    std::vector<web::Endpoint> hosts;  // at least one; tried in this order, round robin
    std::string prefix = "/";          // put in front of every target
    std::chrono::nanoseconds timeout{};
    std::function<void(const std::string&)> log;  // lines for stderr
    bool interactive = false;                     // otherwise, SIGINT during a GET ends the process immediately
    std::function<Result<std::unique_ptr<web::Client>>()> open_another;  // for poll(); may be unset
  };
  Client(web::Client& http, Settings settings);

  // Listening: to a stream of which something comes every ten seconds at least.
  enum class Patience { Whole, WhileBytesMove, Listening, Endless };

  // Targets have no leading slash ("db/query?q=..."). The error Unreachable: no host took it. Timeout and Closed say in
  // their detail that the request may have been done. A 503 with Retry-After and no effect is retried for 30 s.
  Result<web::Response> send(web::Request request, Patience patience = Patience::Whole, const web::BodySink& sink = {});

  // The same for SQL that may commit. The first Ctrl-C asks the cluster to cancel this very request, and the wait for
  // its response, which has the outcome, continues. A second Ctrl-C ends the wait, as does the first if the server
  // cannot cancel.
  Result<web::Response> send_write(web::Request request, Patience patience);
  // By its /status. rqlite v10 must get exactly the requests of its own shell.
  void recognize_server(const Json& status) { is_v10_ = status["build"]["compiler_command"].text() != "g++"; }
  bool token_expired() const { return token_expired_; }  // a response has said so
  bool is_v10() const { return is_v10_; }

  // As send(), for a route that is not under /d/NAME/.
  Result<web::Response> send_to_cluster(web::Request request, Patience patience = Patience::Whole,
                                        const web::BodySink& sink = {});

  // send(), send_once(), poll() and look() put d/NAME/ before their targets. Empty: the server chooses the database.
  void use(std::string database) { database_ = std::move(database); }
  const std::string& database() const { return database_; }
  std::string database_path() const { return database_.empty() ? "" : "d/" + database_ + "/"; }

  // Sends the request to the current host with no timeout, retry or failover. Errors: those of web::Client::exchange.
  Result<web::Response> send_once(web::Request request);

  // Requests `target` from the current host over a separate connection every `interval`, and passes each response with
  // status 200 to `received`, on a new thread. Ends when the result is destroyed. Failures are ignored.
  std::jthread poll(const std::string& target, std::chrono::milliseconds interval,
                    std::function<void(const web::Response&)> received) const;

  // One host, the target as it is (with the slash); no failover. For what concerns that very node.
  Result<web::Response> ask(const web::Endpoint& host, const std::string& target);

  Result<web::Response> post_to(const web::Endpoint& host, const std::string& target);  // the same, with POST

  // A GET at the current host for what is only a help: short patience, no failover, nothing logged.
  Result<web::Response> look(const std::string& target) { return look_at_cluster(database_path() + target); }
  Result<web::Response> look_at_cluster(const std::string& target,
                                        std::chrono::seconds patience = std::chrono::seconds(2));

  // Waits. False: Ctrl-C ended it.
  bool pause(std::chrono::nanoseconds time) const;

  const std::vector<web::Endpoint>& hosts() const { return settings_.hosts; }
  const web::Endpoint& current() const { return settings_.hosts[current_]; }
  // The host of that URL (http://host:port); a URL without scheme gets the current host's.
  Result<web::Endpoint> endpoint_of(std::string_view url) const;

 private:
  Result<web::Response> retry_while_busy(const web::Request& request, const web::Limits& limits,
                                         const web::BodySink& sink);
  Result<web::Response> follow(web::Endpoint to, web::Request request, const web::Limits& limits,
                               const web::BodySink& sink);
  Result<web::Response> exchange(const web::Endpoint& to, const web::Request& request, const web::Limits& limits,
                                 const web::BodySink& sink = {});
  bool cancel_write(const web::Endpoint& host, const std::string& what);
  web::Limits limits_for(Patience patience) const;

  web::Client& http_;
  const Settings settings_;
  std::size_t current_ = 0;
  std::string database_;
  std::string cancel_parameter_;  // during send_write()
  bool is_v10_ = false;
  bool token_expired_ = false;
  bool gave_up_ = false;  // a second Ctrl-C has ended cancel_write(), so not even a cleanup may delay the user
};

// "host:port" with brackets around an IPv6 address allowed; `fallback` when no port is given.
Result<web::Endpoint> parse_host(std::string_view text, bool tls, std::uint16_t fallback);

// Form encoding as Go's url.QueryEscape: blanks become +.
std::string query_escaped(std::string_view text);

}  // namespace rq::shell
