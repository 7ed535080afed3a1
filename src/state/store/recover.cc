#include "store/recover.h"

#include <xxhash.h>

#include <algorithm>
#include <set>

#include "base/address.h"
#include "base/assert.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "base/log_event.h"
#include "executor/executor.h"
#include "ledger/ledger.h"
#include "ledger/recovery.h"
#include "wal/log.h"

namespace rq::store {
namespace {

constexpr std::size_t kPeersBytesMax = 1u << 20;
constexpr std::size_t kPeersMax = 1000;
constexpr std::string_view kRecovery = "recovery";
constexpr std::uint64_t kTermStep = 1000;  // more elections than nodes can be apart

std::unexpected<Error> unreadable(const std::string& why) {
  return fail(Errc::BadRequest, "failed to read peers file: " + why);
}

std::string json_problem(std::string_view text, const JsonDocument::SyntaxError& error) {
  if (error.offset >= text.size()) return "unexpected end of JSON input";
  return std::string("invalid character '") + text[error.offset] + "' in " + error.reason;
}

Result<> check_address(const std::string& address) {
  if (address.find("://") != std::string::npos)
    return fail(Errc::BadRequest, "failed to recover node: protocol specified in address: " + address);
  if (const Result<Address> parsed = parse_address(address); !parsed || parsed->host.empty())
    return fail(Errc::BadRequest, "failed to recover node: invalid address in configuration: " + address);
  return {};
}

// Never 0: that means "unknown" everywhere.
std::uint64_t id_of(std::string_view bytes, std::uint64_t seed) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed) | 1;
}

replica::MembershipRecord record_of(std::vector<Peer> peers, std::uint32_t recovery, raft::ConfState& conf) {
  std::ranges::sort(peers, {}, &Peer::id);
  replica::MembershipRecord record{.cluster_id = id_of(peers_text(peers), recovery), .recoveries = recovery};
  for (const Peer& peer : peers) {
    const RaftId raft_id{id_of(peer.id, record.cluster_id)};
    record.members.put(
        {.raft_id = raft_id, .node_id = peer.id, .raft_addr = peer.address, .read_replica = peer.non_voter});
    (peer.non_voter ? conf.learners : conf.voters).push_back(raft_id);
  }
  return record;  // no base: nobody may begin from an empty database and replay the whole log
}

std::string recovery_path(const std::string& data_dir) { return data_dir + "/raft/recovery.json"; }

// Members of a recovered cluster that has never done anything need not be feared. An entry of it may be committed
// without our knowing.
bool went_on(Term last_term, const std::optional<LastRecovery>& before) {
  return !before || before->settled(last_term);
}

std::vector<std::string> voters_of(const replica::MembershipRecord& record, const raft::ConfState& conf) {
  std::vector<std::string> voters;
  for (const replica::Member& member : record.members.all())
    if (conf.is_voter(member.raft_id)) voters.push_back(member.node_id);
  return voters;
}

Result<raft::ConfChange> conf_change_at(const wal::Log& log, Index index) {
  RQ_TRY(const std::vector<raft::Entry> entries, log.read(index, index, 1));
  return raft::decode_conf_change(*entries.front().payload);
}

// Empty while the log holds an unapplied change of the voters: a quorum of the present ones would prove nothing.
Result<std::vector<std::string>> certain_voters(const wal::Log::Opened& opened,
                                                const replica::MembershipRecord& record) {
  const wal::Membership& membership = opened.recovered.membership;
  bool changing = membership.conf_state.joint();
  for (const Index index : opened.recovered.conf_entries) {
    if (index <= membership.index) continue;
    RQ_TRY(const raft::ConfChange change, conf_change_at(*opened.log, index));
    for (const raft::ConfChangeStep& step : change.steps)
      changing |= (step.type == raft::ConfChangeType::AddVoter) != membership.conf_state.is_voter(step.id);
  }
  return changing ? std::vector<std::string>() : voters_of(record, membership.conf_state);
}

