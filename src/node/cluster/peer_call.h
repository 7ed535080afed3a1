// What calls between nodes have in common.
#pragma once

#include <chrono>
#include <future>
#include <memory>
#include <string>

#include "cluster/cluster.pb.h"
#include "cluster/view.h"
#include "session/backend.h"
#include "sql/extensions.h"
#include "transport/transport.h"

namespace rq::cluster {

inline constexpr auto kMembershipTimeout = std::chrono::seconds(10);  // of what changes the membership, or who leads

// Whoever asked first: the other node checks it again.
inline void fill(pb::Credentials& out, const session::Credentials& in) {
  out.set_username(in.username);
  out.set_password(in.password);
}

inline void fill(pb::Member& out, const replica::Member& in) { out.ParseFromString(replica::encode(in)); }

// By this the other node knows that a member asks.
inline void fill(pb::Reader& out, const View& view) {
  out.set_peer_key(view.keys().peer_key);
  out.set_raft_id(view.self().raft_id.value);
}

inline void fill(pb::ExtensionSet& out, const sql::ExtensionSet& in) {
  out.set_id(in.id);
  out.set_trusted(in.trusted);
  for (const sql::ExtensionFile& file : in.files) {
    pb::ExtensionSet::File& to = *out.add_files();
    to.set_name(file.name);
    to.set_digest(file.digest);
  }
}

inline sql::ExtensionSet extension_set(const pb::ExtensionSet& in) {
  sql::ExtensionSet out{.id = in.id(), .trusted = in.trusted(), .files = {}, .folder = {}};
  for (const pb::ExtensionSet::File& file : in.files()) out.files.push_back({file.name(), file.digest()});
  return out;
}

// Answers a call that has no more to tell than whether it was done.
inline void answer(const std::shared_ptr<transport::Responder>& responder, const Result<>& result) {
  responder->reply(result ? Result<std::string>(std::string()) : fail(result.error()));
}

// The response to a call, or the error of the call. `malformed` is the error if the response cannot be parsed.
template <class Message>
Result<Message> parse_response(const Result<std::string>& bytes, Errc malformed = Errc::Internal) {
  if (!bytes) return fail(bytes.error());
  Message message;
  if (!message.ParseFromString(*bytes)) return fail(malformed, "malformed RPC response");
  return message;
}

// A call whose answer the caller waits for.
template <class Message>
std::future<Result<std::string>> ask(transport::Transport& transport, const std::string& addr, transport::CallType type,
                                     const Message& message, SteadyTime deadline) {
  auto promise = std::make_shared<std::promise<Result<std::string>>>();
  auto future = promise->get_future();
  transport.call(addr, type, message.SerializeAsString(), deadline,
                 [promise](Result<std::string> result) { promise->set_value(std::move(result)); });
  return future;
}

}  // namespace rq::cluster
