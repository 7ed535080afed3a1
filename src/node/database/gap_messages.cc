#include "database/gap_messages.h"

#include <algorithm>

#include "base/go_text.h"
#include "base/json_writer.h"

namespace rq::database {
namespace {

using Step = GapPlan::Step;
using Check = store::CheckReport::State;
using WireGap = pb::ProofResponse::Gap;

static_assert(static_cast<int>(Check::Running) == WireGap::RUNNING);
static_assert(static_cast<int>(Check::Passed) == WireGap::PASSED);
static_assert(static_cast<int>(Check::Failed) == WireGap::FAILED);

void fill(pb::ValueAt& out, const store::ScrubResult& scrub) {
  out.set_index(scrub.index.value);
  out.set_value(scrub.hash);
}

store::ScrubResult scrub_of(const pb::ValueAt& in) { return {Index{in.index()}, in.value()}; }

std::string node_id(RaftId id, const std::vector<replica::Member>& members) {
  const auto member = std::ranges::find(members, id, &replica::Member::raft_id);
  return member == members.end() ? hex_text(id.value) : member->node_id;
}

const char* state_of(Step step) {
  switch (step) {
    case Step::None:
    case Step::Wait:
      return "waiting";
    case Step::Scrub:
    case Step::Scrubbing:
    case Step::Close:
      return "comparing";
    case Step::Check:
      return "checking";
    case Step::Transfer:
    case Step::Copy:
    case Step::Copying:
      return "copying";
    case Step::Blocked:
      return "blocked";
  }
  return "";
}

}  // namespace

void encode_gap(const ProofAnswer& answer, WireGap& out) {
  out.set_scrub_value(answer.scrub.report.value);
  out.set_scrub_exact(answer.scrub_exact);
  out.set_scrub_failed(answer.scrub_failed);
  out.set_check_number(answer.check.number.value);
  out.set_check(static_cast<WireGap::Check>(answer.check.state));
  out.set_check_error(answer.check.error);
  out.set_copying(answer.copy.copying);
  out.set_copy_error(answer.copy.error);
  fill(*out.mutable_copied(), answer.copy.copied);
}

void decode_gap(const WireGap& in, ProofAnswer& answer) {
  answer.scrub.report.value = in.scrub_value();
  answer.scrub_exact = in.scrub_exact();
  answer.scrub_failed = in.scrub_failed();
  answer.takes_orders = true;
  answer.check = {.number = Index{in.check_number()},
                  .state = WireGap::Check_IsValid(in.check()) ? static_cast<Check>(in.check()) : Check::None,
                  .error = in.check_error()};
  answer.copy = {.copying = in.copying(), .error = in.copy_error(), .copied = scrub_of(in.copied())};
}

void add_order(const GapPlan& plan, const ProofAnswer& said, pb::ProofRequest& request) {
  if (plan.step == Step::Check) request.set_check(plan.check_number.value);
  if (plan.step != Step::Copy) return;
  if (!said.takes_orders) {  // an older version fetches the leader's database when its own is not the agreed one
    fill(*request.mutable_agreed_scrub(), plan.order.scrub);
    request.mutable_agreed_scrub()->set_engine(said.now.report.engine);
    return;
  }
  pb::ProofRequest::Copy& copy = *request.mutable_copy();
  copy.set_source(plan.order.source.value);
  fill(*copy.mutable_scrub(), plan.order.scrub);
  copy.set_trusted(plan.order.trusted);
}

store::CopyOrder decode_order(const pb::ProofRequest::Copy& in) {
  return {.source = RaftId{in.source()}, .scrub = scrub_of(in.scrub()), .trusted = in.trusted()};
}

std::string describe(const GapPlan& plan, const std::vector<replica::Member>& members) {
  const std::string node = "node " + node_id(plan.member, members);
  switch (plan.step) {
    case Step::None:
      return {};
    case Step::Wait:
      return (plan.member ? "waiting for " + node : "waiting") + ": " + plan.reason;
    case Step::Scrub:
    case Step::Scrubbing:
      return "comparing the database files after a change of the SQLite version";
    case Step::Check:
      return "running an integrity check on " + node + ", whose database is to be the baseline";
    case Step::Transfer:
      return "transferring leadership to " + node + ", which has the baseline database";
    case Step::Copy:
    case Step::Copying:
      return node + " is copying the baseline database";
    case Step::Close:
      return "the database files are equal; resuming consistency checks";
    case Step::Blocked:
      return plan.reason;
  }
  return {};
}

std::string gap_json(const GapPlan& plan, const std::vector<replica::Member>& members) {
  JsonObject out;
  out.text("state", state_of(plan.step));
  if (plan.member) out.text("node", node_id(plan.member, members));
  return out.text("message", describe(plan, members)).json();
}

}  // namespace rq::database
