// The embedded page as browsers ask for it.
#include "console/assets.h"

#include <gtest/gtest.h>

#include <fstream>
#include <sstream>

#include "text/unpack.h"

namespace rq::console {
namespace {

std::string of_the_source(std::string_view path) {
  std::ifstream file(std::string(RQ_CONSOLE_PAGE "/") + std::string(path), std::ios::binary);
  std::ostringstream out;
  out << file.rdbuf();
  return out.str();
}

std::string unpacked(std::string_view packed) {
  std::string out;
  text::Unpacker unpacker;
  const text::Sink add = [&out](std::string_view piece) { return (void)(out += piece), Result<>(); };
  EXPECT_TRUE(unpacker.add(packed, add) && unpacker.end(add) && unpacker.packed());
  return out;
}

std::string header(const AssetAnswer& answer, const std::string& name) {
  const std::size_t at = answer.headers.find(name + ": ");
  if (at == std::string::npos) return {};
  const std::size_t begin = at + name.size() + 2;
  return answer.headers.substr(begin, answer.headers.find("\r\n", begin) - begin);
}

TEST(Assets, AreWhatStandsInTheSource) {
  ASSERT_FALSE(assets().empty());
  for (const Asset& asset : assets()) {
    if (asset.path == "index.html") continue;
    const std::string content = of_the_source(asset.path);
    const AssetAnswer packed = answer({.path = asset.path, .accept_encoding = "deflate, gzip;q=1.0"});
    EXPECT_EQ(header(packed, "Content-Encoding"), "gzip");
    EXPECT_TRUE(unpacked(packed.body) == content) << asset.path;
    const AssetAnswer plain = answer({.path = asset.path, .accept_encoding = "br"});
    EXPECT_EQ(header(plain, "Content-Encoding"), "");
    EXPECT_TRUE(plain.body == content) << asset.path;
  }
}

TEST(Assets, TheFolderIsThePage) {
  const AssetAnswer page = answer({});
  EXPECT_EQ(page.status, 200);
  EXPECT_TRUE(page.body.starts_with("<!doctype html>"));
  EXPECT_EQ(header(page, "Content-Type"), "text/html; charset=utf-8");
  EXPECT_TRUE(header(page, "Content-Security-Policy").starts_with("default-src 'self';"));
  for (const char* other : {"index.htm", "../console/index.html", "lib", "lib/", "/index.html", "assets.cc"})
    EXPECT_EQ(answer({.path = other}).status, 404) << other;
}

TEST(Assets, ThePageNamesFilesThatAreKeptForGood) {
  const std::string page = answer({}).body, version = "v/" + std::string(assets_version()) + "/";
  EXPECT_NE(page.find("src=\"" + version + "app.js\""), std::string::npos);
  EXPECT_EQ(page.find("src=\"app.js\""), std::string::npos);
  EXPECT_NE(page.find("href=\"#/cluster\""), std::string::npos);
  EXPECT_EQ(header(answer({.path = version + "lib/el.js"}), "Cache-Control"), "max-age=31536000, immutable");
  EXPECT_EQ(header(answer({}), "Cache-Control"), "no-cache");
  // A page of another version, which asks while the server is upgraded.
  const AssetAnswer other = answer({.path = "v/0123456789ab/lib/el.js"});
  EXPECT_EQ(other.status, 200);
  EXPECT_EQ(header(other, "Cache-Control"), "no-cache");
  EXPECT_TRUE(other.body == of_the_source("lib/el.js"));
  for (const char* none : {"v/", "v/el.js", "v//el.js", "v/0/../app.js"}) EXPECT_EQ(answer({.path = none}).status, 404);
}

TEST(Assets, WhoKnowsAFileGetsItOnce) {
  const std::string tag = header(answer({}), "ETag");
  for (const std::string& known : {tag, tag.substr(2), "\"old\", " + tag, std::string("*")}) {
    const AssetAnswer same = answer({.if_none_match = known});
    EXPECT_EQ(same.status, 304) << known;
    EXPECT_EQ(same.body, "");
    EXPECT_EQ(header(same, "ETag"), tag);
  }
  EXPECT_EQ(answer({.if_none_match = "W/\"old\""}).status, 200);
}

TEST(Assets, GzipIsSentOnlyToWhoTakesIt) {
  const auto packed = [](std::string_view accepted) {
    return !header(answer({.accept_encoding = accepted}), "Content-Encoding").empty();
  };
  for (const char* yes : {"gzip", "*", "br , gzip;q=0.5", "gzip; q=0.001"}) EXPECT_TRUE(packed(yes)) << yes;
  for (const char* no : {"", "identity", "gzip;q=0", "gzip; q=0.000, br", "xgzip"}) EXPECT_FALSE(packed(no)) << no;
}

}  // namespace
}  // namespace rq::console