// Counts the members that will be voters once they have caught up.
bool restates_voters(const std::vector<Peer>& peers, const LogPosition& position) {
  std::vector<Peer> named = peers, present;
  std::erase_if(named, [](const Peer& peer) { return peer.non_voter; });
  for (const replica::Member& member : position.record.members.all())
    if (!member.read_replica) present.push_back({member.node_id, member.raft_addr});
  return present.size() > 1 && same_peers(named, present);
}

// The same file again, behind a cluster that came of it and has gone on since: members of that one may still be
// somewhere, and must not be heard. Anybody else counts from one, so that nodes with other pasts agree.
std::uint32_t next_recovery(const std::vector<Peer>& peers, const replica::MembershipRecord& before, bool gone_on) {
  const auto result = [&](std::uint32_t recovery) {
    raft::ConfState conf;
    return record_of(peers, recovery, conf).cluster_id;
  };
  const bool same = before.recoveries != 0 && result(before.recoveries) == before.cluster_id;
  if (same && !gone_on) return before.recoveries;
  std::uint32_t next = same ? before.recoveries + 1 : 1;
  while (std::ranges::find(before.earlier, result(next)) != before.earlier.end()) ++next;
  return next;
}

// Which recovery the file means: 0 before one has begun with it.
std::uint32_t begun_recovery(std::string_view text) {
  return JsonDocument(text).front()[kRecovery].as<std::uint32_t>().value_or(0);
}

std::string with_recovery(std::string text, std::uint32_t number) {
  return text.insert(text.find('{') + 1, "\"" + std::string(kRecovery) + "\":" + std::to_string(number) + ",");
}

// The voters are an object because older versions take the first list in the file for the peers.
Result<> write_last_recovery(io::Disk& disk, const std::string& data_dir, const LastRecovery& recovery) {
  JsonObject file, voters;
  for (const std::string& id : recovery.voters) voters.flag(id, true);
  file.number("term", recovery.term.value).raw("peers", with_recovery(peers_text(recovery.peers), recovery.number));
  return io::write_file_atomically(disk, recovery_path(data_dir), file.raw("voters", voters.json()).json() + "\n");
}

}  // namespace

Result<> check_named(const std::vector<Peer>& peers, const std::string& node_id, const std::string& path) {
  if (std::ranges::find(peers, node_id, &Peer::id) != peers.end()) return {};
  std::string ids;
  for (const Peer& peer : peers) ids += (ids.empty() ? "\"" : ", \"") + peer.id + "\"";
  return fail(Errc::BadRequest, "failed to recover node: this node, " + node_id + ", is not in the configuration: " +
                                    path + " lists only " + ids + "; correct the ID, or add this node");
}

bool same_peers(const std::vector<Peer>& a, const std::vector<Peer>& b) { return std::ranges::is_permutation(a, b); }

std::string peers_text(const std::vector<Peer>& peers) {
  std::string out = "[";
  for (const Peer& peer : peers) {
    out += out.size() > 1 ? ",\n " : "\n ";
    out += JsonObject().text("id", peer.id).text("address", peer.address).flag("non_voter", peer.non_voter).json();
  }
  return out + "\n]\n";
}

std::string peers_text(const std::vector<Peer>& peers, std::string_view original) {
  const std::uint32_t number = begun_recovery(original);
  return number == 0 ? peers_text(peers) : with_recovery(peers_text(peers), number);
}

Result<std::vector<Peer>> parse_peers(std::string_view text) {
  const JsonDocument document(text, JsonDocument::Parser::Recursive);
  if (document.error()) return unreadable(json_problem(text, *document.error()));
  if (!document.is_array() || document.size() > kPeersMax)
    return unreadable("an array of at most " + std::to_string(kPeersMax) + " members is expected");
  std::vector<Peer> peers;
  for (const JsonValue& item : document.elements()) {
    if (!item.is_object()) return unreadable("a member is not an object");
    Peer peer;
    for (const auto& [name, value] : item.fields()) {
      if (name == "non_voter") {
        if (!value.as<bool>().has_value()) return unreadable("non_voter is not true or false");
        peer.non_voter = *value.as<bool>();
      } else if (name == "id" || name == "address") {
        if (!value.is_string()) return unreadable(std::string(name) + " is not a string");
        (name == "id" ? peer.id : peer.address) = value.text();
      }
    }
    peers.push_back(std::move(peer));
  }
  std::set<std::string> ids, addresses;
  for (const Peer& peer : peers) {
    if (peer.id.empty()) return unreadable("empty ID in configuration: " + std::string(text));
    if (!ids.insert(peer.id).second) return unreadable("found duplicate ID in configuration: " + peer.id);
    if (!addresses.insert(peer.address).second)
      return unreadable("found duplicate address in configuration: " + peer.address);
  }
  if (std::ranges::all_of(peers, &Peer::non_voter))
    return unreadable("need at least one voter in configuration: " + std::string(text));
  for (const Peer& peer : peers) RQ_CHECK(check_address(peer.address));
  return peers;
}

