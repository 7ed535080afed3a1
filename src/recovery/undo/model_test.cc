// Random schemas and writes, judged by SQLite itself. RQ_MODEL_SEEDS=N runs more seeds, and RQ_MODEL_SEED=N one.
#include <random>

#include "undo/test_database.h"
#include "undo/workspace.h"

namespace rq::undo {
namespace {

// The tables t0 to t2 have the columns k, p, a and b, where p may refer to the table before. Keys and unique values
// come from the current range, so writes in different ranges are unrelated although they share all tables.
class Generator {
 public:
  explicit Generator(std::uint64_t seed) : random_(seed) {}
  void use_range(int first) { first_ = first; }

  std::string schema() {
    std::string sql = "CREATE TABLE log(k, v);";
    for (int i = 0; i < 3; ++i) sql += table(i) + extras("t" + std::to_string(i));
    return sql;
  }

  std::string rows() {
    std::string sql;
    for (int i = 0; i < 24; ++i) sql += insert("t" + std::to_string(i / 8));
    return sql;
  }

  std::string writes() {
    std::string sql;
    for (int i = below(4); i >= 0; --i) {
      const std::string table = any_table();
      const std::string where = compose("k + 0 BETWEEN $1 AND $1 + $2", {key(), pick({"0", "2", "50"})});
      sql += compose(
          pick({"$6", "$6", "DELETE FROM $1 WHERE $2;", "UPDATE $1 SET a = $3 WHERE $2;",
                "UPDATE OR IGNORE $1 SET k = k + 9 WHERE $2;", "UPDATE $1 SET p = $4 WHERE $2;",
                "UPDATE $1 SET a = upper(a) WHERE $2;", "DELETE FROM log WHERE $2;",
                "UPDATE $1 SET b = -b WHERE $2; UPDATE OR IGNORE $1 SET b = 2 * $5 + 7 + b WHERE $2 AND b < 0;"}),
          {table, where, value(), key(), std::to_string(first_), insert(table)});
    }
    return sql;
  }

  // Changes no key, unless b is a part of it.
  std::string update(const std::string& table) {
    return compose(pick({"UPDATE $1 SET a = $2;", "UPDATE $1 SET p = NULL, a = iif(k % 2, a, $2) WHERE k + 0 <= $3;",
                         "UPDATE $1 SET b = b + 20 WHERE k + 0 >= $3;"}),
                   {table, value(), key()});
  }

  std::string update_of_z(const std::string& table) {
    return compose("UPDATE $1 SET z = $2 WHERE k + 0 BETWEEN $3 AND $3 + 3;", {table, value(), key()});
  }

  std::string schema_change() {
    return compose(
        pick({"DROP TABLE $1;", "DROP TABLE $1; DROP TABLE $1_text;", "ALTER TABLE $1 ADD c DEFAULT 5;",
              "ALTER TABLE $1 DROP a;", "ALTER TABLE $1 RENAME TO renamed;", "ALTER TABLE $1 RENAME k TO j;",
              "DROP TRIGGER $1_log1;", "DROP INDEX $1_b;", "CREATE INDEX added ON $1(a);", "DROP VIEW $1_view;",
              "CREATE TABLE copied AS SELECT * FROM $1;", "PRAGMA user_version=7;", "DROP TABLE $1_text;"}),
        {any_table()});
  }

  std::string pick(std::initializer_list<const char*> choices) {
    return std::data(choices)[random_() % choices.size()];
  }

 private:
  int below(unsigned limit) { return static_cast<int>(random_() % limit); }
  std::string key() { return std::to_string(first_ + below(8)); }
  std::string any_table() { return pick({"t0", "t1", "t2"}); }

  std::string value() {
    if (below(6) == 0)
      return compose("$1 * pow(2, $2)", {std::to_string(random_() >> 11U), std::to_string(below(2090) - 1120)});
    return pick({"NULL",
                 "1",
                 "1.0",
                 "'1'",
                 "0.0",
                 "-0.0",
                 "9e999",
                 "-9223372036854775808",
                 "''",
                 "x''",
                 "x'00ff'",
                 "'red fox'",
                 "'RED FOX'",
                 "'red fox '",
                 "'it''s; */ --'",
                 "char(13, 10, 92, 110)",
                 "char(97, 0, 98)",
                 "char(97, 0, 99)",
                 "CAST(x'61ff' AS TEXT)",
                 "char(233, 128512)"});
  }

