#include "restore/procedure.h"

#include "base/backoff.h"
#include "base/contain.h"
#include "base/log.h"
#include "restore/archived_users.h"
#include "restore/first_load.h"
#include "store/store.h"
#include "transaction/transactions.h"

namespace rq::restore {
namespace {

constexpr auto kQueuePoll = std::chrono::milliseconds(100);
constexpr auto kLeaseGap = std::chrono::seconds(2);  // a build is not repeated because of a shorter one

// The users come first, because a database without a backup serves as soon as it exists. They also come last, because
// dropping what an interrupted restore has left removes grants.
Result<> prepare_cluster(const Procedure::Context& context, const Image& image) {
  const auto users = [&] {
    return image.users ? restore_users(*image.users, context.node, context.store, context.stopping) : Result<>();
  };
  RQ_CHECK(users());
  RQ_CHECK(create_databases(image.databases, context.node, context.store, context.databases, context.stopping));
  return users();
}

}  // namespace

bool may_install(const Procedure::Context& context) {
  store::Store& store = context.store;
  (void)context.node.view().wait_until(context.node.clock().now() + kLeaseGap, [&] {
    return context.stopping || store.may_serve_weak() || !store.is_leader();
  });
  return store.may_serve_weak() && store.is_untouched();
}

Result<bool> install(const Procedure::Context& context, const Image& image) {
  if (const Result<> prepared = context.is_main ? prepare_cluster(context, image) : Result<>(); !prepared) {
    if (prepared.error().code != Errc::Io) return false;
    return fail(without_effect(prepared.error()));
  }
  const std::optional<Result<Index>> loaded =
      FirstLoad(context.node, context.store, context.stopping).load(image.path, image.image, image.pragmas);
  if (loaded) RQ_CHECK(*loaded);
  return loaded.has_value();
}

Policy Policy::of_named_database() {
  const auto failed = [](const Error& error, Step /*step*/) {
    log::error("databases",
               "cannot restore this database, retrying; it serves no requests until that succeeds, a file is "
               "loaded into it, or it is dropped: " +
                   error.text());
    return error.code == Errc::Corrupt ? Next::Retry : Next::RetryElsewhere;
  };
  const auto restored = [](const Image* image) {
    if (image != nullptr) log::info("databases", "restored " + image->description);
  };
  return {failed, restored, std::chrono::seconds(1), std::chrono::minutes(5)};
}

Procedure::Procedure(const Context& context, Source source, Policy policy)
    : context_(context), source_(std::move(source)), policy_(std::move(policy)) {
  context_.store.hold(true);
  if (source_.slow) context_.store.expect_long_hold();
  worker_.post([this] {
    bool ended = false;
    keep_running("restore", [&] { ended = run(); });
    source_.clean();
    if (!ended) return;
    context_.store.hold(false);
    const std::lock_guard lock(mutex_);
    running_ = false;
  });
}

void Procedure::join() { worker_.stop(); }

void Procedure::describe(pb::health::Copy& copy) const {
  if (!context_.store.is_untouched()) return;
  const std::lock_guard lock(mutex_);
  if (running_) copy.mutable_restore()->set_error(error_);
}

void Procedure::status(JsonTree& tree) const {
  if (!context_.store.is_untouched()) return;
  const std::lock_guard lock(mutex_);
  if (running_) tree["restore"]["error"] = error_;
}

// False: the node is stopping, and the database must stay held.
bool Procedure::run() {
  FirstLoad first(context_.node, context_.store, context_.stopping);
  RestoreQueue& queue = context_.queue;
  for (Backoff retry(policy_.first_retry, policy_.longest_retry);;) {
    const FirstLoad::Turn turn = first.await_turn();
    if (turn == FirstLoad::Turn::Stopping) return false;
    if (turn == FirstLoad::Turn::HasData) return policy_.restored(nullptr), true;
    if ((!context_.is_main && !queue.main_is_restored()) || !queue.slots.try_acquire()) {
      pause(kQueuePoll);
      continue;
    }
    Policy::Step step = Policy::Step::Build;
    Result<std::optional<Image>> outcome = fail(Errc::Internal, "an exception ended the restore");
    contained("restore", [&] { outcome = attempt(step); });
    queue.slots.release();
    if (!source_.prepared) source_.clean();
    if (outcome) {
      if (const std::optional<Image>& image = *outcome) return policy_.restored(&*image), true;
      continue;
    }
    if (context_.stopping) return false;
    const Policy::Next next = policy_.failed(outcome.error(), step);
    if (next == Policy::Next::StartEmpty) return true;
    {
      const std::lock_guard lock(mutex_);
      error_ = outcome.error().text();
    }
    if (next == Policy::Next::RetryElsewhere) let_another_copy_try();
    pause(retry.next());
  }
}

// Nothing: another node has to continue.
Result<std::optional<Image>> Procedure::attempt(Policy::Step& step) {
  Result<Image> built = source_.build();
  if (!may_install(context_)) return std::nullopt;
  if (!built) return fail(built.error());
  step = Policy::Step::Load;
  RQ_TRY(const bool installed, install(context_, *built));
  if (!installed) return std::nullopt;
  return *std::move(built);
}

void Procedure::pause(std::chrono::nanoseconds time) const {
  (void)context_.node.view().wait_until(context_.node.clock().now() + time,
                                        [this] { return context_.stopping || !context_.store.is_untouched(); });
}

// Another node may have the flag, the configuration or the disk space that this one lacks.
void Procedure::let_another_copy_try() const {
  database::Node& node = context_.node;
  std::vector<RaftId> others;
  for (const RaftId voter : node.view().conf().voters)
    if (voter != node.identity().raft_id) others.push_back(voter);
  if (others.empty()) return;
  context_.store.transactions().transfer_leadership(others[SystemRng().next() % others.size()], std::chrono::seconds(2),
                                                    [](const Result<>& /*transferred*/) {});
}

}  // namespace rq::restore
