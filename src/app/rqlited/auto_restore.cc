// -auto-restore: a new cluster begins with a backup (archive/downloader.h).
//
// The file is brought here before this node founds or joins anything. Then `restore` loads it (first_load.h),
// after it has created the other databases (restore/database_creation.h), each of which then downloads its own backup.
#include <atomic>
#include <cstdlib>
#include <thread>

#include "app/rqlited/part.h"
#include "archive/database_places.h"
#include "archive/downloader.h"
#include "base/contain.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_event.h"
#include "base/log_scope.h"
#include "base/thread_name.h"
#include "restore/backup_plan.h"
#include "restore/first_load.h"
#include "restore/procedure.h"
#include "restore/saved_settings.h"

namespace rq::app {
namespace {

constexpr std::size_t kConfigBytesMax = 1u << 20;
constexpr const char* kImage = "image";
constexpr auto kAfterFailure = std::chrono::seconds(5);

std::string folder(const store::Store& store) { return store.data_dir() + "/restore"; }

// Also of what a process left that was killed.
Result<> clean(store::Store& store) {
  const Result<std::vector<std::string>> names = store.disk().list(folder(store));
  if (!names) return {};
  for (const std::string& name : *names) RQ_CHECK(store.disk().remove(folder(store) + "/" + name));
  return store.disk().remove_dir(folder(store));
}

// For a database besides `main` whose catalog entry names a backup.
class DatabaseAutoRestore final : public Part {
 public:
  explicit DatabaseAutoRestore(std::shared_ptr<restore::RestoreQueue> queue) : queue_(std::move(queue)) {}

  void start(const Surroundings& around) override {
    // A node that joins cannot have -auto-restore. The backup is found by its label, so another place does no harm.
    file_ = around.options.auto_restore.empty() ? around.options.auto_backup : around.options.auto_restore;
    info_ = &around.database;
    node_ = &around.node;
    clock_ = &around.clock;
    metrics_ = &around.metrics;
  }

  Result<> before_cluster(store::Store& store) override {
    RQ_CHECK(clean(store));
    if (!store.is_untouched()) return {};
    config_ = read_config(store);
    if (config_)
      place_ = archive::open_database_place(config_->target, info_->name, store.disk(), *clock_, archive::Use::Read);
    restore_.emplace(
        *node_, store, *queue_, stopping_,
        restore::DatabaseRestore::Source{[this, &store] { return build(store); }, [&store] { (void)clean(store); }});
    return {};
  }

  void status(JsonTree& tree) const override {
    if (restore_) restore_->status(tree);
  }

  void stop() override {
    stopping_ = true;
    if (place_) place_->cancel();
    if (restore_) restore_->join();
  }

 private:
  Result<archive::RestoreConfig> read_config(store::Store& store) const {
    if (file_.empty())
      return fail(Errc::Unsupported, "this node needs -auto-restore or -auto-backup until the restore has finished");
    RQ_TRY(const std::string text, io::read_file(store.disk(), file_, kConfigBytesMax));
    return archive::parse_restore_config(text, std::getenv);
  }

  Result<restore::DatabaseRestore::Image> build(store::Store& store) {
    if (!config_) return fail(config_.error());
    RQ_CHECK(store.disk().make_dirs(folder(store)));
    RQ_TRY(const archive::Download download,
           restore::download_database({*config_, info_->name, info_->restore_from, folder(store), kImage}, *place_, store.disk(),
                             *clock_, *metrics_));
    restore::SavedSettings settings = restore::parse_settings_label(download.settings);
    for (const std::string& item : settings.unknown)
      log::warn(log::Event::Restore, "rqlited",
                "auto-restore: skipping a saved setting that this version does not support: " + item);
    restore::DatabaseRestore::Image out{.path = folder(store) + "/" + kImage,
                               .pragmas = std::move(settings.pragmas),
                               .description = friendly_size(download.image.bytes) + " from " + download.file.name};
    out.image.set_size(download.image.bytes);
    out.image.set_digest(download.image.digest);
    out.image.set_name("load-restore-" + hex_text(SystemRng().next()));
    return out;
  }

  const std::shared_ptr<restore::RestoreQueue> queue_;
  std::string file_;
  const DatabaseInfo* info_ = nullptr;  // these from start() on
  database::Node* node_ = nullptr;
  Clock* clock_ = nullptr;
  Metrics* metrics_ = nullptr;
  Result<archive::RestoreConfig> config_;
  std::unique_ptr<archive::Place> place_;
  std::atomic<bool> stopping_{false};
  std::optional<restore::DatabaseRestore> restore_;
};

class AutoRestore final : public Part {
 public:
  std::unique_ptr<Part> for_database(const DatabaseInfo& database) const override {
    if (!restore::is_backup_source(database.restore_from)) return nullptr;
    return std::make_unique<DatabaseAutoRestore>(queue_);
  }

  void start(const Surroundings& around) override {
    databases_ = &around.databases;
    file_ = around.options.auto_restore;
    node_ = &around.node;
    clock_ = &around.clock;
    metrics_ = &around.metrics;
  }

