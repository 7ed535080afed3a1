#include "database/proof.h"

#include <algorithm>

#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "base/log_event.h"
#include "cluster/peer_call.h"
#include "database/gap_messages.h"
#include "transaction/transactions.h"

namespace rq::database {
namespace {

using transport::CallType;

constexpr std::size_t kAgreedTold = 8;   // a member that lags finds one that it has just reached
constexpr std::size_t kIndexesMax = 64;  // of one request
constexpr auto kCallTimeout = std::chrono::seconds(5);
constexpr auto kHandOverPause = std::chrono::seconds(3);
constexpr auto kTrustPause = std::chrono::milliseconds(20);
constexpr auto kLookTime = std::chrono::seconds(2);  // at a database that is to be trusted

void fill(pb::ValueAt& out, const ProofValue& in) {
  out.set_index(in.index.value);
  out.set_value(in.report.value);
  out.set_engine(in.report.engine);
}

ProofValue value(const pb::ValueAt& in) { return {Index{in.index()}, {in.engine(), in.value()}}; }

pb::ProofResponse encode(const ProofAnswer& answer) {
  pb::ProofResponse out;
  fill(*out.mutable_now(), answer.now);
  for (const ProofValue& known : answer.known) fill(*out.add_known(), known);
  out.set_quarantined(answer.quarantined);
  fill(*out.mutable_scrub(), answer.comparable_scrub());
  out.set_scrub_done(answer.scrub_done);
  out.set_scrub_total(answer.scrub_total);
  out.set_gap_after(answer.gap_after.value);
  out.set_gap_until(answer.gap_until.value);
  out.set_suspects(answer.suspects);
  for (const RaftId id : answer.copy_of) out.add_copy_of(id.value);
  out.set_knows_apply_rules(answer.knows_apply_rules);
  encode_gap(answer, *out.mutable_gap());
  return out;
}

ProofAnswer decode(const pb::ProofResponse& in) {
  ProofAnswer out{.now = value(in.now()),
                  .known = {},
                  .quarantined = in.quarantined(),
                  .scrub = value(in.scrub()),
                  .gap_after = Index{in.gap_after()},
                  .gap_until = Index{in.gap_until()},
                  .suspects = in.suspects(),
                  .copy_of = {},
                  .scrub_done = in.scrub_done(),
                  .scrub_total = in.scrub_total(),
                  .knows_apply_rules = std::max(in.knows_apply_rules(), 1u)};
  for (const pb::ValueAt& known : in.known()) out.known.push_back(value(known));
  for (const std::uint64_t id : in.copy_of())
    if (out.copy_of.size() < store::Integrity::kLineageMax) out.copy_of.emplace_back(id);
  if (in.has_gap()) decode_gap(in.gap(), out);
  return out;
}

}  // namespace

Proof::Proof(const cluster::View& view, store::Store& store, transport::Transport& transport, cluster::PeerDoor& door,
             const Clock& clock, Metrics& metrics, ProofOptions options)
    : view_(view), store_(store), transport_(transport), clock_(clock), metrics_(metrics), options_(options),
      book_(view.self().raft_id, ProofTiming{.scrub_interval = options.scrub_interval}, metrics, clock.now()) {
  loop_.wake();
  door.add<pb::ProofRequest>(
      {.type = CallType::Proof,
       .serve = [this](pb::ProofRequest& request, const cluster::PeerDoor::Responder& responder) {
         serve(request, responder);
       }});
  door.add<pb::ProofOperation>(
      {.type = CallType::ProofOperation,
       .may =
           [](const auth::Caller& caller, const pb::ProofOperation& operation) {
             return caller.may(operation.kind() == pb::ProofOperation::TRUST ? "load" : "status");
           },
       .serve =
           [this](pb::ProofOperation& operation, cluster::PeerDoor::Responder responder) {
             operate(operation, [responder = std::move(responder)](const Result<std::string>& json) {
               if (!json) return responder->reply(fail(json.error()));
               pb::ProofOperationResponse response;
               response.set_json(*json);
               responder->reply(response.SerializeAsString());
             });
           }});
}

void Proof::stop() {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
  }
  loop_.stop();
  if (const auto trust = std::exchange(trust_, std::nullopt)) trust->done(fail(Errc::Closed, "node is stopping"));
}

Pause Proof::pass() {
  tick();
  const std::lock_guard lock(mutex_);
  const Pause pause = book_.gap_plan().progresses() ? options_.interval / 3 : options_.interval;  // a round per step
  return trust_ ? std::min<Pause>(kTrustPause, pause) : pause;
}

