// Which tables a request changes or queries, by its single statements.
//
// TableUses counts a change of the schema or a setting as a use of all tables, because it decides what may run
// concurrently. These functions instead decide whether a query could notice a write. The schema counts as the table
// sqlite_schema. They compile the statements and run none.
//
// Threads: the connection's.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "sql/connection.h"
#include "sql/statement_facts.h"
#include "sql/table_set.h"
#include "sql/table_use.h"

namespace rq::sql {

// The table or other object that a statement names to change it. It compiles nothing.
std::optional<std::string> target_of(const StatementFacts& facts);

// Collects what the texts of one write change, also through triggers and the actions of foreign keys. The connection
// must outlive it, and enforces foreign keys meanwhile, because the write may have its own setting.
class ChangedTables {
 public:
  static constexpr std::size_t kCompiledMax = 1000;  // of later statements, only the table that they name counts

  explicit ChangedTables(Connection& connection);
  ~ChangedTables();
  ChangedTables(const ChangedTables&) = delete;
  ChangedTables& operator=(const ChangedTables&) = delete;

  void add(std::string_view sql);
  [[nodiscard]] const TableSet& tables() const { return tables_; }

 private:
  void add_data_change(std::string_view statement);

  Connection& connection_;
  TableUses uses_;
  int had_foreign_keys_ = 0;
  std::size_t compiled_ = 0;
  TableSet tables_;
};

// What the queries of the request read; its writes and settings are skipped. All tables if a query does not compile.
TableSet queried_tables(Connection& connection, const pb::Request& request);

}  // namespace rq::sql
