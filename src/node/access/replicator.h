// Replicator: commits changes of the cluster's users, reports which members enforce them, and keeps this node's users
// current (docs/design/0034-users.md). It does no I/O of its own.
//
// Threads: one at a time, on which the Group also calls back. Crash behavior: a change is one entry of the Raft log.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "access/change_rules.h"
#include "auth/replicated_users.h"
#include "base/clock.h"

namespace rq::access {

using pb::access::Call;
using pb::access::Response;
using Reply = std::function<void(Result<Response>)>;
using NodeId = std::string;

// This node as a member of `main`. Each callback is called once, unless the process stops.
class Group {
 public:
  virtual ~Group() = default;
  [[nodiscard]] virtual std::set<NodeId> members() const = 0;  // empty until the node has joined
  [[nodiscard]] virtual std::optional<NodeId> leader() const = 0;
  [[nodiscard]] virtual bool leads() const = 0;     // and has committed an entry of its term
  [[nodiscard]] virtual bool upgraded() const = 0;  // all members can store users
  [[nodiscard]] virtual bool is_new() const = 0;    // the process started without a log

  struct Stored {
    std::uint64_t version = 0;
    std::shared_ptr<const std::string> value;
  };
  [[nodiscard]] virtual Stored stored() const = 0;  // committed, on this node's disk, and enforced
  virtual void commit(Stored next, std::function<void(Result<>)> done) = 0;  // Errc::Busy: the version is taken
  virtual void send(const NodeId& node, Call call, std::chrono::nanoseconds timeout, Reply done) = 0;  // also to itself

  // Only with -auth. The result names the administrator for the log. Errc::Unauthorized; Busy.
  virtual void authorize(const pb::Credentials& user, std::function<void(Result<pb::Author>)> done) = 0;
  [[nodiscard]] virtual std::shared_ptr<const auth::CredentialStore> file() const = 0;
};

class Replicator {
 public:
  static constexpr std::chrono::seconds kWait{5};  // for the members after a change, and for the leader after a start

  struct Options {
    std::string join_as;
    std::chrono::nanoseconds max_age{};  // 0: no limit
  };
  // `users`: null without -auth; the node then only responds to other members.
  Replicator(Options options, Group& group, auth::ReplicatedUsers* users, const Clock& clock);

  struct Outcome {
    Response committed;
    std::set<NodeId> pending;  // members that may still use an earlier version
  };
  using Done = std::function<void(Result<Outcome>)>;
  // Errors: those of apply(); Errc::Unauthorized; Unsupported until all members are ready; Timeout without a quorum.
  void change(Change change, pb::Credentials user, Done done);

  using Versions = std::map<NodeId, Result<Response>>;
  void probe_members(std::function<void(const Versions&)> done);  // also learns when they last accepted each token
  void receive(const Call& call, const Reply& reply);
  // Call it after any other function or callback, and when the returned time has passed.
  std::chrono::nanoseconds pass();

 private:
  struct Request {
    Call call;
    SteadyTime deadline;
    Done done;
    bool in_doubt = false;  // an attempt may have been committed
  };
  void probe(const std::set<NodeId>& nodes, const Call& call, std::function<void(const Versions&)> done);
  void submit(const Request& request);
  void await_members(const Outcome& outcome, SteadyTime deadline, const Done& done);
  void commit(const Call& call, const pb::Author& administrator, const Reply& reply);
  void fetch();
  [[nodiscard]] auth::Freshness freshness(SteadyTime now) const;
  void retry(std::function<void()> work);

  const Options options_;
  Group& group_;
  auth::ReplicatedUsers* const users_;
  const Clock& clock_;
  std::multimap<SteadyTime, std::function<void()>> retries_;
  std::optional<SteadyTime> member_since_, confirmed_at_;
  SteadyTime next_exchange_;  // of the uses of tokens, with a fetch
  SteadyTime next_fetch_;     // max() while one is in progress
  bool committing_ = false;
};

}  // namespace rq::access
