// AccessMember: runs an access::Replicator on the Raft group and the transport of `main`.
//
// Threads: the loop `access`; post(), set_new() and stop() from any. It must outlive the transport's work.
#pragma once

#include <atomic>
#include <functional>
#include <utility>

#include "access/replicator.h"
#include "base/loop.h"
#include "database/node.h"

namespace rq::services {

class AccessMember final : private access::Group {
 public:
  AccessMember(access::Replicator::Options options, database::Node& node);

  void post(std::function<void(access::Replicator&)> work);  // dropped after stop()
  void set_new(bool is_new) { is_new_ = is_new; }
  void stop() { loop_.stop(); }

 private:
  [[nodiscard]] std::set<access::NodeId> members() const override;
  [[nodiscard]] std::optional<access::NodeId> leader() const override;
  [[nodiscard]] bool leads() const override;
  [[nodiscard]] bool upgraded() const override;
  [[nodiscard]] bool is_new() const override { return is_new_; }
  [[nodiscard]] Stored stored() const override;
  void commit(Stored next, std::function<void(Result<>)> done) override;
  void send(const access::NodeId& node, access::Call call, std::chrono::nanoseconds timeout,
            access::Reply done) override;
  void authorize(const pb::Credentials& user, std::function<void(Result<pb::Author>)> done) override;
  [[nodiscard]] std::shared_ptr<const auth::CredentialStore> file() const override { return users_->file(); }

  // The same callback, but it runs on the loop.
  template <class T>
  std::function<void(T)> on_loop(std::function<void(T)> done) {
    return [this, done = std::move(done)](T value) { loop_.post([done, value = std::move(value)] { done(value); }); };
  }

  database::Node& node_;
  auth::Authority* const users_;  // null without -auth
  std::atomic<bool> is_new_{false};
  access::Replicator replicator_;
  Loop loop_{{"access"}, [this] { return replicator_.pass(); }};
};

}  // namespace rq::services
