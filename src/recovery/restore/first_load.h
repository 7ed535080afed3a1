// FirstLoad: makes a database file the first content of a new database, for Procedure.
//
// The caller holds the store (Store::hold()) until the load has happened here or on another node, because the load
// would replace what clients wrote before it. The settings enter the log before the load, which keeps them: after a
// crash in between, the database is still untouched and everything is repeated.
//
// Threads: one, which the calls block until `stopping` is set.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "catalog/catalog.h"
#include "database/node.h"

namespace rq::restore {

// Replaces the database on all nodes by the file at `path`, which is synced and in the data directory.
// `if_version` and the errors are those of http::Backend::load_image(); also Errc::Canceled.
Result<Index> load_file(database::Node& node, store::Store& store, const std::string& path, const pb::LoadImage& image,
                        std::uint64_t if_version, const session::Credentials& author,
                        const std::atomic<bool>& stopping);

// Whether a client has created one. The cluster is then not new, even if `main` was never written.
bool has_own_databases(const catalog::Catalog& catalog);
// Before the store is started.
bool is_in_new_cluster(store::Store& store);

class FirstLoad {
 public:
  FirstLoad(database::Node& node, store::Store& store, const std::atomic<bool>& stopping)
      : node_(node), store_(store), stopping_(stopping) {}

  bool has_data();
  enum class Turn : std::uint8_t { Leader, HasData, Stopping };
  Turn await_turn();  // Leader: of a cluster whose database is untouched
  // Nothing: this node is stopping or no longer the leader, or the database has been written meanwhile.
  std::optional<Result<Index>> load(const std::string& path, const pb::LoadImage& image,
                                    const std::vector<std::string>& pragmas);

 private:
  database::Node& node_;
  store::Store& store_;
  const std::atomic<bool>& stopping_;
  std::uint64_t catalog_version_ = 0;  // that has_databases_ belongs to
  bool has_databases_ = false;
};

}  // namespace rq::restore
