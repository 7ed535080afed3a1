// -auto-restore: a new cluster begins with a backup (archive/downloader.h).
//
// The file is brought here before this node founds or joins anything. Then `restore` loads it (first_load.h).
#include <atomic>
#include <cstdlib>
#include <thread>

#include "app/rqlited/auto_settings.h"
#include "app/rqlited/first_load.h"
#include "app/rqlited/part.h"
#include "archive/downloader.h"
#include "base/contain.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_scope.h"
#include "base/thread_name.h"

namespace rq::app {
namespace {

constexpr std::size_t kConfigBytesMax = 1u << 20;
constexpr const char* kImage = "image";
constexpr auto kAfterFailure = std::chrono::seconds(5);

class AutoRestore final : public Part {
 public:
  void start(const Surroundings& around) override {
    file_ = around.options.auto_restore;
    node_ = &around.node;
    clock_ = &around.clock;
    metrics_ = &around.metrics;
  }

  Result<> before_cluster(store::Store& store) override {
    RQ_CHECK(clean(store));
    if (file_.empty()) return {};
    if (!store.is_untouched()) {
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
      log::warn("rqlited", "auto-restore: there is no backup at " + config->target.shown(config->target.name) +
                               " yet, starting without one");
      metrics_->counter("store", "num_auto_restores_skipped").add();
      return clean(store);
    }
    image_.set_size((*download)->image.bytes);
    image_.set_digest((*download)->image.digest);
    settings_ = parse_settings_label((*download)->settings);
    for (const std::string& item : settings_.unknown)
      log::warn("rqlited", "auto-restore: skipping a saved setting that this version does not support: " + item);
    store.hold(true);
    thread_ = start_thread([this, &store] {
      name_this_thread("restore");
      contained("restore", [this, &store] { restore(store); });
      store.hold(false);
      if (const Result<> cleaned = clean(store); !cleaned) log::warn("rqlited", cleaned.error().text());
    });
    return {};
  }

  void stop() override {
    stopping_ = true;
    if (thread_.joinable()) thread_.join();
  }

 private:
  static std::string folder(const store::Store& store) { return store.data_dir() + "/restore"; }

  Result<std::optional<archive::Download>> fetch(const archive::RestoreConfig& config, store::Store& store) {
    RQ_TRY(const std::unique_ptr<archive::Place> place,
           archive::open(config.target, store.disk(), *clock_, archive::Use::Read));
    RQ_CHECK(store.disk().make_dirs(folder(store)));
    return archive::Downloader(config, *place, store.disk(), *clock_, *metrics_).run(folder(store), kImage);
  }

  // Also of what a process left that was killed.
  static Result<> clean(store::Store& store) {
    const Result<std::vector<std::string>> names = store.disk().list(folder(store));
    if (!names) return {};
    for (const std::string& name : *names) RQ_CHECK(store.disk().remove(folder(store) + "/" + name));
    return store.disk().remove_dir(folder(store));
  }

  void restore(store::Store& store) {
    cluster::View& view = node_->view();
    FirstLoad first(*node_, store, stopping_);
    for (FirstLoad::Turn turn = first.await_turn(); turn != FirstLoad::Turn::Stopping; turn = first.await_turn()) {
      if (turn == FirstLoad::Turn::HasData) {
        log::info("rqlited", "different node became leader, not performing auto-restore");
        metrics_->counter("store", "num_auto_restores_skipped").add();
        return;
      }
      image_.set_name("load-restore-" + hex_text(SystemRng().next()));
      const std::optional<Result<Index>> loaded = first.load(folder(store) + "/" + kImage, image_, settings_.pragmas);
      if (!loaded) continue;
      if (*loaded || continue_on_failure_) return tell(*loaded);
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
      log::info("rqlited", "auto-restore: restored " + friendly_size(image_.size()) + " from the backup");
    else
      log::error("rqlited", "auto-restore failed, the database is empty: " + loaded.error().text());
  }

  std::string file_;
  database::Node* node_ = nullptr;  // these from start() on
  Clock* clock_ = nullptr;
  Metrics* metrics_ = nullptr;
  pb::LoadImage image_;  // these three are the thread's
  SavedSettings settings_;
  bool continue_on_failure_ = false;
  std::atomic<bool> stopping_{false};
  std::thread thread_;
};

}  // namespace

std::unique_ptr<Part> make_auto_restore() { return std::make_unique<AutoRestore>(); }

}  // namespace rq::app
