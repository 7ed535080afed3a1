#include "coordination/agent.h"

#include "base/log.h"
#include "base/strings.h"
#include "catalog/coordinator_rules.h"

namespace rq::coordination {
namespace {

constexpr auto kIdlePass = std::chrono::seconds(1);
// For a while after anything has changed, because more usually follows.
constexpr auto kHurriedPass = std::chrono::milliseconds(20);
constexpr auto kHurriedReport = std::chrono::milliseconds(100);
constexpr auto kHurryFor = std::chrono::seconds(2);
constexpr auto kStatusValid = std::chrono::seconds(5);
constexpr auto kReportTime = std::chrono::seconds(2);
constexpr auto kElectionTime = std::chrono::seconds(3);  // that a request waits for a coordinator

}  // namespace

Agent::Agent(Context context, Publish publish)
    : context_(std::move(context)), main_(context_.main), publish_(std::move(publish)),
      loop_({.name = "databases", .scheduler = context_.scheduler, .on_exception = Loop::OnException::Restart},
            [this] { return pass() - now(); }),
      calls_(context_, loop_,
             [this](const auto& call, const auto& sender, const auto& reply) { serve(call, sender, reply); }),
      host_(context_, calls_, loop_), coordinator_(context_, calls_, loop_) {
  this->publish();
}

Result<> Agent::start() {
  RQ_TRY(const bool has_copies, host_.load());
  started_ = true;
  if (has_copies || main_.applied_catalog().version != 0) loop_.wake();
  return {};
}

void Agent::stop() {
  loop_.stop();
  coordinator_.drop_requests();
  retries_.clear();
  refreshes_.clear();
  after_publishing_.clear();
}

void Agent::main_changed() {
  if (started_ && main_.applied_catalog().version != 0) loop_.wake();
}

void Agent::announce_shutdown() {
  const std::optional<catalog::NodeId> coordinator = main_.leader();
  if (!coordinator || *coordinator == main_.self() || !status_) return;
  Calls::Call call;
  call.set_stopping(true);
  calls_.send(*coordinator, std::move(call), kReportTime, [](const auto&) {});
}

// ---- the loop

SteadyTime Agent::pass() {
  if (!started_) return now() + kIdlePass;
  follow_main();
  if (!unreadable_) coordinator_.pass(*catalog_);
  host_.pass(facts());
  publish();
  for (const auto& work : std::exchange(after_publishing_, {})) work();
  for (Errand& errand : std::exchange(retries_, {}))
    now() < errand.retry_at ? retries_.push_back(std::move(errand)) : run(std::move(errand));
  begin_refresh();
  report();
  const bool hurry = now() < hurry_until_ || !retries_.empty();
  if (hurry) return now() + kHurriedPass;
  return report_at_ > now() ? report_at_ : now() + kIdlePass;
}

void Agent::serve(const Calls::Call& call, const catalog::NodeId& sender, const Calls::Reply& reply) {
  if (!started_) return reply(fail(Errc::NotReady));
  follow_main();
  if (!call.catalog().empty()) adopt(call.catalog());
  if (unreadable_) return reply(fail(*unreadable_));
  if (call.has_found()) return host_.found(facts(), catalog::DatabaseId{call.found()}, reply);
  if (call.has_join() || call.has_release()) return host_.serve_applicant(facts(), call, sender, reply);
  if (call.request().has_user() && context_.authorize) return authorize(call, sender, reply);
  coordinator_.serve(*catalog_, call, sender, reply);
}

// The sender's users file may be out of date.
void Agent::authorize(const Calls::Call& call, const catalog::NodeId& sender, const Calls::Reply& reply) {
  context_.authorize(call.request().user(), call.request().name(), [=, this](const Result<>& permitted) {
    if (!permitted) return reply(fail(permitted.error()));
    loop_.post([=, this] { coordinator_.serve(*catalog_, call, sender, reply); });
  });
}

void Agent::follow_main() {
  const MainGroup::EncodedCatalog applied = main_.applied_catalog();
  if (std::exchange(followed_, applied.version) != applied.version && applied.version > catalog_->version)
    adopt(*applied.bytes);
}

// Every version that a node sends is committed, so the newest one may be used before it arrives in the log of `main`.
void Agent::adopt(std::string_view bytes) {
  Result<catalog::Catalog> catalog = catalog::decode_catalog(bytes);
  if (!catalog) {
    if (!unreadable_) log::error("databases", catalog.error().text());
    unreadable_ = Error{Errc::Corrupt, catalog.error().text()};  // Unsupported would mean a release without databases
    return;
  }
  if (catalog->version >= followed_) unreadable_.reset();
  if (catalog->version <= catalog_->version) return;
  if (status_) {
    // What was known of a group says nothing of the one that a recovery has put in its place.
    auto status = std::make_shared<catalog::Status>(*status_);
    for (const auto& [name, entry] : catalog->databases)
      if (const catalog::Entry* const old = catalog_->find(entry.id); old == nullptr || old->recovery != entry.recovery)
        status->groups.erase(entry.id);
    status_ = std::move(status);
  }
  catalog_ = std::make_shared<const catalog::Catalog>(*std::move(catalog));
  hurry_until_ = now() + kHurryFor;
}

void Agent::adopt(const Calls::Response& response) {
  if (!response.catalog().empty()) adopt(response.catalog());
  if (response.version() != catalog_->version) return;
  auto status = std::make_shared<const catalog::Status>(catalog::from(response.status()));
  if (status_ && !status->settled) return;  // a new coordinator knows less than the last one did
  if (settled_at_ == SteadyTime() && status->settled) settled_at_ = now();
  // The previous process was killed while it waited to be removed.
  if (!status_ && context_.options.leaves_at_shutdown && catalog_->leaving.contains(main_.self()))
    request({.kind = catalog::Request::Kind::KeepNode, .name = main_.self()}, kRemovalTime, [](const auto&) {});
  status_ = std::move(status);
  status_at_ = now();
  for (const auto& transfer : response.transfers())
    host_.balance(catalog::DatabaseId{transfer.database()}, transfer.node());
}

void Agent::report() {
  const std::optional<catalog::NodeId> coordinator = main_.leader();
  if ((catalog_->version == 0 && !unreadable_) || reporting_ || !coordinator) return;
  catalog::Report report{.node = main_.self(),
                         .version = catalog_->version,
                         .hosts = context_.options.hosts,
                         .capacity = context_.options.capacity,
                         .copies = host_.copies(),
                         .degraded = context_.copies.is_degraded()};
  Calls::Call call;
  call.set_starting(!ready_);
  call.set_version(catalog_->version);
  catalog::fill(*call.mutable_report(), report);
  for (auto& [id, copy] : report.copies) copy.bytes = 0;
  if (report != reported_ || coordinator != reported_to_)
    hurry_until_ = now() + kHurryFor;
  else if (now() < report_at_)
    return;
  reported_ = std::move(report);
  reported_to_ = *coordinator;
  report_at_ = now() + (now() < hurry_until_ ? kHurriedReport : kIdlePass);
  reporting_ = true;
  calls_.send(*coordinator, std::move(call), kReportTime, [this](const Result<Calls::Response>& response) {
    reporting_ = false;
    if (!response) return;
    adopt(*response);
    placed_ = response->version() == catalog_->version && !response->awaited();
  });
}

// What the first readiness of this process still waits for.
std::string Agent::missing(const Snapshot& state, const OpenCopies& open) const {
  if (unreadable_) return unreadable_->text();
  if (!status_ || (!(status_->settled && placed_) && !catalog_->databases.empty())) return "waiting for the catalog";
  catalog::Nodes names;
  for (const auto& [name, entry] : catalog_->databases) {
    const auto copy = state.copies.find(entry.id);
    const bool elects = entry.state != catalog::State::Lost && entry.wants(main_.self()) &&
                        status_->group(entry.id) == nullptr && now() < settled_at_ + catalog::kPatience;
    if (elects || is_missing(facts(), entry, copy == state.copies.end() ? nullptr : &copy->second)) names.insert(name);
    if (const auto running = open.find(entry.id); running != open.end() && running->second->awaits_restore())
      names.insert(name);
  }
  return joined(names);
}

void Agent::publish() {
  Snapshot next{
      .catalog = catalog_, .status = status_, .copies = host_.copies(), .current = now() - status_at_ < kStatusValid};
  const OpenCopies open = host_.open_copies();
  std::string missing = ready_ ? "" : this->missing(next, open);
  publish_(std::move(next), open);
  if (missing.empty() && catalog_->version != 0 && !main_.awaits_restore()) ready_ = true;
  const std::lock_guard lock(mutex_);
  missing_ = std::move(missing);
}

void Agent::run(Errand errand) {
  const auto finish = [this](Errand& ended, const Result<Calls::Response>& response) {
    if (!response && awaits_leader(response.error().code) && now() < ended.retry_until) {
      ended.retry_at = now() + kHurriedPass;
      return retries_.push_back(std::move(ended));
    }
    if (response) adopt(*response);
    after_publishing_.emplace_back(
        [this, reply = ended.reply, response] { unreadable_ ? reply(fail(*unreadable_)) : reply(response); });
    loop_.wake();
  };
  const std::optional<catalog::NodeId> coordinator = main_.leader();
  if (!coordinator) return finish(errand, fail(Errc::LeaderNotFound));
  const auto left = std::max<std::chrono::nanoseconds>(errand.deadline - now(), {});
  errand.call.set_version(catalog_->version);
  errand.call.set_timeout_ms(std::chrono::duration_cast<std::chrono::milliseconds>(left).count());
  calls_.send(*coordinator, errand.call, left + kReportTime,
              [this, finish, errand](const Result<Calls::Response>& response) mutable {
                if (!response && response.error().code == Errc::NotLeader)
                  errand.retry_until = std::min(errand.deadline, now() + kElectionTime);
                finish(errand, response);
              });
}

// One call serves all who asked before it was sent.
void Agent::begin_refresh() {
  if (refreshing_ || refreshes_.empty()) return;
  refreshing_ = true;
  Calls::Call call;
  call.set_refresh(true);
  const auto waiting = std::make_shared<std::vector<Once<void>>>(std::exchange(refreshes_, {}));
  const Calls::Reply reply([this, waiting](const Result<Calls::Response>& response) {
    refreshing_ = false;
    // A leader that does not know the call has no other databases.
    const bool known = response || response.error().code == Errc::Unsupported;
    for (const Once<void>& done : *waiting) done(known ? Result<>() : fail(response.error()));
  });
  run({std::move(call), now() + kIdlePass, now() + kIdlePass, {}, reply});
}

// ---- for other threads

void Agent::refresh(std::function<void(Result<>)> done) {
  if (!started_) return done(fail(Errc::NotOpen));
  loop_.post([this, once = Once<void>(std::move(done))] { refreshes_.push_back(once); });
}

void Agent::request(const catalog::Request& request, std::chrono::nanoseconds timeout,
                    std::function<void(Result<Outcome>)> done) {
  if (!started_) return done(fail(Errc::NotOpen));
  Calls::Call call;
  catalog::fill(*call.mutable_request(), request);
  const Calls::Reply reply([done = std::move(done)](const Result<Calls::Response>& response) {
    if (response) return done(Outcome{response->changed(), response->pending()});
    if (response.error().code == Errc::Unsupported)
      return done(fail(Errc::Busy, "databases cannot be managed until all nodes of the cluster have been upgraded"));
    done(fail(response.error()));
  });
  timeout = std::min<std::chrono::nanoseconds>(timeout, std::chrono::hours(24));
  loop_.post([this, errand = Errand{std::move(call),
                                    now() + timeout,
                                    now() + std::min<std::chrono::nanoseconds>(timeout, kElectionTime),
                                    {},
                                    reply}] { run(errand); });
}

std::string Agent::unready() const {
  // The first version is empty.
  if (ready_ || main_.applied_catalog().version <= 1) return {};
  const std::lock_guard lock(mutex_);
  return missing_.empty() ? missing_ : "databases not ready: " + missing_;
}

}  // namespace rq::coordination
