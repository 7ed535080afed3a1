// What `.erase` does for a virtual table, which can keep deleted data where VACUUM does not reach it. Pure.
#pragma once

#include <string>
#include <string_view>

namespace rq::shell {

// Each part may be empty.
struct TableErasure {
  std::string cleanup;  // a write that changes no row of the table
  std::string orphans;  // a query that returns a row if a full-text index has rows that its content table lacks
  std::string warning;  // what can remain, and is not checked
};

// `declaration` is the table's CREATE VIRTUAL TABLE statement in sqlite_schema.
TableErasure plan_erasure(const std::string& name, std::string_view declaration);

}  // namespace rq::shell
