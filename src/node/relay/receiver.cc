#include "relay/receiver.h"

namespace rq::relay {
namespace {

constexpr auto kTick = std::chrono::milliseconds(250);
constexpr auto kWindDown = std::chrono::milliseconds(300);
// Each session keeps about one call waiting, and the peer port serves 4,096 for `main`.
constexpr std::size_t kSessionsMax = 2048, kSessionsOfDatabaseMax = 1024;
constexpr std::size_t kSessionsGuaranteed = 16;  // for each database, even beyond kSessionsMax

}  // namespace

void Receiver::receive(wire::Call&& call, Responder responder) {
  if (call.has_open() && stopping_) return responder->reply(fail_without_effect(Errc::NotOpen));
  const auto thread = static_cast<unsigned>(call.session() % threads_.size());
  net_threads_[thread].post([this, thread, call = std::move(call), responder = std::move(responder)]() mutable {
    serve(thread, call, responder);
  });
}

void Receiver::serve(unsigned thread, wire::Call& call, const Responder& responder) {
  const auto& sessions = threads_[thread].sessions;
  const auto found = sessions.find(call.session());
  if (found == sessions.end())
    return call.has_open() ? open(thread, call, responder)
                           : responder->reply(fail(Errc::Closed, "the serving node has ended the request"));
  const std::shared_ptr<Session> session = found->second;
  switch (call.kind_case()) {
    case wire::Call::kWrite:
      return session->write(*call.mutable_write(), responder);
    case wire::Call::kRead:
      return session->read(responder);
    case wire::Call::kPing:
      return session->ping(responder);
    case wire::Call::kClose:
      session->end("the client is gone");
      return responder->reply(std::string());
    default:
      return responder->reply(fail(Errc::Unsupported, "unknown relay call"));
  }
}

void Receiver::open(unsigned thread, wire::Call& call, const Responder& responder) {
  const std::uint64_t database = call.open().database();
  Copy copy = find_(database, call.open().last_resort());
  if (!copy.service) return responder->reply(fail_without_effect(Errc::NotReady));
  if (!admit(database))
    return responder->reply(fail_without_effect(Errc::Busy, "too many relayed requests are in progress"));
  PerThread& own = threads_[thread];
  const auto session = std::make_shared<Session>(net_threads_[thread], std::move(copy),
                                                 [this, &own, database, id = call.session()] {
                                                   own.sessions.erase(id);
                                                   release(database);
                                                 });
  own.sessions.emplace(call.session(), session);
  if (!std::exchange(own.ticking, true)) net_threads_[thread].after(kTick, [this, thread] { tick(thread); });
  session->open(*call.mutable_open(), RaftId{call.reader().raft_id()}, responder);
}

std::vector<std::shared_ptr<Session>> Receiver::sessions_of(unsigned thread) const {
  std::vector<std::shared_ptr<Session>> out;
  out.reserve(threads_[thread].sessions.size());
  for (const auto& [id, session] : threads_[thread].sessions) out.push_back(session);
  return out;
}

void Receiver::tick(unsigned thread) {
  PerThread& own = threads_[thread];
  own.ticking = !own.sessions.empty();
  if (own.ticking) net_threads_[thread].after(kTick, [this, thread] { tick(thread); });
  for (const std::shared_ptr<Session>& session : sessions_of(thread)) session->tick();
}

bool Receiver::admit(std::uint64_t database) {
  const std::lock_guard lock(mutex_);
  std::size_t& own = of_database_[database];
  if (own >= kSessionsOfDatabaseMax || (own >= kSessionsGuaranteed && total_ >= kSessionsMax)) return false;
  ++own;
  ++total_;
  return true;
}

void Receiver::release(std::uint64_t database) {
  const std::lock_guard lock(mutex_);
  if (--of_database_.at(database) == 0) of_database_.erase(database);
  if (--total_ == 0) idle_.notify_all();
}

void Receiver::wind_down() {
  stopping_ = true;
  std::unique_lock lock(mutex_);
  idle_.wait_for(lock, kWindDown, [this] { return total_ == 0; });
}

void Receiver::stop() {
  for (unsigned thread = 0; thread < threads_.size(); ++thread)
    for (const std::shared_ptr<Session>& session : sessions_of(thread)) session->end("the serving node is stopping");
}

}  // namespace rq::relay
