// -history: the leader archives the log (history/archiver.h). -history-restore: a new cluster begins with a state from
// that archive, or from that of -history-restore-from. Every empty node checks the point, but only the first leader
// restores it. Every other database has an instance of its own, with the configuration of `main`.
// The instance of `main` also owns the restore::Rebuild, whose route shares the RPC of those of the history.
#include <sqlite3.h>

#include <filesystem>

#include "app/rqlited/history/routes.h"
#include "app/rqlited/server.h"
#include "app/rqlited/version.h"
#include "archive/locations.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_event.h"
#include "history/rules.h"
#include "hosting/databases.h"
#include "restore/archived_users.h"
#include "restore/backup_plan.h"
#include "restore/first_load.h"
#include "restore/history_plan.h"
#include "restore/history_source.h"
#include "restore/origins.h"
#include "restore/procedure.h"
#include "restore/startup_check.h"
#include "restore/storage_check.h"

namespace rq::app {
namespace {

constexpr auto kLogEvery = std::chrono::seconds(5);
constexpr const char *kRewindDirectory = "history-rewind", *kVerifyDirectory = "history-verify";
constexpr const char* kUndoDirectory = "history-undo";

class History final : public Part {
 public:
  void flags(config::FlagSet& flags) override {
    flags.topic("Backup and restore");
    flags.path("history", file_, "JSON file that enables continuous archiving for point-in-time recovery");
    flags.size("history-backlog", backlog_, "Raft log to retain while the history archive is unreachable");
    flags.duration("history-verify-int", verify_interval_,
                   "Interval between test restores of each database from the history archive. 0 disables them");
    flags.text("history-restore", at_, "Start a new cluster at this point of the history archive, such as latest");
    flags.path("history-restore-from", source_file_,
               "JSON file of the archive for -history-restore, if it is not that of -history");
    flags.text("history-timeline", timeline_, "ID of the timeline for -history-restore");
    flags.boolean("history-unproven", wanted_.unproven, "Let -history-restore accept a state that cannot be proven");
    flags.boolean("history-read-only", read_only_, "With -history-restore: refuse all writes and archive nothing");
    flags.text("history-database", source_database_, "With -history-read-only: serve this database of the archive");
  }

  Result<> prepare(io::Disk& /*disk*/) override {
    if (at_.empty() && (!timeline_.empty() || wanted_.unproven || read_only_))
      return fail(Errc::BadRequest,
                  "-history-timeline, -history-unproven and -history-read-only require -history-restore");
    if (at_.empty() && !source_file_.empty())
      return fail(Errc::BadRequest, "-history-restore-from requires -history-restore");
    if (!source_database_.empty() && !read_only_)
      return fail(Errc::BadRequest, "-history-database requires -history-read-only");
    if (!at_.empty() && file_.empty() && source_file_.empty())
      return fail(Errc::BadRequest, "-history-restore requires -history or -history-restore-from");
    if (verify_interval_.count() < 0) return fail(Errc::BadRequest, "-history-verify-int must not be negative");
    if (verify_interval_.count() > 0 && file_.empty())
      return fail(Errc::BadRequest, "-history-verify-int requires -history");
    RQ_TRY(config_, read_config(file_));
    RQ_TRY(source_config_, source_file_.empty() ? config_ : read_config(source_file_));
    if (source_file_.empty()) source_file_ = file_;
    RQ_TRY(source_config_.database, restore::parse_database(source_database_));
    RQ_TRY(wanted_.timeline, restore::parse_timeline(timeline_));
    if (at_.empty()) return {};
    RQ_TRY(wanted_.point, history::parse_point(at_, SystemClock().wall()));
    return {};
  }

  std::unique_ptr<Part> for_database(const DatabaseInfo& database) const override {
    auto part = std::make_unique<History>();
    part->file_ = file_;
    part->source_file_ = source_file_;
    part->source_config_.database = database.name;
    part->backlog_ = backlog_;
    part->verify_interval_ = verify_interval_;
    part->wanted_.unproven = wanted_.unproven;
    part->read_only_ = read_only_;
    part->config_ = config_;
    part->config_.database = database.name;
    part->queue_ = queue_;
    return part;
  }

