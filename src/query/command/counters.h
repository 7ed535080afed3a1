// Counters in messages: in any that has these three fields.
#pragma once

#include "command/outcome.h"

namespace rq::command {

template <class Message>
void put(const Counters& counters, Message& message) {
  message.set_last_insert_rowid(counters.last_insert_rowid);
  message.set_changes(counters.changes);
  message.set_total_changes(counters.total_changes);
}

template <class Message>
Counters counters_in(const Message& message) {
  return {.last_insert_rowid = message.last_insert_rowid(),
          .changes = message.changes(),
          .total_changes = message.total_changes()};
}

}  // namespace rq::command
