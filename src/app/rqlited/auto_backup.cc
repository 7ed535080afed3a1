// -auto-backup: the leader brings the database to another place now and then (archive/uploader.h).
#include <cstdlib>
#include <optional>

#include "app/rqlited/parts.h"
#include "archive/locations.h"
#include "archive/uploader.h"
#include "base/go_text.h"
#include "base/log.h"
#include "hosting/databases.h"
#include "restore/backup_plan.h"
#include "restore/catalog_archiver.h"
#include "restore/first_load.h"
#include "restore/saved_settings.h"
#include "restore/startup_check.h"
#include "restore/storage_check.h"

namespace rq::app {
namespace {

constexpr std::size_t kConfigBytesMax = 1u << 20;

// How long a backup is kept, at least; nullopt: forever.
std::optional<std::chrono::nanoseconds> retention_of(const archive::BackupConfig& config) {
  if (!config.timestamp) return std::chrono::nanoseconds(0);
  if (!config.keep.files) return config.keep.age;
  if (*config.keep.files > static_cast<std::size_t>(std::chrono::nanoseconds::max() / config.interval))
    return std::nullopt;
  return config.interval * static_cast<std::int64_t>(*config.keep.files);
}

class ThisDatabase final : public archive::Database {
 public:
  ThisDatabase(const database::Node& node, store::Store& store, const Clock& clock, const hosting::Databases& databases,
               catalog::DatabaseId id)
      : node_(node), store_(store), clock_(clock), databases_(databases), id_(id) {}

  bool leads() const override {
    return node_.store_if_open() != nullptr && store_.may_serve_weak() && store_.ready();
  }
  State state() const override {
    const executor::Status status = store_.apply_status();
    return {.index = status.applied.value,
            .chain = status.chain,
            .cluster = restore::cluster_label(store_.raft_view().record),
            .settings = restore::settings_label(store_.settings()),
            .database = id_.value,
            .even_if_empty = !id_ && restore::has_more_than_main(databases_, node_)};
  }
  Result<std::unique_ptr<backup::Source>> open(bool vacuum) override {
    backup::Database database{
        .path = store_.database_path(), .staging_dir = store_.staging_dir(), .disk = &store_.disk(), .clock = &clock_};
    Result<std::unique_ptr<backup::Source>> source = fail(Errc::NotOpen);
    store_.with_database([&] {
      database.extensions = store_.extensions();
      source = backup::open_source(database, {.vacuum = vacuum, .check = !vacuum});
    });
    return source;
  }

 private:
  const database::Node& node_;
  store::Store& store_;
  const Clock& clock_;
  const hosting::Databases& databases_;
  const catalog::DatabaseId id_;
};

class AutoBackup final : public Part {
 public:
  std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    if (!uploader_) return nullptr;
    auto part = std::make_unique<AutoBackup>();
    part->main_config_ = uploader_->config();
    return part;
  }

  void start(const Surroundings& around) override {
    around_.emplace(around);
    file_ = around.options.auto_backup;
  }