  void start(const Surroundings& around) override {
    info_ = &around.database;
    databases_ = &around.databases;
    options_ = &around.options;
    program_ = &around.program;
    node_ = &around.node;
    metrics_ = &around.metrics;
    if (info_->is_main() && config_.target.type == "file" && !read_only_)
      config_.target.volume = std::make_shared<archive::Volume>(config_.location(), info_->dir + "/history-volume");
    if (read_only_) around.api.refuse_queued_writes(store::Store::kReadOnly);
    add_history_routes(around, [this] { return HistoryHandlers{service_.get(), rebuild_.get()}; });
  }

  Result<> before_cluster(store::Store& store) override {
    restorer(store).clean();
    for (const char* const directory : {kRewindDirectory, kVerifyDirectory, kUndoDirectory})
      own_restorer(store, directory).clean();
    if (info_->is_main()) queue_->main_is_restored = [&store] { return !store.is_untouched(); };
    if (!info_->restore_from.empty() && !restore::is_backup_source(info_->restore_from) && store.is_untouched())
      begin_procedure(
          store, [this, &store] { return build_named(store); }, restore::Policy::of_named_database());
    if (!at_.empty()) {
      if (const Result<> begun = begin_restore(store); !begun)
        return fail(Errc::BadRequest, "-history-restore failed: " + begun.error().text());
    }
    if (read_only_) {
      store.set_read_only();
      return {};
    }
    if (const Result<> started = file_.empty() ? Result<>() : start_archiving(store); !started)
      return fail(Errc::BadRequest, "cannot start archiving to " + config_.location() + ": " + started.error().text());
    return info_->is_main() ? offer_rebuild(store) : Result<>();
  }

  void status(JsonTree& tree) const override {
    if (restore_) restore_->status(tree);
    if (!archiver_) return;
    const history::Archiver::Status status = archiver_->status();
    const pb::health::Archive archive = archive_in(status);
    JsonTree& out = tree["history"];
    out["destination"] = config_.location();
    out["interval"] = go_duration_text(config_.interval);
    out["keep"] = go_duration_text(config_.keep);
    out["encrypted"] = !config_.key_file.empty();
    out["leader"] = status.leader;
    out["timeline"] = status.timeline ? id_text(status.timeline->id) : "";
    out["archived_index"] = archive.archived_index();
    out["restorable_index"] = archive.restorable_index();
    out["unrestorable_seconds"] = archive.unrestorable_seconds();
    out["error"] = status.error;
    out["missing_files"] = archive.missing_files();
    out["damage"] = archive.damage();
    out["needs_timeline_id"] = status.needs_timeline_id;
    out["segments"] = archive.segments();
    out["bases"] = archive.bases();
    if (check_) check_->status(out);
    if (catalog_) catalog_->status(out);
    if (verifier_) verifier_->status(out);
  }

  void put_health(pb::health::Copy& copy) const override {
    if (restore_) restore_->describe(copy);
    if (rebuild_) rebuild_->describe(copy);
    if (!archiver_) return;
    const history::Archiver::Status status = archiver_->status();
    copy.mutable_history()->set_error(status.error);
    *copy.mutable_archive() = archive_in(status);
    if (check_) check_->describe(*copy.mutable_history());
    if (catalog_) catalog_->describe(*copy.mutable_history());
    if (verifier_) verifier_->describe(copy);
  }

  std::string backlog(Index index, cluster::Handover /*handover*/) override {
    if (archiver_ && !archiver_->has_archived(index)) return "recent writes are not in the history archive";
    return !catalog_ || catalog_->is_current() ? "" : "the list of databases or users is not in the history archive";
  }

  void stop() override {
    stopping_ = true;
    if (source_storage_) source_storage_->cancel();
    if (rebuild_) rebuild_->stop();
    if (archiver_) {
      const std::shared_ptr<void> pause = program_->pause_stop_limit();
      archiver_->flush();  // while a new timeline can still commit its first entry
    }
    if (catalog_) catalog_->stop();
    if (restore_) restore_->join();
  }

  void flush() override {
    if (archiver_) {
      const std::shared_ptr<void> pause = program_->pause_stop_limit();
      archiver_->stop();
    }
    if (service_) service_->stop();
    if (verifier_) verifier_->join();
    if (check_) check_->stop();
  }

