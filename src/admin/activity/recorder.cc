#include "activity/recorder.h"

#include <algorithm>
#include <utility>

namespace rq::activity {
namespace {

constexpr Pause kBusyInterval = std::chrono::milliseconds(97);  // not in step with an application's timers
constexpr Pause kQuietInterval = std::chrono::seconds(1);
constexpr std::int64_t kSaveIntervalMs = 10'000;  // divides a minute
constexpr std::uint64_t kLongHoldUs = 1'500'000;
constexpr auto kFindingLasts = std::chrono::minutes(1);
constexpr auto kUseLasts = std::chrono::seconds(10), kCopyTimeout = std::chrono::seconds(3);

}  // namespace

void Recorder::start(std::function<void()> in_use) {
  in_use_ = std::move(in_use);
  loop_.wake();
}

void Recorder::stop() {
  if (loop_.stopping()) return;
  loop_.stop();
  const std::lock_guard lock(mutex_);
  store::Store* const store = node_.store_if_open();
  if (store == nullptr) return;
  open(*store).marked_ms = 0;
  watch_leader(*store);
  save(*store);
}

Recorder::Open& Recorder::open(store::Store& store) {
  if (open_) return *open_;
  begun_ms_ = unix_ms(node_.clock().wall());
  Open& opened = open_.emplace(store, node_.clock());
  if (const std::optional<std::int64_t> alive_ms = opened.files.last_mark()) {  // a new copy has none
    opened.files.add_downtime(node_.identity().node_id, std::max(*alive_ms, node_alive_ms_), begun_ms_);
    opened.watch.restarted(begun_ms_);
  }
  return opened;
}

void Recorder::watch_leader(store::Store& store) {
  Open& state = open(store);
  const std::int64_t now_ms = unix_ms(node_.clock().wall());
  const auto total = [this](const char* name) {
    return static_cast<std::uint64_t>(node_.metrics().counter("proxy", name).value());
  };
  const std::optional<SteadyTime> heard = store.is_leader() ? std::nullopt : store.raft_status().leader_contact;
  const std::int64_t silent_ms = heard ? (node_.clock().now() - *heard) / std::chrono::milliseconds(1) : 0;
  state.watch.sample({now_ms, store.knows_leader(), store.term().value, total("leader_wait_us"),
                      total("leader_wait_failures"), silent_ms},
                     state.outages);
  const bool is_due = is_main_ ? state.marked_ms / 1000 != now_ms / 1000 : state.marked_ms == 0;
  if (is_due && state.watch.is_watching()) state.files.mark_alive(state.marked_ms = now_ms);
}

Pause Recorder::pass() {
  store::Store* const store = node_.store_if_open();
  if (store == nullptr) return kBusyInterval;  // the time until it opens counts as an outage
  const std::lock_guard lock(mutex_);
  const SteadyTime now = node_.clock().now();
  const Pause interval = sampled_ ? std::min<Pause>(now - *sampled_, kQuietInterval) : kBusyInterval;
  const WorkloadMeter::Seen seen = open(*store).meter.sample(interval);
  watch_leader(*store);
  has_led_ |= store->is_leader();
  if (seen.holder.max_us() >= kLongHoldUs) note_holder(*store, seen.holder);
  if (unix_ms(node_.clock().wall()) / kSaveIntervalMs != begun_ms_ / kSaveIntervalMs) save(*store);
  if (seen.is_in_use) in_use_until_ = now + kUseLasts;
  if (now < in_use_until_) in_use_();
  sampled_ = now < in_use_until_ && store->is_leader() ? std::optional(now) : std::nullopt;
  return now < in_use_until_ || open(*store).watch.lacks_leader() ? kBusyInterval : kQuietInterval;
}

void Recorder::save(store::Store& store) {
  pb::LookRequest request;
  pb::Workload& workload = *request.mutable_workload() = open(store).meter.take();
  workload.mutable_outages()->Swap(open(store).outages.mutable_outages());
  workload.set_node(node_.identity().node_id);
  workload.set_minute_ms(minute_of(std::exchange(begun_ms_, unix_ms(node_.clock().wall()))));
  const bool is_shared = std::exchange(has_led_, false) || store.is_leader();
  if (workload.expenses().empty() && workload.outages().empty() && workload.sync_us() < 10 * kSlowSyncUs) return;
  for (pb::Expense& expense : *workload.mutable_expenses()) {
    expense.set_first_ms(workload.minute_ms());
    expense.set_last_ms(workload.minute_ms());
    expense.add_nodes(workload.node());
  }
  if (is_shared) members_.ask_all(request, kCopyTimeout, [](const std::vector<Answer>&) {});
  open(store).files.add(workload);
}

void Recorder::report(store::Store& store, const pb::Period& period, pb::LookResponse& out) {
  const std::lock_guard lock(mutex_);
  watch_leader(store);
  if (period.to_ms() > begun_ms_) save(store);
  out.set_records_outages(true);
  open(store).files.read(period, out);
}

void Recorder::keep_copy(store::Store& store, const pb::Workload& workload) {
  if (workload.node() == node_.identity().node_id) return;
  const std::lock_guard lock(mutex_);
  open(store).files.add(workload);
}

void Recorder::note_holder(store::Store& store, const pb::Expense& holder) {
  std::string text = "in the last minute, writers waited for a transaction";
  if (is_main_ && !holder.user().empty()) text += " of user " + holder.user();
  text += holder.kind() == pb::Expense::ROW_LOCKS ? " that held row locks for " : " that held the write lock for ";
  text += rounded_time(holder.max_us());
  if (is_main_) text += ": " + store.redactor()(holder.statements(0));
  const std::lock_guard lock(holder_mutex_);
  holder_ = std::move(text);
  holder_until_ = node_.clock().now() + kFindingLasts;
}

std::string Recorder::lock_holder() const {
  const std::lock_guard lock(holder_mutex_);
  return node_.clock().now() < holder_until_ ? holder_ : "";
}

}  // namespace rq::activity
