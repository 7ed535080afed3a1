#include "database/recovery.h"

#include <algorithm>
#include <cstring>
#include <future>

#include "auth/sha256.h"
#include "base/go_text.h"
#include "base/log.h"
#include "cluster/peer_call.h"

namespace rq::database {
namespace {

using Stage = cluster::RecoveryReport::Stage;

constexpr auto kPollEvery = std::chrono::milliseconds(100);
constexpr auto kCallTime = std::chrono::seconds(2);
constexpr auto kLogFirst = std::chrono::seconds(2);
constexpr auto kLogEvery = std::chrono::seconds(10);
constexpr auto kLeaderSilence = std::chrono::seconds(2);  // a non-voter never gives up on its leader by itself

// Anybody may request a report, and the ID of a cluster without a secret still authenticates its members.
std::uint64_t hash_of(std::uint64_t cluster_id) {
  if (cluster_id == 0) return 0;
  const auth::Digest digest = auth::sha256({hex_text(cluster_id)});
  std::uint64_t hash = 0;
  std::memcpy(&hash, digest.data(), sizeof hash);
  return hash | 1;
}

cluster::RecoveryReport report_of(Stage stage, const std::vector<store::Peer>& file,
                                  const replica::MembershipRecord& record, bool has_run) {
  cluster::RecoveryReport report{
      .stage = stage, .number = store::recovery_number(file, record), .cluster = hash_of(record.cluster_id)};
  for (const std::uint64_t id : record.earlier) report.lineage.push_back(hash_of(id));
  if (has_run && report.cluster != 0) report.lineage.push_back(report.cluster);
  return report;
}

void fill(pb::LogPoint& out, replica::LogPoint point) {
  out.set_term(point.term.value);
  out.set_index(point.index.value);
}

replica::LogPoint from(const pb::LogPoint& in) { return {Term{in.term()}, Index{in.index()}}; }

std::string encode(const cluster::RecoveryReport& report, const std::string& node_id) {
  pb::RecoveryResponse out;
  out.set_node_id(node_id);
  out.set_stage(static_cast<pb::RecoveryResponse::Stage>(report.stage));
  out.set_number(report.number);
  out.set_cluster(report.cluster);
  out.set_has_leader(report.has_leader);
  fill(*out.mutable_last(), report.log.last);
  fill(*out.mutable_committed(), report.log.committed);
  for (const replica::LogPoint start : report.log.term_starts) fill(*out.add_term_starts(), start);
  out.mutable_lineage()->Assign(report.lineage.begin(), report.lineage.end());
  out.mutable_voters()->Assign(report.voters.begin(), report.voters.end());
  return out.SerializeAsString();
}

Result<cluster::RecoveryReport> decode(const Result<std::string>& response, const std::string& node_id) {
  if (!response)
    return fail(Errc::Unreachable, response.error().code == Errc::NotOpen ? "starting" : response.error().text());
  pb::RecoveryResponse in;
  if (!in.ParseFromString(*response) || !pb::RecoveryResponse::Stage_IsValid(in.stage()))
    return fail(Errc::Corrupt, "malformed RPC response");
  if (in.stage() != pb::RecoveryResponse::OLDER_VERSION && in.node_id() != node_id)
    return fail(Errc::BadRequest, "the node at its address has the ID " + in.node_id());
  cluster::RecoveryReport report{.stage = static_cast<Stage>(in.stage()),
                                 .number = in.number(),
                                 .cluster = in.cluster(),
                                 .has_leader = in.has_leader(),
                                 .log = {.last = from(in.last()), .committed = from(in.committed())},
                                 .lineage = {in.lineage().begin(), in.lineage().end()},
                                 .voters = {in.voters().begin(), in.voters().end()}};
  for (const pb::LogPoint& start : in.term_starts()) report.log.term_starts.push_back(from(start));
  return report;
}

}  // namespace

Result<std::unique_ptr<Recovery>> Recovery::open(Node& node, io::Disk& disk, std::string data_dir) {
  RQ_TRY(std::optional<store::RecoveryState> state, store::recovery_state(disk, data_dir));
  return std::unique_ptr<Recovery>(new Recovery(node, disk, std::move(data_dir), std::move(state)));
}

Recovery::Recovery(Node& node, io::Disk& disk, std::string data_dir, std::optional<store::RecoveryState> state)
    : node_(node), disk_(disk), data_dir_(std::move(data_dir)), state_(std::move(state)) {
  node_.door().add<pb::RecoveryRequest>(
      {.type = transport::CallType::Recovery,
       .serve = [this](pb::RecoveryRequest& request, const cluster::PeerDoor::Responder& responder) {
         const Result<std::vector<store::Peer>> file = store::parse_peers(request.peers());
         if (!file) return responder->reply(fail(file.error()));
         const Result<cluster::RecoveryReport> own = report(*file);
         if (!own) return responder->reply(fail(own.error()));
         responder->reply(encode(*own, node_.identity().node_id));
       }});
}

Result<cluster::RecoveryReport> Recovery::report(const std::vector<store::Peer>& file) const {
  store::Store* const store = node_.store_if_open();
  const replica::View view = store != nullptr ? store->raft_view() : replica::View();
  const bool recovering = state_ && !ignored_ && (!state_->applied || !state_->applied->settled(view.last_term));
  if (recovering) {
    const Stage stage = state_->applied ? Stage::Recovered : Stage::Pending;
    cluster::RecoveryReport report = report_of(store::same_peers(file, state_->peers) ? stage : Stage::Running, file,
                                               state_->record, /*has_run=*/!state_->applied);
    report.log = state_->log;
    report.voters = state_->voters;
    return report;
  }
  if (store == nullptr) return fail(Errc::NotOpen);
  cluster::RecoveryReport report = report_of(Stage::Running, file, view.record, /*has_run=*/true);
  const std::optional<SteadyTime> contact = store->replica().leader_contact();
  report.has_leader = view.role == raft::Role::Leader ||
                      (view.leader && contact && node_.clock().now() - *contact < kLeaderSilence);
  report.log = store->replica().log_outline();
  return report;
}

std::map<std::string, std::string> Recovery::nodes_to_ask() const {
  std::map<std::string, std::string> nodes;
  if (!state_) return nodes;
  for (const store::Peer& peer : state_->peers) nodes.emplace(peer.id, peer.address);
  for (const replica::Member& member : state_->record.members.all())
    if (std::ranges::count(state_->voters, member.node_id) != 0) nodes.emplace(member.node_id, member.raft_addr);
  nodes.erase(node_.identity().node_id);
  return nodes;
}

std::vector<std::string> Recovery::addresses() const {
  std::vector<std::string> addresses;
  for (const auto& [id, address] : nodes_to_ask()) addresses.push_back(address);
  return addresses;
}

bool Recovery::started_empty() const { return state_ && state_->applied && !state_->log.has_data(); }

void Recovery::poll(cluster::RecoveryFacts& facts, std::map<std::string, SteadyTime>& heard,
                    std::chrono::nanoseconds grace) {
  pb::RecoveryRequest request;
  request.set_peers(store::peers_text(facts.file));
  const SteadyTime begun = node_.clock().now();
  std::map<std::string, std::future<Result<std::string>>> responses;
  for (const auto& [id, address] : nodes_to_ask())
    responses[id] = cluster::ask(node_.transport(), address, transport::CallType::Recovery, request, begun + kCallTime);
  for (auto& [id, future] : responses) {
    const Result<std::string> response = future.get();
    const Result<cluster::RecoveryReport> report = decode(response, id);
    SteadyTime& last = heard.try_emplace(id, begun).first->second;
    const bool starting = !response && response.error().code == Errc::NotOpen;  // it will report soon
    if (starting || (report && report->stage != Stage::OlderVersion)) last = begun;
    facts.peers[id] = {.report = report ? std::optional(*report) : std::nullopt,
                       .error = report ? "" : report.error().detail,
                       .overdue = begun - last > grace};
  }
}

Result<Recovery::End> Recovery::run(std::chrono::nanoseconds grace) {
  if (!state_) return End::Start;
  cluster::RecoveryFacts facts{
      .file = state_->peers, .self = node_.identity().node_id, .next_number = state_->next_number};
  RQ_TRY(facts.own, report(facts.file));
  cluster::View& view = node_.view();
  std::map<std::string, SteadyTime> heard;
  SteadyTime log_at = node_.clock().now() + kLogFirst;
  while (!view.stopping()) {
    poll(facts, heard, grace);
    const cluster::RecoveryStep step = cluster::next_recovery_step(facts);
    node_.set_recovery_obstacle(step.why);
    if (step.kind != cluster::RecoveryStep::Kind::Wait) return carry_out(step);
    if (node_.clock().now() >= log_at) {
      log::warn("recovery", step.why);
      log_at = node_.clock().now() + kLogEvery;
    }
    (void)view.wait_until(node_.clock().now() + kPollEvery, [] { return false; });
  }
  return fail(Errc::Canceled, "stopped while waiting for the other nodes in the peers file");
}

Result<Recovery::End> Recovery::carry_out(const cluster::RecoveryStep& step) {
  RQ_ASSERT(state_);
  store::NodeFile identity{.raft_id = node_.identity().raft_id, .node_id = node_.identity().node_id};
  node_.set_election_floor(step.floor);
  switch (step.kind) {
    case cluster::RecoveryStep::Kind::Wait:
    case cluster::RecoveryStep::Kind::Start:
      return End::Start;
    case cluster::RecoveryStep::Kind::Ignore:
      log::info("recovery", "ignoring the peers file: this node's cluster still has its quorum");
      ignored_ = true;
      RQ_CHECK(store::retire_peers_file(disk_, data_dir_));
      return End::Start;
    case cluster::RecoveryStep::Kind::Join:
      log::info("recovery", "this node is empty and the nodes in the peers file have a leader, joining them");
      ignored_ = true;
      return End::Join;
    case cluster::RecoveryStep::Kind::Apply:
      RQ_CHECK(store::settle_at(disk_, data_dir_, state_->peers, step.number));
      if (state_->applied)
        log::warn("recovery",
                  "another node reports that this peers file was used before, recovery=" + std::to_string(step.number) +
                      "; this node adopts that recovery number when it restarts");
      return End::Restart;
    case cluster::RecoveryStep::Kind::ApplyEmpty:
      log::warn("recovery", "all nodes in the peers file are empty, starting with an empty database");
      RQ_CHECK(store::settle_at(disk_, data_dir_, state_->peers, step.number));
      RQ_CHECK(store::recover_membership(disk_, data_dir_, identity));
      return End::Restart;
    case cluster::RecoveryStep::Kind::Enter:
      log::info("recovery", "this node is empty and will receive the data of the other nodes in the peers file");
      RQ_CHECK(store::enter_recovery(disk_, data_dir_, state_->peers, step.number, identity.node_id));
      return End::Restart;
  }
  return fail(Errc::Internal, "unknown recovery step");
}

}  // namespace rq::database
