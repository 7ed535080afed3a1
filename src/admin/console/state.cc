#include "console/state.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "base/go_text.h"

namespace rq::console {
namespace {

constexpr std::uint32_t kSilentMs = 2000;  // a member that was heard last so long ago isn't there
constexpr std::uint32_t kApplyingMs = 1000;  // a shorter entry is not worth a field

// Writes the elements of a list.
class List {
 public:
  List(std::string& out, Shapes* shapes) : out_(out), shapes_(shapes) { out_ += '['; }
  ~List() {
    if (shapes_ != nullptr) next() += "-1";
    out_ += ']';
  }
  List(const List&) = delete;
  std::string& next() {
    if (!std::exchange(first_, false)) out_ += ',';
    return out_;
  }

 private:
  std::string& out_;
  Shapes* const shapes_;
  bool first_ = true;
};

// Writes the members of an object.
class Object {
 public:
  Object(std::string& out, Shapes* shapes) : out_(out), shapes_(shapes) { out_ += shapes_ == nullptr ? '{' : '['; }
  ~Object() {
    if (shapes_ == nullptr) {
      out_ += '}';
    } else {
      if (!names_.empty()) out_ += ',';
      out_.append(std::to_string(shapes_->number(names_))).append("]");
    }
  }
  Object(const Object&) = delete;
  std::string& at(std::string_view name) {
    if (!std::exchange(first_, false)) {
      out_ += ',';
      if (shapes_ != nullptr) names_ += ',';
    }
    std::string& names = shapes_ == nullptr ? out_ : names_;
    names.append("\"").append(name).append("\"");
    if (shapes_ == nullptr) out_ += ':';
    return out_;
  }
  Object object(std::string_view name) { return {at(name), shapes_}; }
  List list(std::string_view name) { return {at(name), shapes_}; }
  void text(std::string_view name, std::string_view value) { append_json_string(at(name), value); }
  template <class Integer>
  void number(std::string_view name, Integer value) {
    at(name) += std::to_string(value);
  }
  void decimal(std::string_view name, double value) { append_json_double(at(name), std::round(value * 100) / 100); }
  void flag(std::string_view name, bool value) { at(name) += value ? "true" : "false"; }

 private:
  std::string& out_;
  Shapes* const shapes_;
  std::string names_;
  bool first_ = true;
};

void put(Object& out, std::string_view name, const pb::Sample::Quantiles& times) {
  Object object = out.object(name);
  object.number("p50", times.p50());
  object.number("p95", times.p95());
  object.number("p99", times.p99());
}

std::string_view role_of(const pb::Sample& sample) {
  switch (sample.role()) {
    case pb::Sample::LEADER:
      return "leader";
    case pb::Sample::CANDIDATE:
      return "candidate";
    case pb::Sample::STOPPED:
      return "down";
    default:
      return "follower";
  }
}

// Who leads in the newest term that anybody knows of.
const NodeNow* leader_of(std::span<const NodeNow> nodes) {
  const NodeNow* leader = nullptr;
  for (const NodeNow& node : nodes) {
    const bool leads = node.sample && node.sample->role() == pb::Sample::LEADER;
    if (leads && (leader == nullptr || node.sample->term() > leader->sample->term())) leader = &node;
  }
  return leader;
}

const pb::Sample::Peer* known_by(const NodeNow* leader, RaftId id) {
  if (leader == nullptr) return nullptr;
  for (const pb::Sample::Peer& peer : leader->sample->peers())
    if (peer.id() == id.value) return &peer;
  return nullptr;
}

// Whom the others follow, if it says nothing itself and leads in a newer term than any that does.
const NodeNow* named_leader(std::span<const NodeNow> nodes, const NodeNow* leader) {
  const NodeNow* named = nullptr;
  std::uint64_t term = leader == nullptr ? 0 : leader->sample->term();
  for (const NodeNow& node : nodes) {
    if (!node.ask_others || node.sample) continue;
    for (const NodeNow& other : nodes) {
      if (!other.sample || other.sample->leader() != node.member.raft_id.value) continue;
      const pb::Sample& sample = *other.sample;
      if (sample.term() <= term || !sample.has_contact() || sample.contact_ms() >= kSilentMs) continue;
      named = &node;
      term = sample.term();
    }
  }
  return named;
}

class Writer {
 public:
  Writer(std::span<const NodeNow> nodes, Shapes* shapes)
      : nodes_(nodes), shapes_(shapes), leader_(leader_of(nodes)), named_(named_leader(nodes, leader_)) {
    for (const NodeNow& node : nodes) names_[node.member.raft_id.value] = node.member.node_id;
  }
  void write(std::string& out, std::int64_t at_ms) const;

 private:
  void put_node(List& out, const NodeNow& node) const;
  void put_sample(Object& out, const pb::Sample& sample) const;
  void put_messages(List& out) const;
  std::string_view role(const NodeNow& node) const;
  bool is_up(const NodeNow& node) const;

