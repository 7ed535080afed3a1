// -auto-restore: a new cluster begins with a backup (archive/downloader.h).
//
// The file is downloaded before this node bootstraps or joins a cluster. Then restore::Procedure loads it, after it has
// created the other databases, each of which then downloads its own backup.
#include <atomic>
#include <cstdlib>

#include "app/rqlited/parts.h"
#include "archive/downloader.h"
#include "archive/locations.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_event.h"
#include "hosting/databases.h"
#include "restore/archived_users.h"
#include "restore/backup_plan.h"
#include "restore/downloads.h"
#include "restore/first_load.h"
#include "restore/procedure.h"

namespace rq::app {
namespace {

constexpr std::size_t kConfigBytesMax = 1u << 20;

class AutoRestore final : public Part {
 public:
  std::unique_ptr<Part> for_database(const DatabaseInfo& database) const override {
    if (!restore::is_backup_source(database.restore_from)) return nullptr;
    auto part = std::make_unique<AutoRestore>();
    part->queue_ = queue_;
    return part;
  }

  void start(const Surroundings& around) override {
    around_.emplace(around);
    file_ = around.options.auto_restore;
    // A node that joins cannot have -auto-restore. The backup is found by its label, so another place does no harm.
    if (file_.empty() && !around_->database.is_main()) file_ = around.options.auto_backup;
  }

  Result<> before_cluster(store::Store& store) override {
    RQ_CHECK(restore::clean_downloads(store));
    if (around_->database.is_main()) return begin_main(store);
    if (store.is_untouched()) begin_named(store);
    return {};
  }

  void status(JsonTree& tree) const override {
    if (procedure_) procedure_->status(tree);
  }

  void put_health(pb::health::Copy& copy) const override {
    if (procedure_) procedure_->describe(copy);
  }

  void stop() override {
    stopping_ = true;
    if (place_) place_->cancel();
    if (procedure_) procedure_->join();
  }

 private:
  void begin(store::Store& store, restore::Source source, restore::Policy policy) {
    source.clean = [&store] {
      if (const Result<> cleaned = restore::clean_downloads(store); !cleaned)
        log::warn("rqlited", cleaned.error().text());
    };
    procedure_.emplace(restore::Procedure::Context{around_->node, store, around_->databases, *queue_, stopping_,
                                                   around_->database.is_main()},
                       std::move(source), std::move(policy));
  }

  // ---- a database whose catalog entry names a backup

  void begin_named(store::Store& store) {
    const Result<archive::RestoreConfig> config = read_config(store);
    if (config) place_ = archive::open_database_backups(config->target, around_->database.name, archive::Use::Read);
    const auto build = [this, config, &store]() -> Result<restore::Image> {
      if (!config) return fail(config.error());
      const std::string dir = restore::downloads_directory(store);
      RQ_CHECK(store.disk().make_dirs(dir));
      RQ_TRY(const archive::Download download,
             restore::download_database(
                 {*config, around_->database.name, around_->database.restore_from, dir, restore::kDownloadName},
                 *place_, store.disk(), around_->clock, around_->metrics));
      return restore::image_of(download, store);
    };
    begin(store, {.build = build}, restore::Policy::of_named_database());
  }

  Result<archive::RestoreConfig> read_config(store::Store& store) const {
    if (file_.empty())
      return fail(Errc::Unsupported, "this node needs -auto-restore or -auto-backup until the restore has finished");
    RQ_TRY(const std::string text, io::read_file(store.disk(), file_, kConfigBytesMax));
    return archive::parse_restore_config(text, std::getenv);
  }

  // ---- `main`

