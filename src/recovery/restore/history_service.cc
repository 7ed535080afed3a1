#include "restore/history_service.h"

#include "base/json_tree.h"
#include "base/log.h"
#include "base/log_event.h"
#include "history/rules.h"
#include "restore/first_load.h"
#include "restore/history_json.h"
#include "restore/history_source.h"

namespace rq::restore {
namespace {

using history::Archiver;

constexpr auto kSyncTime = std::chrono::seconds(30);  // before and after a restore
constexpr const char* kBusy = "too many requests are waiting for the history archive; retry later";

// For the steps that precede the load.
pb::HistoryResponse failure(const Error& error) { return history_refusal(history_status(error), error.text()); }

pb::HistoryResponse refuse_without_undo(const Error& error) {
  const int status = error.code == Errc::Timeout ? 409 : history_status(error);
  return history_refusal(
      status, "the restore could not be undone, because " + error.text() + "; retry later, or use the option no_undo");
}

std::string restore_json(const pb::HistoryEvent& event) {
  const std::optional<history::RestoreSource> source = history::parse_load_name(event.name());
  if (!source) return {};
  JsonTree tree;
  put_mark(tree, {Index{event.index()}, event.time_ms()});
  tree["timeline"] = id_text(source->timeline);
  tree["restored_index"] = source->index.value;
  tree["undo"] = point_before(Index{event.index()});
  return json_of(tree);
}

pb::HistoryResponse not_restorable(const Error& error, const history::Timeline& timeline, const history::Point& point) {
  JsonTree tree;
  tree["error"] = error.text();
  tree["effect"] = effect_name(WriteEffect::None);
  tree["nearest"].set_raw(json_array(history::nearest(timeline, point), history::to_json));
  return response_of(404, tree);
}

}  // namespace

struct HistoryService::Target {
  history::TimelineId timeline;
  history::Mark mark;

