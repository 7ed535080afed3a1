// PeerDoor: where the calls of other nodes come in, all of them. Each is parsed, its sender is identified, it is
// counted and allowed, in this order; then its handler runs. Which calls there are is a table, to which each part adds
// its own:
//
//   door.add<pb::RemoveNodeRequest>({.type = CallType::RemoveNode,
//                                    .counter = counted("num_remove_node_req"),
//                                    .may = needs("remove"),
//                                    .serve = [](pb::RemoveNodeRequest& message, PeerDoor::Responder responder) ...});
//
// The numbers of the types stand in transport/transport.h. Who may call follows from the message. With `credentials` a
// user has sent it, by way of another node: `may` decides. With a `reader` it is for members of this cluster only. With
// neither it is for whoever reaches the port.
//
// Refusals: Errc::BadRequest if it cannot be parsed; Unauthorized; NotOpen after close(), for a `reader` while no
// members are known, and before open() for a type that nobody has added yet, so a handler may run before the store is
// open; NotReady for a member while only one of the two nodes has the cluster secret; Unsupported for a type that
// nobody added; Busy where too many passwords wait to be checked.
// Threads: add() from any, also while calls come in; receive() on the transport's thread, or on `auth` after a
// password's hash had to be computed.
// Handlers must not block. What a handler refers to must outlive the transport's work.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "auth/authority.h"
#include "base/assert.h"
#include "base/metrics.h"
#include "cluster/cluster.pb.h"
#include "cluster/view.h"
#include "transport/transport.h"

namespace rq::cluster {

class PeerDoor {
 public:
  using Responder = std::shared_ptr<transport::Responder>;

  template <class Message>
  struct Call {
    transport::CallType type;
    std::function<std::string_view(const Message&)> counter;  // of the group `cluster`; null: not counted
    // Of messages with credentials; asked only where the node has a credentials file.
    std::function<bool(const auth::Caller&, const Message&)> may;
    std::function<void(Message&, Responder)> serve;
  };

  // `authority`: null without a credentials file.
  PeerDoor(const View& view, auth::Authority* authority, Metrics& metrics)
      : view_(view), authority_(authority), metrics_(metrics) {}

  template <class Message>
  void add(Call<Message> call) {
    if constexpr (kOfUser<Message>) RQ_ASSERT(call.may);
    const transport::CallType type = call.type;
    put(type, [this, call = std::move(call)](const std::string& payload, Responder responder) {
      serve(call, payload, std::move(responder));
    });
  }

  auth::Authority* authority() const { return authority_; }  // null without a credentials file

  void receive(transport::CallType type, const std::string& payload, Responder responder);
  void open() { state_.store(State::Open, std::memory_order_release); }  // all parts have added what they answer
  void close() { state_.store(State::Closed, std::memory_order_release); }

 private:
  template <class Message>
  static constexpr bool kOfUser = requires(const Message& m) { m.credentials(); };
  template <class Message>
  static constexpr bool kOfMember = requires(const Message& m) { m.reader(); };
  enum class State : std::uint8_t { NotOpen, Open, Closed };
  using Handler = std::function<void(const std::string& payload, Responder responder)>;

  void put(transport::CallType type, Handler handler);  // asserts that the type is free
  std::optional<auth::Caller> identify(const pb::Credentials& who, transport::CallType type, const std::string& payload,
                                       const Responder& responder);
  Errc refusal_of(const pb::Reader& reader) const;

  template <class Message>
  void serve(const Call<Message>& call, const std::string& payload, Responder responder) {
    Message message;
    if (!message.ParseFromString(payload))
      return responder->reply(fail_without_effect(Errc::BadRequest, "malformed RPC request"));
    std::optional<auth::Caller> caller;
    if constexpr (kOfUser<Message>) {
      if (authority_ != nullptr) caller = identify(message.credentials(), call.type, payload, responder);
      if (authority_ != nullptr && !caller) return;  // it comes in again
    }
    if (call.counter) metrics_.counter("cluster", call.counter(message)).add();
    if constexpr (kOfUser<Message>) {
      if (caller && !call.may(*caller, message)) return responder->reply(fail_without_effect(Errc::Unauthorized));
    }
    if constexpr (kOfMember<Message>) {
      if (!view_.is_member(message.reader().peer_key(), RaftId{message.reader().raft_id()}))
        return responder->reply(fail_without_effect(refusal_of(message.reader())));
    }
    call.serve(message, std::move(responder));
  }

  const View& view_;
  auth::Authority* const authority_;
  Metrics& metrics_;
  std::atomic<State> state_{State::NotOpen};
  std::array<std::atomic<const Handler*>, 256> handlers_{};  // by type; null: none
  std::mutex mutex_;                                         // guards owned_
  std::vector<std::unique_ptr<const Handler>> owned_;
};

// For PeerDoor::Call: the same counter, or permission, for all messages of a type.
inline auto counted(std::string_view counter) {
  return [counter](const auto&) { return counter; };
}
inline auto needs(std::string_view permission) {
  return [permission](const auth::Caller& caller, const auto&) { return caller.may(permission); };
}

}  // namespace rq::cluster
