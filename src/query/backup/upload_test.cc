// Images and texts as clients send them, whole and broken in every way we could think of; nothing is left behind.
#include "backup/upload.h"

#include <gtest/gtest.h>
#include <zlib.h>

#include "backup/test_database.h"
#include "io/posix_disk.h"

namespace rq::backup {
namespace {

std::string gzip(const std::string& bytes) {
  std::string out(bytes.size() + 1000, '\0');
  z_stream z{};
  deflateInit2(&z, 6, Z_DEFLATED, 31, 8, Z_DEFAULT_STRATEGY);
  z.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(bytes.data()));
  z.avail_in = static_cast<uInt>(bytes.size());
  z.next_out = reinterpret_cast<Bytef*>(out.data());
  z.avail_out = static_cast<uInt>(out.size());
  deflate(&z, Z_FINISH);
  out.resize(z.total_out);
  deflateEnd(&z);
  return out;
}

class UploadTest : public test::Directory {
 protected:
  void SetUp() override {
    Directory::SetUp();
    options_ = {.disk = &disk_, .staging_dir = dir_, .name = "load-1"};
  }
  Result<Received> send(const std::string& bytes, std::size_t piece = 1000) {
    Upload upload(options_);
    for (std::size_t at = 0; at < bytes.size(); at += piece)
      RQ_CHECK(upload.write(std::string_view(bytes).substr(at, piece)));
    return upload.finish();
  }
  std::string error(const std::string& bytes, std::size_t piece = 1000) {
    const Result<Received> received = send(bytes, piece);
    EXPECT_TRUE(files().empty()) << files()[0];
    return received ? "none" : received.error().text();
  }
  std::string image(const char* mode = "DELETE", const std::string& more = "") {
    {
      test::TestDatabase db(path("made"));
      db.run(
          "PRAGMA page_size=1024;CREATE TABLE t(a INTEGER PRIMARY KEY,b);CREATE INDEX tb ON t(b);"
          "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<500) INSERT INTO t SELECT i, 'row '||i "
          "FROM n;" +
          more);
      db.rows(std::string("PRAGMA journal_mode=") + mode);
    }
    const std::string out = test::read_all(path("made"));
    clear();
    return out;
  }
  io::PosixDisk disk_;
  UploadOptions options_;
};

TEST_F(UploadTest, AFileWithAVectorIndexOfLibsqlIsRefusedWithAdvice) {
  const std::string bytes = image("DELETE",
                                  "CREATE TABLE libsql_vector_meta_shadow(name); CREATE INDEX v ON t(b) WHERE 0;"
                                  "PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = "
                                  "'CREATE INDEX v ON t(libsql_vector_idx(b))' WHERE name = 'v'");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "load a SQL dump of this database instead", error(bytes));
}

TEST_F(UploadTest, StagesImagesInWalModeWithTheirDigest) {
  for (const char* mode : {"DELETE", "WAL"}) {
    const std::string sent = image(mode);
    EXPECT_EQ(sent[18], mode[0] == 'W' ? 2 : 1);
    for (const std::size_t piece : {1u, 19u, 50u, 1000u, 1'000'000u}) {
      const auto received = send(sent, piece);
      ASSERT_TRUE(received) << received.error().text();
      EXPECT_TRUE(received->is_image);
      EXPECT_EQ(files(), std::vector<std::string>{"load-1"});
      const std::string staged = test::read_all(path("load-1"));
      std::string wanted = sent;
      wanted[18] = wanted[19] = 2;
      EXPECT_TRUE(staged == wanted);
      EXPECT_EQ(received->bytes, staged.size());
      EXPECT_EQ(received->digest, Digest::of(staged));
      clear();
    }
  }
}

