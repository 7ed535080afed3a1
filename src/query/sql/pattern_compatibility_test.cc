#include "sql/pattern_compatibility.h"

#include <gtest/gtest.h>

#include <string>

namespace rq::sql {
namespace {

// Decided without the probes: (?<name>...) came in 2023, and upstream's 2022-06-01 lacks the Kawi script.
bool is_debian_12_re2() { return !RE2("(?<n>a)", RE2::Quiet).ok() && RE2(R"(\p{Kawi})", RE2::Quiet).ok(); }

// Otherwise an upgrade from a release would change the fingerprint, or a newer RE2 would keep it.
TEST(PatternCompatibility, OnlyTheRe2OfDebian12HasNoDifferences) {
  EXPECT_EQ(pattern_differences().empty(), is_debian_12_re2()) << pattern_differences();
}

TEST(PatternCompatibility, OtherSyntaxMatchesAndLimitsAreDifferences) {
  RE2::Options syntax(RE2::Quiet);
  syntax.set_posix_syntax(true);
  RE2::Options matches(RE2::Quiet);
  matches.set_longest_match(true);
  RE2::Options folding(RE2::Quiet);
  folding.set_case_sensitive(false);
  RE2::Options limit(RE2::Quiet);
  limit.set_max_mem(limit.max_mem() + (1 << 20));
  for (const RE2::Options& options : {syntax, matches, folding, limit}) {
    EXPECT_NE(pattern_differences(options), pattern_differences());
  }
}

RE2::ErrorCode code_of(const char* pattern) { return portable_error_code(RE2(pattern, RE2::Quiet)); }

TEST(PatternCompatibility, RejectsAGroupNameWithoutPInEveryVersion) {
  for (const char* pattern : {"(?<n>a)", R"(\\(?<n>a))", "[(?<](?<n>a)", R"(\Q(?<\E(?<n>a))"}) {
    EXPECT_EQ(code_of(pattern), RE2::ErrorBadPerlOp) << pattern;
  }
}

TEST(PatternCompatibility, AcceptsTheSameCharactersWhereTheyOpenNoGroup) {
  for (const char* pattern : {"(?P<n>a)", R"((?P<n>a)\(?<n>)", "[(?<n>]", "[(?<-<]", R"(\Q(?<n>a))"}) {
    EXPECT_EQ(code_of(pattern), RE2::NoError) << pattern;
  }
  EXPECT_EQ(code_of(R"(\(?<[)"), RE2::ErrorMissingBracket);
}

}  // namespace
}  // namespace rq::sql
