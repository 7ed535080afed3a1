#include "hosting/database.h"

#include <algorithm>
#include <future>
#include <ranges>

#include "auth/database_authority.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/log_event.h"
#include "base/spill.h"
#include "cluster/peer_call.h"
#include "hosting/log_space.h"
#include "hrana/encoder.h"
#include "http/body_parser.h"
#include "sql/statement_facts.h"
#include "transaction/transactions.h"

namespace rq::hosting {
namespace {

constexpr std::uint64_t kSmallSegment = std::uint64_t{64} * 1024;  // each segment is twice as large as the last
constexpr std::size_t kCacheMin = std::size_t{256} * 1024;

static_assert(http::kWriteBytesMax == replica::Limits().proposal_bytes);

replica::Timing timing_of(const config::Options& options, const DatabaseInfo& info) {
  // Heartbeats go out ten times per heartbeat timeout, and at least five times per lease, which an idle leader renews
  // with nothing else. A tick is half of that interval.
  const config::Duration period = std::min(options.raft_heartbeat_timeout, 2 * options.raft_leader_lease_timeout);
  replica::Timing timing;
  timing.tick = std::max(std::chrono::milliseconds(1),
                         std::chrono::duration_cast<std::chrono::milliseconds>(period / 20));
  timing.election_ticks = std::max(4, static_cast<int>(options.raft_heartbeat_timeout / timing.tick));
  timing.retry_ticks = std::max(timing.election_ticks, static_cast<int>(options.raft_election_timeout / timing.tick));
  timing.heartbeat_ticks = std::max(1, static_cast<int>(period / timing.tick) / 10);
  timing.leader_lease = std::chrono::duration_cast<std::chrono::milliseconds>(options.raft_leader_lease_timeout);
  // A node has many other databases, and most of what an idle one costs is its heartbeats.
  if (!info.is_main()) timing.idle_ticks = 2 * timing.heartbeat_ticks;
  return timing;
}

// The other databases divide a share of the memory limit equally, as if the node were full.
store::Caches caches_of(const config::Options& options, const DatabaseInfo& info) {
  const store::Caches usual;
  if (info.is_main()) return usual;
  const auto share = [&options](std::size_t bytes) {
    const auto databases = static_cast<std::size_t>(std::max<std::int64_t>(options.databases_open_max, 1));
    return std::max(kCacheMin, process_budget().scaled(bytes, 16 * databases));
  };
  return {.page_bytes = share(usual.page_bytes),
          .log_bytes = kCacheMin,  // an idle database keeps it
          .apply_queue_bytes = share(usual.apply_queue_bytes),
          .release_unused = true};
}

bool is_disallowed(std::string_view sql) { return (sql::examine(sql) & sql::kPragmaDisallowed) != 0; }

// In a batch of queued writes, it would act on those of other clients.
bool reaches_beyond_itself(std::string_view sql) {
  return (sql::examine(sql) & (sql::kTransactionControl | sql::kPragmaSetting | sql::kVacuum)) != 0;
}

config::Options options_for(config::Options options, const DatabaseInfo& info) {
  options.data_dir = info.dir;
  options.fk = info.foreign_keys;
  options.raft_non_voter = info.learner;
  return options;
}

// A limit that the operator has set may protect memory or file descriptors, so no user's fair share exceeds it.
bool is_strict_limit(const config::Options& options, std::string_view flag) {
  return std::ranges::count(options.given, flag, &config::GivenSetting::name) > 0;
}

}  // namespace

class Database::Front final : public http::Service {
 public:
  explicit Front(const Database& database) : database_(database), drained_(database.drained_) {}
  ~Front() override { *drained_ = true; }
  Front(const Front&) = delete;
  Front& operator=(const Front&) = delete;

  std::shared_ptr<http::BodySink> open(const std::shared_ptr<http::Exchange>& exchange) override {
    const log::InScope entered(database_.scope_);
    return closing ? nullptr : database_.api().open(exchange);
  }
  void handle(std::shared_ptr<http::Exchange> exchange) override {
    const log::InScope entered(database_.scope_);
    if (!closing) return database_.api().handle(std::move(exchange));
    database_.api().respond_busy(*exchange, "database " + database_.info_.name + " is closing on this node; retry");
  }
  void reject(const std::shared_ptr<http::Exchange>& exchange, const Error& why) override {
    database_.api().reject(exchange, why);
  }
  [[nodiscard]] bool closed() const override { return stopped; }

