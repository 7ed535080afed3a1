// The options of a SQL request that are not part of its log entry. They travel as one value from the front end to the
// store. A new one is parsed in http/request_target.cc, and sent to the leader by database/sql_options.h.
#pragma once

#include <chrono>
#include <cstdint>

#include "base/types.h"

namespace rq::command {

// Whether a leader's lease may confirm a linearizable read, instead of a quorum. Nodes exchange these numbers.
enum class Lease : std::uint8_t { No = 0, Yes = 1, FromEdition2 = 2 };

struct Options {
  std::chrono::nanoseconds freshness{0};  // 0: no limit
  std::chrono::nanoseconds linearizable_timeout = std::chrono::seconds(10);
  // A read waits so long until the node that serves it has applied the index; 0: it does not wait.
  Index min_index;
  std::chrono::nanoseconds min_index_timeout = std::chrono::seconds(30);
  // The node that has forwarded the request reports a timeout after this time, so a write that still waits for a lock
  // is then withdrawn. 0: no limit.
  std::chrono::nanoseconds forward_timeout{0};
  Term term;               // a write may enter the log, and a transaction may be opened, only in this one; 0: in any
  std::uint32_t step = 0;  // its number among the requests of its transaction, from 1; 0: not checked
  std::uint64_t cancel_key = 0;  // its client's secret for sql::Statements::interrupt(); 0: none
  Lease lease = Lease::No;
  std::uint64_t request_number = 0;  // of a `numbered` request; 0: unknown
  bool freshness_strict = false;
  // The client numbers its requests and retries them itself (docs/design/0028-drivers.md). If it disconnects, a write
  // that still waits is withdrawn.
  bool numbered = false;
};

// How a node without a copy identifies a write that it relays (executor/relayed_writes.h).
struct RelayedWrite {
  std::uint64_t id = 0;  // 0: it has none
  Index since;           // no attempt precedes this entry
  bool resent = false;   // an earlier attempt may have taken effect
};

}  // namespace rq::command