  Result<> before_cluster(store::Store& store) override {
    RQ_CHECK(clean(store));
    queue_->main_is_restored = [&store] { return !store.is_untouched(); };
    if (file_.empty()) return {};
    if (!restore::is_in_new_cluster(store)) {
      log::info("rqlited", "auto-restore requested, but data already exists in " + store.data_dir() + ", skipping");
      metrics_->counter("store", "num_auto_restores_skipped").add();
      return {};
    }
    log::info("rqlited", "auto-restore requested, initiating download");
    const auto failed = [](const std::string& why) { return "failed to download auto-restore file: " + why; };
    const Result<std::string> text = io::read_file(store.disk(), file_, kConfigBytesMax);
    if (!text) return fail(Errc::BadRequest, failed("failed to read auto-restore file: " + text.error().text()));
    const Result<archive::RestoreConfig> config = archive::parse_restore_config(*text, std::getenv);
    if (!config) return fail(Errc::BadRequest, failed("failed to parse auto-restore file: " + config.error().text()));
    for (const std::string& remark : config->remarks) log::warn("downloader", file_ + ": " + remark);
    continue_on_failure_ = config->continue_on_failure;
    const Result<std::optional<archive::Download>> download = fetch(*config, store);
    if (!download) {
      std::string why = failed(download.error().text());
      if (!continue_on_failure_) return fail(Errc::BadRequest, std::move(why));
      log::error("rqlited", why + ", continuing with node startup anyway");
      return clean(store);
    }
    if (!*download) {
      log::warn(log::Event::Restore, "rqlited",
                "auto-restore: there is no backup at " + config->target.shown(config->target.name) +
                    " yet, starting without one");
      metrics_->counter("store", "num_auto_restores_skipped").add();
      return clean(store);
    }
    image_.set_size((*download)->image.bytes);
    image_.set_digest((*download)->image.digest);
    settings_ = restore::parse_settings_label((*download)->settings);
    for (const std::string& item : settings_.unknown)
      log::warn(log::Event::Restore, "rqlited",
                "auto-restore: skipping a saved setting that this version does not support: " + item);
    store.hold(true);
    if (!plan_.databases.empty()) store.expect_long_hold();
    thread_ = start_thread([this, &store] {
      name_this_thread("restore");
      contained("restore", [this, &store] { restore(store); });
      if (!stopping_ && !node_->view().stopping()) store.hold(false);
      if (const Result<> cleaned = clean(store); !cleaned) log::warn("rqlited", cleaned.error().text());
    });
    return {};
  }

  void stop() override {
    stopping_ = true;
    if (thread_.joinable()) thread_.join();
  }

 private:
  Result<std::optional<archive::Download>> fetch(const archive::RestoreConfig& config, store::Store& store) {
    RQ_TRY(const std::unique_ptr<archive::Place> place,
           archive::open(config.target, store.disk(), *clock_, archive::Use::Read));
    RQ_CHECK(store.disk().make_dirs(folder(store)));
    RQ_TRY(std::optional<archive::Download> download,
           archive::Downloader(config, *place, store.disk(), *clock_, *metrics_).run(folder(store), kImage));
    if (!download) return download;
    RQ_TRY(plan_, restore::plan_backup_restore(config, *place, download->file, store.disk(), *clock_));
    return download;
  }

  // Nothing: as for FirstLoad::load().
  std::optional<Result<Index>> create_and_load(restore::FirstLoad& first, store::Store& store) {
    // A cluster that has dropped all its databases and never wrote to `main` only looks new.
    if (plan_.cluster == restore::cluster_label(node_->record())) plan_.databases.clear();
    if (const Result<> created = restore::create_databases(plan_.databases, *node_, store, *databases_, stopping_); !created)
      return created.error().code == Errc::Io ? std::optional(Result<Index>(fail(created.error()))) : std::nullopt;
    return first.load(folder(store) + "/" + kImage, image_, settings_.pragmas);
  }

  void restore(store::Store& store) {
    cluster::View& view = node_->view();
    restore::FirstLoad first(*node_, store, stopping_);
    for (restore::FirstLoad::Turn turn = first.await_turn(); turn != restore::FirstLoad::Turn::Stopping; turn = first.await_turn()) {
      if (turn == restore::FirstLoad::Turn::HasData) {
        log::info("rqlited", "different node became leader, not performing auto-restore");
        metrics_->counter("store", "num_auto_restores_skipped").add();
        return;
      }
      image_.set_name("load-restore-" + hex_text(SystemRng().next()));
      const std::optional<Result<Index>> loaded = create_and_load(first, store);
      if (!loaded) continue;
      // The other databases wait for `main`, so giving up would leave them unavailable.
      if (*loaded || (continue_on_failure_ && plan_.databases.empty())) return tell(*loaded);
      // Clients must not get an empty database in place of the backup.
      metrics_->counter("store", "num_auto_restores_failed").add();
      log::error("rqlited", "auto-restore failed, retrying; this node serves no requests until it succeeds: " +
                                loaded->error().text());
      (void)view.wait_until(clock_->now() + kAfterFailure, [this] { return stopping_.load(); });
    }
  }

  void tell(const Result<Index>& loaded) {
    metrics_->counter("store", loaded ? "num_auto_restores" : "num_auto_restores_failed").add();
    if (loaded)
      log::info(log::Event::Restore, "rqlited",
                "auto-restore: restored " + friendly_size(image_.size()) + " from the backup");
    else
      log::error("rqlited", "auto-restore failed, the database is empty: " + loaded.error().text());
  }

  std::string file_;
  database::Node* node_ = nullptr;  // these from start() on
  Clock* clock_ = nullptr;
  Metrics* metrics_ = nullptr;
  Databases* databases_ = nullptr;
  const std::shared_ptr<restore::RestoreQueue> queue_ = std::make_shared<restore::RestoreQueue>();
  pb::LoadImage image_;  // these four are the thread's
  restore::BackupPlan plan_;
  restore::SavedSettings settings_;
  bool continue_on_failure_ = false;
  std::atomic<bool> stopping_{false};
  std::thread thread_;
};

}  // namespace

std::unique_ptr<Part> make_auto_restore() { return std::make_unique<AutoRestore>(); }

}  // namespace rq::app
