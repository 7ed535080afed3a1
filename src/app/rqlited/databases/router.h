// Router: finds the database of an HTTP request, and gives the request to that database's Api.
//
// The path /d/NAME/ selects it; else the header x-namespace, with -libsql-namespaces; else the "database" of the user
// that the request names; else it is `main`. The chosen database checks the password. A request whose database is not
// found is refused, and never goes to another.
//
// Threads: net threads. Must outlive the HTTP server.
#pragma once

#include <memory>
#include <string>

#include "app/rqlited/databases/manager.h"

namespace rq::app {

class Router final : public http::Service {
 public:
  Router(Database& main, Manager& manager) : main_(main), api_(main.api()), manager_(manager) {}

  std::shared_ptr<http::BodySink> open(const std::shared_ptr<http::Exchange>& exchange) override;
  void handle(std::shared_ptr<http::Exchange> exchange) override;
  void reject(const std::shared_ptr<http::Exchange>& exchange, const Error& why) override;

 private:
  [[nodiscard]] Result<std::string> name_of(const http::Request& request) const;  // empty: `main`
  [[nodiscard]] std::shared_ptr<http::Service> find(const std::string& name, const http::Request& request) const;
  void handle_after_refresh(const std::shared_ptr<http::Exchange>& exchange, const std::string& name,
                            const Result<>& refreshed);

  Database& main_;
  http::Api& api_;  // of `main`
  Manager& manager_;
};

}  // namespace rq::app
