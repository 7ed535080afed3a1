// CatalogArchiver: while this node is the leader of `main`, it adds a file to the archive whenever a database is
// created, changed or dropped (archive/catalog_files.h), and whenever the users change (archive/users_files.h). A
// cluster that has never had a second database or users of its own sends no request.
//
// Threads: the loop `catalog-backup`. Public functions from any; stop() once.
// Crash behavior: nothing is stored locally; the next leader compares the archive with the catalog.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "archive/catalog_files.h"
#include "archive/users_files.h"
#include "base/json_tree.h"
#include "base/loop.h"
#include "catalog/service.h"
#include "database/node.h"
#include "health/health.pb.h"

namespace rq::restore {

// Whether `main` must be archived even if it is empty, because the rest is found through it.
bool has_more_than_main(const catalog::Service& databases, const database::Node& node);

class CatalogArchiver {
 public:
  struct Options {
    std::string module;                                                      // for the log
    std::function<std::uint64_t(const replica::MembershipRecord&)> cluster;  // as the archive of `main` names it
    std::string backup_name;
    std::optional<std::chrono::nanoseconds> keep;  // of the databases' archives; nullopt: forever
    std::shared_ptr<archive::StorageGuard> guard;  // may be null
  };
  CatalogArchiver(Options options, std::unique_ptr<archive::CatalogFiles> files, archive::UsersFiles users,
                  database::Node& node, store::Store& store, const catalog::Service& databases);
  CatalogArchiver(const CatalogArchiver&) = delete;
  CatalogArchiver& operator=(const CatalogArchiver&) = delete;
  ~CatalogArchiver() { stop(); }
  void stop();  // first archives the last change, if that takes only a moment

  // Waits until the present catalog and users are archived. Errc::Timeout, with the cause; NotLeader; Canceled.
  enum class Look : std::uint8_t { No, Again };  // Again: also make sure that its file still exists
  Result<> sync(SteadyTime deadline, Look look);
  [[nodiscard]] bool is_current() const;  // whether they are archived; does not block
  void status(JsonTree& tree) const;      // adds "catalog" and "users", if the cluster has them
  void describe(pb::health::Job& job) const;

 private:
  struct Stored {
    std::vector<archive::CatalogName> names;     // this cluster's
    std::optional<archive::CatalogFile> newest;  // nullopt: there is none, or it cannot be read
    bool listed = false;                         // false: the key may only write
  };
  struct Versions {
    std::uint64_t catalog = 0, users = 0;
    bool operator==(const Versions&) const = default;
  };
  Versions present() const;
  Pause pass();
  Result<> store(const catalog::Catalog& catalog, const replica::MembershipRecord& record);
  Result<> store_users(const replica::MembershipRecord& record);
  Result<> store_catalog(const catalog::Catalog& catalog, std::int64_t seen_ms);
  Result<Stored> survey(std::uint64_t cluster);
  void expire(Stored& stored, std::int64_t now_ms);
  void note(Versions versions, std::uint64_t check, const Result<>& outcome);

  const Options options_;
  const std::unique_ptr<archive::CatalogFiles> files_;
  archive::UsersFiles users_;
  database::Node& node_;
  store::Store& store_;
  const catalog::Service& databases_;

  // Of the loop.
  std::optional<Stored> stored_;  // nullopt: the archive must be read
  Versions seen_;
  std::uint64_t seen_check_ = 0;
  std::int64_t seen_ms_ = 0;  // when that catalog was first seen
  SteadyTime due_;

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  Versions archived_;  // 0 on a follower
  std::uint64_t checks_wanted_ = 0, checks_done_ = 0;
  std::string error_;
  Loop loop_{{"catalog-backup"}, [this] { return pass(); }};
};

}  // namespace rq::restore