  const std::span<const NodeNow> nodes_;
  Shapes* const shapes_;
  const NodeNow *const leader_, *const named_;
  std::map<std::uint64_t, std::string> names_;
};

bool Writer::is_up(const NodeNow& node) const {
  if (node.sample) return node.sample->role() != pb::Sample::STOPPED;
  const pb::Sample::Peer* const known = known_by(leader_, node.member.raft_id);
  return &node == named_ ||
         (node.ask_others && known != nullptr && known->heard() && known->silent_ms() < kSilentMs);
}

std::string_view Writer::role(const NodeNow& node) const {
  if (!is_up(node)) return node.hangs ? "unknown" : "down";
  return node.sample ? role_of(*node.sample) : &node == named_ ? "leader" : "follower";
}

void Writer::put_sample(Object& out, const pb::Sample& sample) const {
  out.number("term", sample.term());
  if (const auto vote = names_.find(sample.voted_for()); vote != names_.end()) out.text("voted_for", vote->second);
  out.number("first", sample.first());
  out.number("last", sample.last());
  out.number("commit", sample.commit());
  out.number("applied", sample.applied());
  out.number("durable", sample.durable());
  if (sample.applying_ms() >= kApplyingMs) out.number("applying_ms", sample.applying_ms());
  if (sample.has_contact()) out.number("contact_ms", sample.contact_ms());
  out.number("db_bytes", sample.db_bytes());
  out.number("wal_bytes", sample.wal_bytes());
  out.number("log_bytes", sample.log_bytes());
  out.number("disk_free", sample.disk_free());
  if (sample.has_snapshot()) out.number("snapshot_age_s", sample.snapshot_age_s());
  out.number("memory", sample.memory());
  out.decimal("cpu", sample.cpu());
  out.number("connections", sample.connections());
  out.decimal("writes", sample.writes());
  {
    Object reads = out.object("reads");
    reads.decimal("none", sample.reads_none());
    reads.decimal("weak", sample.reads_weak());
    reads.decimal("strong", sample.reads_strong());
    reads.decimal("linearizable", sample.reads_linearizable());
    reads.decimal("auto", sample.reads_auto());
  }
  out.decimal("errors", sample.errors());
  out.number("queue", sample.queue());
  put(out, "write_us", sample.write_us());
  put(out, "read_us", sample.read_us());
  put(out, "fsync_us", sample.fsync_us());
  put(out, "commit_us", sample.commit_us());
}

void Writer::put_node(List& out, const NodeNow& node) const {
  Object object(out.next(), shapes_);
  object.text("id", node.member.node_id);
  if (!node.member.api_addr.empty()) object.text("api", node.member.api_url());
  object.text("raft", node.member.raft_addr);
  object.flag("voter", node.voter);
  const pb::Sample::Peer* const known = known_by(leader_, node.member.raft_id);
  const bool answers = is_up(node) && node.sample;
  object.text("role", role(node));
  if (!node.error.empty()) object.text("error", node.error);
  if (!node.version.empty()) object.text("version", node.version);
  if (node.uptime_s > 0) object.number("uptime_s", node.uptime_s);
  if (node.rtt_us > 0) object.number("rtt_us", node.rtt_us);
  if (answers) put_sample(object, *node.sample);
  // Both ends of a difference are of one sample: else it would be what was written between two.
  const std::uint64_t unapplied = answers
                                      ? node.sample->commit() - std::min(node.sample->commit(), node.sample->applied())
                                      : 0;
  std::uint64_t missing = 0, late_ms = answers ? node.sample->apply_lag_ms() : 0;
  // A new leader knows little of a member that is silent.
  const std::uint64_t match = known != nullptr && known->match() > 0 ? known->match() : answers ? 0 : node.had;
  if (known != nullptr) {
    const std::uint64_t last = leader_->sample->last();
    if (match > 0) missing = last - std::min(last, match);
    if (!answers) {
      if (match > 0) object.number("last", match);
      object.number("contact_ms", known->silent_ms());
    }
    if (missing > 0) late_ms = std::max<std::uint64_t>(late_ms, known->silent_ms());
  }
  if (answers || (known != nullptr && match > 0)) {
    object.number("lag", std::max(missing, unapplied));
    object.number("lag_ms", late_ms);
  }
}

void Writer::put_messages(List& out) const {
  for (const NodeNow& node : nodes_) {
    if (!node.sample) continue;
    for (const pb::Sample::Sent& sent : node.sample->sent()) {
      const auto to = names_.find(sent.to());
      if (to == names_.end()) continue;
      Object object(out.next(), shapes_);
      object.text("from", node.member.node_id);
      object.text("to", to->second);
      object.number("append", sent.append());
      object.number("reply", sent.reply());
      object.number("heartbeat", sent.heartbeat());
      object.number("vote", sent.vote());
      object.number("snapshot", sent.snapshot());
    }
  }
}

void Writer::write(std::string& out, std::int64_t at_ms) const {
  Object object(out, shapes_);
  object.number("at", at_ms);
  if (const NodeNow* const leader = named_ != nullptr ? named_ : leader_)
    object.text("leader", leader->member.node_id);
  else
    object.at("leader") += "null";
  std::uint64_t term = 0, voters = 0, up = 0;
  for (const NodeNow& node : nodes_) {
    if (node.sample) term = std::max(term, node.sample->term());
    voters += node.voter ? 1 : 0;
    up += node.voter && is_up(node) ? 1 : 0;
  }
  object.number("term", term);
  {
    Object quorum = object.object("quorum");
    quorum.number("voters", voters);
    quorum.number("up", up);
    const std::uint64_t majority = voters / 2 + 1;
    quorum.number("tolerates", up > majority ? up - majority : 0);
  }
  {
    List nodes = object.list("nodes");
    for (const NodeNow& node : nodes_) put_node(nodes, node);
  }
  List messages = object.list("messages");
  put_messages(messages);
}

}  // namespace

void Shapes::append(std::string& out) const {
  std::vector<std::string_view> all(numbers_.size());
  for (const auto& [names, number] : numbers_) all[number] = names;
  out += '[';
  for (const std::string_view names : all) out.append(out.back() == '[' ? "[" : ",[").append(names).append("]");
  out += ']';
}

void append_state(std::string& out, std::int64_t at_ms, std::span<const NodeNow> nodes, Shapes* shapes) {
  Writer(nodes, shapes).write(out, at_ms);
}

}  // namespace rq::console