void Proof::tick() {
  const bool leads = view_.leads();
  {
    const std::lock_guard lock(mutex_);
    book_.set_leading(leads);
    note_alarm();
  }
  take_trust();
  if (leads) lead();
  check_self();
}

// ---- every node

ProofAnswer Proof::own_answer(const std::vector<Index>& indexes) const {
  const store::Integrity& integrity = store_.integrity();
  const executor::Status status = store_.apply_status();
  const std::uint64_t engine = status.engine;
  const store::CopyReport copy = integrity.copy_report();  // first: a copy that ends now must not look like none
  const auto [newest, chain] = integrity.chains().newest();
  const store::Scrubber::State scrub = integrity.scrubber().newest();
  ProofAnswer out{.now = {newest, {engine, chain}},
                  .known = {},
                  .quarantined = integrity.quarantined(),
                  .scrub = {scrub.index, {engine, scrub.value}},
                  .gap_after = status.gap_after,
                  .gap_until = status.gap_until,
                  .suspects = integrity.suspected(),
                  .copy_of = integrity.copy_of(),
                  .scrub_done = scrub.done,
                  .scrub_total = scrub.total,
                  .knows_apply_rules = status.knows_apply_rules,
                  .scrub_exact = scrub.exact,
                  .scrub_failed = !scrub.error.empty(),
                  .takes_orders = true,
                  .check = integrity.check().report(),
                  .copy = copy};
  for (const Index index : indexes)
    if (const auto known = integrity.chains().at(index)) out.known.push_back({index, {engine, *known}});
  return out;
}

void Proof::serve(const pb::ProofRequest& request, const cluster::PeerDoor::Responder& responder) {
  if (request.indexes_size() > static_cast<int>(kIndexesMax))
    return responder->reply(fail(Errc::BadRequest, "malformed RPC request"));
  std::vector<Index> indexes;
  for (const std::uint64_t index : request.indexes()) indexes.emplace_back(index);
  // What somebody else than our leader takes for agreed is no news, and its orders do not count.
  const RaftId sender{request.leader()};
  const bool from_leader = sender && sender == store_.replica().leader() &&
                           view_.is_member(request.peer_key() != 0 ? request.peer_key() : view_.cluster_id(), sender);
  if (from_leader && request.check() != 0) store_.integrity().check().begin(Index{request.check()});
  if (from_leader && request.has_copy()) store_.integrity().begin_copy(decode_order(request.copy()));
  responder->reply(encode(own_answer(indexes)).SerializeAsString());
  if (!from_leader) return;
  if (request.archived() != 0) store_.keeper().set_archived(Index{request.archived()});
  ProofBook::Agreed agreed{.chains = {}, .scrub = value(request.agreed_scrub())};
  for (const pb::ValueAt& one : request.agreed()) agreed.chains.push_back(value(one));
  const std::lock_guard lock(mutex_);
  book_.told(agreed);
  loop_.wake();
}

// Does what is here differ from what a majority has?
void Proof::check_self() {
  store::Integrity& integrity = store_.integrity();
  if (integrity.quarantined()) return;
  const std::uint64_t state = integrity.state_number();
  const ProofAnswer own = own_answer({});
  ProofBook::Finding found;
  {
    const std::lock_guard lock(mutex_);
    found = book_.check(
        own.now.report.engine, [&](Index index) { return integrity.chains().at(index); }, own.comparable_scrub());
  }
  if (found.proven) integrity.proven(state);
  if (!found.differs) return;
  if (view_.leads()) return hand_over(*std::move(found.differs));
  metrics_.counter("proof", "num_divergences").add();
  {
    const std::lock_guard lock(mutex_);
    book_.forget_agreed();
  }
  integrity.quarantine(*found.differs, state);
}

void Proof::hand_over(std::string why) {
  if (!may_hand_over()) return;
  const raft::ConfState conf = view_.conf();
  RaftId to;
  {
    const std::lock_guard lock(mutex_);
    to = book_.successor(conf);
  }
  log::error("proof", "this node's database has diverged, transferring leadership: " + why);
  transfer(to);
}

bool Proof::may_hand_over() {
  const SteadyTime now = clock_.now();
  const std::lock_guard lock(mutex_);
  if (now < hand_over_again_) return false;
  hand_over_again_ = now + kHandOverPause;
  return true;
}

