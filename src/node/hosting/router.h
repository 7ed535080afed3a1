// Router: finds the database of an HTTP request, and gives the request to that database's Api: on this node if its copy
// serves, else through the relay on another.
//
// The path /d/NAME/ selects it; else the header x-namespace, with -libsql-namespaces; else the "database" of the user
// that the request names, or that the first message of a WebSocket names; else it is `main`. The chosen database checks
// the password. A request whose database is not found is refused, and never goes to another.
//
// Threads: net threads. Must outlive the HTTP server. wind_down() and stop() are those of relay::Relay.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "database/draining.h"
#include "hosting/lost_requests.h"
#include "hosting/manager.h"
#include "hosting/monitor.h"

namespace rq::relay {
class Relay;
struct Destination;
}  // namespace rq::relay

namespace rq::hosting {

class Router final : public http::Service {
 public:
  Router(Database& main, Manager& manager, const Monitor& monitor, http::Server& server, const Clock& clock, Rng& rng);
  ~Router() override;
  Router(const Router&) = delete;
  Router& operator=(const Router&) = delete;

  std::shared_ptr<http::BodySink> open(const std::shared_ptr<http::Exchange>& exchange) override;
  void handle(std::shared_ptr<http::Exchange> exchange) override;
  void reject(const std::shared_ptr<http::Exchange>& exchange, const Error& why) override;

  // For the transactions of requests that this node has relayed.
  [[nodiscard]] const database::Draining& draining() const { return draining_; }
  void wind_down();
  void stop();

 private:
  struct Found {
    catalog::DatabaseId id;               // 0: the database cannot serve the request now
    std::shared_ptr<http::Service> here;  // null: it must be relayed
  };
  // A shortcut for the most frequent requests. If it is true, name_of() is empty.
  [[nodiscard]] bool is_plainly_for_main(const http::Request& request) const;
  // Empty: `main`. nullopt: the request names none, so its user decides.
  [[nodiscard]] Result<std::optional<std::string>> named_by(const http::Request& request) const;
  [[nodiscard]] Result<std::string> name_of(const http::Request& request) const;
  [[nodiscard]] bool has_default_databases() const;
  [[nodiscard]] std::string default_database_of(const std::string& username) const;
  // The same, or Errc::Busy if another node disagrees.
  [[nodiscard]] Result<std::string> agreed_database_of(const std::string& username) const;
  [[nodiscard]] bool refuses_as_removed(const http::Request& request) const;
  [[nodiscard]] Found find(const std::string& name, const http::Request& request) const;
  [[nodiscard]] std::shared_ptr<http::Service> copy_here(const Manager::Published& state, catalog::DatabaseId id,
                                                         bool last_resort) const;
  [[nodiscard]] std::optional<std::vector<std::string>> addresses_of(catalog::DatabaseId id) const;
  [[nodiscard]] relay::Destination prepare_relay(http::Request& request, const std::string& name,
                                                 catalog::DatabaseId id) const;
  [[nodiscard]] std::vector<std::string> relay_receivers() const;
  void handle_in(const std::string& name, std::shared_ptr<http::Exchange> exchange);
  bool pass_on(const std::string& name, const std::shared_ptr<http::Exchange>& exchange);
  void respond_unavailable(http::Exchange& exchange, const std::string& name, const Result<>& refreshed,
                           const std::string& cause) const;

  Database& main_;
  http::Api& api_;  // of `main`
  Manager& manager_;
  const Monitor& monitor_;
  const std::unique_ptr<relay::Relay> relay_;
  std::atomic<bool> has_relayed_{false};
  const database::Draining draining_;
  LostRequests lost_requests_;
};

}  // namespace rq::hosting
