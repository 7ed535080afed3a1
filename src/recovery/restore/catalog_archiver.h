// CatalogArchiver: while this node is the leader of `main`, it adds a file to the archive whenever a database is
// created, changed or dropped (archive/catalog_files.h). A cluster that has never had a second database sends no
// request.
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
#include "base/json_tree.h"
#include "base/loop.h"
#include "catalog/service.h"
#include "database/node.h"
#include "health/health.pb.h"

namespace rq::restore {

class CatalogArchiver {
 public:
  struct Options {
    std::string module;                                                      // for the log
    std::function<std::uint64_t(const replica::MembershipRecord&)> cluster;  // as the archive of `main` names it
    std::string backup_name;
    std::optional<std::chrono::nanoseconds> keep;  // of the databases' archives; nullopt: forever
  };
  CatalogArchiver(Options options, std::unique_ptr<archive::CatalogFiles> files, database::Node& node,
                  store::Store& store, const catalog::Service& databases);
  CatalogArchiver(const CatalogArchiver&) = delete;
  CatalogArchiver& operator=(const CatalogArchiver&) = delete;
  ~CatalogArchiver() { stop(); }
  void stop();  // first archives the last change, if that takes only a moment

  // Waits until the present catalog is archived. Errc::Timeout, with the cause; NotLeader; Canceled.
  enum class Look : std::uint8_t { No, Again };  // Again: also make sure that its file still exists
  Result<> sync(SteadyTime deadline, Look look);
  void status(JsonTree& tree) const;  // adds "catalog", if the cluster has one
  void describe(pb::health::Job& job) const;

 private:
  struct Stored {
    std::vector<archive::CatalogName> names;     // this cluster's
    std::optional<archive::CatalogFile> newest;  // nullopt: there is none, or it cannot be read
    bool listed = false;                         // false: the key may only write
  };
  Pause pass();
  Result<> store_catalog(const catalog::Catalog& catalog, std::int64_t seen_ms);
  Result<Stored> survey(std::uint64_t cluster);
  void expire(Stored& stored, std::int64_t now_ms);
  void note(std::uint64_t version, std::uint64_t check, const Result<>& outcome);

  const Options options_;
  const std::unique_ptr<archive::CatalogFiles> files_;
  database::Node& node_;
  store::Store& store_;
  const catalog::Service& databases_;

  // Of the loop.
  std::optional<Stored> stored_;  // nullopt: the archive must be read
  std::uint64_t seen_version_ = 0, seen_check_ = 0;
  std::int64_t seen_ms_ = 0;  // when that version was first seen
  SteadyTime due_;

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  std::uint64_t archived_ = 0;  // the catalog's version; 0 on a follower
  std::uint64_t checks_wanted_ = 0, checks_done_ = 0;
  std::string error_;
  Loop loop_{{"catalog-backup"}, [this] { return pass(); }};
};

}  // namespace rq::restore
