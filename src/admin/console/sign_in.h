// SignIn: who looks at the console, and how they log in and out (/console/api/me, login, logout).
//
// A login is valid in all databases, so their instances share the list of logouts and the limit on failed logins.
//
// Threads: handlers on net threads. Must outlive the Api's server.
#pragma once

#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "base/clock.h"
#include "console/login_tries.h"
#include "console/logouts.h"
#include "http/json_error.h"

namespace rq::console {

struct SignInOptions {
  std::string node, version, release;
  bool https = false;      // the cookie is for HTTPS only
  bool read_only = false;  // -console-read-only
  std::function<std::vector<std::string>()> databases;  // the names of all; called on any thread
};

struct SharedLoginTries {
  std::mutex mutex;  // guards the other
  LoginTries tries;
};

class SignIn {
 public:
  // Adds the routes. `logouts`: null if there are no users.
  SignIn(SignInOptions options, http::Api& api, Clock& clock, Logouts* logouts, SharedLoginTries& logins);

 private:
  void me(http::Call& call);
  void log_in(http::Call& call);
  void log_out(http::Call& call);
  void logged_in(http::Exchange& exchange, const std::string& username, const std::string& base,
                 Result<std::string>&& token) const;

  const SignInOptions options_;
  http::Api& api_;
  Clock& clock_;
  Logouts* const logouts_;
  SharedLoginTries& logins_;
};

}  // namespace rq::console
