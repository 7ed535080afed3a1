#include "net/search_list.h"

#include <gtest/gtest.h>

#include "base/strings.h"

namespace rq::net {
namespace {

std::string tried(const SearchList::Sources& sources, const std::string& host) {
  return joined(SearchList(sources).candidates(host), " ");
}

TEST(SearchList, ReadsTheFileOfAKubernetesPod) {
  const SearchList::Sources pod{.resolv_conf = "search ns.svc.local svc.local\nnameserver 10.0.0.1\noptions ndots:5"};
  EXPECT_EQ(tried(pod, "n0.nodes"), "n0.nodes.ns.svc.local n0.nodes.svc.local n0.nodes");
  EXPECT_EQ(tried(pod, "a.b.c.d.e.f"), "a.b.c.d.e.f a.b.c.d.e.f.ns.svc.local a.b.c.d.e.f.svc.local");
  EXPECT_EQ(tried(pod, "n0."), "n0.");
}

TEST(SearchList, TheLastLineCountsAndCommentsDoNot) {
  EXPECT_EQ(tried({.resolv_conf = "search a\n#\n\ndomain\tb # c\r\n# search d\n;search e\n"}, "db"), "db.b db");
  EXPECT_EQ(tried({.resolv_conf = "search a\noptions edns0 ndots:0 ndots:x\n"}, "db"), "db db.a");
}

TEST(SearchList, VariablesOverrideTheFileAndTheFileOverridesTheHostName) {
  SearchList::Sources sources{.host_name = "db1.example.test"};
  EXPECT_EQ(tried(sources, "db2"), "db2.example.test db2");
  sources.resolv_conf = "search .\noptions ndots:1\n";
  EXPECT_EQ(tried(sources, "db2"), "db2");
  sources.local_domain = "a b";
  EXPECT_EQ(tried(sources, "x.y"), "x.y x.y.a x.y.b");
  sources.res_options = "ndots:2";
  EXPECT_EQ(tried(sources, "x.y"), "x.y.a x.y.b x.y");
}

}  // namespace
}  // namespace rq::net
