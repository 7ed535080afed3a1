// Which SQL a user may run. The kind of a request says which permissions it needs, on whichever node it is checked.
// `may` takes the name of a permission and says whether the user has it. Pure.
#pragma once

#include "command/command.pb.h"

namespace rq::session {

template <class May>
bool may_run(const May& may, pb::Request::Kind kind) {
  if (kind == pb::Request::QUERY) return may("query") || may("read");
  return may("execute") && (kind == pb::Request::EXECUTE || may("query"));
}

// The most that a user with any of these permissions may run. QUERY: writes fail. EXECUTE: no rows are returned,
// but see Situation::has_grants.
template <class May>
pb::Request::Kind widest_kind(const May& may) {
  if (!may("execute")) return pb::Request::QUERY;
  return may("query") ? pb::Request::REQUEST : pb::Request::EXECUTE;
}

}  // namespace rq::session
