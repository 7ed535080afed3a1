// The audit log: log lines of the component `audit`, which say who did what from where (docs/operate/security.md).
//
// Clients can cause logins, denials and downloads at any rate, so AuditLimits bounds their lines. Each user has a limit
// of its own for each kind, so that a flood hides nothing of other users or kinds. Changes are never omitted.
//
// Threads: audit() and audit_login() from any; an AuditLimits from one at a time.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace rq::log {

// Rejection: the credentials are wrong. Denial: they are right, but lack a permission.
enum class Audited : std::uint8_t { Login, Rejection, Denial, Download, Change };

struct Actor {
  std::string_view user;  // the name of an existing user, or empty: any other text may be a password
  std::string_view token_id;
  std::string_view address;
};

class AuditLimits {
 public:
  static constexpr std::uint64_t kRepeatsMax = 10, kLinesMax = 200;  // per minute, user and kind

  // What to write instead of `line`. The first call of a minute also reports what earlier calls have omitted.
  std::vector<std::string> admit(std::chrono::minutes now, Audited kind, std::string_view user, std::string line);

 private:
  struct Counts {
    std::map<std::string, std::uint64_t> repeats;
    std::uint64_t written = 0, omitted = 0;
  };
  std::chrono::minutes minute_{0};
  std::map<std::pair<std::string, Audited>, Counts> counts_;
};

// In `action`, any text of a client must be a JSON string.
void audit(Audited kind, std::string_view action, const Actor& actor);

// For each request with valid credentials. Only the first of an actor in each hour is written.
void audit_login(const Actor& actor);

}  // namespace rq::log
