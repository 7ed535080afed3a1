#include "app/rqlited/server.h"

#include <sqlite3.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <ranges>

#include "app/rqlited/import.h"
#include "app/rqlited/sql_texts.h"
#include "app/rqlited/version.h"
#include "base/address.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/spill.h"
#include "extensions/folder.h"
#include "hrana/encoder.h"
#include "http/body_parser.h"
#include "import/placement.h"
#include "ops/status.h"
#include "store/recover.h"
#include "store/temp_folder.h"
#include "transaction/transactions.h"

namespace rq::app {
namespace {

static_assert(http::kWriteBytesMax == replica::Limits().proposal_bytes);

constexpr std::string_view kBanner =
    "            _ _ _\n"
    "  _ __ __ _| (_) |_ ___   _     _\n"
    " | '__/ _` | | | __/ _ \\_| |_ _| |_\n"
    " | | | (_| | | | ||  __/_   _|_   _|\n"
    " |_|  \\__, |_|_|\\__\\___| |_|   |_|\n"
    "         |_|      SQLite, replicated\n\n";

tl::unexpected<Error> failed(std::string_view what, const Error& error) {
  return fail(error.code, std::string(what) + error.text());
}

replica::Timing timing_of(const config::Options& options) {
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
  return timing;
}

Result<store::NodeFile> identity_of(io::Disk& disk, const config::Options& options, bool to_import, Rng& rng) {
  RQ_TRY(const std::optional<store::NodeFile> stored, store::read_node_file(disk, options.data_dir));
  if (stored) {
    if (stored->node_id != options.node_id)
      log::warn("rqlited",
                "data directory belongs to node " + stored->node_id + ", continuing as node " + options.node_id);
    store::NodeFile node = *stored;
    node.node_id = options.node_id;
    return node;
  }
  store::NodeFile node{.raft_id = RaftId{rng.next() | 1}, .node_id = options.node_id};
  if (to_import) return node;  // written with all the rest, when it is imported
  RQ_CHECK(store::write_node_file(disk, options.data_dir, node));
  return node;
}

}  // namespace

void die(const std::string& text) {
  log::error("rqlited", text);
  std::fflush(nullptr);
  ::_exit(1);  // not exit(): other threads run
}

void Server::say_what_starts() const {
  if (options_.cdc_config.empty()) std::fwrite(kBanner.data(), 1, kBanner.size(), stdout);  // else changes may go there
  std::fflush(stdout);
  const BuildInfo& build = build_info();
  const std::string toolchain(build.toolchain), compiler(build.compiler);
  log::info("rqlited", std::string("rqlited starting, version ") + kVersion + ", SQLite " + sqlite3_libversion() +
                           ", commit " + std::string(build.commit) + ", compiler (toolchain) " + toolchain +
                           ", compiler (command) " + compiler);
  log::info("rqlited", toolchain + ", target architecture is " + std::string(build.architecture) +
                           ", operating system target is linux");
  std::string command;
  for (const std::string& word : shown_arguments_) command += (command.empty() ? "" : " ") + word;
  log::info("rqlited", "launch command: " + command);
}

void Server::prepare_parts() {
  for (const auto& part : parts_)
    if (const Result<> prepared = part->prepare(disk_); !prepared) die(prepared.error().detail);
  Result<std::unique_ptr<Discovery>> discovery = Discovery::create(options_, disk_, clock_);
  if (!discovery) die(discovery.error().detail);
  discovery_ = *std::move(discovery);
}

Result<> Server::prepare_directory() {
  const std::string node_file = options_.data_dir + "/node.json";
  preexisting_ = disk_.exists(node_file).value_or(true);  // asked first: only a member waits for a failing disk
  RQ_CHECK(disk_.make_dirs(options_.data_dir));
  RQ_TRY(io::DirectoryLock lock, io::DirectoryLock::take(options_.data_dir));
  lock_.emplace(std::move(lock));
  RQ_TRY(to_import_, settle_imports(disk_, options_.data_dir, metrics_));
  old_files_ = disk_.exists(options_.data_dir + "/" + import::kSetAside).value_or(false);
  RQ_CHECK(store::set_temp_folder(disk_, options_.data_dir, std::getenv("SQLITE_TMPDIR")));
  store::spill_into_temp_folder(std::getenv("RQLITE_TEST_SPILL_CHUNK"));
  RQ_CHECK(extensions::prepare(
      disk_, {.data_dir = options_.data_dir, .paths = options_.extensions, .trusted = options_.extensions_trust}));
  RQ_TRY(const bool there, disk_.exists(node_file));
  preexisting_ = to_import_ || there;
  log::info("rqlited",
            (preexisting_ ? "preexisting node state detected in " : "no preexisting node state detected in ") +
                options_.data_dir + (preexisting_ ? "" : ", node may be bootstrapping"));
  RQ_TRY(identity_, identity_of(disk_, options_, to_import_, rng_));
  // A peers.json beside data of rqlite names the members of that cluster: the import reads it.
  RQ_TRY(const bool recovered,
         to_import_ ? Result<bool>(false) : store::recover_at_start(disk_, options_.data_dir, identity_));
  if (recovered) metrics_.counter("store", "num_recoveries").add();
  return {};
}

// Binds the ports before the database is opened: a second process on the same ports ends here and has touched no data.
// HTTP answers while the database still opens.
void Server::start_edges(bool talks_to_peers) {
  listen_to_nodes(talks_to_peers);
  listen_to_clients();
}

void Server::listen_to_nodes(bool talks_to_peers) {
  Result<PortTls> for_nodes = node_tls(options_);
  if (!for_nodes) die(for_nodes.error().text());
  node_tls_ = *std::move(for_nodes);
  auto transport = transport::Transport::listen(
      {.bind_addr = options_.raft_addr,
       .advertised_addr = options_.raft_adv_addr,
       .self = identity_.raft_id,
       .connect_timeout = std::chrono::duration_cast<std::chrono::milliseconds>(options_.cluster_connect_timeout),
       .tls_server = node_tls_.server,
       .tls_client = node_tls_.client,
       .raft_queue_bytes_max = process_budget().scaled(transport::Options().raft_queue_bytes_max, 32)},
      metrics_);
  if (!transport) die(transport.error().text());
  transport_ = *std::move(transport);
  log::info("mux", std::string(node_tls_.server ? "TLS mux" : "mux") + " serving on " + options_.raft_addr +
                       ", advertising " + options_.raft_adv_addr);
  Result<std::unique_ptr<auth::Authority>> users = authority(options_);
  if (!users) die(users.error().text());
  authority_ = *std::move(users);
  const database::Identity identity{.node_id = options_.node_id,
                                    .raft_id = identity_.raft_id,
                                    .raft_addr = options_.raft_adv_addr,
                                    .api_addr = options_.http_adv_addr,
                                    .https = !options_.http_cert.empty(),
                                    .read_replica = options_.raft_non_voter,
                                    .version = kVersion};
  node_ = std::make_unique<database::Node>(identity, *transport_, authority_.get(), clock_, metrics_);
  if (talks_to_peers) {
    transport_->start(node_->handlers());
    log::info("cluster", "service listening on " + options_.raft_adv_addr);
  }
}

void Server::listen_to_clients() {
  const unsigned net_threads = std::max(1u, std::thread::hardware_concurrency() / 2);
  Result<PortTls> for_clients = http_tls(options_);
  if (!for_clients) die(for_clients.error().text());
  http_tls_ = *std::move(for_clients);
  auto http = http::Server::listen(options_.http_addr, net_threads, {.drain = std::chrono::milliseconds(1200)},
                                   http_tls_.server);
  if (!http) die("failed to start HTTP server: " + http.error().text());
  http_ = *std::move(http);
  http::ApiOptions api{.version = kVersion,
                       .allow_origin = options_.http_allow_origin,
                       .https = !options_.http_cert.empty(),
                       .advertised_addr = options_.http_adv_addr,
                       .bind_addr = options_.http_addr,
                       .authority = authority_.get(),
                       .queue = {.name = std::to_string(node_->identity().raft_id.value),
                                 .capacity = static_cast<std::size_t>(options_.write_queue_capacity),
                                 .batch_size = static_cast<std::size_t>(options_.write_queue_batch_size),
                                 .timeout = options_.write_queue_timeout,
                                 .transaction = options_.write_queue_tx,
                                 .disallowed = is_disallowed,
                                 .alone = reaches_beyond_itself}};
  api_ = std::make_unique<http::Api>(std::move(api), *node_, clock_, metrics_);
  start_parts();
  node_->set_net_poster([server = http_.get()](unsigned thread, std::function<void()> work) {
    server->on_net_thread(thread, std::move(work));
  });
  http_->start(*api_);
  log::info("http", "execute queue processing started with capacity " + std::to_string(options_.write_queue_capacity) +
                        ", batch size " + std::to_string(options_.write_queue_batch_size) + ", timeout " +
                        go_duration_text(options_.write_queue_timeout));
  log::info("http", "service listening on " + options_.http_addr);
}

void Server::start_parts() {
  ops::add_status_page(*api_, workers_, metrics_, [this](JsonTree& tree) {
    ops::put_node(tree, options_, *node_);
    api_->status(tree);
    put_http_tls(tree["http"]["tls"], options_);
    const bool open = node_->store_if_open() != nullptr;  // it closes only after the workers have stopped
    for (const auto& part : parts_) {
      part->process_status(tree);
      if (open) part->status(tree);
    }
    if (discovery_) discovery_->status(tree["disco"]);
  });
  const auto module_status = [this](JsonTree& tree) {
    for (const auto& part : parts_) part->status(tree);
  };
  const Surroundings around{options_, shown_arguments_, started_, clock_,   metrics_,
                            *node_,   *api_,            *http_,   workers_, module_status};
  for (const auto& part : parts_) part->start(around);
  for (const auto& route : api_->stats()) log::debug("http", "route registered, path=" + route->endpoint);
}

Result<> Server::start() {
  if (const Result<> prepared = prepare_directory(); !prepared) return failed(kStoreFailed, prepared.error());
  if (stopping_) return fail(Errc::Canceled);
  start_edges(true);
  phase_ = Phase::Edges;
  if (stopping_) node_->cancel_waits();
  RQ_CHECK(import());
  if (upgraded_) return {};
  if (const Result<> awaited = await_recovery(); !awaited) return failed(kStoreFailed, awaited.error());
  if (upgraded_) return {};
  if (const Result<> opened = open_store(); !opened) return failed(kStoreFailed, opened.error());
  if (stopping_) return fail(Errc::Canceled);
  phase_ = Phase::Store;
  for (const auto& part : parts_)
    if (const Result<> ready = part->before_cluster(*store_); !ready)
      return fail(Errc::BadRequest, ready.error().detail);
  if (const Result<> formed = form_cluster(); !formed) return failed("clustering failure: ", formed.error());
  report_leader();
  say_where_it_serves();
  return {};
}

Result<> Server::import() {
  if (!to_import_) return {};
  const auto import_it = [this]() -> Result<> {
    RQ_TRY(const OldDirectory old, hold_old_directory(disk_, options_.data_dir));
    if (!old.survey.single()) return upgrade(old.survey);
    return import_at_start(disk_, options_, old.survey, node_->view().self(), rng_, clock_, metrics_,
                           [this] { return stopping_.load(); });
  };
  const Result<> imported = import_it();
  if (imported) return {};
  if (imported.error().code == Errc::Canceled)
    log::info("import", "the import was interrupted and will start over when this node restarts");
  return failed(std::string(kStoreFailed) + "import: ", imported.error());
}

// One of several members: they become one new cluster together.
Result<> Server::upgrade(const import::Survey& survey) {
  upgrade::Options options{.dir = options_.data_dir,
                           .self = node_->view().self(),
                           .foreign_keys = options_.fk,
                           .names = other_nodes(),
                           .credentials = join_credentials(),
                           .on_progress = import_progress(clock_, [this] { return stopping_.load(); })};
  RQ_TRY(upgrade_,
         upgrade::Upgrade::open(std::move(options), survey, disk_, *transport_, node_->door(), clock_, rng_, metrics_));
  RQ_CHECK(upgrade_->run([this] { return stopping_.load(); }));
  upgraded_ = true;
  return {};
}

bool Server::wants_changes() const {
  return std::ranges::any_of(parts_, [](const auto& part) { return part->wants_changes(); });
}

void Server::say_where_it_serves() const {
  const std::string url = http_url(!options_.http_cert.empty(), options_.http_adv_addr);
  log::info("rqlited", "node HTTP API available at " + url);
  const AddressParts parts = split_address(options_.http_adv_addr).value_or(AddressParts());
  log::info("rqlited", "connect using the command-line tool via 'rqlite -H " + std::string(parts.host) + " -p " +
                           std::string(parts.port.value_or("")) + "'" +
                           (options_.http_cert.empty() ? "" : ", adding '-s https'"));
  if (api_->serves("/console/")) log::info("rqlited", "visit the rqlite console for this node at " + url + "/console/");
}

Result<> Server::open_store() {
  log::info("store", "opening store with node ID " + options_.node_id + ", listening on " + options_.raft_addr);
  const store::Options options{
      .data_dir = options_.data_dir,
      .self = identity_.raft_id,
      .timing = timing_of(options_),
      .limits = {.queue_bytes = process_budget().scaled(replica::Limits().queue_bytes, 8),
                 .enqueue_time = options_.raft_apply_timeout.count() > 0 ? options_.raft_apply_timeout
                                                                         : config::Duration::max(),
                 .write_timeout = options_.write_timeout},
      .foreign_keys = options_.fk,
      .capture = wants_changes(),
      .blameless = legacy_ ? legacy_->blameless : Index{},
      .read_connections_max = static_cast<int>(options_.db_max_ro_conns),
      .net_threads = http_->net_threads(),
      .slow_query_log = options_.slow_query_log,
      .transactions = {.limits = {.total = options_.tx_timeout,
                                  .statements = static_cast<std::size_t>(options_.tx_max_statements),
                                  .bytes = options_.tx_max_size},
                       .turn = options_.tx_turn_timeout,
                       .changed_bytes = options_.tx_max_changes,
                       .open_max = static_cast<std::size_t>(options_.tx_max_open),
                       .write_timeout = options_.write_timeout},
      .keeper = {.log_entries = options_.raft_snap,
                 .wal_bytes = options_.raft_snap_wal_size,
                 .interval = options_.raft_snap_int,
                 .vacuum_every = options_.auto_vacuum_int,
                 .optimize_every = options_.auto_optimize_int},
      .encoders = hrana::choose_encoder};
  RQ_TRY(store_, store::Store::open(options, disk_, clock_, rng_, metrics_, *node_));
  if (const Result<> done = extensions::forget_earlier(disk_, options_.data_dir, sql::extensions_in_use()->id); !done)
    log::warn("extensions", "cannot remove unused extensions of earlier runs: " + done.error().text());
  return {};
}

int Server::stop(Stop how) {
  if (phase_ < Phase::Edges) return 0;
  int code = 0;
  const bool member = store_ && node_->view().conf().contains(identity_.raft_id);
  log::info("http", "closing HTTP service on " + options_.http_addr);
  // Queued writes that were acknowledged are written first. All the limits below add up to less than five seconds, also
  // without a majority.
  api_->stop_queue(std::chrono::milliseconds(700));
  if (member && how == Stop::ForGood && options_.raft_cluster_remove_shutdown) {
    if (const Result<> removed = node_->leave(join_credentials()); !removed) {
      log::error("rqlited", "failed to remove this node from cluster before shutdown: " + removed.error().text());
      code = 1;
    }
  } else if (store_ && options_.raft_shutdown_stepdown && store_->replica().is_leader() &&
             node_->view().conf().voters.size() > 1) {
    log::info("rqlited", "stepping down as Leader before shutdown");
    auto done = std::make_shared<std::promise<Result<>>>();
    auto future = done->get_future();
    store_->transactions().when_none_writes(std::chrono::milliseconds(500), [this, done] {
      store_->replica().transfer(RaftId{}, clock_.now() + std::chrono::milliseconds(1500),
                                 [done](Result<> result) { done->set_value(std::move(result)); });
    });
    if (const Result<> moved = future.get(); !moved)
      log::warn("rqlited", "leadership transfer failed: " + moved.error().text());
  }
  for (const auto& part : std::views::reverse(parts_)) part->stop();
  node_->stop_parking();
  if (store_) store_->interrupt();  // an endless statement must not hold up the end of HTTP
  if (authority_) authority_->stop();
  http_->stop();
  workers_.stop();
  if (!starter_.joinable()) reporter_.reset();  // else the thread `start` still uses it
  node_->close();
  transport_->stop();
  if (store_) store_->stop();
  wait_for_spill_io();
  for (const auto& part : std::views::reverse(parts_)) part->finish();
  log::info("store", "store closed with node ID " + options_.node_id);
  log::info("rqlited", "rqlite server stopped");
  return code;
}

}  // namespace rq::app