TEST_F(UploadTest, TakesTextUpToItsLimit) {
  for (const std::string text :
       {"", "SELECT 1", "SQLite format", "SQLite forma, longer than an image must be to be one"}) {
    const auto received = send(text, 3);
    ASSERT_TRUE(received);
    EXPECT_FALSE(received->is_image);
    EXPECT_EQ(received->sql, text);
  }
  options_.sql_bytes_max = 1u << 20;
  EXPECT_EQ(error(std::string(1u << 20, 'x')), "none");
  EXPECT_EQ(error(std::string((1u << 20) + 1, 'x')),
            "SQL text is longer than 1 MiB: load an SQLite file instead, or split the text. The shell's .restore "
            "loads a dump of any size");
}

TEST_F(UploadTest, RefusesDamagedImages) {
  const std::string good = image();
  ASSERT_EQ(good.size() % 1024, 0u);
  EXPECT_EQ(error(good.substr(0, 20)), "invalid SQLite data: the file has only 20 bytes");
  EXPECT_EQ(error(good.substr(0, 10 * 1024)).substr(0, 60),
            "invalid SQLite data: the file has 10240 bytes, but its heade");
  EXPECT_EQ(error(good.substr(0, good.size() - 1)).substr(0, 20), "invalid SQLite data:");
  for (std::size_t page = 1; page <= good.size() / 1024; ++page) {
    std::string bad = good;
    for (std::size_t i = (page - 1) * 1024 + (page == 1 ? 100 : 0); i < page * 1024; ++i)
      bad[i] = static_cast<char>(i * 31 + 7);
    EXPECT_EQ(error(bad).substr(0, 20), "invalid SQLite data:") << page;
  }
  for (const auto& [at, value] :
       std::vector<std::pair<std::size_t, char>>{{15, 'x'}, {16, 3}, {17, 1}, {18, 3}, {21, 0}}) {
    std::string bad = good;
    bad[at] = value;
    EXPECT_EQ(error(bad).substr(0, 19), "invalid SQLite data") << at;
  }
}

// SQLITE_FCNTL_CHUNK_SIZE leaves pages behind the last one, and SQLite doesn't look at them.
TEST_F(UploadTest, FilesThatGrowInChunksAreCutToTheirDatabase) {
  const std::string sent = image();
  for (const std::string& behind : {std::string(65536, '\0'), std::string(1024, '\0'), std::string(100, 'x')}) {
    for (const std::size_t piece : {1u, 99u, 1000u, 1'000'000u}) {
      const auto received = send(sent + behind, piece);
      ASSERT_TRUE(received) << received.error().text();
      EXPECT_EQ(received->bytes, sent.size());
      const std::string staged = test::read_all(path("load-1"));
      EXPECT_EQ(staged.size(), sent.size());
      EXPECT_EQ(received->digest, Digest::of(staged));
      clear();
    }
  }
  // Programs before 3.7.0 don't note how many pages there are: then the file's length counts.
  std::string old = sent;
  old[92] = static_cast<char>(old[92] + 1);
  EXPECT_EQ(error(old + "x").substr(0, 20), "invalid SQLite data:");
  EXPECT_EQ(send(old)->bytes, sent.size());
}

TEST_F(UploadTest, SaysHowToCopyADatabaseThatIsInUse) {
  EXPECT_NE(error(image().substr(0, 5 * 1024)).find(".backup"), std::string::npos);
}

TEST_F(UploadTest, TakesWhatIsPackedWithGzip) {
  const std::string sent = image();
  for (const std::string& body : {gzip(sent), gzip(gzip(sent))}) {
    for (const std::size_t piece : {1u, 500u, 1'000'000u}) {
      const auto received = send(body, piece);
      ASSERT_TRUE(received) << received.error().text();
      EXPECT_EQ(received->bytes, sent.size());
      clear();
    }
  }
  EXPECT_EQ(send(gzip("CREATE TABLE t(a);") + gzip("CREATE TABLE u(a);"))->sql, "CREATE TABLE t(a);CREATE TABLE u(a);");
  EXPECT_EQ(send(gzip(std::string(3'000'000, 'x')))->sql.size(), 3'000'000u);
  EXPECT_NE(error(gzip(sent).substr(0, 5000)), "none");
  EXPECT_NE(error(gzip(sent) + "tail"), "none");
  options_.images_only = true;
  EXPECT_TRUE(send(gzip(sent)));
}