  Result<> before_cluster(store::Store& store) override {
    if (main_config_) {
      archive::BackupConfig config = *main_config_;
      config.target = archive::database_target(config.target, around_->database.name);
      begin(std::move(config),
            archive::open_database_backups(main_config_->target, around_->database.name, archive::Use::Write), store);
      return {};
    }
    if (file_.empty()) return {};
    const auto failed = [](const std::string& why) {
      return fail(Errc::BadRequest, "failed to start auto-backups: " + why);
    };
    const Result<std::string> text = io::read_file(store.disk(), file_, kConfigBytesMax);
    if (!text) return failed("failed to read auto-backup file: " + text.error().text());
    Result<archive::BackupConfig> config = archive::parse_backup_config(*text, std::getenv);
    if (!config) return failed("failed to parse auto-backup file: " + config.error().text());
    for (const std::string& remark : config->remarks) log::warn("uploader", file_ + ": " + remark);
    archive::Target& target = config->target;
    if (target.type == "file")
      target.volume = std::make_shared<archive::Volume>(target.options.at("dir"), store.data_dir() + "/backup-volume");
    const Result<> opened = restore::check_destination(
        store, target.shown(target.name), [target] { return archive::open_backups(target, archive::Use::Write); });
    if (!opened) return failed(opened.error().text());
    target.guard = check_ = restore::StorageCheck::start(*config, around_->node, around_->options);
    catalog_.emplace(restore::CatalogArchiver::Options{"uploader", restore::cluster_label,
                                                       archive::file_name_of(target), retention_of(*config), check_},
                     archive::open_catalog_files(target, archive::Use::Write),
                     archive::UsersFiles(target, archive::Use::Write), around_->node, store, around_->databases);
    begin(*config, archive::open_main_backups(target), store);
    return {};
  }

  void status(JsonTree& tree) const override {
    if (!uploader_) return;
    const archive::Uploader::Status status = uploader_->status();
    const archive::BackupConfig& config = uploader_->config();
    const auto time = [](const std::optional<WallTime>& at) { return at ? rfc3339_text(*at) : kNever; };
    JsonTree& out = tree["auto_backups"];
    out["upload_destination"] = config.target.shown(config.target.name);
    out["upload_interval"] = go_duration_text(config.interval);
    out["last_upload_time"] = time(status.last_upload);
    out["last_upload_duration"] = go_duration_text(status.last_duration);
    out["last_upload_bytes"] = status.last_bytes;
    out["last_upload_name"] = status.last_name;
    out["last_index"] = std::to_string(status.last_index);
    out["last_success_time"] = time(status.last_success);
    out["error"] = error_of(status);
    if (check_) check_->status(out);
    if (catalog_) catalog_->status(out);
    if (status.under_way) {
      out["under_way"]["bytes"] = status.under_way->bytes;
      out["under_way"]["of"] = status.under_way->of;
    }
  }

  void put_health(pb::health::Copy& copy) const override {
    if (!uploader_) return;
    const archive::Uploader::Status status = uploader_->status();
    pb::health::Job& job = *copy.mutable_backup();
    job.set_error(error_of(status));
    if (check_) check_->describe(job);
    job.set_last_success_unix(around_->metrics.counter("uploader", "last_success_time").value());
    if (catalog_) catalog_->describe(job);
  }

  void stop() override {
    if (uploader_) uploader_->stop();
    if (catalog_) catalog_->stop();
    if (check_) check_->stop();
  }

 private:
  // The next backup may be a day away.
  std::string error_of(const archive::Uploader::Status& status) const {
    const auto& guard = uploader_->config().target.guard;
    const std::optional<Error> refusal = guard && around_->node.view().leads() ? guard->refusal() : std::nullopt;
    return refusal ? refusal->text() : status.error;
  }

  void begin(archive::BackupConfig config, std::unique_ptr<archive::Storage> place, store::Store& store) {
    uploader_ = std::make_unique<archive::Uploader>(std::move(config), std::move(place), around_->clock,
                                                    around_->metrics);
    uploader_->start(database_.emplace(around_->node, store, around_->clock, around_->databases, around_->database.id));
  }

  static inline const std::string kNever = "0001-01-01T00:00:00Z";
  std::string file_;
  std::optional<Surroundings> around_;                // from start() on
  std::optional<archive::BackupConfig> main_config_;  // only in the other databases
  std::shared_ptr<restore::StorageCheck> check_;               // only in `main`
  std::optional<restore::CatalogArchiver> catalog_;            // only in `main`
  std::optional<ThisDatabase> database_;
  std::unique_ptr<archive::Uploader> uploader_;
};

}  // namespace

std::unique_ptr<Part> make_auto_backup() { return std::make_unique<AutoBackup>(); }

}  // namespace rq::app
