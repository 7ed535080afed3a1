#include "sql/captured_tables.h"

#include <gtest/gtest.h>

namespace rq::sql {
namespace {

std::string uncaptured_after(const char* schema) {
  auto connection = Connection::open(Purpose::Writer, {.path = ":memory:"});
  const Result<> created = (*connection)->run(schema);
  if (!created) return created.error().text();
  const auto tables = uncaptured_tables(**connection);
  if (!tables) return tables.error().text();
  std::string names;
  for (const UncapturedTable& table : *tables) names += table.name + " ";
  return names;
}

TEST(CapturedTables, ExcludeViewsVirtualTablesAndTheirShadows) {
  EXPECT_EQ(uncaptured_after("CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT); CREATE VIEW v AS SELECT 1;"
                             "CREATE VIRTUAL TABLE a_b USING rtree(id, x, y); CREATE TABLE a_b_notes(a)"),
            "a_b a_b_node a_b_parent a_b_rowid sqlite_sequence v ");
}

TEST(CapturedTables, IncludeAnExternalContentTableWithTheNameOfAShadow) {
  EXPECT_EQ(uncaptured_after("CREATE TABLE f_content(a); CREATE VIRTUAL TABLE f USING FTS5(a, Content = 'f_content')"),
            "f f_config f_data f_docsize f_idx ");
  EXPECT_EQ(uncaptured_after("CREATE VIRTUAL TABLE f USING fts5(content)"),
            "f f_config f_content f_data f_docsize f_idx ");
}

TEST(CapturedTables, ExcludeTheVectorsThatSqliteVecDoesNotDeclare) {
  EXPECT_EQ(uncaptured_after("CREATE TABLE e_vector_chunks00(a); CREATE TABLE e_vector_chunks_of_mine(a);"
                             "CREATE TABLE other_vector_chunks00(a); PRAGMA writable_schema=ON;"
                             "INSERT INTO sqlite_schema VALUES('table', 'e', 'e', 0, 'CREATE VIRTUAL TABLE e USING "
                             "vec0(b float[4])'); PRAGMA writable_schema=RESET"),
            "e e_vector_chunks00 ");
}

}  // namespace
}  // namespace rq::sql
