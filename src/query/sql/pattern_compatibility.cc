#include "sql/pattern_compatibility.h"

#include <array>
#include <string_view>

namespace rq::sql {
namespace {

struct Probe {
  const char* pattern;
  const char* subject;
  std::string_view expected;  // what observe() returns with Debian 12's RE2
};

// Adding or changing a probe changes the fingerprint of the builds that differ in it, and of no others.
constexpr std::array kProbes = {
    // Known to differ in RE2 2024-07-02 (Debian 13): case folding in alternations, and the size of repeated
    // assertions, which counts toward the limit of a search.
    Probe{"a|(?i:a)", "A", "5"},
    Probe{R"(\b{9}a)", "a", "14 0+1"},
    // Debian 12's has Unicode 15.0. New letters change the size of the class, and Unicode 16 adds the other two.
    Probe{R"(\pL)", "1", "1197"},
    Probe{R"(\p{Garay})", "a", "invalid"},
    Probe{R"((?i)\x{1C89})", "\u1c8a", "7"},
    // Syntax that a later version might accept.
    Probe{"(?=a)", "a", "invalid"},
    Probe{"(?<=a)", "a", "invalid"},
    Probe{"(?>a)", "a", "invalid"},
    Probe{"(?x)a", "a", "invalid"},
    Probe{"(?#a)", "a", "invalid"},
    Probe{"(?'n'a)", "a", "invalid"},
    Probe{"a++", "a", "invalid"},
    Probe{"a{1001}", "a", "invalid"},
    Probe{"a{,2}", "a", "9"},
    Probe{R"(a\Z)", "a", "invalid"},
    Probe{R"(\h)", " ", "invalid"},
    Probe{R"(\u0061)", "a", "invalid"},
    Probe{R"(\p{Letter})", "a", "invalid"},
    Probe{"(?P<n>a)|(?P<n>b)", "b", "10 0+1 0+1"},
    // Which match is preferred, empty iterations, ASCII classes, line ends and invalid UTF-8.
    Probe{"(a|ab)(c|bcd)?", "Abcd abc", "16 5+1 5+1"},
    Probe{"(|a)*(a*)+", "aa", "16 0+2 0+0 0+2"},
    Probe{R"(\w+\s*)", "a\u00e4\v", "12 0+1"},
    Probe{R"(\s+$)", "\v \n", "8 1+2"},
    Probe{"(?i)k.+", "\u212a\xed\xa0\x80\xff", "17 0+6"},
};

// "invalid", or the size of the program followed by the offset and length of each group of the first match.
std::string observe(const Probe& probe, const RE2::Options& options) {
  const RE2 pattern(probe.pattern, options);
  if (!pattern.ok()) return "invalid";
  std::string result = std::to_string(pattern.ProgramSize());
  const std::string_view subject = probe.subject;
  std::array<re2::StringPiece, 3> groups;
  if (!pattern.Match(piece_of(subject), 0, subject.size(), RE2::UNANCHORED, groups.data(), groups.size()))
    return result;
  for (const re2::StringPiece group : groups) {
    if (group.data() == nullptr) continue;
    result += " " + std::to_string(group.data() - subject.data()) + "+" + std::to_string(group.size());
  }
  return result;
}

// The largest n for which a{n} is not "too large". It depends on the sizes of RE2's own structures. With a small part
// of the real memory limit, the search takes microseconds.
int largest_repetition(RE2::Options options) {
  options.set_max_mem(options.max_mem() / 4096);
  int largest = 0;
  for (int step = 128; step > 0; step /= 2) {
    if (RE2("a{" + std::to_string(largest + step) + "}", options).ok()) largest += step;
  }
  return largest;
}
constexpr int kExpectedRepetition = 112;

}  // namespace

RE2::ErrorCode portable_error_code(const RE2& pattern) {
  constexpr std::string_view kGroup = "(?<";
  if (pattern.pattern().find(kGroup) == std::string::npos) return pattern.error_code();
  // These characters may also be escaped, quoted or in a class, so RE2's parser decides: with "=" inserted, they become
  // an unsupported lookahead only where they open a group. The unclosed parenthesis prevents a second compilation.
  std::string changed = "(";
  for (const char c : pattern.pattern()) {
    if (c == '<' && changed.ends_with("(?")) changed += '=';
    changed += c;
  }
  return RE2(changed, RE2::Quiet).error_code() == RE2::ErrorBadPerlOp ? RE2::ErrorBadPerlOp : pattern.error_code();
}

std::string pattern_differences(const RE2::Options& options) {
  std::string differences;
  for (const Probe& probe : kProbes) {
    const std::string result = observe(probe, options);
    if (result != probe.expected) differences.append("\nre2 ").append(probe.pattern).append(" ").append(result);
  }
  if (const int largest = largest_repetition(options); largest != kExpectedRepetition)
    differences += "\nre2 largest repetition " + std::to_string(largest);
  return differences;
}

}  // namespace rq::sql