  std::atomic<bool> closing{false}, stopped{false};

 private:
  const Database& database_;
  const std::shared_ptr<std::atomic<bool>> drained_;  // shared, because the end of the process waits for no drain
};

// The HTTP server, for the parts and the node of a database that can close: work that they post keeps it alive.
class Database::PinningServer final : public http::Server {
 public:
  PinningServer(http::Server& server, const Database& database) : server_(server), database_(database) {}

  void start(http::Service& /*service*/) override { RQ_ASSERT(false && "only the process starts the server"); }
  void stop_accepting() override { RQ_ASSERT(false && "only the process stops the server"); }
  void stop() override { RQ_ASSERT(false && "only the process stops the server"); }
  [[nodiscard]] unsigned net_threads() const override { return server_.net_threads(); }
  [[nodiscard]] std::size_t connections() const override { return server_.connections(); }
  http::RequestNumbers& request_numbers() override { return server_.request_numbers(); }
  void on_net_thread(unsigned number, std::function<void()> work) override {
    // A pair destroys its second member first.
    if (auto pinned = std::pair(database_.service(), std::move(work)); pinned.first)
      server_.on_net_thread(number, log::in_scope(database_.scope_, [pinned = std::move(pinned)] { pinned.second(); }));
  }
  http::Reactor& reactor(unsigned number) override { return server_.reactor(number); }

