#include "shell/csv_layout.h"

#include <gtest/gtest.h>

namespace rq::shell {
namespace {

// "; LF 0": separator, line end, bytes before the rows; or the error.
std::string layout(std::string_view text, const CsvQuestion& question = {}) {
  const auto found = find_layout(text, true, question);
  if (!found) return found.error().text();
  return (found->separator == '\t' ? "TAB" : std::string(1, found->separator)) +
         (found->line_end == '\r' ? " CR " : " LF ") + std::to_string(found->first);
}

TEST(CsvLayout, FindsSeparatorsAndLineEnds) {
  EXPECT_EQ(layout("id,name\n1,a;b\n2,c;d\n"), ", LF 0");
  EXPECT_EQ(layout("id;name;price\r\n1;a;2,5\r\n2;b;3,5\r\n"), "; LF 0");
  EXPECT_EQ(layout("id\tname\r1\ta, b\r"), "TAB CR 0");
  EXPECT_EQ(layout("id|name\n1|a\n"), "| LF 0");
  EXPECT_EQ(layout("name\nAda\nAlan\n"), ", LF 0");
  EXPECT_EQ(layout("\"a;b\",\"c\nd\"\r\"1\",2\r"), ", CR 0");
  EXPECT_EQ(layout(""), ", LF 0");
  EXPECT_EQ(layout("id;name;price\n1;a;2\n2;b\n3;c;3\n"), "; LF 0") << "the uneven row is told when it is read";
}

TEST(CsvLayout, TakesTheLineForExcel) {
  EXPECT_EQ(layout("sep=;\r\nid;name\r\n1;a\r\n"), "; LF 7");
  EXPECT_EQ(layout("sep=|\rid,x|name\r1|a\r"), "| CR 6");
  EXPECT_EQ(layout("sep=;\nid,name\n1,a\n", {.separator = ','}), ", LF 6") << "the user's counts";
  EXPECT_EQ(layout("sep=x,name\n1,a\n"), ", LF 0") << "a column of that name";
}

TEST(CsvLayout, AsksWhatFitsTwoWays) {
  EXPECT_EQ(layout("1;2,5\n2;3,5\n", {.width = 2}),
            "ambiguous column separator: it could be ',' or ';'. Specify it with --sep");
  EXPECT_EQ(layout("1;2,5\n2;3,5\n", {.separator = ';', .width = 2}), "; LF 0");
  EXPECT_EQ(layout("1;2,5;x\n2;3,5;y\n", {.width = 3}), "; LF 0") << "the width of the table decides";
}

TEST(CsvLayout, SeesATitle) {
  const std::string_view text = "Sales 2024\n\nid,name,sum\n1,a,2\n";
  EXPECT_EQ(layout(text),
            "line 1 has 1 field, but the rows starting at line 3 have 3. If a title precedes the header, skip it with "
            "--skip 1");
  EXPECT_EQ(layout(text, {.skip = 1}), ", LF 0");
  EXPECT_EQ(layout("Sales\nid;name\n1;a\n"),
            "line 1 has 1 field, but the rows starting at line 2 have 2. If a title precedes the header, skip it with "
            "--skip 1; if the file has one column, use --sep ,");
  EXPECT_EQ(layout("Sales\nid;name\n1;a\n", {.separator = ','}), ", LF 0");
}

TEST(CsvLayout, NamesColumns) {
  std::vector<std::string> notes;
  EXPECT_EQ(*column_names({"", " id ", "ID", "name", "id_2"}, notes),
            (std::vector<std::string>{"column1", "id", "ID_3", "name", "id_2"}));
  EXPECT_EQ(notes, (std::vector<std::string>{"column 1 has no name; it was named 'column1'",
                                             "column 3 repeats the name 'ID'; it was named 'ID_3'"}));
  EXPECT_FALSE(column_names({"Sales 2024", "", ""}, notes));
  EXPECT_EQ(*column_names({"a", "b", ""}, notes), (std::vector<std::string>{"a", "b"}));
}

TEST(CsvRows, FitTheTableOrAreRefused) {
  CsvRows rows(2, 1, ';');
  std::vector<std::string> row{"1.234,50", "x", ""}, blank{" "}, empty{"", "", ""}, narrow{"1", "2"},
      wide{"1", "2", "3"};
  EXPECT_TRUE(*rows.take(row, 2));
  EXPECT_EQ(row.size(), 2U);
  EXPECT_FALSE(*rows.take(blank, 3));
  EXPECT_TRUE(*rows.take(empty, 4));
  EXPECT_EQ(rows.take(narrow, 5).error().text(), "line 5 has 2 fields, expected 3");
  EXPECT_EQ(rows.take(wide, 6).error().text(), "line 6 has a value in column 3, which has no name in the header");
  EXPECT_EQ(rows.notes(),
            (std::vector<std::string>{
                "1 row has only empty fields, the first on line 4",
                "numbers with a comma, such as 1.234,50, are stored as text: SQLite does not treat them as numbers"}));
}

}  // namespace
}  // namespace rq::shell
