// What the SQL of a request means for sending it again, as routing::Route needs to know. Pure, except that it looks at
// the extensions of this process.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "command/command.pb.h"
#include "routing/route.h"
#include "session/script.h"

namespace rq::session {

// Of a request outside of an interactive transaction.
routing::Kind kind_of(const pb::Request& request);

enum class Scope : std::uint8_t {
  Request,     // no session: a setting can change the cluster's
  NewSession,  // no transaction is open
  Session,     // a transaction may be open
};
// Whether the script cannot change the database, by its text. With extensions a query can, through their functions.
bool only_reads(std::string_view script, Scope scope);

// Whether one of the statements can end a transaction that an earlier request began. Such a request may be the resend
// of the one that committed. `open` is that transaction; if it is null, any RELEASE counts.
bool may_end_transaction(std::span<const Statement> statements, const Nesting* open = nullptr);

}  // namespace rq::session
