// What operators ask of the catalog, and whether it is granted. Pure.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "catalog/reports.h"

namespace rq::catalog {

struct Request {
  // Numbers as in catalog.proto. KeepNode withdraws a RemoveNode that has not taken effect.
  enum class Kind : std::uint8_t { Create, Alter, Drop, Recover, RemoveNode, KeepNode };
  Kind kind = Kind::Create;
  std::string name;  // of the database, or the ID of the node
  std::optional<bool> foreign_keys;
  std::optional<std::uint64_t> max_bytes;
  std::optional<std::uint32_t> replicas;  // 0: every node
  Nodes nodes;                            // instead of `replicas`
  bool restore = false;                   // Entry::restore
  std::string restore_from;
  bool force = false;  // drop a database that has no leader
  struct User {
    std::string name, password;
  };
  std::optional<User> user = {};  // who has sent it, for the coordinator to authorize; none: a node
};

// What a new entry needs that no rule can supply.
struct Fresh {
  DatabaseId id;
  std::int64_t now_ms = 0;
  bool foreign_keys = false;  // the default
};

// Errc::BadRequest with the reason.
Result<> check_name(std::string_view name);

// The catalog after the request, with the next version; or `catalog` itself if it already is as requested. The caller
// must have Observed::settled. Errors, each with a detail for the operator: Errc::BadRequest; NotFound; AlreadyExists,
// for any conflict with the state of the cluster; Busy, if the request may succeed later.
Result<Catalog> decide(const Catalog& catalog, const Observed& observed, const Request& request, const Fresh& fresh);

// Whether a request that was granted has taken effect; an error if it never will. `id`: of the database then. For
// RemoveNode: no database depends on the node any more. A move is not waited for.
Result<bool> is_done(const Catalog& catalog, const Observed& observed, const Request& request, DatabaseId id);

}  // namespace rq::catalog