void Proof::transfer(RaftId to) {
  store_.transactions().transfer_leadership(to, kHandOverPause, [](const Result<>& result) {
    if (!result) log::warn("proof", "leadership transfer failed: " + result.error().text());
  });
}

// ---- the leader

void Proof::lead() {
  const Index newest = store_.integrity().chains().newest().first;
  std::vector<RaftId> members;
  for (const replica::Member& member : view_.members()) members.push_back(member.raft_id);
  std::vector<Index> indexes;
  {
    const std::lock_guard lock(mutex_);
    book_.set_members(members);
    indexes = book_.begin_round(newest, clock_.now());
  }
  {
    ProofAnswer own = own_answer(indexes);
    const std::lock_guard lock(mutex_);
    book_.heard(view_.self().raft_id, std::move(own), clock_.now());
  }
  judge();
  close_gap();
  ask_members(indexes);
  propose_when_due();
}

// The steps that are neither an entry nor an order to another member.
void Proof::close_gap() {
  const raft::ConfState conf = view_.conf();
  GapPlan plan;
  {
    const std::lock_guard lock(mutex_);
    plan = book_.plan_gap(conf, clock_.now());
  }
  const std::string text = describe(plan, view_.members());
  if (std::exchange(gap_logged_, text) != text && !text.empty()) {
    if (plan.step == GapPlan::Step::Blocked) {
      metrics_.counter("proof", "num_contradictions").add();
      log::error(log::Event::Upgrade, "upgrade", text);
    } else {
      log::info(log::Event::Upgrade, "upgrade", text);
    }
  }
  if (plan.step == GapPlan::Step::Check && plan.member == view_.self().raft_id)
    store_.integrity().check().begin(plan.check_number);
  if (plan.step == GapPlan::Step::Transfer && may_hand_over()) transfer(plan.member);
}

void Proof::judge() {
  const raft::ConfState conf = view_.conf();
  const std::lock_guard lock(mutex_);
  if (book_.judge(conf, clock_.now())) loop_.wake();
  note_alarm();
}

// The lock is held.
void Proof::note_alarm() { store_.integrity().refuse_writes(book_.alarm()); }

void Proof::ask_members(const std::vector<Index>& indexes) {
  pb::ProofRequest request;
  request.set_leader(view_.self().raft_id.value);
  request.set_peer_key(view_.keys().peer_key);
  request.set_archived(store_.keeper().archived().value);
  for (const Index index : indexes) request.add_indexes(index.value);
  GapPlan plan;
  pb::ProofRequest with_order;
  {
    const std::lock_guard lock(mutex_);
    const ProofBook::Agreed agreed = book_.newest_agreed(kAgreedTold);
    for (const ProofValue& one : agreed.chains) fill(*request.add_agreed(), one);
    fill(*request.mutable_agreed_scrub(), agreed.scrub);
    plan = book_.gap_plan();
    with_order = request;
    if (const auto last = book_.last().find(plan.member); last != book_.last().end())
      add_order(plan, last->second.said, with_order);
  }
  for (const replica::Member& member : view_.members()) {
    if (member.raft_id == view_.self().raft_id) continue;
    const std::string payload = (member.raft_id == plan.member ? with_order : request).SerializeAsString();
    transport_.call(member.raft_addr, CallType::Proof, payload, clock_.now() + kCallTimeout,
                    [this, id = member.raft_id](const Result<std::string>& answer) {
                      pb::ProofResponse response;
                      if (answer && response.ParseFromString(*answer)) heard(id, response);
                    });
  }
}

void Proof::heard(RaftId member, const pb::ProofResponse& response) {
  {
    const std::lock_guard lock(mutex_);
    if (stop_) return;
    book_.heard(member, decode(response), clock_.now());
  }
  judge();
}

void Proof::propose_when_due() {
  const SteadyTime now = clock_.now();
  const std::optional<WallTime> begun = store_.integrity().scrubber().newest().begun;
  const auto age = begun ? std::optional<std::chrono::nanoseconds>(clock_.wall() - *begun) : std::nullopt;
  std::optional<pb::ProofMark> mark;
  {
    const std::lock_guard lock(mutex_);
    mark = book_.mark_due(age, now);
  }
  if (mark) store_.propose_proof(*mark, [](const Result<Index>&) {});
  go_over_to_new_rules();
}