 private:
  http::Server& server_;
  const Database& database_;
};

Database::Database(const Process& process, DatabaseInfo info, std::vector<std::unique_ptr<Part>> parts)
    : process_(process), info_(std::move(info)), options_(options_for(process.options, info_)),
      scope_(info_.is_main() ? log::Scope() : log::Scope::of(info_.name)),
      front_(info_.is_main() ? nullptr : std::make_shared<Front>(*this)), service_(front_), parts_(std::move(parts)) {}

Database::~Database() {
  RQ_ASSERT(!front_);
  if (transport_ && !info_.is_main()) transport_->stop();  // calls that were made after close() refer to the node
}

std::shared_ptr<Database> Database::pin() {
  const std::shared_ptr<http::Service> held = service();
  return held ? std::shared_ptr<Database>(held, this) : nullptr;
}

bool Database::wants_changes() const {
  return std::ranges::any_of(parts_, [](const auto& part) { return part->wants_changes(); });
}

std::string Database::backlog(Index index, cluster::Handover handover) const {
  std::string all;
  for (const auto& part : parts_)
    if (const std::string one = part->backlog(index, handover); !one.empty()) all += (all.empty() ? "" : " and ") + one;
  return all;
}

void Database::if_open(const std::function<void()>& use) const {
  const std::shared_lock lock(open_mutex_);
  if (!closed_ && node_->store_if_open() != nullptr) use();
}

void Database::connect(std::unique_ptr<transport::Transport> transport, RaftId self, auth::Authority* users) {
  transport_ = std::move(transport);
  if (users != nullptr && !info_.is_main()) own_authority_ = auth::database_authority(*users, info_.name, service_);
  authority_ = own_authority_ ? own_authority_.get() : users;
  const database::Identity identity{.node_id = options_.node_id,
                                    .raft_id = self,
                                    .raft_addr = options_.raft_adv_addr,
                                    .api_addr = options_.http_adv_addr,
                                    .https = !options_.http_cert.empty(),
                                    .read_replica = options_.raft_non_voter,
                                    .version = process_.program.version};
  node_ = std::make_unique<database::Node>(identity, *transport_, authority_, process_.clock, metrics_);
}

void Database::serve(http::Server& server, Databases& databases, std::function<void(JsonTree&)> more_status) {
  if (!info_.is_main()) own_server_ = std::make_unique<PinningServer>(server, *this);
  server_ = own_server_ ? own_server_.get() : &server;
  http::ApiOptions api{.version = process_.program.version,
                       .allow_origin = options_.http_allow_origin,
                       .https = !options_.http_cert.empty(),
                       .advertised_addr = options_.http_adv_addr,
                       .bind_addr = options_.http_addr,
                       .authority = authority_,
                       .queue = {.name = std::to_string(node_->identity().raft_id.value),
                                 .capacity = static_cast<std::size_t>(options_.write_queue_capacity),
                                 .batch_size = static_cast<std::size_t>(options_.write_queue_batch_size),
                                 .timeout = options_.write_queue_timeout,
                                 .transaction = options_.write_queue_tx,
                                 .disallowed = is_disallowed,
                                 .alone = reaches_beyond_itself},
                       .database = info_.name};
  api_ = std::make_unique<http::Api>(std::move(api), *node_, process_.clock, metrics_);
  const Surroundings around{.options = options_,
                            .program = process_.program,
                            .command_line = process_.command_line,
                            .started = process_.started,
                            .clock = process_.clock,
                            .metrics = metrics_,
                            .node = *node_,
                            .api = *api_,
                            .server = *server_,
                            .workers = workers_,
                            .monitor = process_.monitor,
                            .database = info_,
                            .databases = databases};
  process_.program.add_status_page(around, [this, more_status = std::move(more_status)](JsonTree& tree) {
    for (const auto& part : parts_) part->process_status(tree);
    if (node_->store_if_open() != nullptr)  // it closes only after the workers have stopped
      for (const auto& part : parts_) part->status(tree);
    if (more_status) more_status(tree);
  });
  for (const auto& part : parts_) part->start(around);
  for (const auto& route : api_->stats()) log::debug("http", "route registered, path=" + route->endpoint);
  node_->set_net_poster(
      [this](unsigned thread, std::function<void()> work) { server_->on_net_thread(thread, std::move(work)); });
}

Result<> Database::open_store(Index blameless, const store::Store* main) {
  log::info("store", "opening store with node ID " + options_.node_id + ", listening on " + options_.raft_addr);
  const auto measure = [this](const replica::View& view, std::int64_t wanted, store::AdmissionQueue::Measured done) {
    auto report = [this, pinned = pin(), done = std::move(done)](std::int64_t bytes) { if_open([&] { done(bytes); }); };
    measure_followers(process_.monitor, view, node_->identity().raft_id, wanted, std::move(report));
  };
  const store::Options options{
      .data_dir = options_.data_dir,
      .self = node_->identity().raft_id,
      .timing = timing_of(options_, info_),
      .limits = {.queue_bytes = process_budget().scaled(replica::Limits().queue_bytes, 8),
                 .enqueue_time = options_.raft_apply_timeout.count() > 0 ? options_.raft_apply_timeout
                                                                         : config::Duration::max(),
                 .write_timeout = options_.write_timeout,
                 .first_segment_bytes = info_.is_main() ? replica::Limits().first_segment_bytes : kSmallSegment},
      .caches = caches_of(options_, info_),
      .foreign_keys = options_.fk,
      .capture = wants_changes(),
      .blameless = blameless,
      .main = main,
      .disk_budget = &process_.disk_budget,
      .measure_followers = measure,
      .read_connections_max = static_cast<int>(options_.db_max_ro_conns),
      .read_connections_max_is_strict = is_strict_limit(options_, "db-max-ro-conns"),
      .net_threads = server_->net_threads(),
      .slow_query_log = options_.slow_query_log,
      .transactions = {.limits = {.total = options_.tx_timeout,
                                  .statements = static_cast<std::size_t>(options_.tx_max_statements),
                                  .bytes = options_.tx_max_size},
                       .turn = options_.tx_turn_timeout,
                       .drain = options_.tx_drain_timeout,
                       .changed_bytes = options_.tx_max_changes,
                       .open_max = static_cast<std::size_t>(options_.tx_max_open),
                       .open_max_is_strict = is_strict_limit(options_, "tx-max-open"),
                       .write_timeout = options_.write_timeout},
      .keeper = {.log_entries = options_.raft_snap,
                 .wal_bytes = options_.raft_snap_wal_size,
                 .interval = options_.raft_snap_int,
                 .vacuum_every = options_.auto_vacuum_int,
                 .optimize_every = options_.auto_optimize_int},
      .encoders = hrana::choose_encoder};
  std::optional<io::DiskBudget::Loan> loan;  // not for a new database
  if (process_.disk.exists(options_.data_dir + "/raft").value_or(false)) loan.emplace(process_.disk_budget);
  RQ_TRY(store_, store::Store::open(options, process_.disk, process_.clock, process_.rng, metrics_, *node_));
  return {};
}

Result<> Database::before_cluster() {
  for (const auto& part : parts_)
    if (const Result<> ready = part->before_cluster(*store_); !ready)
      return fail(Errc::BadRequest, ready.error().detail);
  return {};
}

Result<> Database::found(std::uint64_t cluster_id) {
  replica::MembershipRecord record{.cluster_id = cluster_id, .secret = replica::random_secret(process_.rng)};
  record.members.put(node_->view().self());
  return bootstrap(std::move(record), {.voters = {node_->identity().raft_id}});
}

bool Database::has_state() const { return store_->replica().has_state(); }

raft::ConfState Database::stored_conf() const { return store_->replica().stored_conf(); }

Result<> Database::bootstrap(replica::MembershipRecord record, raft::ConfState conf) {
  return store_->replica().bootstrap(std::move(record), std::move(conf));
}

void Database::add_member(replica::Member member, replica::ConfDone done) {
  store_->replica().join(std::move(member), process_.clock.now() + cluster::kMembershipTimeout, std::move(done));
}

void Database::remove_member(std::string node_id, replica::ConfDone done) {
  store_->replica().remove(std::move(node_id), process_.clock.now() + cluster::kMembershipTimeout, std::move(done));
}

Result<> Database::start(database::NodeOptions options) {
  RQ_CHECK(store_->start());
  options.contact = options_.raft_heartbeat_timeout;
  options.wants_changes = wants_changes();
  options.backlog = std::bind_front(&Database::backlog, this);
  options.images = {.zstd = options_.compress_snap_transport, .bytes_per_second_max = options_.snap_transport_rate};
  options.proof = {.scrub_interval = options_.scrub_int};
  node_->open(*store_, options);
  return {};
}

bool Database::flush_queue(std::chrono::milliseconds within) {
  const std::shared_ptr<void> pause = process_.program.pause_stop_limit();
  return api_->stop_queue(within);
}

void Database::await_backlog() const { node_->await_backlog(process_.clock.now() + std::chrono::milliseconds(700)); }

void Database::drain(SteadyTime since) {
  node_->announce_stop();
  step_down();
  node_->await_transactions(since, since + options_.tx_drain_timeout, transaction::Transactions::Leftovers::Keep);
}

void Database::end_transactions(SteadyTime deadline) {
  node_->await_transactions(SteadyTime::max(), deadline, transaction::Transactions::Leftovers::RollBack);
}

void Database::avoid_successors(std::set<std::string> node_ids) {
  const std::lock_guard lock(avoided_mutex_);
  avoided_ = std::move(node_ids);
}

// 0: any voter will do. nullopt: none will.
std::optional<RaftId> Database::choose_successor() const {
  const replica::View view = store_->raft_view();
  const std::lock_guard lock(avoided_mutex_);
  if (avoided_.empty()) return RaftId{};
  std::optional<RaftId> chosen;
  SteadyTime latest = process_.clock.now() - options_.raft_heartbeat_timeout;
  for (const auto& [id, heard] : view.contacts) {
    const replica::Member* const member = view.record.members.find(id);
    if (member == nullptr || !view.conf.is_voter(id) || avoided_.contains(member->node_id) || heard < latest) continue;
    chosen = id;
    latest = heard;
  }
  return chosen;
}

void Database::step_down() {
  if (!store_ || !options_.raft_shutdown_stepdown || !store_->is_leader() || node_->view().conf().voters.size() < 2)
    return;
  const std::optional<RaftId> successor = choose_successor();
  if (!successor) return log::info("rqlited", "keeping the leadership, because no other voter has the history archive");
  log::info(log::Event::SteppingDown, "rqlited", "stepping down as Leader before shutdown");
  await_backlog();
  auto done = std::make_shared<std::promise<Result<>>>();
  auto future = done->get_future();
  store_->transactions().transfer_leadership(*successor, std::chrono::seconds(2),
                                             [done](Result<> result) { done->set_value(std::move(result)); });
  if (const Result<> moved = future.get(); !moved)
    log::warn("rqlited", "leadership transfer failed: " + moved.error().text());
}

void Database::interrupt() {
  for (const auto& part : std::views::reverse(parts_)) part->stop();
  node_->stop_parking();
  if (store_) store_->interrupt();
  if (api_) api_->stop_workers();
  for (const auto& part : std::views::reverse(parts_)) part->flush();
}

void Database::close() {
  if (front_) front_->closing = true;
  workers_.stop();
  {
    const std::lock_guard lock(open_mutex_);
    closed_ = true;
  }
  node_->close();
  transport_->stop();
  if (store_) store_->stop();
  wait_for_spill_io();
  for (const auto& part : std::views::reverse(parts_)) part->finish();
  if (front_) std::exchange(front_, nullptr)->stopped = true;
}

void Database::release_requests() {
  parts_.clear();
  store_.reset();
}

}  // namespace rq::hosting
