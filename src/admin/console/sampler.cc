#include "console/sampler.h"

#include <algorithm>
#include <future>
#include <memory>

#include "base/this_process.h"
#include "store/node_state.h"

namespace rq::console {
namespace {

using std::chrono::milliseconds;

constexpr auto kViewTime = milliseconds(100);  // a raft thread that hangs at a disk is no reason to hang here

template <class Duration>
std::uint32_t in_ms(Duration time) {
  return static_cast<std::uint32_t>(
      std::clamp<std::int64_t>(std::chrono::duration_cast<milliseconds>(time).count(), 0, UINT32_MAX));
}

void put(pb::Sample::Quantiles& out, const Histogram::Snapshot& times) {
  const auto microseconds = [&](double part) { return static_cast<std::uint32_t>(times.quantile(part) / 1000); };
  out.set_p50(microseconds(0.5));
  out.set_p95(microseconds(0.95));
  out.set_p99(microseconds(0.99));
}

void add(Histogram::Snapshot& sum, const Histogram::Snapshot& more) {
  for (std::size_t i = 0; i < sum.counts.size(); ++i) sum.counts[i] += more.counts[i];
  sum.count += more.count;
  sum.sum += more.sum;
}

replica::View view_of(store::Store& store) {
  const auto promise = std::make_shared<std::promise<replica::View>>();
  std::future<replica::View> fresh = promise->get_future();
  store.fresh_raft_view([promise](const replica::View& view) { promise->set_value(view); });
  return fresh.wait_for(kViewTime) == std::future_status::ready ? fresh.get() : store.raft_view();
}

}  // namespace

float Sampler::rate(std::string name, std::uint64_t total) {
  const std::uint64_t before = std::exchange(totals_[std::move(name)], total);
  return seconds_ <= 0 || total < before ? 0 : static_cast<float>(static_cast<double>(total - before) / seconds_);
}

Histogram::Snapshot Sampler::since_last(std::string name, const Histogram::Snapshot& total) {
  Histogram::Snapshot& before = times_[std::move(name)];
  Histogram::Snapshot out = total;
  for (std::size_t i = 0; i < out.counts.size(); ++i) out.counts[i] -= std::min(before.counts[i], out.counts[i]);
  out.count -= std::min(before.count, out.count);
  out.sum -= std::min(before.sum, out.sum);
  before = total;
  return out;
}

void Sampler::put_requests(pb::Sample& out) {
  std::uint64_t errors = 0;
  for (const auto& stats : api_.stats())
    for (std::size_t i = 0; i < http::EndpointStats::kCodes.size(); ++i)
      if (http::EndpointStats::kCodes[i] >= 500) errors += stats->codes[i].load(std::memory_order_relaxed);
  for (const char* counter : {"execution_errors", "query_errors"})
    errors += static_cast<std::uint64_t>(node_.metrics().counter("db", counter).value());
  out.set_errors(rate("errors", errors));
  const session::RequestTimes& times = node_.request_times();
  Histogram::Snapshot reads;
  const auto reads_at = [&](pb::Request::Level level) {
    const Histogram::Snapshot own = times.reads[level].snapshot();
    add(reads, own);
    return rate("level " + std::to_string(level), own.count);
  };
  out.set_reads_none(reads_at(pb::Request::NONE));
  out.set_reads_weak(reads_at(pb::Request::WEAK));
  out.set_reads_linearizable(reads_at(pb::Request::LINEARIZABLE));
  out.set_reads_strong(reads_at(pb::Request::STRONG));
  out.set_reads_auto(reads_at(pb::Request::AUTO));
  put(*out.mutable_read_us(), since_last("read", reads));
  put(*out.mutable_write_us(), since_last("write", times.writes.snapshot()));
  out.set_connections(static_cast<std::uint32_t>(server_.connections()));
  out.set_queue(static_cast<std::uint32_t>(api_.queue().waiting()));
}

void Sampler::put_store(pb::Sample& out, const store::NodeState& state) {
  out.set_durable(state.apply.durable.value);
  out.set_db_bytes(state.file_bytes);
  out.set_wal_bytes(state.apply.wal_bytes);
  out.set_log_bytes(state.raft.log_bytes);
  const store::Keeper::Facts& kept = state.snapshot;
  out.set_has_snapshot(kept.index.value != 0);
  if (kept.index.value != 0) out.set_snapshot_age_s(in_ms(node_.clock().wall() - kept.taken) / 1000);
  const replica::Stats& stats = state.raft_stats;
  out.set_writes(rate("writes", static_cast<std::uint64_t>(stats.proposals.value())));
  put(*out.mutable_fsync_us(), since_last("fsync", stats.fsync.snapshot()));
  put(*out.mutable_commit_us(), since_last("commit", stats.commit.snapshot()));
}

void Sampler::put_raft(pb::Sample& out, const store::NodeState& state) {
  using Role = store::NodeState::Role;
  const replica::View& view = state.view;
  const store::RaftStatus& status = state.raft;
  const SteadyTime now = node_.clock().now();
  const bool leads = view.role == raft::Role::Leader;
  out.set_role(state.role() == Role::Shutdown    ? pb::Sample::STOPPED
               : state.role() == Role::Leader    ? pb::Sample::LEADER
               : state.role() == Role::Candidate ? pb::Sample::CANDIDATE
                                                 : pb::Sample::FOLLOWER);
  out.set_term(view.term.value);
  out.set_leader(view.leader.value);
  if (const auto vote = node_.sent().last_vote(); vote.term == view.term) out.set_voted_for(vote.for_whom.value);
  out.set_applied(status.applied.value);
  out.set_commit(status.commit.value);
  out.set_first(status.log_first.value);
  out.set_last(state.last_index().value);
  if (const auto contact = status.leader_contact; contact && !leads) {
    out.set_has_contact(true);
    out.set_contact_ms(in_ms(now - *contact));
  }
  if (out.applied() < out.commit() && state.last_appended != WallTime())
    out.set_apply_lag_ms(in_ms(node_.clock().wall() - state.last_appended));
  if (status.running) out.set_applying_ms(in_ms(status.running->elapsed));
  if (!leads) return;
  for (const raft::PeerStatus& peer : view.peers) {
    pb::Sample::Peer& told = *out.add_peers();
    told.set_id(peer.id.value);
    told.set_match(peer.match.value);
    const auto heard = view.contacts.find(peer.id);
    told.set_heard(heard != view.contacts.end());
    told.set_silent_ms(in_ms(now - (told.heard() ? heard->second : view.led_since)));
  }
}

void Sampler::put_messages(pb::Sample& out) {
  for (const database::MessageCounts::Sent& sent : node_.sent().all()) {
    using Counts = database::MessageCounts;
    const auto count = [&](Counts::Kind kind) {
      const std::string name = "to " + std::to_string(sent.to.value) + " " + std::to_string(kind);
      return static_cast<std::uint32_t>(rate(name, sent.of[kind]) + 0.5f);
    };
    pb::Sample::Sent told;
    told.set_to(sent.to.value);
    told.set_append(count(Counts::Append));
    told.set_reply(count(Counts::Reply));
    told.set_heartbeat(count(Counts::Heartbeat));
    told.set_vote(count(Counts::Vote));
    told.set_snapshot(count(Counts::Snapshot));
    if (told.append() + told.reply() + told.heartbeat() + told.vote() + told.snapshot() > 0) *out.add_sent() = told;
  }
}

pb::Sample Sampler::take() {
  const SteadyTime now = node_.clock().now();
  seconds_ = last_ == SteadyTime() ? 0 : std::chrono::duration<double>(now - last_).count();
  last_ = now;
  pb::Sample out;
  out.set_wall_ms(unix_ms(node_.clock().wall()));
  put_requests(out);
  out.set_memory(memory_in_use().resident);
  out.set_cpu(rate("cpu", static_cast<std::uint64_t>(cpu_time().count())) / 1'000'000);
  put_messages(out);
  if (store::Store* const store = node_.store_if_open()) {
    const store::NodeState state = store->state(store::Detail::Files, view_of(*store));
    put_store(out, state);
    put_raft(out, state);
    if (const auto free = store->disk().free_bytes(store->data_dir())) out.set_disk_free(*free);
  }
  return out;
}

}  // namespace rq::console