Result<bool> recover_membership(io::Disk& disk, const std::string& data_dir, NodeFile& node) {
  const std::string path = peers_path(data_dir);
  RQ_TRY(const bool there, disk.exists(path));
  if (!there) return false;
  log::info("store", "attempting node recovery using " + path);
  RQ_TRY(const std::string text, io::read_file(disk, path, kPeersBytesMax));
  RQ_TRY(const std::vector<Peer> peers, parse_peers(text));
  RQ_CHECK(check_named(peers, node.node_id, path));

  RQ_TRY(wal::Log::Opened opened, wal::Log::open(disk, data_dir + "/raft", {}));
  const wal::Recovered& in = opened.recovered;
  const bool empty = in.snapshot.index.value == 0;
  replica::MembershipRecord before;
  if (!empty) {
    RQ_TRY(before, replica::decode_membership_record(in.membership.members));
  }
  RQ_TRY(const std::optional<LastRecovery> last, last_recovery(disk, data_dir));
  const bool gone_on = !empty && went_on(in.last_term, last);
  std::uint32_t recovery = begun_recovery(text);
  if (recovery == 0) {
    recovery = next_recovery(peers, before, gone_on);
    RQ_CHECK(io::write_file_atomically(disk, path, with_recovery(peers_text(peers), recovery)));
  }
  raft::ConfState conf;
  replica::MembershipRecord record = record_of(peers, recovery, conf);
  record.earlier = before.earlier;
  record.secret = before.secret;
  std::vector<std::string> voters = last && !gone_on ? last->voters : std::vector<std::string>();
  if (gone_on && before.cluster_id != record.cluster_id) {
    record.earlier.push_back(before.cluster_id);
    RQ_TRY(voters, certain_voters(opened, before));
  }
  const replica::Member* self = record.members.find_node(node.node_id);
  const Index commit = empty ? Index{1} : std::max({in.hard_state.commit, in.snapshot.index, in.membership.index});
  record.attachment = before.attachment;
  record.access = before.access;
  for (const Index index : in.conf_entries) {  // the new membership takes the place of these entries
    if (index <= in.membership.index || index > commit) continue;
    RQ_TRY(const raft::ConfChange change, conf_change_at(*opened.log, index));
    replica::apply_attachments(record, change);
  }
  // A vote of before must not count twice: no member has voted in the next term yet.
  const raft::HardState hard_state{.term = Term{in.hard_state.term.value + kTermStep}, .vote = {}, .commit = commit};
  // Who was told of changes may know entries that are lost, and whose indexes are used again.
  RQ_CHECK(executor::Executor::forget_changes(disk, data_dir));
  RQ_CHECK(opened.log->append({.snapshot = empty ? std::optional(wal::SnapshotMark{Index{1}, Term{1}}) : std::nullopt,
                               .hard_state = hard_state,
                               .membership = wal::Membership{commit, conf, encode(record)}}));
  RQ_CHECK(opened.log->sync());
  RQ_CHECK(write_last_recovery(disk, data_dir, {peers, recovery, hard_state.term, std::move(voters)}));
  node.raft_id = self->raft_id;
  node.cluster_id = record.cluster_id;
  node.members.clear();
  RQ_CHECK(write_node_file(disk, data_dir, node));
  RQ_CHECK(io::write_file_atomically(disk, data_dir + "/raft/peers.info", peers_text(peers)));
  RQ_CHECK(disk.remove(path));
  RQ_CHECK(disk.sync_dir(data_dir + "/raft"));
  log::info(log::Event::Restore, "store",
            "node recovered successfully using " + path + ", recovery=" + std::to_string(recovery));
  return true;
}

