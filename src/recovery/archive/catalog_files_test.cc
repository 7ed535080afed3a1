#include "archive/catalog_files.h"

#include <gtest/gtest.h>

#include <map>

#include "archive/locations.h"
#include "archive/test_storage_helpers.h"

namespace rq::archive {
namespace {

class MemoryCatalogs final : public CatalogFiles {
 public:
  Result<std::vector<CatalogName>> list() override {
    std::vector<CatalogName> names;
    names.reserve(texts_.size());
    for (const auto& [name, text] : texts_) names.push_back(name);
    return names;
  }
  Result<CatalogFile> read(const CatalogName& name) override {
    return decode_catalog_file(texts_.at(name), name.text());
  }
  Result<> write(const CatalogName& name, const CatalogFile& file) override {
    texts_[name] = encode(file);
    return {};
  }
  Result<> remove(const CatalogName& name) override {
    texts_.erase(name);
    return {};
  }
  Result<std::vector<std::string>> directories() override { return std::vector<std::string>(); }
  void cancel() override {}

  // "NAME:ID ..." of cluster 1, or "error".
  std::string at(std::int64_t time_ms) {
    const auto databases = databases_at(*this, of_cluster(*list(), 1), time_ms);
    if (!databases) return "error";
    std::string text;
    for (const ListedDatabase& one : *databases) text += one.name + ":" + std::to_string(one.id) + " ";
    return text;
  }

 private:
  std::map<CatalogName, std::string> texts_;
};

TEST(CatalogFiles, AFileKeepsAllOptionsAndAnyTruncationIsDetected) {
  const CatalogFile file{
      true, "db \"1\".gz", {{"shop", ~0ULL, 5, true, true, 1U << 20, 2, {"n\"1", "n2"}, "history:1:2"}, {"x", 1}}};
  const std::string json = encode(file);
  EXPECT_EQ(*decode_catalog_file(json, "f"), file);
  for (std::size_t size = 0; size + 1 < json.size(); ++size)
    EXPECT_FALSE(decode_catalog_file(json.substr(0, size), "f")) << size;
  EXPECT_FALSE(decode_catalog_file(encode({.databases = {{"../x", 1}}}), "f"));
  EXPECT_EQ(decode_catalog_file(R"({"version":2})", "f").error().code, Errc::Unsupported);
}

TEST(CatalogFiles, OnlyExactNamesCount) {
  const CatalogName name{0xab, 1, 7, 1234};
  EXPECT_EQ(name.text(), "catalog.00000000000000ab-1-7-1234.json");
  EXPECT_EQ(CatalogName::parse(name.text()), name);
  for (const std::string& other : {std::string(), std::string("catalog"), name.text() + ".bak", "x" + name.text()})
    EXPECT_FALSE(CatalogName::parse(other)) << other;
}

TEST(CatalogFiles, ATimeSelectsTheDatabasesThatExistedThen) {
  MemoryCatalogs files;
  ASSERT_TRUE(files.write({1, 0, 3, 110}, {.first = true, .databases = {{"b", 1, 100}}}));
  ASSERT_TRUE(files.write({1, 0, 5, 210}, {.databases = {{"a", 2, 200}, {"b", 1, 100}}}));
  ASSERT_TRUE(files.write({1, 0, 9, 400}, {.databases = {{"b", 3, 350}}}));
  ASSERT_TRUE(files.write({2, 0, 99, 500}, {.first = true}));  // another cluster
  EXPECT_EQ(files.at(99), "");
  EXPECT_EQ(files.at(105), "b:1 ");
  EXPECT_EQ(files.at(205), "a:2 b:1 ");
  EXPECT_EQ(files.at(360), "a:2 b:3 ");
  EXPECT_EQ(files.at(kLatest), "b:3 ");
  ASSERT_TRUE(files.write({1, 0, 6, 600}, {.databases = {{"a", 2, 200}}}));  // a deposed leader
  EXPECT_EQ(files.at(kLatest), "b:3 ");
  ASSERT_TRUE(files.remove({1, 0, 3, 110}));
  EXPECT_EQ(files.at(105), "error");
}

TEST(CatalogFiles, AClockThatWasAheadHidesNoLaterDatabase) {
  MemoryCatalogs files;
  const std::int64_t ahead = 9000, next = catalog_time(200, ahead, false);
  ASSERT_TRUE(files.write({1, 0, 1, ahead}, {.first = true, .databases = {{"a", 1, 100}}}));
  ASSERT_TRUE(files.write({1, 0, 2, next}, {.databases = {{"a", 1, 100}, {"b", 2, 200}}}));
  EXPECT_EQ(files.at(150), "a:1 ");
  EXPECT_EQ(files.at(250), "a:1 b:2 ");
}

TEST(CatalogFiles, RetentionKeepsTheFileInForceAndTheNewestHundred) {
  std::vector<CatalogName> names;
  names.reserve(110);
  for (std::uint64_t i = 0; i < 110; ++i) names.push_back({1, 0, i, static_cast<std::int64_t>(i) * 10});
  EXPECT_EQ(expired_catalogs(names, 10), 0U);
  EXPECT_EQ(expired_catalogs(names, 35), 3U);
  EXPECT_EQ(expired_catalogs(names, kLatest), 10U);
}

TEST(CatalogFiles, BackupsAndHistoryInOneDirectorySeeOnlyTheirOwn) {
  const testing::ScratchDirectory scratch;
  const Target directory{"file", {{"dir", scratch / "."}}, ""};
  const Target backups{"file", directory.options, "db.gz"};
  const CatalogName of_backups{1, 0, 3, catalog_time(100, 0, true)}, of_history{1, 0, 3, catalog_time(100, 0, false)};
  ASSERT_TRUE(open_catalog_files(backups, Use::Write)->write(of_backups, {.backup_name = "db.gz"}));
  ASSERT_TRUE(open_catalog_files({.target = directory})->write(of_history, {}));
  EXPECT_EQ(open_catalog_files(backups, Use::Read)->list().value(), std::vector{of_backups});
  EXPECT_EQ(open_catalog_files({.target = directory})->list().value(), std::vector{of_history});
}

TEST(DatabasePlaces, AreBesideTheFileOfMain) {
  EXPECT_EQ(database_target({"s3", {}, "a/db.gz"}, "shop").name, "a/databases/shop/db.gz");
  EXPECT_EQ(database_target({"s3", {}, "db.gz"}, "").name, "databases/db.gz");
  EXPECT_EQ(database_target({"file", {{"dir", "/b/"}}, "db.gz"}, "shop").options.at("dir"), "/b/databases/shop");
}

}  // namespace
}  // namespace rq::archive
