#include "sim/long_writes.h"

#include <algorithm>

#include "replica/group.h"
#include "replica/holds.h"

namespace rq::sim {
namespace {

constexpr std::string_view kTakes = "/*takes ";  // milliseconds follow; 0: endless
constexpr std::string_view kInsert = "INSERT INTO slow VALUES(";
constexpr Instant kOperatorPause = milliseconds(150), kOperatorPatience = milliseconds(600);

// A request inserts three rows, the second of them slowly.
bool is_long(std::uint64_t row) { return row % 3 == 1; }

std::vector<std::uint64_t> rows_of(Node& node) {
  std::vector<std::uint64_t> rows;
  for (const std::string& row : node.column("SELECT id FROM slow")) rows.push_back(std::stoull(row));
  return rows;
}

std::size_t occurrences(std::string_view text, std::string_view word) {
  std::size_t count = 0;
  for (std::size_t at = text.find(word); at != std::string_view::npos; at = text.find(word, at + 1)) ++count;
  return count;
}

}  // namespace

bool is_listed(const raft::Stops& stops, raft::StatementId statement) {
  return std::ranges::any_of(stops, [statement](const raft::Stop& stop) {
    return stop.reason == raft::Stop::Reason::Skip || stop.statement == statement ||
           (stop.rest && stop.statement.proposal == statement.proposal);
  });
}

void LongWrites::start() {
  write();
  read();
  operate();
}

// ---- clients

void LongWrites::write() {
  if (shared_.calm) return;
  const Instant pause = world_.one_in(2) ? milliseconds(10) : shared_.settings.long_writes;  // several in the log
  world_.after(world_.around(pause), [this] { write(); });
  const std::uint64_t row = (rows_ += 3) + 1;
  const std::uint64_t takes = world_.one_in(6) ? 0 : 30 + world_.below(1500);
  pb::Request request;
  for (const std::uint64_t one : {row - 1, row, row + 1}) {
    const std::string comment = one == row ? std::string(kTakes) + std::to_string(takes) + "*/" : "";
    request.add_statements()->set_sql(std::string(kInsert) + std::to_string(one) + ")" + comment);
  }
  if (world_.one_in(3)) {
    std::string key = "slow" + std::to_string(row);
    key.resize(16, '.');
    request.mutable_once()->set_key(key);
    world_.one_in(2) ? request.mutable_once()->set_batch(1) : request.mutable_once()->set_digest(key);
  }
  // Unlike the other clients this one has no timeout: the late responses are the interesting ones.
  auto call = std::make_shared<Call>();
  call->request = std::move(request);
  call->done = [this, row](const Result<command::Outcome>& result) {
    if (!result || result->results.empty()) return;
    const std::size_t errors = occurrences(result->results, "\"error\"");
    (errors == 0 ? present_ : absent_).insert(row);
    (errors <= 1 ? present_ : absent_).insert({row - 1, row + 1});
  };
  Node* leader = shared_.leader();
  (leader != nullptr && !world_.one_in(4) ? *leader : *shared_.nodes[world_.below(shared_.nodes.size())]).serve(call);
}

void LongWrites::read() {
  if (shared_.calm) return;
  world_.after(world_.around(milliseconds(60)), [this] { read(); });
  auto call = std::make_shared<Call>();
  call->way = Call::Way::Linearizable;
  call->request.set_kind(pb::Request::QUERY);
  call->request.add_statements()->set_sql("SELECT id FROM slow");
  call->done = [this](const Result<command::Outcome>& result) {
    if (!result) return;
    for (const std::string& row : first_column(result->results).value_or(std::vector<std::string>{}))
      present_.insert(std::stoull(row));
  };
  shared_.nodes[world_.below(shared_.nodes.size())]->serve(call);
}

// ---- the operator

void LongWrites::operate() {
  world_.after(world_.around(kOperatorPause), [this] { operate(); });
  Node* leader = shared_.leader();
  if (leader == nullptr) return;
  const std::optional<replica::RunningEntry> running = leader->driver().holds().running();
  if (!running) return;
  const bool endless = std::ranges::any_of(statements_of(running->index), [](const auto& s) { return !s.duration; });
  const bool annoyed = running->elapsed > kOperatorPatience;
  if (endless && annoyed && (running->cannot_cancel || world_.one_in(10))) return skip(*leader, running->index);
  if (!(endless && annoyed) && !world_.one_in(3)) return;
  if (leader->driver().holds().cancel(running->id))
    world_.note("the operator cancels entry " + std::to_string(running->index.value) + " at " + leader->name());
}

// The operator runs `recover -skip` only for an entry that cannot have been acknowledged.
void LongWrites::skip(Node& leader, Index index) {
  if (leader.driver().holds().skip(index)) world_.note("the operator skips entry " + std::to_string(index.value));
}

// ---- faults at the moments that matter: random ones rarely hit them

void LongWrites::isolate(Node& node) {
  if (shared_.calm || shared_.network.cut_anywhere()) return;
  world_.note(node.name() + " is cut off during a long write");
  const bool leads = node.leads();
  for (const auto& other : shared_.nodes) {
    if (other.get() == &node) continue;
    shared_.network.cut(node.slot(), other->slot());
    shared_.network.cut(other->slot(), node.slot());
    if (leads && other->up()) other->input([peer = other.get(), id = node.raft_id()] { peer->driver().peer_dead(id); });
  }
  world_.after(world_.between(milliseconds(300), milliseconds(1500)), [this] { shared_.network.heal(); });
}

// Preferably in favor of a node that has applied a write too early.
void LongWrites::depose(Node& leader) {
  if (shared_.calm || !leader.leads()) return;
  if (world_.one_in(3)) return isolate(leader);
  RaftId to;
  for (const auto& node : shared_.nodes)
    if (node.get() != &leader && node->up() && is_unconfirmed(*node)) to = node->raft_id();
  world_.note(leader.name() + " is told to hand over during a hold");
  leader.input(
      [&leader, to] { leader.driver().transfer(to, leader.clock().now() + seconds(1), [](const Result<>&) {}); });
}

bool LongWrites::begins(Node& node, Term term) {
  const bool was_holder = holders_.contains(term) && holders_[term] == &node && !node.leads();
  if (shared_.calm || shared_.network.cut_anywhere() || !(was_holder || world_.one_in(10))) return false;
  // After the commit has reached the others.
  world_.after(node.leads() ? shared_.settings.net_delay : Instant{0}, [this, &node] { isolate(node); });
  return true;
}

// ---- checks

void LongWrites::committed(const raft::Entry& entry) {
  if (entry.index <= seen_ || entry.type != raft::EntryType::Normal) return;
  seen_ = entry.index;
  for (const std::uint64_t row : rows_stopped_by(entry)) {
    world_.note("the write of row " + std::to_string(row) + " is stopped by entry " +
                std::to_string(entry.index.value));
    stopped_.emplace(row, entry.index);
    if (confirmed_.contains(row)) world_.violated("a write was stopped after a leader had served it");
  }
  const Result<replica::GroupView> group = replica::read_group(*entry.payload);
  for (std::uint32_t place = 0; group && place < group->proposals.size(); ++place) {
    const std::string_view bytes = group->proposals[place];
    pb::Proposal proposal;
    if (bytes.find(kTakes) == std::string_view::npos || !proposal.ParseFromString(std::string(bytes))) continue;
    const std::string& sql = proposal.request().statements(1).sql();
    Statement statement{.place = {.statement = {place, 1}, .batch = proposal.request().once().batch() != 0},
                        .row = std::stoull(sql.substr(kInsert.size()))};
    if (const int takes = std::stoi(sql.substr(sql.find(kTakes) + kTakes.size())))
      statement.duration = milliseconds(takes);
    // A retry with the same key does not run again.
    if (logged_.insert(statement.row).second) entries_[entry.index].push_back(statement);
  }
}

// Not those of a skipped entry: it stores no keys, so a retry may still insert them.
std::vector<std::uint64_t> LongWrites::rows_stopped_by(const raft::Entry& entry) const {
  std::vector<std::uint64_t> rows;
  if (!replica::is_hold_entry(entry)) return rows;
  const Result<replica::HoldEntry> release = replica::decode_hold_entry(*entry.payload);
  if (!release || release->stops.empty() || release->stops.front().reason == raft::Stop::Reason::Skip) return rows;
  for (const Statement& statement : statements_of(release->index))
    if (is_listed(release->stops, statement.place.statement)) rows.push_back(statement.row);
  return rows;
}

void LongWrites::proposed(Node& leader, const raft::Entry& entry) {
  if (replica::is_hold_entry(entry)) {
    holders_[entry.term] = &leader;
    if (world_.one_in(4)) world_.after(world_.around(milliseconds(60)), [this, &leader] { depose(leader); });
  }
  const std::vector<RaftId>& voters = leader.driver().conf().voters;
  for (const std::uint64_t row : rows_stopped_by(entry)) {
    const auto has_it = [&](const auto& node) {
      return node->up() && std::ranges::count(voters, node->raft_id()) > 0 &&
             std::ranges::count(rows_of(*node), row) > 0;
    };
    if (static_cast<std::size_t>(std::ranges::count_if(shared_.nodes, has_it)) > voters.size() / 2)
      world_.violated(leader.name() + " stops a write that a majority has applied");
  }
}

void LongWrites::applied(Node& node) {
  const bool serves = node.serves_weak() && node.driver().holds().leader_term() == node.driver().engine().term();
  for (const std::uint64_t row : rows_of(node)) {
    if (serves) confirmed_.insert(row);
    const auto stop = stopped_.find(row);
    if (stop != stopped_.end() && (serves || node.applied() >= stop->second))
      world_.violated(node.name() + " continues with a write that was stopped");
  }
}

std::vector<LongWrites::Statement> LongWrites::statements_of(Index index) const {
  const auto found = entries_.find(index);
  return found == entries_.end() ? std::vector<Statement>{} : found->second;
}

bool LongWrites::is_unconfirmed(Node& node) const {
  if (node.column("SELECT count(*) FROM slow").empty()) return !logged_.empty();  // it cannot be read
  return std::ranges::any_of(rows_of(node),
                             [this](std::uint64_t row) { return is_long(row) && !confirmed_.contains(row); });
}

void LongWrites::check(Node& node) {
  const std::vector<std::uint64_t> rows = rows_of(node);
  const auto wrong = [this](std::uint64_t row, const char* what) {
    world_.violated("row " + std::to_string(row) + what);
  };
  for (const std::uint64_t row : rows) {
    if (std::ranges::count(rows, row) > 1) wrong(row, " was inserted twice");
    if (absent_.contains(row) || stopped_.contains(row)) wrong(row, " exists although its write was stopped");
  }
  for (const std::uint64_t row : present_)
    if (std::ranges::count(rows, row) == 0) wrong(row, " was acknowledged or read linearizably, and is lost");
}

}  // namespace rq::sim
