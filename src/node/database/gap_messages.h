// The plans, orders and reports of gap_rules.h in messages between nodes, in the log and in GET /db/proof. Pure.
#pragma once

#include <string>
#include <vector>

#include "cluster/cluster.pb.h"
#include "database/gap_rules.h"
#include "database/proof_book.h"
#include "replica/membership.h"

namespace rq::database {

void encode_gap(const ProofAnswer& answer, pb::ProofResponse::Gap& out);
void decode_gap(const pb::ProofResponse::Gap& in, ProofAnswer& answer);

// Adds the order for plan.member, whose last response was `said`, if the step has one.
void add_order(const GapPlan& plan, const ProofAnswer& said, pb::ProofRequest& request);
store::CopyOrder decode_order(const pb::ProofRequest::Copy& in);

// One sentence for the operator. Empty: there is no gap.
std::string describe(const GapPlan& plan, const std::vector<replica::Member>& members);
// {"state":...,"node":...,"message":...}
std::string gap_json(const GapPlan& plan, const std::vector<replica::Member>& members);

}  // namespace rq::database
