// LocalCopy: this node's copy of one database besides `main`: its directory, and its Database while that is open.
//
// Threads: one at a time. The steps block, and run on a worker; the rest is quick.
// Crash behavior: directory.h. A recovery is noted in database.json before it touches the log, and repeated until done.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "catalog/reports.h"
#include "hosting/database.h"
#include "hosting/directory.h"

namespace rq::hosting {

class LocalCopy {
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
  LocalCopy(const Context& context, catalog::DatabaseId id) : context_(context), id_(id) {}

  // After a step that fails, the copy is closed and facts() has the error.
  Result<> load();  // of an existing directory
  Result<> create(const catalog::Entry& entry, bool found);
  Result<> open(const catalog::Entry& entry);
  Result<> recover(const catalog::Entry& entry);
  Result<> close();
  Result<> trash();
  Result<> remove();  // lets running requests finish first
  // Remembers the outcome of a step, and looks whether the directory still exists.
  void note(const Result<>& outcome);

  [[nodiscard]] bool exists() const { return exists_; }
  [[nodiscard]] const std::string& name() const { return file_.name; }
  [[nodiscard]] Database* database() const { return open_ ? database_.get() : nullptr; }
  [[nodiscard]] replica::Member member() const;  // as its group should list it
  catalog::Copy facts();
  // Has it dial its members where `main` lists their nodes. `status` may be null.
  void follow_addresses(const catalog::Status* status);

  // At the end of the process.
  void release_requests();

 private:
  Result<> start(const catalog::Entry& entry, bool found);
  Result<> finish_recovery();
  Result<> shut_down();
  [[nodiscard]] std::string dir() const { return context_.directory.path_of(id_); }

  const Context& context_;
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