  std::string insert(const std::string& table) {
    return compose(
        "INSERT OR $1 INTO $2(k, p, a, b) VALUES($3, $4, $5, $6);",
        {pick({"IGNORE", "IGNORE", "REPLACE"}), table, key(), below(4) == 0 ? "NULL" : key(), value(), key()});
  }

  std::string table(int number) {
    const std::string shape = pick({"(k INTEGER PRIMARY KEY, $1)", "(k INTEGER PRIMARY KEY AUTOINCREMENT, $1)",
                                    "(k TEXT PRIMARY KEY COLLATE NOCASE, $1)", "(k INT PRIMARY KEY, $1) WITHOUT ROWID",
                                    "(k INT UNIQUE, $1, PRIMARY KEY(b DESC, k)) WITHOUT ROWID", "(k INT UNIQUE, $1)"});
    integer_key_ = shape.starts_with("(k INTEGER");
    const std::string reference = compose("REFERENCES t$1(k) ON DELETE $2 ON UPDATE CASCADE",
                                          {std::to_string(std::max(number - 1, 0)), pick({"CASCADE", "SET NULL"})});
    const std::string columns = compose(
        "p INT $1, a $2 COLLATE $3, $4 b INT $5",
        {number > 0 || below(4) == 0 ? reference : "", pick({"", "", "TEXT", "REAL", "NUMERIC"}),
         pick({"BINARY", "NOCASE", "RTRIM"}), pick({"", "g AS (hex(a)),", "g AS (b * 2) STORED UNIQUE,"}),
         pick({"", "", "UNIQUE", "UNIQUE ON CONFLICT REPLACE"})});
    return "CREATE TABLE t" + std::to_string(number) + compose(shape, {columns}) + ";";
  }

  std::string extras(const std::string& table) {
    std::string sql = pick({"", "CREATE INDEX $1_b ON $1(b);", "CREATE UNIQUE INDEX $1_b ON $1(b + 1) WHERE b > 0;"});
    sql += pick({"", "CREATE VIEW $1_view AS SELECT k FROM $1;"});
    for (const char* const number : {"1", "2"})
      sql += std::string("CREATE TRIGGER $1_log") + number +
             pick({" AFTER INSERT ON $1 BEGIN INSERT INTO log VALUES(new.k, 'same'); END;",
                   " AFTER UPDATE ON $1 BEGIN INSERT INTO log VALUES(old.k, old.b); END;",
                   " BEFORE DELETE ON $1 BEGIN UPDATE log SET v = 'gone' WHERE k = old.k; END;"});
    if (!integer_key_) return compose(sql, {table});
    const std::string module = pick({"fts5(a)", "fts4(a)", "fts5(a, content=$1, content_rowid=k)"});
    const std::string add = "INSERT INTO $1_text(rowid, a) VALUES(new.k, new.a);";
    const std::string remove = module.ends_with("(a)")
                                   ? "DELETE FROM $1_text WHERE rowid = old.k;"
                                   : "INSERT INTO $1_text($1_text, rowid, a) VALUES('delete', old.k, old.a);";
    return compose(sql + "CREATE VIRTUAL TABLE $1_text USING " + module + "; CREATE VIRTUAL TABLE $1_words USING " +
                       (module == "fts4(a)" ? "fts4aux($1_text);" : "fts5vocab($1_text, instance);") +
                       "CREATE TRIGGER $1_i AFTER INSERT ON $1 BEGIN " + add + " END;" +
                       "CREATE TRIGGER $1_d AFTER DELETE ON $1 BEGIN " + remove + " END;" +
                       "CREATE TRIGGER $1_u AFTER UPDATE OF k, a ON $1 BEGIN " + remove + add + " END;",
                   {table});
  }

