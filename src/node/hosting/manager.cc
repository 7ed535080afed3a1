#include "hosting/manager.h"

#include <atomic>
#include <future>

#include "auth/authorize.h"
#include "routing/route.h"

namespace rq::hosting {
namespace {

decltype(coordination::Context::authorize) authorizer(auth::Authority* users) {
  if (users == nullptr) return nullptr;
  return [users](const pb::Credentials& user, const std::string& name, const coordination::Done& done) {
    const auto may = [name](const auth::Caller& caller) { return caller.may("databases", name); };
    auth::authorize(*users, user.username(), user.password(), may, done);
  };
}

}  // namespace

std::shared_ptr<Database> Manager::Published::find(catalog::DatabaseId id) const {
  const auto found = open.find(id);
  return found == open.end() ? nullptr : found->second.lock();
}

Manager::Manager(const Process& process, Database& main, http::Server& server, auth::Authority* users)
    : main_(main), member_(main), directory_(process.disk, main.info().dir),
      copies_({process, main, server, users, *this, directory_, [this] { agent_.copy_changed(); }}),
      agent_({.options = {.hosts = process.options.database_host,
                          .capacity = static_cast<std::uint32_t>(process.options.databases_open_max),
                          .foreign_keys = process.options.fk,
                          .leaves_at_shutdown = process.options.raft_cluster_remove_shutdown},
              .main = member_,
              .network = member_,
              .copies = copies_,
              .clock = process.clock,
              .rng = process.rng,
              .authorize = authorizer(users)},
             std::bind_front(&Manager::publish, this)) {
  member_.listen(agent_);
}

Manager::~Manager() {
  agent_.stop();
  copies_.stop();
}

// Here and below, each copy is a LocalCopy, because the agent has it from copies_.
void Manager::publish(Snapshot snapshot, const coordination::Agent::OpenCopies& open) {
  auto next = std::make_shared<Published>(Published{std::move(snapshot), {}});
  for (const auto& [id, copy] : open) next->open.emplace(id, static_cast<LocalCopy*>(copy)->database()->pin());
  const std::lock_guard lock(mutex_);
  published_ = std::move(next);
}

void Manager::for_all_at_once(const std::function<void(Database&)>& step) {
  std::vector<std::future<void>> running;
  for (coordination::StoredCopy* const copy : agent_.stored_copies())
    if (Database* const database = static_cast<LocalCopy*>(copy)->database())
      running.push_back(
          std::async(std::launch::async, log::in_scope(database->log_scope(), [&step, database] { step(*database); })));
}

void Manager::stop_changes() {
  std::call_once(changes_stopped_, [this] {
    agent_.stop();
    agent_.announce_shutdown();
    copies_.stop();
  });
}

bool Manager::wind_down(std::chrono::milliseconds flush_time) {
  stop_changes();
  std::atomic<bool> flushed{true};
  for_all_at_once([&flushed, flush_time](Database& database) {
    if (!database.flush_queue(flush_time)) flushed = false;
    database.step_down();
    database.interrupt();
  });
  return flushed;
}

void Manager::release_requests() {
  for (coordination::StoredCopy* const copy : agent_.stored_copies()) static_cast<LocalCopy*>(copy)->release_requests();
}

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

void Manager::request(const catalog::Request& request, std::chrono::nanoseconds timeout,
                      std::function<void(Result<Outcome>)> done) {
  agent_.request(request, timeout, [done = std::move(done)](const Result<Outcome>& outcome) {
    if (!outcome) return done(fail(routing::after_waiting(outcome.error())));
    done(outcome);
  });
}

void Manager::before_removal(const std::string& node_id, std::function<void(Result<>)> done) {
  if (!main_.node().view().leads() || main_.node().record().attachment.version == 0) return done({});
  request({.kind = catalog::Request::Kind::RemoveNode, .name = node_id}, coordination::Agent::kRemovalTime,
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
  request({.kind = catalog::Request::Kind::KeepNode, .name = member_.self()}, std::chrono::seconds(1),
          [done](const Result<Outcome>& /*outcome*/) { done->set_value(); });
  ended.wait_for(std::chrono::seconds(2));
}

}  // namespace rq::hosting
