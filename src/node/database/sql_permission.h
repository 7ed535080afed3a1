// What a user may ask for in SQL, and what a request records about its user. Threads: any; nothing blocks.
#pragma once

#include "auth/authority.h"
#include "session/permission.h"

namespace rq::database {

inline bool may_run(const auth::Caller& caller, pb::Request::Kind kind) {
  return session::may_run([&caller](std::string_view permission) { return caller.may(permission); }, kind);
}

// The caller whose credentials were checked a moment ago; anonymous if they have since become invalid.
auth::Caller admitted_caller(auth::Authority& users, std::string_view username, std::string_view password);

// 0: none. `users`: null without -auth.
std::chrono::milliseconds time_limit_of(const auth::Authority* users, std::string_view username);

// Message: pb::Request or pb::LoadImage. An anonymous caller leaves no author.
template <class Message>
void set_author(Message& message, const auth::Caller& caller) {
  if (caller.name().empty()) return message.clear_author();
  message.mutable_author()->set_user(std::string(caller.name()));
  message.mutable_author()->set_token_id(caller.token_id());
}

// Gives a write its author and pb::Request::may_set_edition, and limits a query to the granted tables unless its user
// has `query`. Every request of a client passes through this before it runs. `users`: null without -auth.
void apply_credentials(pb::Request& request, auth::Authority* users, std::string_view username,
                       std::string_view password);

}  // namespace rq::database
