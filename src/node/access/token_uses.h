// The last uses of tokens, in the form that nodes exchange and store (docs/formats/access.md#last-uses). Threads: any.
#pragma once

#include "access/access.pb.h"
#include "auth/replicated_users.h"

namespace rq::access {

inline void report_uses(const auth::ReplicatedUsers& users, pb::access::TokenUses& out) {
  for (const auto& [id, time] : users.uses()) {
    pb::access::TokenUses::Use& use = *out.add_last();
    use.set_token_id(id);
    use.set_unix_ms(time);
  }
}

inline void learn_uses(auth::ReplicatedUsers& users, const pb::access::TokenUses& uses) {
  for (const auto& use : uses.last()) users.note_use(use.token_id(), use.unix_ms());
}

}  // namespace rq::access