Result<bool> recover_at_start(io::Disk& disk, const std::string& data_dir, NodeFile& node, bool forced) {
  const std::string path = peers_path(data_dir);
  RQ_TRY(const bool there, disk.exists(path));
  if (!there) return false;
  RQ_TRY(const std::string text, io::read_file(disk, path, kPeersBytesMax));
  RQ_TRY(const std::vector<Peer> peers, parse_peers(text));
  RQ_CHECK(check_named(peers, node.node_id, path));
  RQ_TRY(const LogPosition position, look_at_log(disk, data_dir));
  RQ_TRY(const std::optional<LastRecovery> last, last_recovery(disk, data_dir));
  const std::uint32_t number = begun_recovery(text);
  // After a crash in recover_membership() the log may be ahead of node.json.
  const replica::MemberTable& members = position.record.members;
  const bool torn = members.find(node.raft_id) == nullptr && members.find_node(node.node_id) != nullptr;
  const bool unsettled = !went_on(position.last_term, last);
  const bool applied = last && unsettled && !torn && same_peers(peers, last->peers) &&
                       (position.empty || recovery_number(peers, position.record) == last->number);
  if (applied && number == 0) {
    log::info("store", "this node has already been recovered using " + path);
    RQ_CHECK(retire_peers_file(disk, data_dir));
    return false;
  }
  if (position.empty && peers.size() > 1) {
    if (last) RQ_CHECK(disk.remove(recovery_path(data_dir)));  // the place that it had entered is void
    RQ_CHECK(disk.sync_dir(data_dir + "/raft"));
    return false;
  }
  const bool leftover = recovery_number(peers, position.record) != 0 || restates_voters(peers, position);
  if (leftover && number == 0 && !forced && !torn && !unsettled) return false;
  RQ_TRY(const bool recovered, recover_membership(disk, data_dir, node));
  log::warn("audit", "recovered from quorum loss with version " + std::to_string(position.record.access.version) +
                         " of the cluster's users; unless another survivor has a later version, users and tokens "
                         "that were removed after it work again; check .users");
  return recovered;
}

Result<> enter_recovery(io::Disk& disk, const std::string& data_dir, const std::vector<Peer>& peers,
                        std::uint32_t number, const std::string& node_id) {
  raft::ConfState conf;
  const replica::MembershipRecord record = record_of(peers, number, conf);
  NodeFile node{.cluster_id = record.cluster_id, .node_id = node_id};
  for (const replica::Member& member : record.members.all()) {
    if (member.node_id == node_id)
      node.raft_id = member.raft_id;
    else
      node.members[member.raft_id] = member.raft_addr;
  }
  RQ_ASSERT(node.raft_id);
  RQ_CHECK(write_node_file(disk, data_dir, node));
  RQ_CHECK(write_last_recovery(disk, data_dir, {peers, number, Term{kTermStep}, {}}));
  RQ_CHECK(retire_peers_file(disk, data_dir));
  log::info(log::Event::Restore, "store",
            "node recovered successfully using " + peers_path(data_dir) + ", recovery=" + std::to_string(number));
  return {};
}

Result<> retire_peers_file(io::Disk& disk, const std::string& data_dir) {
  RQ_CHECK(disk.rename(peers_path(data_dir), data_dir + "/raft/peers.info"));
  return disk.sync_dir(data_dir + "/raft");
}