  Result<> begin_main(store::Store& store) {
    queue_->main_is_restored = [&store] { return !store.is_untouched(); };
    if (file_.empty()) return {};
    if (!restore::is_in_new_cluster(store)) {
      log::info("rqlited", "auto-restore requested, but data already exists in " + store.data_dir() + ", skipping");
      around_->metrics.counter("store", "num_auto_restores_skipped").add();
      return {};
    }
    log::info("rqlited", "auto-restore requested, initiating download");
    const auto failed = [](const std::string& why) { return "failed to download auto-restore file: " + why; };
    const Result<std::string> text = io::read_file(store.disk(), file_, kConfigBytesMax);
    if (!text) return fail(Errc::BadRequest, failed("failed to read auto-restore file: " + text.error().text()));
    const Result<archive::RestoreConfig> config = archive::parse_restore_config(*text, std::getenv);
    if (!config) return fail(Errc::BadRequest, failed("failed to parse auto-restore file: " + config.error().text()));
    for (const std::string& remark : config->remarks) log::warn("downloader", file_ + ": " + remark);
    const Result<std::optional<archive::Download>> download = fetch(*config, store);
    if (!download) {
      std::string why = failed(download.error().text());
      if (!config->continue_on_failure) return fail(Errc::BadRequest, std::move(why));
      log::error("rqlited", why + ", continuing with node startup anyway");
      return restore::clean_downloads(store);
    }
    if (!*download) {
      log::warn(log::Event::Restore, "rqlited",
                "auto-restore: there is no backup at " + config->target.shown(config->target.name) +
                    " yet, starting without one");
      around_->metrics.counter("store", "num_auto_restores_skipped").add();
      return restore::clean_downloads(store);
    }
    const auto build = [this, downloaded = restore::image_of(**download, store)] {
      restore::Image image = downloaded;
      image.image.set_name(restore::download_load_name());
      // A cluster that has dropped all its databases and never wrote to `main` only looks new.
      if (plan_.cluster == restore::cluster_label(around_->node.record())) plan_.databases.clear();
      image.databases = plan_.databases;
      if (users_ && users_->name.cluster != restore::cluster_label(around_->node.record())) image.users = users_;
      return image;
    };
    begin(store, {.build = build, .prepared = true, .slow = !plan_.databases.empty()},
          policy_of_main(config->continue_on_failure));
    return {};
  }

  Result<std::optional<archive::Download>> fetch(const archive::RestoreConfig& config, store::Store& store) {
    RQ_TRY(const std::unique_ptr<archive::Storage> place, archive::open_backups(config.target, archive::Use::Read));
    RQ_CHECK(store.disk().make_dirs(restore::downloads_directory(store)));
    RQ_TRY(std::optional<archive::Download> download,
           archive::Downloader(config, *place, store.disk(), around_->clock, around_->metrics)
               .run(restore::downloads_directory(store), restore::kDownloadName));
    if (!download) return download;
    RQ_TRY(plan_, restore::plan_backup_restore(config, *place, download->file));
    RQ_TRY(users_, restore::users_of_backup(config.target, *place, download->file));
    return download;
  }

  restore::Policy policy_of_main(bool continue_on_failure) {
    const auto failed = [this, continue_on_failure](const Error& error, restore::Policy::Step /*step*/) {
      around_->metrics.counter("store", "num_auto_restores_failed").add();
      // The other databases wait for `main`, so giving up would leave them unavailable.
      if (continue_on_failure && plan_.databases.empty()) {
        log::error("rqlited", "auto-restore failed, the database is empty: " + error.text());
        return restore::Policy::Next::StartEmpty;
      }
      log::error("rqlited",
                 "auto-restore failed, retrying; this node serves no requests until it succeeds: " + error.text());
      return restore::Policy::Next::Retry;
    };
    const auto restored = [this](const restore::Image* image) {
      around_->metrics.counter("store", image != nullptr ? "num_auto_restores" : "num_auto_restores_skipped").add();
      if (image == nullptr) return log::info("rqlited", "different node became leader, not performing auto-restore");
      log::info(log::Event::Restore, "rqlited",
                "auto-restore: restored " + friendly_size(image->image.size()) + " from the backup");
    };
    return {.failed = failed, .restored = restored};
  }

  std::string file_;
  std::optional<Surroundings> around_;  // from start() on
  std::shared_ptr<restore::RestoreQueue> queue_ = std::make_shared<restore::RestoreQueue>();
  restore::BackupPlan plan_;  // these two only in `main`
  std::optional<archive::UsersFile> users_;
  std::unique_ptr<archive::Storage> place_;  // only in the others
  std::atomic<bool> stopping_{false};
  std::optional<restore::Procedure> procedure_;
};

}  // namespace

std::unique_ptr<Part> make_auto_restore() { return std::make_unique<AutoRestore>(); }

}  // namespace rq::app