  std::mt19937_64 random_;
  int first_ = 100;
  bool integer_key_ = false;
};

// `test` returns whether its case was significant, which a part of the seeds must be.
void for_each_seed(std::uint64_t seeds, const std::function<bool(Generator&, const std::string& setup)>& test) {
  const auto number = [](const char* name, std::uint64_t standard) {
    const char* const text = std::getenv(name);  // NOLINT(concurrency-mt-unsafe): nothing sets variables
    return text == nullptr ? standard : std::stoull(text);
  };
  const std::uint64_t first = number("RQ_MODEL_SEED", 1),
                      last = number("RQ_MODEL_SEED", number("RQ_MODEL_SEEDS", seeds));
  std::uint64_t significant = 0;
  for (std::uint64_t seed = first; seed <= last && !testing::Test::HasFailure(); ++seed) {
    Generator generator(seed);
    std::string setup = "PRAGMA recursive_triggers=ON;" + generator.schema();
    setup += generator.rows();
    SCOPED_TRACE("RQ_MODEL_SEED=" + std::to_string(seed) + (first == last ? "\n" + setup : ""));
    significant += test(generator, setup) ? 1U : 0U;
  }
  EXPECT_GE(significant, (last - first) / 8);
}

Report expect_report(TestDatabase& db, const Options& options = {}) {
  const Result<Report> report = db.undo(options);
  EXPECT_TRUE(report) << report.error().text();
  return report.value_or(Report());
}

TEST(UndoModel, UndoingTheLastWriteGivesTheEarlierDump) {
  for_each_seed(100, [](Generator& generator, const std::string& setup) {
    TestDatabase db("");
    db.run(setup);
    const std::string earlier = db.dump();
    std::string write = generator.writes();
    if (generator.pick({"rows", "schema"}) == "schema") write += generator.schema_change();
    SCOPED_TRACE(write);
    db.write(write);
    const Report report = expect_report(db);
    EXPECT_EQ(db.run(db.script), "");
    EXPECT_EQ(db.dump(), earlier);
    db.run(db.script);
    EXPECT_EQ(db.dump(), earlier) << "after applying it twice";
    return report.has_script;
  });
}

TEST(UndoModel, TheResultIsAsIfOnlyTheUnrelatedLaterWritesHadRun) {
  for_each_seed(100, [](Generator& generator, const std::string& setup) {
    TestDatabase db(""), expected("");
    const std::string write = generator.writes();
    generator.use_range(1000);
    std::string later = generator.rows();
    later += generator.writes();
    later += generator.pick({"", "VACUUM;", "ALTER TABLE t1 ADD c TEXT DEFAULT 5;", "CREATE INDEX later ON t0(a);"});
    const std::string meanwhile = generator.writes();
    SCOPED_TRACE(write);
    expected.run(compose("$1$2$3", {setup, later, meanwhile}));
    db.run(setup);
    db.write(write);
    db.run(later);
    const Report report = expect_report(db);
    db.run(meanwhile);
    EXPECT_EQ(db.run(db.script), "");
    EXPECT_EQ(db.dump(TestDatabase::Rowids::Ignored), expected.dump(TestDatabase::Rowids::Ignored));
    return report.has_script;
  });
}

// Gives each row a name in a new column z, and removes the triggers that would log what later writes saw.
std::string with_z(std::string setup) {
  for (const char* const table : {"t0", "t1", "t2"})
    setup += compose(
        "DROP TRIGGER $1_log1; DROP TRIGGER $1_log2; ALTER TABLE $1 ADD z DEFAULT 7;"
        "ALTER TABLE $1 ADD last; UPDATE $1 SET z = '$1.' || k;",
        {table});
  return setup;
}

bool has_key_k(TestDatabase& db, const std::string& table) {
  return db.rows("SELECT name FROM pragma_table_info('" + table + "') WHERE pk") == Strings{"'k"};
}

// SQLite itself can leave a violation in a table that refers to itself.
bool has_orphans(TestDatabase& db) { return !db.rows("PRAGMA foreign_key_check").empty(); }

// The writes that must be kept run in both databases, and the mistakes only in `db`.
struct Twins {
  explicit Twins(const std::string& setup) { keep(setup); }

  void keep(const std::string& sql) {
    db.run(sql);
    expected.run(sql);
  }

  bool expect_equal_after_undo(Generator& generator, const std::string& meanwhile) {
    const Report report = expect_report(db, {.skip_conflicts = generator.pick({"skip", "fail"}) == "skip"});
    keep(meanwhile);
    std::string error = db.run(db.script);
    // The script cannot tell an update of a table's last rows from their replacement, but the next plan can.
    if (suspects_reused_key(error + db.printed)) {
      expect_report(db, {.skip_conflicts = true});
      error = db.run(db.script);
    }
    EXPECT_EQ(error, "");
    EXPECT_EQ(db.dump(TestDatabase::Rowids::Ignored), expected.dump(TestDatabase::Rowids::Ignored));
    return report.has_script;
  }

