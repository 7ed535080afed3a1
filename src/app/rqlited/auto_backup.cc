// -auto-backup: the leader brings the database to another place now and then (archive/uploader.h).
#include <cstdlib>
#include <optional>

#include "app/rqlited/auto_settings.h"
#include "app/rqlited/part.h"
#include "archive/checksum.h"
#include "archive/uploader.h"
#include "base/go_text.h"
#include "base/log.h"

namespace rq::app {
namespace {

constexpr std::size_t kConfigBytesMax = 1u << 20;

// What backups are labelled with. The ID of a recovered cluster follows from its peers file, so a later, unrelated
// cluster could get the same one and take these backups for its own. A hash of the secret tells the two apart.
std::uint64_t cluster_label(const replica::MembershipRecord& record) {
  if (record.recoveries == 0 || !record.secret) return record.cluster_id;
  const replica::ClusterSecret& secret = *record.secret;
  archive::Sha256 sum;
  for (const std::uint64_t part : {record.cluster_id, secret.peer_key, secret.session_key, secret.baton_key})
    sum.add(hex_text(part) + ' ');
  return std::stoull(sum.value().substr(0, 16), nullptr, 16);
}

class ThisDatabase final : public archive::Database {
 public:
  ThisDatabase(const database::Node& node, store::Store& store, const Clock& clock)
      : node_(node), store_(store), clock_(clock) {}

  bool leads() const override {
    return node_.store_if_open() != nullptr && store_.replica().may_serve_weak() && store_.ready();
  }
  State state() const override {
    const executor::Status status = store_.executor().status();
    return {.index = status.applied.value,
            .chain = status.chain,
            .cluster = cluster_label(store_.replica().view().record),
            .settings = settings_label(store_.settings())};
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
};

class AutoBackup final : public Part {
 public:
  void start(const Surroundings& around) override {
    file_ = around.options.auto_backup;
    clock_ = &around.clock;
    metrics_ = &around.metrics;
    node_ = &around.node;
  }

  Result<> before_cluster(store::Store& store) override {
    if (file_.empty()) return {};
    const auto failed = [](const std::string& why) {
      return fail(Errc::BadRequest, "failed to start auto-backups: " + why);
    };
    const Result<std::string> text = io::read_file(store.disk(), file_, kConfigBytesMax);
    if (!text) return failed("failed to read auto-backup file: " + text.error().text());
    Result<archive::BackupConfig> config = archive::parse_backup_config(*text, std::getenv);
    if (!config) return failed("failed to parse auto-backup file: " + config.error().text());
    for (const std::string& remark : config->remarks) log::warn("uploader", file_ + ": " + remark);
    auto place = archive::open(config->target, store.disk(), *clock_, archive::Use::Write);
    if (!place) return failed(place.error().text());
    uploader_ = std::make_unique<archive::Uploader>(*std::move(config), *std::move(place), *clock_, *metrics_);
    uploader_->start(database_.emplace(*node_, store, *clock_));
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
    out["error"] = status.error;
    if (status.under_way) {
      out["under_way"]["bytes"] = status.under_way->bytes;
      out["under_way"]["of"] = status.under_way->of;
    }
  }

  void stop() override {
    if (uploader_) uploader_->stop();
  }

 private:
  static inline const std::string kNever = "0001-01-01T00:00:00Z";
  std::string file_;
  Clock* clock_ = nullptr;  // these from start() on
  Metrics* metrics_ = nullptr;
  const database::Node* node_ = nullptr;
  std::optional<ThisDatabase> database_;
  std::unique_ptr<archive::Uploader> uploader_;
};

}  // namespace

std::unique_ptr<Part> make_auto_backup() { return std::make_unique<AutoBackup>(); }

}  // namespace rq::app
