#include "hosting/manager.h"

#include <future>

#include "base/log.h"
#include "catalog/coordinator_rules.h"
#include "cluster/peer_call.h"
#include "database/forwarding.h"
#include "hosting/monitor.h"

namespace rq::hosting {
namespace {

constexpr auto kIdlePass = std::chrono::seconds(1);
// For a while after anything has changed, because more usually follows.
constexpr auto kHurriedPass = std::chrono::milliseconds(20);
constexpr auto kHurriedReport = std::chrono::milliseconds(100);
constexpr auto kHurryFor = std::chrono::seconds(2);
constexpr auto kStatusValid = std::chrono::seconds(5);
constexpr auto kReportTime = std::chrono::seconds(2);
constexpr auto kElectionTime = std::chrono::seconds(3);  // that a request waits for a coordinator
constexpr auto kRemovalTime = std::chrono::seconds(25);  // below the default timeout of a request

}  // namespace

std::shared_ptr<Database> Manager::Published::find(catalog::DatabaseId id) const {
  const auto found = open.find(id);
  return found == open.end() ? nullptr : found->second.lock();
}

Manager::Manager(const Process& process, Database& main, http::Server& server, auth::Authority* users)
    : process_(process), main_(main), users_(users), directory_(process.disk, main.info().dir),
      loop_({.name = "databases", .on_exception = Loop::OnException::Restart}, [this] { return pass() - now(); }),
      calls_(main.node(), loop_,
             [this](const auto& call, const auto& sender, const auto& reply) { serve(call, sender, reply); }),
      host_({process, main, server, users, *this, directory_, [this] { loop_.wake(); }}, calls_, loop_),
      coordinator_(process, main, calls_, loop_) {
  publish();
  main.node().set_observer([this] {
    if (started_ && main_.node().record().attachment.version != 0) loop_.wake();
  });
}

Result<> Manager::start() {
  RQ_TRY(const bool has_copies, host_.load());
  started_ = true;
  if (has_copies || main_.node().record().attachment.version != 0) loop_.wake();
  return {};
}

bool Manager::wind_down(std::chrono::milliseconds flush_time) {
  loop_.stop();
  if (const auto leader = main_.node().view().leader(); leader && !leader->self && status_) {
    Calls::Call call;
    call.set_stopping(true);  // so that no leadership is transferred back to this node
    calls_.send(leader->member.node_id, std::move(call), kReportTime, [](const auto&) {});
  }
  return host_.wind_down(flush_time);
}

// ---- the loop

SteadyTime Manager::pass() {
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

void Manager::serve(const Calls::Call& call, const catalog::NodeId& sender, const Calls::Reply& reply) {
  if (!started_) return reply(fail(Errc::NotReady));
  follow_main();
  if (!call.catalog().empty()) adopt(call.catalog());
  if (unreadable_) return reply(fail(*unreadable_));
  if (call.has_found()) return host_.found(facts(), catalog::DatabaseId{call.found()}, reply);
  if (call.has_join() || call.has_release()) return host_.serve_applicant(facts(), call, sender, reply);
  if (call.request().has_user() && users_ != nullptr) return authorize(call, sender, reply);
  coordinator_.serve(*catalog_, call, sender, reply);
}

// The sender's users file may be out of date.
void Manager::authorize(const Calls::Call& call, const catalog::NodeId& sender, const Calls::Reply& reply) {
  const pb::Credentials& user = call.request().user();
  users_->identify(user.username(), user.password(), [=, this](const Result<auth::Caller>& caller) {
    if (!caller) return reply(fail(caller.error()));
    if (!caller->may("databases", call.request().name())) return reply(fail_without_effect(Errc::Unauthorized));
    loop_.post([=, this] { coordinator_.serve(*catalog_, call, sender, reply); });
  });
}

void Manager::follow_main() {
  const replica::Attachment attachment = main_.node().record().attachment;
  if (std::exchange(followed_, attachment.version) != attachment.version && attachment.version > catalog_->version)
    adopt(*attachment.value);
}

// Every version that a node sends is committed, so the newest one may be used before it arrives in the log of `main`.
void Manager::adopt(std::string_view bytes) {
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

void Manager::adopt(const Calls::Response& response) {
  if (!response.catalog().empty()) adopt(response.catalog());
  if (response.version() != catalog_->version) return;
  auto status = std::make_shared<const catalog::Status>(catalog::from(response.status()));
  if (status_ && !status->settled) return;  // a new coordinator knows less than the last one did
  if (settled_at_ == SteadyTime() && status->settled) settled_at_ = now();
  // The previous process was killed while it waited to be removed.
  if (!status_ && process_.options.raft_cluster_remove_shutdown && catalog_->leaving.contains(calls_.self()))
    request({.kind = catalog::Request::Kind::KeepNode, .name = calls_.self()}, kRemovalTime, [](const auto&) {});
  status_ = std::move(status);
  status_at_ = now();
  for (const auto& transfer : response.transfers())
    host_.balance(catalog::DatabaseId{transfer.database()}, transfer.node());
}

void Manager::report() {
  const std::optional<catalog::NodeId> coordinator = calls_.coordinator();
  if ((catalog_->version == 0 && !unreadable_) || reporting_ || !coordinator) return;
  catalog::Report report{.node = calls_.self(),
                         .version = catalog_->version,
                         .hosts = process_.options.database_host,
                         .capacity = static_cast<std::uint32_t>(process_.options.databases_open_max),
                         .copies = host_.copies(),
                         .degraded = process_.monitor.is_degraded()};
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
std::string Manager::missing(const Published& state) const {
  if (unreadable_) return unreadable_->text();
  if (!status_ || (!(status_->settled && placed_) && !catalog_->databases.empty())) return "waiting for the catalog";
  catalog::Nodes names;
  for (const auto& [name, entry] : catalog_->databases) {
    const auto copy = state.copies.find(entry.id);
    const bool elects = entry.state != catalog::State::Lost && entry.wants(calls_.self()) &&
                        status_->group(entry.id) == nullptr && now() < settled_at_ + catalog::kPatience;
    if (elects || is_missing(facts(), entry, copy == state.copies.end() ? nullptr : &copy->second)) names.insert(name);
    if (const auto database = state.find(entry.id); database && database->store()->held()) names.insert(name);
  }
  return catalog::listed(names);
}

void Manager::publish() {
  auto next = std::make_shared<Published>();
  next->catalog = catalog_;
  next->status = status_;
  next->current = now() - status_at_ < kStatusValid;
  next->copies = host_.copies();
  next->open = host_.databases();
  std::string missing = ready_ ? "" : this->missing(*next);
  if (missing.empty() && catalog_->version != 0 && !main_.store()->held()) ready_ = true;
  const std::lock_guard lock(mutex_);
  published_ = std::move(next);
  missing_ = std::move(missing);
}

void Manager::run(Errand errand) {
  const auto finish = [this](Errand& ended, const Result<Calls::Response>& response) {
    if (!response && database::awaits_leader(response.error().code) && now() < ended.retry_until) {
      ended.retry_at = now() + kHurriedPass;
      return retries_.push_back(std::move(ended));
    }
    if (response) adopt(*response);
    after_publishing_.emplace_back(
        [this, reply = ended.reply, response] { unreadable_ ? reply(fail(*unreadable_)) : reply(response); });
    loop_.wake();
  };
  const std::optional<catalog::NodeId> coordinator = calls_.coordinator();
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
void Manager::begin_refresh() {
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

std::shared_ptr<const Manager::Published> Manager::published() const {
  const std::lock_guard lock(mutex_);
  return published_;
}

std::vector<std::shared_ptr<Database>> Manager::open_here() const {
  const std::shared_ptr<const Published> state = published();
  std::vector<std::shared_ptr<Database>> out;
  for (const auto& [name, entry] : state->catalog->databases)
    if (std::shared_ptr<Database> database = state->find(entry.id)) out.push_back(std::move(database));
  return out;
}

void Manager::refresh(std::function<void(Result<>)> done) {
  if (!started_) return done(fail(Errc::NotOpen));
  loop_.post([this, once = Once<void>(std::move(done))] { refreshes_.push_back(once); });
}

void Manager::request(const catalog::Request& request, std::chrono::nanoseconds timeout,
                      std::function<void(Result<Outcome>)> done) {
  if (!started_) return done(fail(Errc::NotOpen));
  Calls::Call call;
  catalog::fill(*call.mutable_request(), request);
  const Calls::Reply reply([done = std::move(done)](const Result<Calls::Response>& response) {
    if (response) return done(Outcome{response->changed(), response->pending()});
    if (response.error().code == Errc::Unsupported)
      return done(fail(Errc::Busy, "databases cannot be managed until all nodes of the cluster have been upgraded"));
    done(fail(database::told_after_waiting(response.error())));
  });
  timeout = std::min<std::chrono::nanoseconds>(timeout, std::chrono::hours(24));
  loop_.post([this, errand = Errand{std::move(call),
                                    now() + timeout,
                                    now() + std::min<std::chrono::nanoseconds>(timeout, kElectionTime),
                                    {},
                                    reply}] { run(errand); });
}

void Manager::before_removal(const std::string& node_id, std::function<void(Result<>)> done) {
  if (!main_.node().view().leads() || main_.node().record().attachment.version == 0) return done({});
  request({.kind = catalog::Request::Kind::RemoveNode, .name = node_id}, kRemovalTime,
          [node_id, done = std::move(done)](const Result<Outcome>& outcome) {
            if (!outcome) return done(fail(outcome.error()));
            if (!outcome->pending) return done({});
            done(fail(Errc::Timeout, "the databases of node " + node_id +
                                         " are still moving. Keep it running: it is removed when they have moved, and "
                                         "GET /databases shows the progress"));
          });
}

void Manager::withdraw_removal() {
  if (snapshot()->catalog->version == 0) return;
  auto done = std::make_shared<std::promise<void>>();
  const std::future<void> ended = done->get_future();
  request({.kind = catalog::Request::Kind::KeepNode, .name = calls_.self()}, std::chrono::seconds(1),
          [done](const Result<Outcome>& /*outcome*/) { done->set_value(); });
  ended.wait_for(std::chrono::seconds(2));
}

std::string Manager::unready() const {
  // The first version is empty.
  if (ready_ || main_.node().record().attachment.version <= 1) return {};
  const std::lock_guard lock(mutex_);
  return missing_.empty() ? missing_ : "databases not ready: " + missing_;
}

}  // namespace rq::hosting