 private:
  struct Wanted {
    history::Point point;
    history::TimelineId timeline;
    bool unproven = false;
  };
  struct Source {
    history::TimelineId timeline;
    history::Mark mark;
    std::vector<std::string> warnings;
    std::vector<restore::PlannedDatabase> databases;
    std::optional<archive::UsersFile> users;
  };

  // Makes the path absolute. An empty one gives an empty configuration.
  static Result<archive::HistoryConfig> read_config(std::string& path) {
    if (path.empty()) return archive::HistoryConfig();
    path = std::filesystem::absolute(path).string();
    RQ_TRY(archive::HistoryConfig config, restore::read_history_config(path, std::getenv));
    const std::string where = path + ": ";
    for (const std::string& remark : config.remarks) log::warn("history", where + remark);
    return config;
  }

  pb::health::Archive archive_in(const history::Archiver::Status& status) const {
    pb::health::Archive out;
    out.set_settings(config_.location() + " (" + (config_.key_file.empty() ? "not encrypted" : "encrypted") +
                     ", keep " + go_duration_text(config_.keep) + ")");
    out.set_interval_seconds(std::chrono::ceil<std::chrono::seconds>(config_.interval).count());
    out.set_unrestorable_seconds(std::chrono::floor<std::chrono::seconds>(status.unrestorable).count());
    out.set_missing_files(static_cast<std::int64_t>(status.missing_files));
    out.set_damage(status.damage);
    if (status.gap) out.set_gap("between " + describe(status.gap->from) + " and " + describe(status.gap->to));
    if (!status.timeline) return out;
    const history::Timeline& timeline = *status.timeline;
    const std::vector<history::Range> ranges = history::ranges(timeline);
    // A rebuild tells a named database from dropped ones of that name. Another cluster shows in the archive of `main`.
    if (info_->is_main() ? status.needs_timeline_id : status.contested_by_own)
      out.set_contested_timeline(id_text(timeline.id));
    out.set_archived_index(static_cast<std::int64_t>(timeline.tail.end.index.value));
    out.set_restorable_index(ranges.empty() ? 0 : static_cast<std::int64_t>(ranges.back().to.index.value));
    out.set_segments(static_cast<std::int64_t>(timeline.tail.number + 1));
    out.set_bases(std::ssize(timeline.bases));
    return out;
  }

  // Of the first content.
  restore::Restorer restorer(store::Store& store) const {
    return {{source_file_, source_config_.database}, "history-restore", *options_, store, stopping_};
  }
  restore::Restorer own_restorer(store::Store& store, const std::string& directory) const {
    return {{file_, config_.database}, directory, *options_, store, stopping_};
  }

  Result<> start_archiving(store::Store& store) {
    store.keeper().retain_for_archive(backlog_);
    const auto agreed_scrub = [node = node_] {
      const database::ProofValue scrub = node->poll_agreed_scrub();
      return history::AgreedScrub{scrub.index, scrub.report.engine, scrub.report.value};
    };
    const std::string release = "rqlited " + std::string(build_info().commit.substr(0, 12)) + " with SQLite " +
                                sqlite3_libversion();
    if (info_->is_main()) {
      RQ_CHECK(restore::check_destination(store, config_.location(), [config = config_] {
        return archive::open_storage(config, archive::Use::Write);
      }));
      config_.target.guard = check_ = restore::StorageCheck::start(config_, *node_, *options_);
    }
    const auto even_if_empty = [this] { return info_->is_main() && restore::has_more_than_main(*databases_, *node_); };
    // rebuild_ is set before the store starts, and so before the archiver has work.
    const auto found_others = [this] {
      if (rebuild_) rebuild_->note_other_timelines();
    };
    archiver_ = history::Archiver::start({config_, release, agreed_scrub, even_if_empty, found_others}, store,
                                         node_->clock());
    if (info_->is_main())
      catalog_ = std::make_unique<restore::CatalogArchiver>(
          restore::CatalogArchiver::Options{"history", restore::timeline_cluster, "", config_.keep, check_},
          archive::open_catalog_files(config_), archive::UsersFiles(config_), *node_, store, *databases_);
    if (verify_interval_.count() > 0)
      verifier_ = std::make_unique<restore::Verifier>(
          restore::Verifier::Context{*node_, store, *archiver_, queue_->verification, stopping_},
          own_restorer(store, kVerifyDirectory), verify_interval_);
    service_ = std::make_unique<restore::HistoryService>(
        *node_, store, *archiver_, archive::open_database_storage(config_, config_.database),
        own_restorer(store, kRewindDirectory), own_restorer(store, kUndoDirectory), stopping_, catalog_.get(),
        verifier_.get());
    return {};
  }

