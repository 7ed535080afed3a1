#include "shell/csv_reader.h"

#include <gtest/gtest.h>

#include "shell/files.h"

namespace rq::shell {
namespace {

using Row = std::vector<std::string>;

std::vector<Row> rows_of(const std::string& text, char separator = ',', bool keep_empty_lines = false,
                         char line_end = '\n') {
  const auto input = TextInput::of_text(text);
  CsvReader reader(*input, separator, line_end);
  if (keep_empty_lines) reader.keep_empty_lines();
  std::vector<Row> rows;
  while (true) {
    auto row = reader.next();
    if (!row) rows.push_back({"error", row.error().detail});
    if (!row || row->empty()) break;
    rows.push_back(std::move(*row));
  }
  return rows;
}

TEST(ShellCsv, ReadsQuotedFields) {
  EXPECT_EQ(rows_of("a,\"b,\"\"c\"\"\",\n\"x\ny\",\"\",z"),
            (std::vector<Row>{{"a", "b,\"c\"", ""}, {"x\ny", "", "z"}}));
}
TEST(ShellCsv, TakesBothLineEndsAndSkipsEmptyLines) {
  EXPECT_EQ(rows_of("a,b\r\n\r\n\n\"c\",d\r\n"), (std::vector<Row>{{"a", "b"}, {"c", "d"}}));
}
TEST(ShellCsv, TakesLinesOfOldMacs) {
  EXPECT_EQ(rows_of("a,b\r\r\"c\r\n\",d\ne\r", ',', false, '\r'), (std::vector<Row>{{"a", "b"}, {"c\r\n", "d\ne"}}));
}
TEST(ShellCsv, KeepsACarriageReturnWithinQuotes) {
  EXPECT_EQ(rows_of("1,\"a\r\"\n2,\"b\r\"\r\n"), (std::vector<Row>{{"1", "a\r"}, {"2", "b\r"}}));
}
TEST(ShellCsv, TakesEmptyLinesAsValuesWhenTold) {
  EXPECT_EQ(rows_of("\na\n\r\n\n", ',', true), (std::vector<Row>{{""}, {"a"}, {""}, {""}}));
}
TEST(ShellCsv, TrimsFieldsWhenTold) {
  const auto input = TextInput::of_text("a , \" b, \" ,  c\r\n");
  CsvReader reader(*input, ',');
  reader.trim();
  EXPECT_EQ(*reader.next(), (Row{"a", " b, ", "c"}));
}
TEST(ShellCsv, RefusesAnOpenQuote) {
  EXPECT_EQ(rows_of("a\n\"b\nc"), (std::vector<Row>{{"a"}, {"error", "line 2: unterminated quoted field"}}));
}

TEST(ShellProgress, ShowsShareAndRate) {
  using Seconds = std::chrono::duration<double>;
  EXPECT_EQ(Progress::line("backup", 10'000'000, 40'000'000, Seconds(2)),
            "backup: 10 MB of 40 MB, 25%, 5.0 MB/s, 6s left");
  EXPECT_EQ(Progress::line("backup", 10'000'000, 0, Seconds(2)), "backup: 10 MB, 5.0 MB/s");
}

}  // namespace
}  // namespace rq::shell
