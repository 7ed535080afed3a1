// Databases: all databases of the cluster, as the parts of a node see them. It is implemented in databases/.
//
// Threads: any; nothing blocks.
#pragma once

#include <memory>
#include <vector>

#include "catalog/service.h"

namespace rq::hosting {

class Database;

class Databases : public catalog::Service {
 public:
  // Those that are open on this node, by name, without `main`. A reference keeps the object, but not the database open,
  // and delays the removal of its files: do not store it.
  [[nodiscard]] virtual std::vector<std::shared_ptr<Database>> open_here() const = 0;
};

}  // namespace rq::hosting