  Result<> begin_restore(store::Store& store) {
    if (!options_->auto_restore.empty()) return fail(Errc::BadRequest, "it cannot be combined with -auto-restore");
    if (!restore::is_in_new_cluster(store)) {
      log::info("history", "ignoring -history-restore, because this node already has data");
      return {};
    }
    RQ_TRY(source_storage_, archive::open_storage(source_config_, archive::Use::Read));
    // Other nodes may have restored the point already, and begun a timeline in which it means nothing.
    if (const Result<Source> source = find_source(*source_storage_, wanted_); !source) {
      if (options_->join.empty() && options_->disco_mode.empty()) return fail(source.error());
      log::warn("history",
                "-history-restore will fail unless another node restores the cluster: " + source.error().text());
    }
    begin_procedure(
        store, [this, &store] { return build_main(store, *source_storage_, wanted_); }, policy_of_main());
    return {};
  }

  Result<> offer_rebuild(store::Store& store) {
    std::vector<restore::Origin> origins;
    if (!file_.empty()) origins.push_back(history_origin(store));
    if (!options_->auto_backup.empty()) {
      RQ_TRY(origins.emplace_back(), restore::backup_origin(options_->auto_backup, *node_, store, *metrics_));
    }
    rebuild_ = std::make_unique<restore::Rebuild>(context(store), std::move(origins), options_->production);
    return {};
  }

  restore::Origin history_origin(store::Store& store) {
    const auto find = [this](archive::Storage& storage) {
      return restore::find_earlier_timelines(storage, config_.location(), restore::timeline_cluster(node_->record()));
    };
    const auto build = [this, &store](archive::Storage& storage,
                                      const pb::HistoryRequest& request) -> Result<restore::Image> {
      RQ_TRY(const history::Point point, history::parse_point(request.at(), node_->clock().wall()));
      RQ_TRY(const history::TimelineId timeline, restore::parse_timeline(request.timeline()));
      return build_main(store, storage, {point, timeline, request.unproven()});
    };
    return {.open = [this] { return archive::open_database_storage(config_, {}); },
            .find = find,
            .users = [this](archive::Storage& storage) { return restore::users_of_latest(config_, storage); },
            .build = build,
            .clean = [this, &store] { restorer(store).clean(); }};
  }

  Result<Source> find_source(archive::Storage& storage, const Wanted& wanted) {
    history::Reader reader(storage, &node_->clock());
    RQ_TRY(const history::Timeline timeline,
           restore::select_timeline(source_config_, reader, wanted.timeline, wanted.point));
    Source source{.timeline = timeline.id, .warnings = restore::warnings_about(timeline)};
    // A cluster that has dropped all its databases and never wrote to `main` only looks new.
    if (read_only_ || timeline.cluster == restore::timeline_cluster(node_->record())) {
      RQ_TRY(source.mark, reader.resolve(timeline, wanted.point));
      return source;
    }
    RQ_TRY(restore::HistoryPlan plan,
           restore::plan_history_restore(source_config_, reader, timeline, wanted.point, stopping_));
    source.timeline = plan.timeline;
    source.mark = plan.main;
    source.warnings.insert(source.warnings.end(), plan.warnings.begin(), plan.warnings.end());
    source.databases = std::move(plan.databases);
    RQ_TRY(source.users, restore::users_of_timeline(source_config_, reader, timeline));
    return source;
  }

  restore::Procedure::Context context(store::Store& store) {
    return {*node_, store, *databases_, *queue_, stopping_, info_->is_main()};
  }