TEST_F(UploadTest, TakesTextInTheEncodingThatItIsIn) {
  using namespace std::string_literals;
  const std::string sql = "INSERT INTO t VALUES('\xc3\xa9');\n";
  EXPECT_EQ(send("\xef\xbb\xbf" + sql)->sql, sql);
  std::string wide = "\xff\xfe";
  for (const char c : "INSERT INTO t VALUES('"s) wide += std::string{c, '\0'};
  wide += "\xe9\0"s;
  for (const char c : "');\n"s) wide += std::string{c, '\0'};
  for (const std::size_t piece : {1u, 3u, 1000u}) {
    EXPECT_EQ(send(wide, piece)->sql, sql);
    EXPECT_EQ(send(gzip(wide), piece)->sql, sql);
  }
  const std::string legacy = "-- one\nINSERT INTO t VALUES('\xe9');\n", refused = error(legacy);
  EXPECT_NE(refused.find("line 2, column 23"), std::string::npos) << refused;
  EXPECT_NE(refused.find("?encoding=windows-1252"), std::string::npos) << refused;
  options_.encoding = "windows-1252";
  EXPECT_EQ(send(legacy)->sql, "-- one\n" + sql);
  options_.encoding = "klingon";
  EXPECT_NE(error(legacy).find("klingon"), std::string::npos);
}

TEST_F(UploadTest, SaysWhatToDoWithAnEncryptedDatabase) {
  std::string bytes(8192, '\0');
  std::uint32_t state = 1;
  for (char& byte : bytes) byte = static_cast<char>((state = state * 1664525 + 1013904223) >> 24);
  EXPECT_NE(error(bytes).find("encrypted"), std::string::npos) << error(bytes);
  options_.images_only = true;
  EXPECT_EQ(error(bytes).substr(0, 21), "invalid SQLite data: ") << error(bytes);
}

TEST_F(UploadTest, WhatTakesOnlyImagesSaysWhyAsSoonAsItKnows) {
  options_.images_only = true;
  EXPECT_EQ(error(""), "EOF");
  EXPECT_EQ(error(image().substr(0, 31)), "EOF");
  EXPECT_EQ(error("not a database, but long enough to have a header"), "invalid SQLite data");
  Upload upload(options_);
  EXPECT_FALSE(upload.write(std::string(32, 'x')));
  EXPECT_TRUE(send(image()));
}

TEST_F(UploadTest, KeepsTextWithinTheMemoryBudget) {
  MemoryBudget budget(28U << 20);
  options_.budget = &budget;
  std::string text;
  for (int i = 0; text.size() < 1U << 20; ++i) text += "SELECT " + std::to_string(i) + ";\n";
  {
    const Result<Received> received = send(gzip(text));
    ASSERT_TRUE(received);
    EXPECT_TRUE(received->sql == text);
    EXPECT_EQ(budget.stats().work, request_cost(text.size()));
    EXPECT_EQ(send(text).error().code, Errc::Busy);
  }
  EXPECT_EQ(send(gzip(text + text + text + text)).error().code, Errc::TooLarge);
  EXPECT_TRUE(files().empty());
  EXPECT_EQ(budget.stats().work + budget.stats().buffers, 0U);
}

TEST_F(UploadTest, LeavesNothingWhenItIsDroppedOrCanceled) {
  const std::string sent = image();
  {
    Upload upload(options_);
    ASSERT_TRUE(upload.write(sent));
    EXPECT_EQ(files().size(), 1u);
    EXPECT_EQ(upload.received(), sent.size());
    upload.cancel();
    EXPECT_EQ(upload.finish().error().code, Errc::Canceled);
  }
  EXPECT_TRUE(files().empty());
}

}  // namespace
}  // namespace rq::backup
