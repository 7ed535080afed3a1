#include "changes/render.h"

#include <gtest/gtest.h>
#include <rapidjson/document.h>

#include <limits>

#include "journal/test_rows.h"

namespace rq::changes {
namespace {

using journal::Blob;
using journal::Value;
using journal::test::Scribe;

constexpr std::int64_t kWhen = 1795418682315;
constexpr double kInfinity = std::numeric_limits<double>::infinity();

std::string rendered(Scribe& scribe, const RenderOptions& options = {}) {
  auto piece = scribe.journal().read(Index{6})->next(std::chrono::milliseconds(0));
  if (!piece) return piece.error().detail;
  std::string out;
  append_element(out, *piece, options);
  return out;
}

// What rqlite v10 was seen to send for the same rows, plus `seq`.
TEST(RenderTest, IsWhatRqliteSends) {
  Scribe types({}, Index{6});
  types.entry(
      Index{7},
      [&] {
        types.insert("t", 1,
                     {{"id", std::int64_t{1}},
                      {"i", std::int64_t{9223372036854775807}},
                      {"r", 1.5},
                      {"s", "héllo \"q\" <&>"},
                      {"b", Blob{std::string_view("\0\xff"
                                                  "A",
                                                  3)}},
                      {"n", Value{}}});
      },
      kWhen);
  EXPECT_EQ(
      rendered(types),
      R"({"index":7,"seq":0,"commit_timestamp":1795418682315,"events":[{"op":"INSERT","table":"t","new_row_id":1,)"
      R"("after":{"b":"AP9B","i":9223372036854775807,"id":1,"n":null,"r":1.5,)"
      R"("s":"héllo \"q\" \u003c\u0026\u003e"}}]})");

  Scribe ops({}, Index{6});
  ops.entry(
      Index{7},
      [&] {
        ops.update("g", 1, {{"a", std::int64_t{4}}, {"c", 8.0}}, {{"a", std::int64_t{5}}, {"c", 1e21}});
        ops.remove("g", 1, {{"a", std::int64_t{5}}, {"c", 1e-7}});
      },
      kWhen);
  EXPECT_EQ(
      rendered(ops),
      R"({"index":7,"seq":0,"commit_timestamp":1795418682315,"events":[)"
      R"({"op":"UPDATE","table":"g","new_row_id":1,"old_row_id":1,"before":{"a":4,"c":8},"after":{"a":5,"c":1e+21}},)"
      R"({"op":"DELETE","table":"g","old_row_id":1,"before":{"a":5,"c":1e-7}}]})");
  EXPECT_EQ(
      rendered(ops, {.row_ids_only = true}),
      R"({"index":7,"seq":0,"commit_timestamp":1795418682315,"events":[)"
      R"({"op":"UPDATE","table":"g","new_row_id":1,"old_row_id":1},{"op":"DELETE","table":"g","old_row_id":1}]})");
}

TEST(RenderTest, IsJsonWhateverTheValues) {
  Scribe scribe({}, Index{6});
  scribe.entry(Index{7}, [&] {
    scribe.insert("t\"\xff", 0, {{"b\n", kInfinity}, {"a", -kInfinity}, {"c\xc0", "\xed\xa0\x80 \x01 \xe2\x80\xa8"}});
  });
  const std::string text = rendered(scribe);
  rapidjson::Document json;
  json.Parse<rapidjson::kParseValidateEncodingFlag>(text.c_str(), text.size());
  ASSERT_FALSE(json.HasParseError()) << text;
  const auto& event = json["events"][0];
  EXPECT_FALSE(event.HasMember("new_row_id"));  // 0 is left out, as rqlite does it
  EXPECT_STREQ(event["after"]["a"].GetString(), "-Infinity");
  EXPECT_STREQ(event["after"]["b\n"].GetString(), "Infinity");
}

TEST(RenderTest, LeavesOutTables) {
  Scribe scribe({}, Index{6});
  scribe.entry(Index{7}, [&] {
    scribe.insert("a", 1, {{"x", std::int64_t{1}}});
    scribe.insert("b", 2, {{"x", std::int64_t{2}}});
    scribe.insert("a", 3, {{"x", std::int64_t{3}}});
  });
  const auto piece = scribe.journal().read(Index{6})->next(std::chrono::milliseconds(0));
  ASSERT_TRUE(piece);
  std::string out;
  EXPECT_TRUE(append_element(out, *piece, {.tables = [](std::string_view table) { return table == "b"; }}));
  EXPECT_NE(out.find(R"("events":[{"op":"INSERT","table":"b","new_row_id":2,"after":{"x":2}}]})"), out.npos) << out;
  out.clear();
  EXPECT_FALSE(append_element(out, *piece, {.tables = [](std::string_view) { return false; }}));
  EXPECT_NE(out.find(R"("events":[]})"), out.npos) << out;
}

TEST(RenderTest, TellsOfPiecesResetsAndTheSchema) {
  journal::Piece piece{.index = Index{9}, .number = 1, .last = false, .schema_changed = true, .reset = "loaded"};
  std::string out;
  EXPECT_TRUE(append_element(out, piece));
  EXPECT_EQ(out, R"({"index":9,"seq":1,"more":true,"reset":"loaded","commit_timestamp":0,"events":[]})");
  piece.last = true;
  piece.reset.clear();
  out.clear();
  EXPECT_FALSE(append_element(out, piece));
  out.clear();
  EXPECT_TRUE(append_element(out, piece, {.schema = true}));
  EXPECT_EQ(out, R"({"index":9,"seq":1,"schema":true,"commit_timestamp":0,"events":[]})");
}

}  // namespace
}  // namespace rq::changes
