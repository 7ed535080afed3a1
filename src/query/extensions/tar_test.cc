#include "extensions/tar.h"

#include <gtest/gtest.h>

#include <format>
#include <vector>

namespace rq::extensions {
namespace {

std::string block(const std::string& name, char type, std::size_t size) {
  std::string header(512, '\0');
  header.replace(0, name.size(), name);
  header.replace(124, 11, std::format("{:011o}", size));
  header[156] = type;
  header.replace(257, 8, std::string("ustar\00000", 8));
  unsigned sum = 8 * ' ';
  for (const char byte : header) sum += static_cast<unsigned char>(byte);
  header.replace(148, 6, std::format("{:06o}", sum));
  return header;
}

std::string entry(const std::string& name, char type, const std::string& content) {
  return block(name, type, content.size()) + content + std::string((512 - content.size() % 512) % 512, '\0');
}

const std::string kEnd(1024, '\0');

struct Read {
  Result<> result;
  std::vector<std::pair<std::string, std::string>> files;
};

Read read(const std::string& archive, std::size_t piece) {
  Read out;
  TarReader reader(
      [&](std::string_view name) -> Result<bool> { return out.files.emplace_back(name, ""), !name.ends_with('/'); },
      [&](std::string_view bytes) { return out.files.back().second += bytes, Result<>(); });
  for (std::size_t at = 0; at < archive.size() && out.result; at += piece)
    out.result = reader.add(std::string_view(archive).substr(at, piece));
  if (out.result) out.result = reader.end();
  return out;
}

TEST(TarReader, GivesFilesWithTheirNamesHoweverTheInputIsCut) {
  const std::string long_name = std::string(150, 'n') + ".so", content(1000, 'c');
  const std::string archive = entry("a.so", '0', "first") + entry("././@LongLink", 'L', long_name + '\0') +
                              entry("cut", '0', content) + entry("pax", 'x', "20 mtime=1700000000\n13 path=b.so\n") +
                              entry("cut", '0', "") + entry("link", '2', "") + entry("folder", '5', "") + kEnd;
  for (const std::size_t piece : {std::size_t{1}, std::size_t{511}, std::size_t{512}, archive.size()}) {
    const Read seen = read(archive, piece);
    ASSERT_TRUE(seen.result) << seen.result.error().text();
    const std::vector<std::pair<std::string, std::string>> wanted = {
        {"a.so", "first"}, {long_name, content}, {"b.so", ""}, {"folder/", ""}};
    EXPECT_EQ(seen.files, wanted) << piece;
  }
}

TEST(TarReader, RefusesWhatIsNoneOrCut) {
  EXPECT_EQ(read(std::string(600, 'x'), 600).result.error().code, Errc::BadRequest);
  const std::string archive = entry("a.so", '0', "first") + kEnd;
  EXPECT_FALSE(read(archive.substr(0, 514), 514).result);
  EXPECT_TRUE(read(archive.substr(0, 1024), 1024).result);  // some leave the zeros out
}

}  // namespace
}  // namespace rq::extensions
