#include "app/rqlited/server.h"

#include <sqlite3.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <set>

#include "app/rqlited/import.h"
#include "app/rqlited/service_manager.h"
#include "app/rqlited/version.h"
#include "base/address.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/this_process.h"
#include "extensions/folder.h"
#include "hosting/directory.h"
#include "import/placement.h"
#include "ops/node_files.h"
#include "ops/status.h"
#include "store/recover.h"
#include "store/temp_folder.h"

namespace rq::app {
namespace {

constexpr std::chrono::minutes kMovesMax{5};  // that a node which removes itself waits for its databases to move
constexpr std::chrono::seconds kLastTransactions{1};  // for those that began during the shutdown

constexpr std::string_view kBanner =
    "            _ _ _\n"
    "  _ __ __ _| (_) |_ ___   _     _\n"
    " | '__/ _` | | | __/ _ \\_| |_ _| |_\n"
    " | | | (_| | | | ||  __/_   _|_   _|\n"
    " |_|  \\__, |_|_|\\__\\___| |_|   |_|\n"
    "         |_|      SQLite, replicated\n\n";

std::unexpected<Error> failed(std::string_view what, const Error& error) {
  return fail(error.code, std::string(what) + error.text());
}

// The lock outlasts a killed node until the kernel has ended it, and any child that it has just forked.
Result<io::DirectoryLock> lock_data_directory(const std::string& dir) {
  Result<io::DirectoryLock> lock = io::DirectoryLock::take(dir);
  if (lock || lock.error().code != Errc::AlreadyExists) return lock;
  log::info("rqlited", lock.error().text() + "; waiting 2 s for it to exit");
  return io::DirectoryLock::wait_for(dir, std::chrono::seconds(2));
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

// The named databases are not open yet, so their ledgers say which sets they use.
Result<> forget_unused_extensions(io::Disk& disk, const store::Store& main) {
  std::set<std::uint32_t> in_use{main.extensions()->id};
  hosting::DatabaseDirectory directory(disk, main.data_dir());
  RQ_TRY(const std::vector<catalog::DatabaseId> ids, directory.list());
  for (const catalog::DatabaseId id : ids) {
    const Result<ledger::Contents> read = ledger::read(disk, ledger::paths_in(directory.path_of(id)).ledger);
    if (!read && read.error().code == Errc::NotFound) continue;  // it was never opened
    if (!read) return fail(read.error());
    in_use.insert(read->epoch.position.registers.extensions);
    for (const ledger::Line& line : read->lines) in_use.insert(line.position.registers.extensions);
  }
  return extensions::forget_earlier(disk, main.data_dir(), in_use);
}

}  // namespace

void die(const std::string& text) {
  log::error("rqlited", text);
  std::fflush(nullptr);
  ::_exit(1);  // not exit(): other threads run
}

Server::Server(const config::Options& options, std::vector<std::string> arguments,
               std::vector<std::unique_ptr<Part>> parts, Signals& signals)
    : options_(options), arguments_(std::move(arguments)), signals_(signals), main_(process_,
                                                                                    {.dir = options.data_dir,
                                                                                     .node_dir = options.data_dir,
                                                                                     .foreign_keys = options.fk,
                                                                                     .learner = options.raft_non_voter},
                                                                                    std::move(parts)) {}

Server::~Server() {
  signals_.let_go();
  monitor_.stop();
  if (databases_) databases_->release_requests();
  main_.release_requests();
}

hosting::Program Server::describe_program() {
  const auto add_status_page = [](const Surroundings& around, std::function<void(JsonTree&)> more) {
    ops::add_status_page(around.api, around.workers, around.metrics, [around, more = std::move(more)](JsonTree& tree) {
      ops::put_node(tree, around.options, around.node);
      around.api.status(tree);
      put_http_tls(tree["http"]["tls"], around.options);
      more(tree);
    });
  };
  return {.version = kVersion,
          .version_line = version_line(),
          .blameless = legacy_.value_or(Legacy{}).blameless_in,
          .add_status_page = add_status_page,
          .describe_files = [this] { return ops::describe_files(options_, disk_); },
          .pause_stop_limit = [] { return std::make_shared<StopPause>(); }};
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
  log::info("rqlited", "launch command: " + joined(shown_arguments_, " "));
}

void Server::prepare_parts() {
  for (const auto& part : main_.parts())
    if (const Result<> prepared = part->prepare(disk_); !prepared) die(prepared.error().detail);
  Result<std::unique_ptr<Discovery>> discovery = Discovery::create(options_, disk_, clock_);
  if (!discovery) die(discovery.error().detail);
  discovery_ = *std::move(discovery);
}

Result<> Server::prepare_directory() {
  const std::string node_file = options_.data_dir + "/node.json";
  preexisting_ = disk_.exists(node_file).value_or(true);  // asked first: only a member waits for a failing disk
  const bool is_new = !disk_.exists(options_.data_dir).value_or(true);
  RQ_CHECK(disk_.make_dirs(options_.data_dir));
  std::error_code unsupported;  // the directory holds all data and the cluster secret
  if (is_new)
    std::filesystem::permissions(options_.data_dir, std::filesystem::perms::others_all,
                                 std::filesystem::perm_options::remove, unsupported);
  RQ_TRY(io::DirectoryLock lock, lock_data_directory(options_.data_dir));
  lock_.emplace(std::move(lock));
  // Copies of extensions can need much more than the databases do, so each failed start quadruples the loan.
  const int failed_starts = legacy_ ? std::clamp(legacy_->starts_in_vain, 0, 3) : 0;
  start_loan_.emplace(disk_budget_, io::DiskBudget::kMargin << (2 * failed_starts));
  RQ_TRY(to_import_, settle_imports(disk_, options_.data_dir, main_.metrics()));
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
  if (recovered) main_.metrics().counter("store", "num_recoveries").add();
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
      main_.metrics());
  if (!transport) die(transport.error().text());
  log::info("mux", std::string(node_tls_.server ? "TLS mux" : "mux") + " serving on " + options_.raft_addr +
                       ", advertising " + options_.raft_adv_addr);
  Result<std::unique_ptr<auth::Authority>> users = authority(options_);
  if (!users) die(users.error().text());
  authority_ = *std::move(users);
  main_.connect(*std::move(transport), identity_.raft_id, authority_.get());
  if (talks_to_peers) {
    main_.transport().start(main_.node().handlers());
    log::info("cluster", "service listening on " + options_.raft_adv_addr);
  }
}

void Server::listen_to_clients() {
  const unsigned net_threads = thread_counts(usable_cores(), process_budget().stats().limit).net;
  Result<PortTls> for_clients = http_tls(options_);
  if (!for_clients) die(for_clients.error().text());
  http_tls_ = *std::move(for_clients);
  const http::Limits limits{.descriptors = descriptors().limit, .drain = std::chrono::milliseconds(1200)};
  auto http = http::Server::listen(options_.http_addr, net_threads, limits, http_tls_.server);
  if (!http) die("failed to start HTTP server: " + http.error().text());
  http_ = *std::move(http);
  databases_ = std::make_unique<hosting::Manager>(process_, main_, *http_, authority_.get());
  main_.serve(*http_, *databases_, [this](JsonTree& tree) {
    if (discovery_) discovery_->status(tree["disco"]);
  });
  router_ = std::make_unique<hosting::Router>(main_, *databases_, monitor_, *http_, clock_, rng_);
  monitor_.start(process_, main_, *databases_, authority_.get());
  http_->start(*router_);
  log::info("http", "execute queue processing started with capacity " + std::to_string(options_.write_queue_capacity) +
                        ", batch size " + std::to_string(options_.write_queue_batch_size) + ", timeout " +
                        go_duration_text(options_.write_queue_timeout));
  log::info("http", "service listening on " + options_.http_addr);
}

Result<> Server::start() {
  if (const Result<> prepared = prepare_directory(); !prepared) return failed(kStoreFailed, prepared.error());
  if (stopping_) return fail(Errc::Canceled);
  start_edges(true);
  phase_ = Phase::Edges;
  if (stopping_) main_.node().cancel_waits();
  // A start must not wait for other nodes, because scripts start them one after the other.
  if (to_import_ || disk_.exists(store::peers_path(options_.data_dir)).value_or(false)) report_started();
  RQ_CHECK(import());
  if (upgraded_) return {};
  if (const Result<> awaited = await_recovery(); !awaited) return failed(kStoreFailed, awaited.error());
  if (upgraded_) return {};
  if (const Result<> opened = open_store(); !opened) return failed(kStoreFailed, opened.error());
  if (stopping_) return fail(Errc::Canceled);
  phase_ = Phase::Store;
  RQ_CHECK(main_.before_cluster());
  report_started();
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
    return import_at_start(disk_, options_, old.survey, main_.node().view().self(), rng_, clock_, main_.metrics(),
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
                           .self = main_.node().view().self(),
                           .foreign_keys = options_.fk,
                           .names = other_nodes(),
                           .credentials = join_credentials(),
                           .on_progress = import_progress(clock_, [this] { return stopping_.load(); })};
  RQ_TRY(upgrade_, upgrade::Upgrade::open(std::move(options), survey, disk_, main_.transport(), main_.node().door(),
                                          clock_, rng_, main_.metrics()));
  RQ_CHECK(upgrade_->run([this] { return stopping_.load(); }));
  upgraded_ = true;
  return {};
}

void Server::say_where_it_serves() const {
  const std::string url = http_url(!options_.http_cert.empty(), options_.http_adv_addr);
  log::info("rqlited", "node HTTP API available at " + url);
  const AddressParts parts = split_address(options_.http_adv_addr).value_or(AddressParts());
  log::info("rqlited", "connect using the command-line tool via 'rqlite -H " + std::string(parts.host) + " -p " +
                           std::string(parts.port.value_or("")) + "'" +
                           (options_.http_cert.empty() ? "" : ", adding '-s https'"));
  if (main_.api().serves("/console/"))
    log::info("rqlited", "visit the rqlite console for this node at " + url + "/console/");
}

Result<> Server::open_store() {
  RQ_CHECK(main_.open_store(legacy_ ? legacy_->blameless : Index{}));
  start_loan_.reset();
  disk_budget_.maintain();
  if (const Result<> done = forget_unused_extensions(disk_, *main_.store()); !done)
    log::warn("extensions", "cannot remove unused extensions of earlier runs: " + done.error().text());
  return {};
}

bool Server::leave() {
  const bool has_databases = !databases_->snapshot()->copies.empty();
  const StopPause pause;
  const Result<> removed = main_.node().leave(join_credentials(), has_databases ? kMovesMax : std::chrono::minutes(0));
  if (removed) return true;
  log::error("rqlited", "failed to remove this node from cluster before shutdown: " + removed.error().text() +
                            (has_databases ? "; it remains a member, with the databases that have not moved" : ""));
  databases_->withdraw_removal();
  return false;
}

// Lets clients finish, or move to another node, while everything still works (docs/design/0027-failover.md).
void Server::drain(bool leaves) {
  using Leftovers = database::Draining::Leftovers;
  const StopPause pause;
  const auto for_all = [this, leaves](const std::function<void(hosting::Database&)>& step) {
    auto others = std::async(std::launch::async, [&] {
      if (leaves) {  // its copies have yet to move
        for (const std::shared_ptr<hosting::Database>& database : databases_->open_here()) step(*database);
        return;
      }
      databases_->stop_changes();
      databases_->for_all_at_once(step);
    });
    step(main_);
    others.get();
  };
  const SteadyTime since = clock_.now();
  for_all([since](hosting::Database& database) { database.drain(since); });
  router_->draining().await(since, since + options_.tx_drain_timeout, Leftovers::Keep);
  // No other node could serve the clients, and only this one can show and cancel what delays its shutdown.
  if (leaves || main_.node().view().members().size() < 2 || !main_.node().view().leader()) return;
  http_->stop_accepting();
  const SteadyTime until = clock_.now() + kLastTransactions;
  for_all([until](hosting::Database& database) { database.end_transactions(until); });
  router_->draining().await(SteadyTime::max(), until, Leftovers::RollBack);
}

int Server::stop(Stop how) {
  if (phase_ < Phase::Edges) return 0;
  monitor_.announce_stop();
  int code = 0;
  const bool member = main_.store() && main_.node().view().conf().contains(identity_.raft_id);
  log::info("http", "closing HTTP service on " + options_.http_addr);
  // Queued writes that were acknowledged are written first. The other limits below add up to less than five seconds,
  // also without a majority, plus -tx-drain-timeout if transactions are open.
  const auto flush_time = how == Stop::ForGood ? hosting::Database::kFlushBeforeExit : hosting::Database::kBriefFlush;
  const bool leaves = member && how == Stop::ForGood && options_.raft_cluster_remove_shutdown;
  if (member && how == Stop::ForGood) drain(leaves);
  // A node that leaves moves its databases first, so they must still run.
  auto others = std::async(leaves ? std::launch::deferred : std::launch::async, [this, flush_time] {
    router_->wind_down();
    return databases_->wind_down(flush_time);
  });
  if (!main_.flush_queue(flush_time)) code = 1;
  if (leaves) {
    main_.await_backlog();
    if (!leave()) code = 1;
  } else {
    main_.step_down();
  }
  if (!others.get()) code = 1;
  main_.interrupt();  // an endless statement must not hold up the end of HTTP
  if (authority_) authority_->stop();
  monitor_.stop();
  http_->stop();
  router_->stop();
  if (!starter_.joinable()) reporter_.reset();  // else the thread `start` still uses it
  databases_->close();
  main_.close();
  log::info("store", "store closed with node ID " + options_.node_id);
  log::info("rqlited", "rqlite server stopped");
  return code;
}

}  // namespace rq::app
