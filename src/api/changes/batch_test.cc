#include "changes/batch.h"

#include <gtest/gtest.h>

#include "journal/test_rows.h"

namespace rq::changes {
namespace {

// Two rows of table t in entry 7, and one of table u in entry 8.
class BatchTest : public ::testing::Test {
 protected:
  void SetUp() override {
    scribe_.entry(Index{7}, [&] { scribe_.insert("t", 1, {{"a", std::int64_t{1}}}); });
    scribe_.entry(Index{8}, [&] { scribe_.insert("u", 1, {{"a", std::int64_t{2}}}); });
  }
  Batch batch(const BatchForm& form, std::uint32_t history = 0) {
    Batch out(form, history);
    const auto reader = scribe_.journal().read(Index{6});
    while (const auto piece = reader->next({})) out.add(*piece);
    return out;
  }
  static std::string element(int index, const std::string& table, int value) {
    return R"({"index":)" + std::to_string(index) + R"(,"seq":0,"commit_timestamp":1700000000000,"events":[{"op":)" +
           R"("INSERT","table":")" + table + R"(","new_row_id":1,"after":{"a":)" + std::to_string(value) + "}}]}";
  }
  journal::test::Scribe scribe_{{}, Index{6}};
};

TEST_F(BatchTest, IsAnEnvelopeAsOfRqlite) {
  const BatchForm form{.service_id = "svc \"1\"", .node_id = "n1"};
  EXPECT_EQ(batch(form).request({}).text, R"({"service_id":"svc \"1\"","node_id":"n1","payload":[)" +
                                              element(7, "t", 1) + "," + element(8, "u", 2) + "]}");
  EXPECT_EQ(form.content_type(), "application/json");
}

TEST_F(BatchTest, NamesADatabaseBesidesMain) {
  BatchForm form{.service_id = "s", .node_id = "n", .database = "shop"};
  EXPECT_TRUE(batch(form).request({}).text.starts_with(R"({"service_id":"s","node_id":"n","database":"shop","pay)"));
  form.cloud_events = true;
  EXPECT_NE(batch(form).request({}).text.find(R"("id":"shop/7.0","source":"s","subject":"shop",)"), std::string::npos);
}

TEST_F(BatchTest, LeavesOutWhatHasNothingToTell) {
  const BatchForm form{.render = {.tables = [](std::string_view table) { return table == "u"; }}, .node_id = "n"};
  const Batch some = batch(form);
  EXPECT_EQ(some.elements(), 1u);
  EXPECT_EQ(some.request({}).text, R"({"node_id":"n","payload":[)" + element(8, "u", 2) + "]}");
}

TEST_F(BatchTest, IsAListOfCloudEventsOrOneAlone) {
  BatchForm form{.service_id = "my shop", .node_id = "n1", .cloud_events = true};
  const auto event = [](const std::string& id, const std::string& data) {
    return R"({"specversion":"1.0","id":")" + id + R"(","source":"my%20shop","type":"io.rqlite.changes",)" +
           R"("time":"2023-11-14T22:13:20Z","datacontenttype":"application/json","data":)" + data + "}";
  };
  const std::string first = event("7.0", element(7, "t", 1)), second = event("8.0", element(8, "u", 2));
  EXPECT_EQ(batch(form).request({}).text, "[" + first + "," + second + "]");
  EXPECT_EQ(form.content_type(), "application/cloudevents-batch+json; charset=UTF-8");
  form.alone = true;
  form.render.tables = [](std::string_view table) { return table == "t"; };
  EXPECT_EQ(batch(form).request({}).text, first);
  EXPECT_EQ(form.content_type(), "application/cloudevents+json; charset=UTF-8");
  // Behind a recovery index 7 may be another entry.
  EXPECT_NE(batch(form, 99).request({}).text.find(R"("id":"7-99.0")"), std::string::npos);
  EXPECT_NE(batch(form, 99).request({}).text.find(R"("data":{"index":7,"seq":0,"history":99,)"), std::string::npos);
}

}  // namespace
}  // namespace rq::changes
