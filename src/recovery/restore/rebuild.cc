#include "restore/rebuild.h"

#include <algorithm>

#include "base/contain.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "base/log_event.h"
#include "executor/settings.h"
#include "restore/downloads.h"
#include "restore/history_json.h"
#include "restore/history_service.h"

namespace rq::restore {
namespace {

constexpr auto kHoldPoll = std::chrono::milliseconds(25), kLeaderPoll = std::chrono::milliseconds(500);
constexpr auto kSearchAgain = std::chrono::seconds(10);

// Whoever loads a file has chosen the cluster's content.
bool was_loaded(const store::Store& store) { return executor::load_count(store.settings()) != 0; }

pb::HistoryResponse rebuild_response(const Result<Image>& image) {
  if (!image) return rebuild_failure(image.error());
  JsonTree tree;
  tree["rebuilt"] = image->description;
  tree["databases"].set_raw(
      json_array(image->databases, [](const PlannedDatabase& one) { return '"' + one.listed.name + '"'; }));
  tree["users"] = image->users.has_value();
  tree["warnings"].set_raw(json_strings(image->warnings));
  return response_of(200, tree);
}

}  // namespace

pb::HistoryResponse rebuild_failure(const Error& error) {
  const std::string state = error.effect == WriteEffect::None
                                ? "the cluster was not rebuilt: "
                                : "the outcome of the rebuild is unknown, and it is safe to repeat: ";
  return history_error(history_status(error), state + error.text(), error.effect);
}

Rebuild::Rebuild(const Procedure::Context& context, std::vector<Origin> origins, bool production)
    : context_(context), origins_(std::move(origins)) {
  if (origins_.empty()) return;
  if (production && !context_.store.held() && is_in_new_cluster(context_.store)) {
    holding_ = true;
    context_.store.hold(true);
    context_.store.expect_long_hold();
    hold_loop_.wake();
  }
  loop_.wake();
}

void Rebuild::stop() {
  loop_.request_stop();
  std::unique_lock lock(mutex_);
  const std::shared_ptr<archive::Storage> storage = in_use_.lock();
  lock.unlock();
  if (storage) storage->cancel();
  loop_.stop();
  hold_loop_.stop();
}

std::shared_ptr<archive::Storage> Rebuild::open(const Origin& origin) {
  std::shared_ptr<archive::Storage> storage = origin.open();
  {
    const std::lock_guard lock(mutex_);
    in_use_ = storage;
  }
  if (loop_.stopping()) storage->cancel();
  return storage;
}

void Rebuild::describe(pb::health::Copy& copy) const {
  if (was_loaded(context_.store)) return;
  const bool waits = holding_;
  const std::lock_guard lock(mutex_);
  if (!earlier_ || (!waits && earlier_->description().empty())) return;
  *copy.mutable_earlier() = *earlier_;
  copy.mutable_earlier()->set_waits(waits);
  copy.mutable_earlier()->set_rebuilding(rebuilding_);
}

void Rebuild::note_other_timelines() {
  if (others_noted_.exchange(true)) return;
  (void)loop_.post([this] {
    search_at_ = {};
    loop_.wake();
  });
}

Pause Rebuild::release_if_loaded() {
  if (first_load_.has_data()) release();
  return holding_ ? kHoldPoll : Loop::kUntilWoken;
}

void Rebuild::release() {
  if (holding_.exchange(false)) context_.store.hold(false);
}

Pause Rebuild::search() {
  const store::Store& store = context_.store;
  if (context_.node.store_if_open() == nullptr || context_.node.view().cluster_id() == 0) return kHoldPoll;
  if (was_loaded(store)) return Loop::kUntilWoken;
  if (!holding_ && (store.held() || !store.may_serve_weak())) return kLeaderPoll;
  if (const Clock& clock = context_.node.clock(); clock.now() >= search_at_) {
    const EarlierData found = find();
    search_at_ = clock.now() + kSearchAgain;
    if (!found) release();
    const std::lock_guard lock(mutex_);
    earlier_ = found;
    if (!found) return Loop::kUntilWoken;
  }
  adopt_users();
  return holding_ ? kHoldPoll : kLeaderPoll;
}

void Rebuild::adopt_users() {
  if (users_from_ == nullptr || !holding_ || !context_.store.may_serve_weak()) return;
  const Origin& origin = *std::exchange(users_from_, nullptr);
  if (context_.node.record().access.version != 0) return;
  const Result<> adopted = [&]() -> Result<> {
    RQ_TRY(const ArchivedUsers users, origin.users(*open(origin)));
    if (!users || !context_.store.is_untouched()) return {};
    return restore_users(*users, context_.node, context_.store, context_.stopping);
  }();
  if (!adopted && !loop_.stopping())
    log::warn("rqlited", "only the users file applies until the archived users can be read: " + adopted.error().text());
}

// A storage that cannot be read may have data.
EarlierData Rebuild::find() {
  EarlierData unreadable;
  for (const Origin& origin : origins_) {
    const Result<EarlierData> found = origin.find(*open(origin));
    if (found && *found) {
      users_from_ = &origin;
      return *found;
    }
    if (!found) unreadable.emplace().set_error(found.error().text());
  }
  return unreadable;
}

void Rebuild::serve(const pb::HistoryRequest& request, const Respond& respond) {
  if (!holding_)
    return respond(history_refusal(409,
                                   "this cluster is not waiting for a rebuild, which only an empty one with "
                                   "-production does; to replace its data, rewind it or load a backup"));
  if (rebuilding_.exchange(true))
    return respond(history_refusal(409, "a rebuild is in progress; /readyz succeeds when it has finished"));
  const bool posted = loop_.post([this, request, respond] {
    Result<Image> image = fail(Errc::Internal, "an exception ended the rebuild");
    contained("rebuild", [&] { image = run(request); });
    for (const Origin& origin : origins_) origin.clean();
    (void)clean_downloads(context_.store);  // the next start tries again
    if (image) release();
    log::warn(log::Event::Restore, "rqlited",
              image ? "rebuilt the cluster with " + image->description : "the rebuild failed: " + image.error().text());
    rebuilding_ = false;
    respond(rebuild_response(image));
  });
  if (!posted) respond(history_unavailable({Errc::Canceled, {}}));
}

Result<Image> Rebuild::run(const pb::HistoryRequest& request) {
  // A search may have ended the hold since serve(). The load would then replace the writes of clients.
  if (!holding_) return fail_without_effect(Errc::Busy, "it has stopped waiting, and serves requests");
  adopt_users();
  Result<Image> image = build(request);
  if (!image) return fail(without_effect(image.error()));
  if (!may_install(context_)) return fail_without_effect(Errc::NotLeader);
  RQ_TRY(const bool installed, install(context_, *image));
  if (!installed) return fail(Errc::LeadershipLost);
  return image;
}

Result<Image> Rebuild::build(const pb::HistoryRequest& request) {
  if (request.empty()) return empty_image(context_.store, context_.node.clock());
  auto origin = origins_.begin();
  if (!request.backup().empty()) origin = std::ranges::find_if(origins_, &Origin::has_backups);
  if (origin == origins_.end()) return fail(Errc::BadRequest, "the leader runs without -auto-backup");
  return origin->build(*open(*origin), request);
}

}  // namespace rq::restore