  void put(JsonTree& tree) const {
    put_mark(tree["restored"], mark);
    tree["restored"]["timeline"] = id_text(timeline);
  }
};

pb::HistoryResponse response_of(int status, const JsonTree& tree) {
  pb::HistoryResponse response;
  response.set_status(static_cast<std::uint32_t>(status));
  tree.write(*response.mutable_json());
  return response;
}

int history_status(const Error& error) {
  switch (error.code) {
    case Errc::BadRequest:
      return 400;
    case Errc::NotFound:
      return 404;
    case Errc::Unproven:
      return 409;
    case Errc::Corrupt:
    case Errc::Unsupported:
    case Errc::Unauthorized:
      return 500;
    default:
      return 503;
  }
}

pb::HistoryResponse history_error(int status, std::string_view text, WriteEffect effect) {
  JsonTree tree;
  tree["error"] = text;
  tree["effect"] = effect_name(effect);
  return response_of(status, tree);
}

pb::HistoryResponse history_refusal(int status, std::string_view text) {
  return history_error(status, text, WriteEffect::None);
}

pb::HistoryResponse history_unavailable(const Error& error) {
  pb::HistoryResponse response = history_refusal(503, error.text());
  response.set_interrupted(history::is_interruption(error));
  return response;
}

pb::HistoryResponse unconfirmed_restore(const Error& error) {
  const std::string state = error.effect == WriteEffect::Committed ? "the restore has taken effect"
                                                                   : "the restore may or may not have taken effect";
  return history_error(503, state + "; see `restores` in GET /db/history: " + error.text(), error.effect);
}

void HistoryService::stop() {
  storage_->cancel();
  syncs_.stop();
  rewinds_.stop();
  undo_.stop();
}

void HistoryService::serve(const pb::HistoryRequest& request, const Respond& respond) {
  if (request.kind() == pb::HistoryRequest::RESTORE) return begin_restore(request, respond);
  if (is_about_writes(request)) return undo_.serve(request, respond);
  if (request.kind() != pb::HistoryRequest::SYNC) return respond(show());
  if (store_.held() && store_.is_untouched())
    return respond(
        history_refusal(503, "the database is not restored yet; /findings or /status?key=restore has the cause"));
  const SteadyTime deadline = node_.clock().now() + std::chrono::milliseconds(request.timeout_ms());
  const bool posted = syncs_.post([this, deadline, respond] {
    Result<> synced = archiver_.sync(Archiver::Goal::Restorable, deadline);
    if (synced && catalog_ != nullptr) synced = catalog_->sync(deadline, CatalogArchiver::Look::Again);
    respond(synced ? show() : history_unavailable(synced.error()));
  });
  if (!posted) respond(history_refusal(503, kBusy));
}

pb::HistoryResponse HistoryService::show() const {
  const Archiver::Status status = archiver_.status();
  const history::Timeline timeline = status.timeline.value_or(history::Timeline());
  const std::vector<history::Range> ranges = history::ranges(timeline);
  JsonTree tree;
  tree["timeline"].set_raw(status.timeline ? '"' + id_text(timeline.id) + '"' : "null");
  tree["ranges"].set_raw(json_array(ranges, range_json));
  tree["archived"].set_raw(status.timeline ? to_json(timeline.tail.end) : "null");
  tree["restorable"].set_raw(ranges.empty() ? "null" : to_json(ranges.back().to));
  tree["unrestorable_seconds"] = std::int64_t{std::chrono::floor<std::chrono::seconds>(status.unrestorable).count()};
  tree["restores"].set_raw(json_array(timeline.events, restore_json));
  tree["error"] = status.error;
  if (!status.damage.empty()) tree["damage"] = status.damage;
  if (status.needs_timeline_id) tree["needs_timeline_id"] = true;
  if (verifier_ != nullptr) verifier_->status(tree);
  undo_.status(tree);
  if (status.base_upload) {
    tree["base_upload"]["done"] = status.base_upload->done;
    tree["base_upload"]["total"] = status.base_upload->total;
  }
  if (const std::lock_guard lock(mutex_); running_) {
    JsonTree& restore = tree["restore"];
    restore["at"] = running_->at;
    restore["phase"] = running_->progress.phase;
    restore["done"] = running_->progress.done;
    restore["total"] = running_->progress.total;
  }
  return response_of(200, tree);
}

void HistoryService::set_progress(const history::Progress& progress) {
  const std::lock_guard lock(mutex_);
  if (running_) running_->progress = progress;
}

void HistoryService::begin_restore(const pb::HistoryRequest& request, const Respond& respond) {
  const Result<history::Point> point = history::parse_point(request.at(), node_.clock().wall());
  if (!point) return respond(failure(point.error()));
  const Result<history::TimelineId> id = parse_timeline(request.timeline());
  if (!id) return respond(failure(id.error()));
  std::unique_lock lock(mutex_);
  const bool other = running_.has_value();
  const bool posted = !other && rewinds_.post([this, request, point = *point, id = *id, respond] {
    pb::HistoryResponse response = restore(request, point, id);
    if (!request.dry_run()) {
      restorer_.clean();
      const std::lock_guard done(mutex_);
      running_.reset();
    }
    respond(std::move(response));
  });
  if (posted && !request.dry_run()) running_ = {request.at(), {"search", 0, 0}};
  lock.unlock();
  if (other) return respond(history_refusal(409, "another restore is in progress; GET /db/history shows it"));
  if (!posted) respond(history_refusal(503, kBusy));
}

pb::HistoryResponse HistoryService::restore(const pb::HistoryRequest& request, const history::Point& point,
                                            history::TimelineId id) {
  const std::int64_t now = unix_ms(node_.clock().wall());
  const bool needs_undo = !request.no_undo() && !request.dry_run();
  const Result<> synced = archiver_.sync(needs_undo ? Archiver::Goal::Restorable : Archiver::Goal::Archived,
                                         node_.clock().now() + kSyncTime);
  if (!synced && synced.error().code != Errc::Timeout) return failure(synced.error());
  if (!synced && needs_undo) return refuse_without_undo(synced.error());
  const std::optional<history::Timeline> own = archiver_.status().timeline;
  if (!id && !own) return history_refusal(404, "this cluster has not archived anything yet; name a timeline");
  history::Reader reader(*storage_, &node_.clock());
  if (!request.dry_run())
    reader.observe_searches([this](std::uint64_t done, std::uint64_t total) { set_progress({"search", done, total}); });
  const Result<history::Timeline> timeline = reader.timeline(id ? id : own->id);
  if (!timeline) return failure(timeline.error());
  const bool complete = synced && own && own->id == timeline->id;
  const Result<history::Mark> mark = reader.resolve(*timeline, point, complete ? std::optional(now) : std::nullopt);
  if (!mark && mark.error().code == Errc::NotFound) return not_restorable(mark.error(), *timeline, point);
  if (!mark) return failure(mark.error());
  const Target target{timeline->id, *mark};
  if (needs_undo)
    if (const Result<> verified = verify_undo(); !verified) return refuse_without_undo(verified.error());
  if (!request.dry_run()) return replace_database(target, request, needs_undo);
  JsonTree tree;
  target.put(tree);
  return response_of(200, tree);
}

// Restores the present from the archive. If a file prevents that, a new base must come first.
Result<> HistoryService::verify_undo() {
  const std::optional<history::Timeline> own = archiver_.status().timeline;
  const std::vector<history::Range> ranges = own ? history::ranges(*own) : std::vector<history::Range>();
  if (!own || ranges.empty()) return {};  // nothing was written, or the check before the load decides
  const Index present = ranges.back().to.index;
  RQ_TRY(const history::Verified verified, restorer_.verify({own->id, present}, [this](history::Progress progress) {
    if (progress.phase == "hash") progress.phase = "replay";
    set_progress(progress);
  }));
  if (verified.verdict != history::Verified::Verdict::Failed) return {};
  archiver_.note_damage(own->id, present, verified.detail);
  return archiver_.sync(Archiver::Goal::Restorable, node_.clock().now() + kSyncTime);
}

pb::HistoryResponse HistoryService::replace_database(const Target& target, const pb::HistoryRequest& request,
                                                     bool needs_undo) {
  const std::string what = describe(target.mark) + " of timeline " + id_text(target.timeline);
  log::info(log::Event::Restore, "history", "restoring the database to " + what);
  const Result<Restorer::Restored> restored = restorer_.run({target.timeline, target.mark.index}, request.unproven(),
                                                            [this](const auto& progress) { set_progress(progress); });
  if (!restored || !node_.view().leads()) {
    const Error error = restored ? Error{Errc::NotLeader, {}} : restored.error();
    log::warn("history", "the restore failed: " + error.text());
    return history_refusal(history_status(error), "the database was not changed: " + error.text());
  }
  if (needs_undo) {  // of the writes since verify_undo()
    const Result<> synced = archiver_.sync(Archiver::Goal::Restorable, node_.clock().now() + kSyncTime);
    if (!synced) return refuse_without_undo(synced.error());
  }
  const session::Credentials author{request.credentials().username(), request.credentials().password()};
  const Result<Index> loaded = load_file(node_, store_, restored->path, restored->image, 0, author, stopping_);
  if (!loaded) {
    const Error& error = loaded.error();
    log::warn("history", "the load of a restore failed: " + error.text());
    if (error.effect != WriteEffect::None) return unconfirmed_restore(error);
    return history_refusal(error.code == Errc::TooLarge ? 413 : 503, "the database was not changed: " + error.text());
  }
  log::warn(log::Event::Restore, "history",
            "restored the database to " + what + "; to undo this, restore " + point_before(*loaded));
  set_progress({"archive", 0, 0});
  const Result<> archived = archiver_.sync(Archiver::Goal::Archived, node_.clock().now() + kSyncTime);
  const std::optional<history::Timeline> own = archiver_.status().timeline;
  JsonTree tree;
  target.put(tree);
  tree["restored"]["proven"] = restored->proven;
  tree["raft_index"] = loaded->value;
  if (archived && own && history::bases_for(*own, Index{loaded->value - 1}).empty())
    tree["undo"].set_raw("null");
  else
    tree["undo"] = point_before(*loaded);
  if (!archived) tree["warning"] = "the undo works only once the restore is archived: " + archived.error().text();
  return response_of(200, tree);
}

}  // namespace rq::restore
