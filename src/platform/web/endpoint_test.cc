#include "web/endpoint.h"

#include <gtest/gtest.h>

namespace rq::web {
namespace {

std::string taken(std::string_view text) {
  const Result<Url> url = parse_url(text);
  return url ? url->to.url() + " " + url->target : url.error().detail;
}

TEST(Url, IsAServerAndATarget) {
  EXPECT_EQ(taken("http://consul:8500/v1/kv/x?raw#there"), "http://consul:8500 /v1/kv/x?raw");
  EXPECT_EQ(taken("https://[::1]:8501"), "https://[::1]:8501 /");
  EXPECT_EQ(taken("http://consul"), "http://consul:80 /");
  EXPECT_EQ(taken("https://consul?a=b"), "https://consul:443 /?a=b");
}

TEST(Url, SaysWhatIsWrong) {
  EXPECT_EQ(taken("consul:8500"), "the URL must begin with http:// or https://");
  EXPECT_EQ(taken("ftp://consul"), "the URL must begin with http:// or https://");
  EXPECT_EQ(taken("http://"), "no host in address ");
  EXPECT_EQ(taken("http://consul:port/"), "invalid port in address consul:port");
  EXPECT_EQ(taken("http://me:secret@consul/"), "the URL must not contain credentials");
}

// The examples of RFC 3986 section 5.4.
TEST(Url, ResolvesReferences) {
  const Url base = *parse_url("http://a/b/c/d;p?q");
  const auto resolved = [&base](std::string_view reference) {
    const Result<Url> url = resolve_url(base, reference);
    return url ? url->to.url() + url->target : url.error().detail;
  };
  for (const auto& [reference, target] :
       std::initializer_list<std::pair<std::string_view, std::string>>{{"g", "/b/c/g"},
                                                                       {"./g", "/b/c/g"},
                                                                       {"g/", "/b/c/g/"},
                                                                       {"/g", "/g"},
                                                                       {"?y", "/b/c/d;p?y"},
                                                                       {"g?y#s", "/b/c/g?y"},
                                                                       {"#s", "/b/c/d;p?q"},
                                                                       {";x", "/b/c/;x"},
                                                                       {".", "/b/c/"},
                                                                       {"..", "/b/"},
                                                                       {"../g", "/b/g"},
                                                                       {"../..", "/"},
                                                                       {"../../../g", "/g"},
                                                                       {"/./g", "/g"},
                                                                       {"g..", "/b/c/g.."},
                                                                       {"g/../h", "/b/c/h"},
                                                                       {"g?y/../x", "/b/c/g?y/../x"}})
    EXPECT_EQ(resolved(reference), "http://a:80" + target) << reference;
  EXPECT_EQ(resolved("//g"), "http://g:80/");
  EXPECT_EQ(resolved("HTTPS://g/a b"), "https://g:443/a%20b");
  EXPECT_EQ(resolved("g:h"), "the URL must begin with http:// or https://");
}

}  // namespace
}  // namespace rq::web