Result<std::optional<RecoveryState>> recovery_state(io::Disk& disk, const std::string& data_dir) {
  RQ_TRY(const bool pending, disk.exists(peers_path(data_dir)));
  RQ_TRY(const std::optional<LastRecovery> last, last_recovery(disk, data_dir));
  if (!pending && !last) return std::optional<RecoveryState>();
  RQ_TRY(const LogPosition position, look_at_log(disk, data_dir));
  RecoveryState state{.record = position.record, .log = position.outline};
  if (pending) {
    RQ_TRY(const std::string text, io::read_file(disk, peers_path(data_dir), kPeersBytesMax));
    RQ_TRY(state.peers, parse_peers(text));
    state.voters = voters_of(position.record, position.conf);
  } else if (last && !last->settled(position.last_term)) {
    state.peers = last->peers;
    state.voters = last->voters;
    state.applied = last;
    raft::ConfState conf;
    if (position.empty) state.record = record_of(last->peers, last->number, conf);
  } else {
    RQ_CHECK(disk.remove(recovery_path(data_dir)));  // so that later starts need not read the log twice
    return std::optional<RecoveryState>();
  }
  state.next_number = next_recovery(state.peers, state.record, /*gone_on=*/pending);
  return std::optional(std::move(state));
}

Result<std::optional<LastRecovery>> last_recovery(io::Disk& disk, const std::string& data_dir) {
  const std::string path = recovery_path(data_dir);
  const Result<std::string> text = io::read_file(disk, path, 2 * kPeersBytesMax);
  if (!text && text.error().code == Errc::NotFound) return std::optional<LastRecovery>();
  if (!text) return fail(text.error());
  const JsonDocument document(*text);
  const auto term = document["term"].as<std::uint64_t>();
  if (!term || !document["peers"]) return fail(Errc::Corrupt, path + " is corrupt");
  const std::string peers = document["peers"].json();
  LastRecovery out{.number = begun_recovery(peers), .term = Term{*term}};
  RQ_TRY(out.peers, parse_peers(peers));
  for (const JsonField& voter : document["voters"].fields()) out.voters.emplace_back(voter.name);
  return std::optional(std::move(out));
}

Result<> settle_at(io::Disk& disk, const std::string& data_dir, const std::vector<Peer>& peers, std::uint32_t number) {
  return io::write_file_atomically(disk, peers_path(data_dir), with_recovery(peers_text(peers), number));
}

std::uint32_t recovery_number(const std::vector<Peer>& peers, const replica::MembershipRecord& record) {
  raft::ConfState conf;
  return record.recoveries != 0 && record_of(peers, record.recoveries, conf).cluster_id == record.cluster_id
             ? record.recoveries
             : 0;
}

Result<> ask_to_skip(io::Disk& disk, const std::string& data_dir, Index index) {
  return io::write_file_atomically(disk, skip_path(data_dir), "{\"skip_index\":" + std::to_string(index.value) + "}\n");
}

Result<Index> asked_to_skip(io::Disk& disk, const std::string& data_dir) {
  const Result<std::string> text = io::read_file(disk, skip_path(data_dir), 4096);
  if (!text && text.error().code == Errc::NotFound) return Index{};
  if (!text) return fail(text.error());
  if (const auto index = JsonDocument(*text)["skip_index"].as<std::uint64_t>()) return Index{*index};
  return fail(Errc::BadRequest, skip_path(data_dir) + " is not {\"skip_index\":N}");
}

Result<LogPosition> look_at_log(io::Disk& disk, const std::string& data_dir) {
  RQ_TRY(const wal::Log::Opened opened, wal::Log::open(disk, data_dir + "/raft", {}));
  const wal::Recovered& in = opened.recovered;
  LogPosition out;
  out.empty = in.snapshot.index.value == 0;
  if (out.empty) return out;
  out.first = in.first;
  out.last = std::max(in.last, in.snapshot.index);
  out.last_term = in.last_term;
  out.commit = std::max(in.hard_state.commit, in.snapshot.index);
  out.term = in.hard_state.term;
  out.conf = in.membership.conf_state;
  RQ_TRY(out.record, replica::decode_membership_record(in.membership.members));
  if (const Result<ledger::Contents> contents = ledger::read(disk, ledger::paths_in(data_dir).ledger)) {
    out.applied = contents->epoch.position.index;
    for (const ledger::Line& line : contents->lines)
      if (line.kind == ledger::Line::Kind::Commit) out.applied = std::max(out.applied, line.position.index);
  }
  out.outline = replica::outline_of(*opened.log, std::max(out.commit, out.applied));
  return out;
}

}  // namespace rq::store
