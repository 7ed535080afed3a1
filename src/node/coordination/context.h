// What this component needs from its node. `hosting` implements it with the store and the transport, and the model test
// with simulated ones.
//
// Threads: the agent's loop, unless stated. Nothing blocks. A callback may run on any thread, also inside the call.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/log_scope.h"
#include "base/scheduler.h"
#include "catalog/codec.h"

namespace rq::coordination {

using Done = std::function<void(const Result<>&)>;

// This node's member of the Raft group of `main`.
class MainGroup {
 public:
  struct Member {
    catalog::NodeId node;
    RaftId raft_id;
    bool voter = true;
    bool connected = false;  // to this node, or it is this node
  };
  struct EncodedCatalog {
    std::uint64_t version = 0;
    std::shared_ptr<const std::string> bytes;  // null with version 0
  };

  [[nodiscard]] virtual const catalog::NodeId& self() const = 0;  // any thread
  [[nodiscard]] virtual std::uint64_t cluster_id() const = 0;
  [[nodiscard]] virtual std::vector<Member> members() const = 0;
  [[nodiscard]] virtual std::optional<catalog::NodeId> leader() const = 0;
  [[nodiscard]] virtual Term leading_term() const = 0;  // 0 unless this node leads and has committed in its term
  [[nodiscard]] virtual EncodedCatalog applied_catalog() const = 0;  // any thread
  [[nodiscard]] virtual bool supports_databases() const = 0;         // by its feature version
  [[nodiscard]] virtual bool awaits_restore() const = 0;

  // Errc::Busy unless the version is the next one, and the errors of a membership change.
  virtual void commit(EncodedCatalog catalog, Done done) = 0;
  virtual void remove_member(const catalog::NodeId& node, Done done) = 0;

 protected:
  ~MainGroup() = default;
};

// RPCs to the other members of `main`, where they arrive at Agent::receive().
class Network {
 public:
  // Errors: those of the receiver; Errc::Unreachable if nothing was sent; Timeout and others if the outcome is unknown.
  virtual void send(const catalog::NodeId& node, pb::catalog::Call call, std::chrono::nanoseconds timeout,
                    std::function<void(Result<pb::catalog::Response>)> done) = 0;

 protected:
  ~Network() = default;
};

// The Raft member of a copy that is open. The changes fail unless it is the leader.
class OpenCopy {
 public:
  [[nodiscard]] virtual log::Scope log_scope() const = 0;
  [[nodiscard]] virtual bool awaits_restore() const = 0;
  [[nodiscard]] virtual Index applied() const = 0;
  // Why no member should leave yet: which entries up to `index` have not been archived or delivered. Empty: none.
  [[nodiscard]] virtual std::string backlog(Index index) const = 0;
  // Whether a transfer of the leadership would be quick and disturb nobody.
  [[nodiscard]] virtual bool is_easy_to_transfer(const catalog::NodeId& to) const = 0;

  virtual void add_member(const pb::Member& member, Done done) = 0;
  virtual void remove_member(const catalog::NodeId& node, Done done) = 0;
  // Commits an empty configuration change, and reports whether `raft_id` is a member after it.
  virtual void check_membership(RaftId raft_id, std::function<void(const Result<bool>&)> done) = 0;
  virtual void set_quota(std::uint64_t bytes, std::function<void()> ended) = 0;
  virtual void transfer_leadership(const catalog::NodeId& to, std::function<void()> ended) = 0;  // `ended` may be null

 protected:
  ~OpenCopy() = default;
};

// This node's copy of one database besides `main`.
class StoredCopy {
 public:
  enum class Step : std::uint8_t {
    Create,  // an empty copy, and open it
    Found,   // the same, as the only voter of a new group
    Open,
    Recover,  // open it as the only voter of a group with the entry's `recovery`
    Close,    // and read the end of its log
    Trash,
    Delete,
  };
  virtual ~StoredCopy() = default;

  // Until `done` runs, no other function may be called. After a step that fails, the copy is closed and facts() has the
  // error. Close, Trash and Delete ignore `entry`.
  virtual void begin(Step step, const catalog::Entry& entry, Done done) = 0;

  [[nodiscard]] virtual bool exists() const = 0;  // as of the last step
  [[nodiscard]] virtual const std::string& name() const = 0;
  [[nodiscard]] virtual std::string dir() const = 0;
  [[nodiscard]] virtual pb::Member applicant() const = 0;  // as its group should list it
  virtual catalog::Copy facts() = 0;
  virtual OpenCopy* if_open() = 0;  // null if it is closed; valid until the next step
  // Has it dial its members where `main` lists their nodes. `status` may be null.
  virtual void follow_addresses(const catalog::Status* status) = 0;
};

// The copies in this node's data directory.
class CopyStore {
 public:
  using Copies = std::map<catalog::DatabaseId, std::unique_ptr<StoredCopy>>;

  virtual Result<Copies> load() = 0;                                    // all closed; blocks, before the loop runs
  virtual std::unique_ptr<StoredCopy> add(catalog::DatabaseId id) = 0;  // its first step is Create or Found
  virtual void begin_emptying_trash(bool disk_is_short) = 0;
  [[nodiscard]] virtual bool disk_is_short() const = 0;
  [[nodiscard]] virtual bool is_degraded() const = 0;  // catalog::Report::degraded
  // What Copy::max_bytes shows after OpenCopy::set_quota().
  [[nodiscard]] virtual std::uint64_t effective_quota(std::uint64_t bytes) const = 0;

 protected:
  ~CopyStore() = default;
};

struct Options {
  bool hosts = false;                                  // -database-host
  std::uint32_t capacity = catalog::kDefaultCapacity;  // -databases-open-max
  bool foreign_keys = false;                           // -fk
  bool leaves_at_shutdown = false;                     // -raft-cluster-remove-shutdown
};

// What it refers to outlives the agent.
struct Context {
  Options options;
  MainGroup& main;
  Network& network;
  CopyStore& copies;
  Clock& clock;
  Rng& rng;
  Scheduler& scheduler = shared_threads();
  // Whether the user may manage the database. Null: everybody may.
  std::function<void(const pb::Credentials& user, const std::string& database, Done done)> authorize;
};

}  // namespace rq::coordination
