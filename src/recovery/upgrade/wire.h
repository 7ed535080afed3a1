// Claims and answers (rules.h) as messages between nodes.
#pragma once

#include "cluster/cluster.pb.h"
#include "upgrade/rules.h"

namespace rq::upgrade {

void fill(pb::UpgradeClaim& out, const Claim& claim);
void fill(pb::NodeState& out, const Answer& answer);
// What comes in is anybody's: Errc::BadRequest.
Result<Claim> claim_of(const pb::UpgradeClaim& in);
Result<Answer> answer_of(const pb::NodeState& in);

}  // namespace rq::upgrade