  bool suspects_reused_key(const std::string& output) {
    return !db.rows("SELECT 1 FROM sqlite_schema WHERE sql GLOB '*(k INTEGER PRIMARY KEY,*' AND " +
                    quoted_text(output) + " GLOB '*' || name || ' (k=1*): may have been replaced*'")
                .empty();
  }

  TestDatabase db{""}, expected{""};
};

TEST(UndoModel, WritesToOtherColumnsAreKeptWheneverTheyRun) {
  for_each_seed(40, [](Generator& generator, const std::string& setup) {
    Twins twins(with_z(setup));
    const std::string table = generator.pick({"t0", "t1", "t2"});
    if (!has_key_k(twins.db, table) || has_orphans(twins.db)) return false;
    const bool range = generator.pick({"one", "range"}) == "range";
    if (!range) twins.db.write(generator.update(table));
    for (int i = 0; range && i < 3; ++i) {
      twins.keep(generator.update_of_z(table));
      EXPECT_TRUE(twins.db.write_in_range(generator.update(table)));
    }
    twins.keep(generator.update_of_z(table));
    return twins.expect_equal_after_undo(generator, generator.update_of_z(table));
  });
}

TEST(UndoModel, ARangeIsUndoneWithoutTheUnrelatedWritesWithinIt) {
  for_each_seed(25, [](Generator& generator, const std::string& setup) {
    Twins twins(setup);
    if (has_orphans(twins.db)) return false;
    for (int i = 0; i < 3; ++i) {
      generator.use_range(100);
      const Result<> added = twins.db.write_in_range(generator.writes());
      EXPECT_TRUE(added) << added.error().text();
      generator.use_range(1000);
      twins.keep(i == 0 ? generator.rows() : generator.writes());
    }
    twins.keep("UPDATE sqlite_sequence SET seq = 5000");  // the undo of a range leaves the counters
    twins.keep(generator.pick({"", "VACUUM", "ALTER TABLE t1 ADD c TEXT DEFAULT 5"}));
    return twins.expect_equal_after_undo(generator, generator.writes());
  });
}

TEST(UndoModel, ADroppedColumnReturnsAsIfItHadStayed) {
  for_each_seed(50, [](Generator& generator, const std::string& setup) {
    Twins twins(with_z(setup));
    const std::string table = generator.pick({"t0", "t1", "t2"});
    EXPECT_EQ(twins.db.write("ALTER TABLE " + table + " DROP z"), "");
    std::array<std::string, 2> later;
    if (has_key_k(twins.db, table))
      for (std::string& sql : later)
        sql = compose("$1 DELETE FROM $2 WHERE k = $3;",
                      {generator.update(table), table, generator.pick({"101", "107"})});
    generator.use_range(1000);
    for (std::string& sql : later) sql += generator.rows();
    twins.keep(later[0]);
    return twins.expect_equal_after_undo(generator, later[1]);
  });
}

// Applies a script that skips conflicts, planned either before or after the later writes. Only the former may fail.
void skip_around(TestDatabase& db, Generator& generator, const std::function<void()>& later) {
  const bool planned_before = generator.pick({"before", "after"}) == "before";
  if (planned_before) expect_report(db, {.skip_conflicts = true});
  later();
  if (has_orphans(db)) return;
  if (!planned_before) expect_report(db, {.skip_conflicts = true});
  const std::string present = db.dump(), error = db.run(db.script);
  EXPECT_TRUE(error.empty() || (planned_before && error.starts_with("nothing was undone") && db.dump() == present))
      << error;
  EXPECT_FALSE(has_orphans(db));
  EXPECT_EQ(db.rows("PRAGMA integrity_check"), Strings{"'ok"});
}

Strings cells_of(TestDatabase& db) {
  Strings cells;
  for (const char* const table : {"t0", "t1", "t2"})
    for (const char* const column : {"p", "a", "b"})
      std::ranges::move(db.rows(compose("SELECT '$1.$2', k, $2 FROM $1", {table, column})), std::back_inserter(cells));
  return cells;
}

// The generator supplies its keys, so an earlier script cannot tell a new parent from an updated one.
bool has_visible_conflicts(TestDatabase& db) {
  const auto is_new_parent = [](const Conflict& one) {
    return one.reason.starts_with("refers to") && one.reason.ends_with(kMayBeReplaced);
  };
  Report report = expect_report(db);
  if (std::ranges::any_of(report.conflicts, is_new_parent)) report = expect_report(db, {.trust_keys = true});
  return !report.conflicts.empty();
}

TEST(UndoModel, ValuesOfRelatedLaterWritesAreNeverOverwrittenOrOrphaned) {
  for_each_seed(100, [](Generator& generator, const std::string& setup) {
    TestDatabase db("");
    db.run(setup);
    if (has_orphans(db)) return false;
    db.write(generator.writes());
    expect_report(db);
    const std::string strict = db.script;
    const Strings written = cells_of(db);
    Strings later;
    bool has_conflicts = false;
    skip_around(db, generator, [&] {
      db.run(generator.writes());
      later = cells_of(db);
      const std::string present = db.dump(), skipping = db.script;
      has_conflicts = has_visible_conflicts(db);
      db.script = skipping;
      EXPECT_TRUE(!has_conflicts || (!db.run(strict).empty() && db.dump() == present));
    });
    const Strings result = cells_of(db);
    std::erase_if(later, [&](const std::string& cell) { return std::ranges::count(written, cell) > 0; });
    for (const std::string& cell : later) EXPECT_EQ(std::ranges::count(result, cell), 1) << cell;
    return has_conflicts;
  });
}

TEST(UndoModel, ARestoredValueAndALaterOneNeverViolateAConstraintTogether) {
  for_each_seed(40, [](Generator& generator, const std::string& /*setup*/) {
    TestDatabase db("CREATE TABLE t(k INTEGER PRIMARY KEY, a, z" +
                    generator.pick({", CHECK (a <> z));", ", UNIQUE(a, z) ON CONFLICT REPLACE);",
                                    ", g AS (a * z) UNIQUE);", "); CREATE UNIQUE INDEX i ON t(a) WHERE z < 3;"}) +
                    "INSERT INTO t VALUES(1, 1, 5), (2, 1, 6), (3, 2, 7), (4, 2, 8)");
    db.write("UPDATE t SET a = 10 + k WHERE k > " + generator.pick({"0", "1"}));
    Strings later;
    skip_around(db, generator, [&] {
      db.run(compose("UPDATE OR IGNORE t SET z = $1", {generator.pick({"1", "2", "min(k, 3)", "iif(k < 3, 1, z)"})}));
      later = db.rows("SELECT k, z FROM t ORDER BY k");
    });
    EXPECT_EQ(db.rows("SELECT k, z FROM t ORDER BY k"), later);
    return db.rows("SELECT DISTINCT a > 10 FROM t WHERE k > 1").size() == 2;
  });
}

TEST(UndoModel, AParentAndItsChildrenReturnTogetherOrNotAtAll) {
  for_each_seed(30, [](Generator& generator, const std::string& setup) {
    TestDatabase db("");
    db.run(with_z(setup));
    if (has_orphans(db)) return false;
    db.must(
        "CREATE TABLE pairs AS SELECT t0.z AS parent, t1.z AS child FROM t0 JOIN t1 ON t1.p = t0.k UNION ALL "
        "SELECT t1.z, t2.z FROM t1 JOIN t2 ON t2.p = t1.k;"
        "CREATE VIEW names AS SELECT z FROM t0 UNION SELECT z FROM t1 UNION SELECT z FROM t2");
    db.write("DELETE FROM t2; DELETE FROM t1; DELETE FROM t0");
    skip_around(db, generator, [&] {
      db.must(compose("INSERT INTO t$1(k, b) VALUES(102, 50), (50, 103)", {generator.pick({"0", "1", "2"})}));
    });
    EXPECT_EQ(db.rows("SELECT * FROM pairs WHERE (parent IN names) <> (child IN names)"), Strings());
    return db.rows("SELECT DISTINCT parent IN names FROM pairs").size() == 2;
  });
}

}  // namespace
}  // namespace rq::undo