// A version that doesn't know them could neither apply what follows nor go back: each member has said that it does.
void Proof::go_over_to_new_rules() {
  std::vector<RaftId> members;
  for (const replica::Member& member : view_.members()) members.push_back(member.raft_id);
  std::optional<std::uint32_t> level;
  {
    const std::lock_guard lock(mutex_);
    level = book_.apply_rules_due(members, store_.apply_status().apply_rules, clock_.now());
  }
  if (!level) return;
  log::info(log::Event::Upgrade, "proof",
            "all nodes support feature version " + std::to_string(*level) + "; enabling it for the cluster");
  store_.propose_apply_rules(*level);
}

ProofValue Proof::poll_agreed_scrub() {
  const std::lock_guard lock(mutex_);
  loop_.wake();
  return book_.agreed_scrub();
}

// ---- operations

void Proof::operate(const pb::ProofOperation& operation, std::function<void(Result<std::string>)> done) {
  switch (operation.kind()) {
    case pb::ProofOperation::SCRUB: {
      pb::ProofMark mark;
      mark.set_scrub(true);
      return store_.propose_proof(mark, [this, done = std::move(done)](const Result<Index>& index) {
        if (!index) return done(fail(index.error()));
        {
          const std::lock_guard lock(mutex_);
          book_.scrub_requested(*index);
        }
        done("{\"scrub\":{\"index\":" + std::to_string(index->value) + "}}");
      });
    }
    case pb::ProofOperation::TRUST:
      return trust(operation.node_id(), operation.credentials(), std::move(done));
    default:
      if (!view_.leads()) return done(fail(Errc::NotLeader));
      return done(json());
  }
}

// A malformed database would stop the whole cluster. One that is too large to be read in the time is taken at the
// operator's word.
Result<> Proof::worth_trust() {
  const Result<std::string> damage = store_.find_damage(clock_.now() + kLookTime);
  if (!damage && damage.error().code == Errc::Timeout) return {};
  if (!damage) return fail(Errc::BadRequest, "its database cannot be read: " + damage.error().text());
  return damage->empty() ? Result<>() : fail(Errc::BadRequest, "its database is malformed: " + *damage);
}

void Proof::take_trust() {
  const bool leads = view_.leads();
  std::optional<Trust> trust;
  {
    const std::lock_guard lock(mutex_);
    if (!trust_ || (!leads && clock_.now() < trust_->deadline)) return;
    trust = std::exchange(trust_, std::nullopt);
  }
  if (!leads) return trust->done(fail(Errc::NotLeader));
  if (const Result<> worth = worth_trust(); !worth)
    return trust->done(
        fail(Errc::BadRequest, "node " + view_.self().node_id + " cannot be trusted: " + worth.error().text()));
  {
    const std::lock_guard lock(mutex_);
    book_.trust(clock_.now());
    note_alarm();
  }
  log::warn("proof", "an operator marked this node as trusted; nodes that differ will resynchronize from its database");
  trust->done(JsonObject().text("trusted", view_.self().node_id).json());
}

void Proof::trust(const std::string& node_id, const pb::Credentials& credentials,
                  std::function<void(Result<std::string>)> done) {
  if (node_id == view_.self().node_id) {
    const std::lock_guard lock(mutex_);
    if (stop_ || trust_) return done(fail(Errc::Busy, "the node is stopping, or another trust request is in progress"));
    trust_ = {clock_.now() + kCallTimeout / 2, std::move(done)};
    return loop_.wake();
  }
  for (const replica::Member& member : view_.members()) {
    if (member.node_id != node_id) continue;
    if (!view_.leads()) return done(fail(Errc::NotLeader));
    if (!view_.conf().is_voter(member.raft_id))
      return done(fail(
          Errc::BadRequest,
          node_id +
              " is a read replica and cannot become the leader; stop all nodes, then run `rqlited recover -trust " +
              node_id + " DIR` on each"));
    store_.transactions().transfer_leadership(
        member.raft_id, kCallTimeout,
        [this, member, credentials, done = std::move(done)](const Result<>& moved) {
          if (!moved) return done(fail(Errc::BadRequest, "leadership transfer failed: " + moved.error().text()));
          pb::ProofOperation operation;
          operation.set_kind(pb::ProofOperation::TRUST);
          operation.set_node_id(member.node_id);
          *operation.mutable_credentials() = credentials;
          operate_at(member.raft_addr, operation, done);
        });
    return;
  }
  done(fail(Errc::BadRequest, "no such node: " + node_id));
}

