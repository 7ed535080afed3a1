// For `rqlited history list`: every database besides `main` that the archived catalogs mention. Blocks.
// Errors: those of archive::CatalogFiles.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "archive/catalog_files.h"

namespace rq::app {

struct ArchivedDatabase {
  archive::ListedDatabase listed;  // with its last options
  std::optional<std::int64_t> dropped_ms;
  std::uint64_t cluster = 0;

  [[nodiscard]] std::string text() const;
  [[nodiscard]] std::string json() const;
};
// By name, then by the time of creation.
Result<std::vector<ArchivedDatabase>> archived_databases(archive::CatalogFiles& files);

}  // namespace rq::app
