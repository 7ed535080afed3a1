// LocalCopy: this node's copy of one database besides `main`: its directory, and its Database while that is open.
//
// Threads: one at a time. The steps block, and run on a worker; the rest is quick.
// Crash behavior: directory.h. A recovery is noted in database.json before it touches the log, and repeated until done.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/workers.h"
#include "coordination/context.h"
#include "hosting/database.h"
#include "hosting/directory.h"

namespace rq::hosting {

class LocalCopy final : public coordination::StoredCopy, public coordination::OpenCopy {
 public:
  // All of it outlives the copy.
  struct Context {
    const Process& process;
    Database& main;
    http::Server& server;
    auth::Authority* users;
    Databases& databases;
    DatabaseDirectory& directory;
    std::function<void()> changed;  // its members or its leader; any thread
  };
  LocalCopy(const Context& context, Workers& workers, catalog::DatabaseId id)
      : context_(context), workers_(workers), id_(id) {}

  Result<> load();  // of an existing directory
  // Remembers the outcome of a step, and looks whether the directory still exists.
  void note(const Result<>& outcome);
  [[nodiscard]] Database* database() const { return open_ ? database_.get() : nullptr; }
  void release_requests();  // at the end of the process

  // StoredCopy
  void begin(Step step, const catalog::Entry& entry, coordination::Done done) override;
  [[nodiscard]] bool exists() const override { return exists_; }
  [[nodiscard]] const std::string& name() const override { return file_.name; }
  [[nodiscard]] std::string dir() const override { return context_.directory.path_of(id_); }
  [[nodiscard]] pb::Member applicant() const override;
  catalog::Copy facts() override;
  OpenCopy* if_open() override { return open_ ? this : nullptr; }
  void follow_addresses(const catalog::Status* status) override;

  // OpenCopy
  [[nodiscard]] log::Scope log_scope() const override { return database_->log_scope(); }
  [[nodiscard]] bool awaits_restore() const override { return database_->store()->held(); }
  [[nodiscard]] Index applied() const override { return database_->store()->applied(); }
  [[nodiscard]] std::string backlog(Index index) const override;
  [[nodiscard]] bool is_easy_to_transfer(const catalog::NodeId& to) const override;
  void add_member(const pb::Member& member, coordination::Done done) override;
  void remove_member(const catalog::NodeId& node, coordination::Done done) override;
  void check_membership(RaftId raft_id, std::function<void(const Result<bool>&)> done) override;
  void set_quota(std::uint64_t bytes, std::function<void()> ended) override;
  void transfer_leadership(const catalog::NodeId& to, std::function<void()> ended) override;

 private:
  Result<> run(Step step, const catalog::Entry& entry);
  Result<> create(const catalog::Entry& entry, bool found);
  Result<> open(const catalog::Entry& entry);
  Result<> recover(const catalog::Entry& entry);
  Result<> close();
  Result<> trash();
  Result<> remove();  // lets running requests finish first
  Result<> start(const catalog::Entry& entry, bool found);
  Result<> finish_recovery();
  Result<> shut_down();
  [[nodiscard]] replica::Member member() const;  // as its group should list it

  const Context& context_;
  Workers& workers_;
  const catalog::DatabaseId id_;
  bool exists_ = true, open_ = false, caught_up_ = false, redirected_ = false, damaged_ = false;
  CopyFile file_;
  RaftId raft_id_;
  Term last_term_;  // these two while it is closed
  Index last_index_;
  std::string error_;
  std::unique_ptr<Database> database_;
};

}  // namespace rq::hosting
