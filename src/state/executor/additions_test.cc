// What we add to SQLite's SQL, as entries and private views see it: the same on all replicas, and absent under the
// apply rules of earlier releases.
#include <gtest/gtest.h>

#include <string>

#include "executor/settings.h"
#include "executor/test_node.h"
#include "sql/table_use.h"

namespace rq::executor {
namespace {

using test::execute;

constexpr const char* kFullText = "CREATE VIRTUAL TABLE f USING fts4; INSERT INTO f VALUES('a')";

std::string error(const std::string& text) { return R"({"error":")" + text + R"("})"; }

void raise_rules(test::Rig& rig, std::uint32_t level) {
  pb::Proposal proposal;
  proposal.set_apply_rules(level);
  test::Entry entry = test::entry_of(rig.next(), {});
  entry.proposals.push_back(proposal.SerializeAsString());
  ASSERT_TRUE(rig.apply_entry(entry, false));
}

TEST(Additions, EarlierApplyRulesHaveTheErrorsOfSqlite) {
  test::Rig rig;
  rig.options().apply_rules = kSessions - 1;
  rig.open();
  rig.apply({execute({"CREATE TABLE t(v F32_BLOB(2), id DEFAULT (uuid4()))", kFullText})});
  const std::vector<std::pair<std::string, std::string>> refused = {
      {"INSERT INTO t(v) VALUES(NULL)", "unknown function: uuid4()"},
      {"DELETE FROM t WHERE id REGEXP 'x'", "no such function: REGEXP"},
      {"UPDATE t SET id = soundex(id)", "no such function: soundex"},
      {"ALTER TABLE t ALTER COLUMN id TO id TEXT", R"(near \"TO\": syntax error)"},
      {"CREATE INDEX i ON t(libsql_vector_idx(v))", "no such function: libsql_vector_idx"},
      {"DELETE FROM t WHERE rowid IN vector_top_k('i', '[1,2]', 1)", "no such table: vector_top_k"},
      {"SELECT optimize(f) FROM f", "authorization denied"},
  };
  for (const auto& [sql, text] : refused) EXPECT_EQ(rig.run(execute({sql})), error(text));
  raise_rules(rig, kSessions);
  for (const auto& [sql, text] : refused) EXPECT_EQ(rig.run(execute({sql})).find("error"), std::string::npos) << sql;
}

TEST(Additions, HashesAndStatisticsNeedTheirFeatureVersion) {
  test::Rig rig;
  rig.options().apply_rules = kHashesAndStatistics - 1;
  rig.open();
  rig.apply({execute({"CREATE TABLE t(v)"})});
  const auto call = [&rig](const std::string& name) {
    return rig.run(execute({"INSERT INTO t SELECT " + name + "(1)"}));
  };
  for (const std::string name : {"sha256", "var_pop"}) EXPECT_EQ(call(name), error("no such function: " + name));
  raise_rules(rig, kHashesAndStatistics);
  for (const std::string name : {"sha256", "var_pop"}) EXPECT_EQ(call(name).find("error"), std::string::npos);
}

TEST(Additions, UuidsComeFromTheSeedAndTheTimeOfTheEntry) {
  test::Rig one, other;
  for (test::Rig* rig : {&one, &other}) {
    rig->open();
    rig->apply({execute({"CREATE TABLE t(a DEFAULT (uuid4()), b, at)"})});
    for (int i = 0; i < 2; ++i) {
      if (rig == &other) rig->reopen();
      rig->apply(
          {execute({"INSERT INTO t(b) VALUES(uuid7()), (uuid7())"}), execute({"INSERT INTO t(b) VALUES(uuid7())"})},
          rig == &one);
    }
    rig->apply({execute({"UPDATE t SET at = uuid7_timestamp_ms(b) - " + std::to_string(test::kWallMs)})});
  }
  EXPECT_EQ(one.dump(), other.dump());
  EXPECT_EQ(one.rows("SELECT count(DISTINCT a), count(DISTINCT b), group_concat(at, '') FROM t"), "6,6,333444\n");
}

TEST(Additions, ATransactionCommitsTheUuidsThatItHasSeen) {
  test::Node node;
  node.open();
  node.rig().apply({execute({"CREATE TABLE t(v)"})});
  node.begin();
  node.show("INSERT INTO t VALUES(uuid4()), (uuid7())");
  const std::string seen = node.show("SELECT v FROM t");
  const pb::Request unit = node.unit();
  node.end();
  node.rig().apply({unit});
  EXPECT_EQ(node.rig().run(test::mixed({"SELECT v FROM t"})), seen);
  EXPECT_EQ(node.rig().rows("SELECT sum(length(v)) FROM t"), "72\n");
}

TEST(Additions, AlterColumnInScriptsAndTransactions) {
  test::Node node;
  node.open();
  test::Rig& rig = node.rig();
  rig.apply({execute({"CREATE TABLE t(id); INSERT INTO t VALUES(1); ALTER TABLE t ADD a TEXT DEFAULT '5'"})});
  const std::string alter = "ALTER TABLE t ALTER COLUMN a TO a INTEGER DEFAULT ",
                    insert = "INSERT INTO t(id) VALUES(2)";
  const std::string before = rig.dump();
  rig.apply({execute({"BEGIN; " + alter + "6; " + insert + "; ROLLBACK"}),
             execute({alter + "6", insert, "SELECT nothing"}, {.transaction = true}),
             execute({alter + "6 CHECK (a > 5)"})});
  EXPECT_EQ(rig.run(test::query({alter + "6"})), error("attempt to change database via query operation"));
  EXPECT_EQ(rig.dump(), before);

  node.begin();
  node.show(alter + "7; " + insert);
  EXPECT_NE(node.show(alter + "8 CHECK (a > 5)").find("existing rows violate it"), std::string::npos);
  node.show("SAVEPOINT s; " + alter + "9; ROLLBACK TO s; " + insert);
  const pb::Request unit = node.unit();
  node.end();
  EXPECT_EQ(rig.dump(), before);
  rig.apply({unit, execute({alter + "10; " + insert})});
  EXPECT_EQ(rig.rows("SELECT group_concat(quote(a)) FROM t; PRAGMA integrity_check"), "5,7,7,10\nok\n");
}

TEST(Additions, ASelectWritesThroughAFunctionOnlyInTheLog) {
  test::Node node;
  node.open();
  test::Rig& rig = node.rig();
  rig.apply({execute({kFullText})});
  rig.apply({execute({"INSERT INTO f VALUES('b')"})});
  const std::string optimize = "SELECT optimize(f) FROM f LIMIT 1", segments = "SELECT count(*) FROM f_segdir";
  EXPECT_EQ(rig.run(test::query({optimize})), error("attempt to change database via query operation"));
  EXPECT_EQ(rig.rows(segments), "2\n");

  node.begin();
  sql::Connection& connection = node.view().connection();
  EXPECT_TRUE(sql::TableUses(connection, sql::TableUses::Place::Log).of(optimize).written.is_all());
  EXPECT_EQ(sql::TableUses(connection).of(optimize).written, sql::TableSet());
  EXPECT_TRUE(sql::TableUses(connection).of("INSERT INTO f " + optimize).written.is_all());
  EXPECT_NE(node.show(optimize).find("cannot write to the database in an interactive transaction"), std::string::npos);
  EXPECT_NE(node.show(segments).find("[[2]]"), std::string::npos);
  EXPECT_FALSE(node.view().changed());
  node.end();

  EXPECT_NE(rig.run(test::mixed({optimize})).find("Index optimized"), std::string::npos);
  EXPECT_EQ(rig.rows(segments + "; SELECT count(*) FROM f WHERE f MATCH 'a OR b'"), "1\n2\n");
}

// Another application may have had functions with our names, but other arguments or flags.
TEST(Additions, ASchemaWithOtherFunctionsOfTheSameNamesStaysReadable) {
  test::Node node;
  test::Rig& rig = node.rig();
  rig.options().apply_rules = kSessions - 1;
  node.open();
  pb::Request load = execute(
      {"CREATE TABLE t(a, b); CREATE TABLE u(a); INSERT INTO u VALUES(1); PRAGMA writable_schema=ON;"
       "UPDATE sqlite_schema SET sql = 'CREATE TABLE t(a CHECK (soundex(a, 2)), b AS (uuid4()) STORED)' WHERE name = "
       "'t'"});
  load.set_load(true);
  rig.apply({load});
  raise_rules(rig, kSessions);
  node.reopen();
  node.begin();
  EXPECT_NE(node.show("SELECT soundex('x') FROM u").find("X000"), std::string::npos);
  node.end();
  EXPECT_EQ(rig.run(execute({"UPDATE u SET a = uuid4()"})), error("no such function: uuid4"));
  rig.apply({execute({"DROP TABLE t"})});
  rig.apply({execute({"UPDATE u SET a = uuid4()"})});
  EXPECT_EQ(rig.rows("SELECT length(a) FROM u"), "36\n");
}

}  // namespace
}  // namespace rq::executor
