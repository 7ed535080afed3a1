#include "shell/text_input.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <fstream>

namespace rq::shell {
namespace {

using namespace std::string_literals;

std::string lines_of(TextInput& input) {
  std::string out;
  while (true) {
    const auto line = input.line();
    if (!line) return out + "|" + line.error().text();
    if (!*line) return out;
    out += "[" + (*line)->text + "]" + (*line)->end;
  }
}

std::string file_of(const std::string& bytes) {
  std::string path = testing::TempDir() + "text_input_test-" + std::to_string(::getpid());
  std::ofstream(path, std::ios::binary) << bytes;
  return path;
}

std::string lines_in_file(const std::string& bytes, TextInput::Options options = {}) {
  const std::string path = file_of(bytes);
  const auto input = TextInput::open(path, std::move(options));
  std::string out = input ? lines_of(**input) : input.error().text();
  ::unlink(path.c_str());
  return out.starts_with(path) ? out.substr(path.size()) : out;
}

TEST(ShellTextInput, GivesLinesWithTheirEnds) {
  EXPECT_EQ(lines_in_file("a\r\n\nb\rc\nd"), "[a]\r\n[]\n[b\rc]\n[d]");
  EXPECT_EQ(lines_in_file("-- a\r'b\nc'\r\r1"), "[-- a]\r['b\nc']\r[]\r[1]") << "an old Mac's";
  EXPECT_EQ(lines_in_file("a\rb\r", {.lines_may_end_with_cr = false}), "[a\rb\r]");
  EXPECT_EQ(lines_in_file(""), "");
  EXPECT_EQ(lines_in_file("\xFF\xFE"
                          "a\0\n\0"s),
            "[a]\n");
  const std::string many(200'000, 'x');
  EXPECT_EQ(lines_in_file(many + "\n" + many), "[" + many + "]\n[" + many + "]");
}

TEST(ShellTextInput, RefusesAFileBeforeItsFirstLine) {
  EXPECT_EQ(lines_in_file("DELETE FROM t;\nINSERT INTO t VALUES('\xFC');\n", {.encoding = "utf-8"}),
            ": line 2, column 23: FC (hexadecimal) is not valid UTF-8");
  EXPECT_EQ(lines_in_file("a", {.encoding = "x"}).substr(0, 20), "unknown encoding 'x'");
}

// A program writes a line and waits for its answer.
TEST(ShellTextInput, GivesALineOfAPipeAsSoonAsItIsThere) {
  int ends[2];
  ASSERT_EQ(::pipe(ends), 0);
  const std::string path = "/dev/fd/" + std::to_string(ends[0]);
  const auto input = TextInput::open(path, {});
  ASSERT_TRUE(input.has_value());
  for (const std::string text : {".q\n", "SELECT 1\r\n", "'a\n"}) {
    ASSERT_EQ(::write(ends[1], text.data(), text.size()), static_cast<ssize_t>(text.size()));
    const auto line = (*input)->line();
    ASSERT_TRUE(line && *line);
    EXPECT_EQ((*line)->text + (*line)->end, text);
  }
  ASSERT_EQ(::write(ends[1], "b\nc\xFF\n", 5), 5);
  ::close(ends[1]);
  EXPECT_EQ(lines_of(**input).substr(0, 27), "[b]\n|line 5, column 2: FF (") << "what came before can be used";
  ::close(ends[0]);
}

}  // namespace
}  // namespace rq::shell
