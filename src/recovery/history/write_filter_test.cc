#include "history/write_filter.h"

#include <gtest/gtest.h>

#include "history/write_list.h"

namespace rq::history {
namespace {

pb::Request request_with(std::initializer_list<const char*> statements, const char* value = nullptr) {
  pb::Request request;
  for (const char* const sql : statements) request.add_statements()->set_sql(sql);
  if (value != nullptr) request.mutable_statements(0)->add_parameters()->mutable_value()->set_text(value);
  return request;
}

bool text_finds(const std::string& text, const pb::Request& request) {
  return WriteFilter::make({.text = text}).value().selects(request);
}

TEST(WriteFilter, FindsWhatAnOrmSentByAnySpelling) {
  const pb::Request request = request_with(
      {"UPDATE \"shop_product\"\nSET \"note\" = ?, \"price\" = 10.5, \"active\" = 1, \"stock\" = 0",
       "O'Brien's Äpfel"});
  for (const char* const text :
       {"update product price", "PRICE Update", R"(UPDATE "shop_product" SET "note" = %s, "price" = %(p)s;)",
        "update `shop_product` set note = $12, price = :new_price, stock = ?7", "price = 10.50", "stock = 0.00",
        "active = TRUE", "o'brien äpfel", "update\u00a0“shop_product”", "BEGIN; UPDATE shop_product; COMMIT;"})
    EXPECT_TRUE(text_finds(text, request)) << text;
  for (const char* const text : {"delete product", "prod", "price = 10.05", "price = 100", "update; insert", "apfel"})
    EXPECT_FALSE(text_finds(text, request)) << text;
}

TEST(WriteFilter, RequiresTheWordsInOneStatement) {
  const pb::Request request = request_with({"DELETE FROM carts", "INSERT INTO orders VALUES(1)"});
  EXPECT_FALSE(text_finds("delete from orders", request));
  EXPECT_TRUE(text_finds("delete from carts; insert orders", request));
  EXPECT_FALSE(WriteFilter::make({.text = "%s; COMMIT"}));
}

TEST(WriteFilter, FindsAnUndoByItsTablesButNotByItsWords) {
  const pb::Request undo = request_with({"CREATE TABLE temp.rq_undo_counts(correct)", "UPDATE product SET price = 1"});
  EXPECT_FALSE(text_finds("update product", undo));
  EXPECT_TRUE(WriteFilter::make({.table = "product"})->selects(undo));
  EXPECT_TRUE(text_finds("delete notes", request_with({"DELETE FROM rq_undo_notes"})));
  EXPECT_TRUE(text_finds("insert notes", request_with({"INSERT INTO notes VALUES('temp.rq_undo_counts')"})));
}

TEST(WriteFilter, TakesOnlyTheTargetForTheTable) {
  using Tables = std::vector<std::string>;
  EXPECT_EQ(tables_of("INSERT OR IGNORE INTO main.\"a b\" SELECT * FROM c; SELECT 1; DROP TABLE IF EXISTS [d]"),
            (Tables{"a b", "d"}));
  EXPECT_EQ(tables_of("WITH RECURSIVE x(a, b) AS NOT MATERIALIZED (SELECT 1, (2)), y AS (SELECT 1) DELETE FROM t"),
            Tables{"t"});
  EXPECT_EQ(tables_of("WITH x AS (SELECT 1) SELECT * FROM t; EXPLAIN DELETE FROM t; SAVEPOINT s"), Tables{});
  EXPECT_TRUE(WriteFilter::make({.table = "ORDERS"})->selects(request_with({"SELECT 1", "UPDATE orders SET v = 1"})));
  EXPECT_FALSE(WriteFilter::make({.table = "orders"})->selects(request_with({"UPDATE t SET orders = 1"})));
}

TEST(WriteRange, HasBothEndsAndNoOtherRequestOfTheirEntries) {
  const auto members = [](const char* text) {
    std::string ids;
    for (const std::uint64_t index : {7U, 8U, 9U})
      for (const std::uint64_t request : {1U, 2U})
        if (const WriteId id{Index{index}, request}; WriteRange::parse(text)->contains(id)) ids += id.text() + " ";
    return ids;
  };
  EXPECT_EQ(members("7.2..8.1"), "7.2 8.1 ");
  EXPECT_EQ(members("8..9"), "8.1 8.2 9.1 9.2 ");
  EXPECT_EQ(members("8.2"), "8.2 ");
  for (const char* const text : {"", "0", "8.", "8.0", "8..", "8...9", "9..8", "8.2..8.1", "-8", "8.1.1", "8 9"})
    EXPECT_FALSE(WriteRange::parse(text)) << text;
}

TEST(WriteList, KeepsASingleMistakeAmongTheUsualWrites) {
  const WriteFilter all = WriteFilter::make({}).value();
  WriteList list(all, 3);
  std::uint64_t index = 0;
  const auto add = [&](const std::string& sql) {
    list.add({Index{++index}, 0}, {Write{.request = request_with({sql.c_str()})}}, 0);
  };
  for (int round = 0; round < 10; ++round) {
    for (const char* const table : {"a", "b", "c", "d"})
      add("INSERT INTO " + std::string(table) + " VALUES(" + std::to_string(round) + ")");
    if (round == 1) add("DELETE FROM a");
  }
  std::string shown;
  for (const ListedWrite& one : list.listed())
    shown += one.id.text() + " " + one.lines.at(0) + " +" + std::to_string(one.similar) + "\n";
  EXPECT_EQ(shown, "9 DELETE FROM a +0\n40 INSERT INTO c VALUES(9) +9\n41 INSERT INTO d VALUES(9) +9\n");
}

}  // namespace
}  // namespace rq::history
