// Warnings: logs where an application written for libsql-server silently gets other behavior here
// (docs/develop/libsql.md).
//
// It stands between the libSQL front ends and the node, and passes every call on unchanged. When a client writes
// without having set PRAGMA foreign_keys itself, an occasional local read checks whether the schema has foreign keys
// that are not enforced.
//
// Threads: any net thread. Must outlive the backend's calls.
#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <string_view>

#include "base/clock.h"
#include "session/backend.h"

namespace rq::hrana {

class Warnings final : public session::Backend {
 public:
  static constexpr auto kRepeatAfter = std::chrono::hours(1);
  static constexpr auto kCheckSchemaEvery = std::chrono::minutes(1);

  Warnings(session::Backend& backend, const Clock& clock) : backend_(backend), clock_(clock) {}

  void sql(std::shared_ptr<session::SqlCall> call) override;
  bool supports_sessions() const override { return backend_.supports_sessions(); }
  bool may_read(const session::Credentials& user) override { return backend_.may_read(user); }
  // The value of a request's x-namespace header; empty if it has none.
  void note_namespace(std::string_view name);

 private:
  class Check;
  using Deadline = std::atomic<SteadyTime>;

  void watch_foreign_keys(const session::SqlCall& call);
  bool claim(Deadline& next, std::chrono::nanoseconds interval) const;

  session::Backend& backend_;
  const Clock& clock_;
  Deadline next_schema_check_{SteadyTime::min()};
  Deadline next_foreign_key_warning_{SteadyTime::min()}, next_namespace_warning_{SteadyTime::min()};
};

}  // namespace rq::hrana