void Proof::operate_at(const std::string& addr, const pb::ProofOperation& operation,
                       std::function<void(Result<std::string>)> done) {
  transport_.call(addr, CallType::ProofOperation, operation.SerializeAsString(), clock_.now() + kCallTimeout,
                  [done = std::move(done)](const Result<std::string>& answer) {
                    const auto response = cluster::parse_response<pb::ProofOperationResponse>(answer);
                    if (!response) return done(fail(response.error()));
                    done(response->json());
                  });
}

void Proof::answer(const http::ProofQuery& query, const session::Routing& routing, http::ReplyFn reply) {
  pb::ProofOperation operation;
  operation.set_kind(query.trust   ? pb::ProofOperation::TRUST
                     : query.scrub ? pb::ProofOperation::SCRUB
                                   : pb::ProofOperation::SHOW);
  operation.set_node_id(query.trust.value_or(""));
  cluster::fill(*operation.mutable_credentials(), routing.credentials);
  const auto done = [reply = std::move(reply), pretty = query.pretty](const Result<std::string>& body) {
    if (body) return reply({.status = 200, .body = pretty ? pretty_json(*body) : *body});
    const int status = body.error().code == Errc::BadRequest     ? 400
                       : body.error().code == Errc::Unauthorized ? 401
                                                                 : 503;
    reply({.status = status, .body = body.error().text(), .type = http::TextReply::Type::Text});
  };
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader) return done(fail(Errc::LeaderNotFound));
  if (leader->self) return operate(operation, done);
  operate_at(leader->member.raft_addr, operation, done);
}

std::string Proof::json() const {
  const raft::ConfState conf = view_.conf();
  const SteadyTime now = clock_.now();
  const std::vector<replica::Member> members = view_.members();
  const std::lock_guard lock(mutex_);
  const std::map<std::uint64_t, ProofReport>& agreed = book_.agreed();
  JsonObject out;
  out.number("apply_rules", store_.apply_status().apply_rules);
  JsonArray nodes;
  for (const replica::Member& member : members) {
    const auto found = book_.last().find(member.raft_id);
    const bool silent = book_.is_silent(member.raft_id, now), known = found != book_.last().end() && !silent;
    const ProofBook::Last last = found == book_.last().end() ? ProofBook::Last{} : found->second;
    const ProofAnswer& said = last.said;
    const bool compared = said.now.report.value != 0 && !book_.awaits_comparison(member.raft_id, now) &&
                          (agreed.empty() || agreed.rbegin()->second.engine == said.now.report.engine);
    const char* state = silent              ? "unreachable"
                        : said.quarantined  ? "quarantined"
                        : said.copy.copying ? "upgrading"
                        : last.odd()        ? "divergent"
                        : !compared         ? "unknown"
                                            : "ok";
    JsonObject node;
    node.text("id", member.node_id).number("index", said.now.index.value);
    node.text("chain", hex_text(said.now.report.value)).text("state", state);
    node.flag("voter", conf.is_voter(member.raft_id)).text("engine", hex_text(said.now.report.engine));
    if (known) node.number("knows_apply_rules", said.knows_apply_rules);
    if (said.scrub.index.value != 0) {
      JsonObject scrub;
      scrub.number("index", said.scrub.index.value).text("hash", hex_text(said.scrub.report.value));
      node.raw("scrub", scrub.number("bytes", said.scrub_done).number("total", said.scrub_total).json());
    }
    if (said.gap_after.value != 0) {  // until: null while it lasts
      const std::string until = said.gap_until.value == 0 ? "null" : std::to_string(said.gap_until.value);
      node.raw("gap", JsonObject().number("after", said.gap_after.value).raw("until", until).json());
    }
    if (said.in_gap() && said.check.state == store::CheckReport::State::Failed)
      node.text("integrity_check", said.check.error);
    if (!said.copy_of.empty()) {
      const auto source = std::ranges::find(members, said.copy_of.front(), &replica::Member::raft_id);
      node.text("copy_of", source == members.end() ? hex_text(said.copy_of.front().value) : source->node_id);
    }
    nodes.add(node);
  }
  out.raw("nodes", nodes.json()).number("agreed_index", agreed.empty() ? 0 : agreed.rbegin()->first);
  out.number("agreed_scrub_index", book_.agreed_scrub().index.value);
  const GapPlan& plan = book_.gap_plan();
  if (plan.step != GapPlan::Step::None) out.raw("upgrade", gap_json(plan, members));
  if (book_.alarm() || plan.step == GapPlan::Step::Blocked) out.text("alarm", book_.alarm().value_or(plan.reason));
  return out.json();
}

}  // namespace rq::database
