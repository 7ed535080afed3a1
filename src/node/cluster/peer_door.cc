#include "cluster/peer_door.h"

#include <algorithm>

#include "base/assert.h"

namespace rq::cluster {

void PeerDoor::put(transport::CallType type, Handler handler) {
  auto owned = std::make_unique<const Handler>(std::move(handler));
  const Handler* none = nullptr;
  RQ_ASSERT(handlers_[static_cast<std::size_t>(type)].compare_exchange_strong(none, owned.get()));
  const std::lock_guard lock(mutex_);
  owned_.push_back(std::move(owned));
}

void PeerDoor::receive(transport::CallType type, const std::string& payload, Responder responder) {
  const State state = state_.load(std::memory_order_acquire);
  const Handler* handler = handlers_[static_cast<std::size_t>(type)].load(std::memory_order_acquire);
  if (state == State::Closed || (state == State::NotOpen && handler == nullptr))
    return responder->reply(fail_without_effect(Errc::NotOpen));
  if (handler == nullptr) return responder->reply(fail_without_effect(Errc::Unsupported, "unknown call"));
  (*handler)(payload, std::move(responder));
}

// Members apply the cluster secret at different times. Callers retry after NotReady, whereas Unauthorized is final.
Errc PeerDoor::refusal_of(const pb::Reader& reader) const {
  const std::vector<replica::Member> members = view_.members();
  if (members.empty()) return Errc::NotOpen;
  // Not is_member(): this node's key can change between two calls.
  if (reader.peer_key() == 0 || std::ranges::count(members, RaftId{reader.raft_id()}, &replica::Member::raft_id) == 0)
    return Errc::Unauthorized;
  const std::uint64_t own_key = view_.keys().peer_key, public_key = view_.cluster_id();
  const bool was_just_applied = reader.peer_key() == own_key;
  const bool one_lacks_secret = reader.peer_key() == public_key || own_key == public_key;
  return was_just_applied || one_lacks_secret ? Errc::NotReady : Errc::Unauthorized;
}

// nullopt: the password's hash has to be computed first, on the thread `auth`; then the call comes in once more.
std::optional<auth::Caller> PeerDoor::identify(const pb::Credentials& who, transport::CallType type,
                                               const std::string& payload, const Responder& responder) {
  std::optional<auth::Caller> caller = authority_->identify(who.username(), who.password());
  if (caller) return caller;
  authority_->identify(who.username(), who.password(),
                       [this, type, payload, responder](const Result<auth::Caller>& identified) {
                         if (identified)
                           receive(type, payload, responder);
                         else
                           responder->reply(fail(identified.error()));
                       });
  return std::nullopt;
}

}  // namespace rq::cluster