  void begin_procedure(store::Store& store, std::function<Result<restore::Image>()> build, restore::Policy policy) {
    restore_.emplace(context(store), restore::Source{std::move(build), [this, &store] { restorer(store).clean(); }},
                     std::move(policy));
  }

  // Clients must never get an empty database instead, so it ends only with a database or with the process.
  static restore::Policy policy_of_main() {
    const auto failed = [](const Error& error, restore::Policy::Step step) {
      if (step == restore::Policy::Step::Build && error.code != Errc::Io && error.code != Errc::Timeout)
        die("-history-restore failed: " + error.text());
      log::error("history",
                 "-history-restore failed, retrying; this node serves no requests until it succeeds: " + error.text());
      return restore::Policy::Next::Retry;
    };
    const auto restored = [](const restore::Image* image) {
      if (image != nullptr) log::info(log::Event::Restore, "history", "restored " + image->description);
    };
    return {.failed = failed, .restored = restored};
  }

  Result<restore::Image> build_named(store::Store& store) {
    RQ_TRY(const history::RestoreSource source, restore::parse_history_source(info_->restore_from));
    if (source_file_.empty())
      return fail(Errc::Unsupported,
                  "this node needs -history or -history-restore-from until the restore has finished");
    return replay(store, source, "index " + std::to_string(source.index.value), wanted_.unproven);
  }

  Result<restore::Image> build_main(store::Store& store, archive::Storage& storage, const Wanted& wanted) {
    RQ_TRY(Source source, find_source(storage, wanted));
    for (const std::string& warning : source.warnings) log::warn("history", warning);
    log::info("history", "restoring " + describe(source.mark) + " of timeline " + id_text(source.timeline));
    RQ_TRY(restore::Image image,
           replay(store, {source.timeline, source.mark.index}, describe(source.mark), wanted.unproven));
    image.databases = std::move(source.databases);
    image.users = std::move(source.users);
    image.warnings = std::move(source.warnings);
    return image;
  }

  Result<restore::Image> replay(store::Store& store, const history::RestoreSource& source, const std::string& point,
                                bool unproven) {
    RQ_TRY(restore::Restorer::Restored restored, restorer(store).run(source, unproven, progress_log()));
    return restore::Image{.path = std::move(restored.path),
                          .image = std::move(restored.image),
                          .pragmas = std::move(restored.pragmas),
                          .description = point + " of timeline " + id_text(source.timeline) +
                                         (restored.proven ? ": proven" : ": not proven")};
  }

  std::function<void(const history::Progress&)> progress_log() const {
    return [&clock = node_->clock(), at = node_->clock().now() + kLogEvery](const history::Progress& progress) mutable {
      if (clock.now() < at) return;
      at = clock.now() + kLogEvery;
      log::info("history", describe(progress));
    };
  }

  std::string file_, source_file_, at_, timeline_, source_database_;
  std::uint64_t backlog_ = 1U << 30;
  config::Duration verify_interval_{0};
  bool read_only_ = false;
  archive::HistoryConfig config_, source_config_;  // these three from prepare() on
  Wanted wanted_;                                  // by -history-restore
  const config::Options* options_ = nullptr;       // these six from start() on
  const hosting::Program* program_ = nullptr;
  const DatabaseInfo* info_ = nullptr;
  hosting::Databases* databases_ = nullptr;
  database::Node* node_ = nullptr;
  Metrics* metrics_ = nullptr;
  std::atomic<bool> stopping_{false};
  std::shared_ptr<restore::StorageCheck> check_;  // only in `main`; the others have it as the guard of config_
  std::unique_ptr<history::Archiver> archiver_;
  std::unique_ptr<restore::CatalogArchiver> catalog_;  // only in `main`
  std::shared_ptr<restore::RestoreQueue> queue_ = std::make_shared<restore::RestoreQueue>();
  std::unique_ptr<restore::Verifier> verifier_;
  std::unique_ptr<restore::HistoryService> service_;
  std::unique_ptr<archive::Storage> source_storage_;  // for -history-restore
  std::optional<restore::Procedure> restore_;
  std::unique_ptr<restore::Rebuild> rebuild_;  // only in `main`
};

}  // namespace

std::unique_ptr<Part> make_history() { return std::make_unique<History>(); }

}  // namespace rq::app
