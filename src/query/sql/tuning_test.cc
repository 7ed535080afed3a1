// What is answered in a PRAGMA's stead is what SQLite answers, on a database as a node has it.
#include "sql/tuning.h"

#include <gtest/gtest.h>
#include <sqlite3.h>
#include <unistd.h>


namespace rq::sql {
namespace {

class Tuning : public ::testing::Test {
 protected:
  void SetUp() override {
    path_ = ::testing::TempDir() + "tuning-" + std::to_string(::getpid()) + ".sqlite";
    TearDown();
    ASSERT_EQ(sqlite3_open(path_.c_str(), &db_), SQLITE_OK);
    EXPECT_EQ(answer("PRAGMA journal_mode=WAL"), "journal_mode|wal\n");
    EXPECT_EQ(answer("CREATE TABLE t(v)"), "");
  }
  void TearDown() override {
    sqlite3_close(std::exchange(db_, nullptr));
    for (const char* suffix : {"", "-wal", "-shm"}) ::unlink((path_ + suffix).c_str());
  }
  // Each row as "column|value\n".
  std::string answer(const std::string& sql) {
    std::string out;
    const auto row = [](void* to, int count, char** values, char** names) {
      for (int i = 0; i < count; ++i)
        static_cast<std::string*>(to)->append(names[i]).append("|").append(values[i]).append("\n");
      return 0;
    };
    EXPECT_EQ(sqlite3_exec(db_, sql.c_str(), row, &out, nullptr), SQLITE_OK) << sql << ": " << sqlite3_errmsg(db_);
    return out;
  }

 private:
  std::string path_;
  sqlite3* db_ = nullptr;
};

TEST_F(Tuning, AnswersAsSqliteDoes) {
  for (const char* one : {"auto_vacuum=INCREMENTAL",
                          "busy_timeout=10000",
                          "busy_timeout=-5",
                          "busy_timeout=soon",
                          "busy_timeout=+7",
                          "cache_size=-16000",
                          "cache_spill=OFF",
                          "checkpoint_fullfsync=1",
                          "count_changes=OFF",
                          "default_cache_size=100",
                          "empty_result_callbacks=1",
                          "encoding=UTF-16",
                          "fullfsync=1",
                          "journal_mode=WAL",
                          "journal_mode=nonsense",
                          "journal_size_limit=200000000",
                          "journal_size_limit=-7",
                          "legacy_file_format=1",
                          "locking_mode=NORMAL",
                          "mmap_size=30000000",
                          "page_size=8192",
                          "read_uncommitted=ON",
                          "soft_heap_limit=100000000",
                          "synchronous=OFF",
                          "temp_store=MEMORY",
                          "threads=4",
                          "threads=400",
                          "wal_autocheckpoint=1000",
                          "writable_schema=OFF"}) {
    const std::string text = one;
    const auto equals = text.find('=');
    const auto mine = tuning_answer(text.substr(0, equals), text.substr(equals + 1));
    ASSERT_TRUE(mine) << one;
    EXPECT_EQ(answer(*mine), answer("PRAGMA " + text.substr(0, equals + 1) + "'" + text.substr(equals + 1) + "'"))
        << one;
  }
  // What a node keeps to whatever is asked.
  EXPECT_EQ(answer(*tuning_answer("Journal_Mode", "delete")), "journal_mode|wal\n");
  EXPECT_EQ(answer(*tuning_answer("locking_mode", "exclusive")), "locking_mode|normal\n");
}

TEST_F(Tuning, LeavesAloneWhatMatters) {
  for (const char* name : {"foreign_keys", "user_version", "query_only", "wal_checkpoint", "temp_store_directory",
                           "optimize", "table_info", "nosuch"})
    EXPECT_FALSE(tuning_answer(name, "1")) << name;
  EXPECT_FALSE(tuning_answer("writable_schema", "ON"));
  EXPECT_FALSE(tuning_answer("writable_schema", ""));
  EXPECT_FALSE(tuning_answer("writable_schema", "RESET"));
}

}  // namespace
}  // namespace rq::sql
