#include <sqlite3.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <string>

#include "executor/executor.h"
#include "sql/pattern_compatibility.h"

namespace rq::executor {

namespace {
// What an entry does is told by the apply rules in the registers (settings.h), equal on members of all versions. This
// is raised where a release must differ from the one before in spite of it: nodes of both would take each other for
// damaged.
constexpr int kApplyRules = 1;
}  // namespace

std::uint64_t engine_fingerprint(std::uint32_t spill_pages) {
  std::string text = sqlite3_sourceid();
  for (int i = 0; const char* option = sqlite3_compileoption_get(i); ++i) {
    // The compiler that made the binary changes nothing that is stored; mathematical functions are only known to
    // entries by whose rules all nodes know them.
    const std::string_view name = option;
    if (name.rfind("COMPILER=", 0) != 0 && name != "ENABLE_MATH_FUNCTIONS") text.append("\n").append(name);
  }
#ifdef RQ_ENGINE_TAG
  text.append("\nbuild ").append(RQ_ENGINE_TAG);  // another engine, as far as the nodes can tell: tests of upgrades
#endif
  text += "\nrules " + std::to_string(kApplyRules) + "\nspill " + std::to_string(spill_pages) + "\npage 4096";
  // Empty with the RE2 of the releases, whose fingerprint did not cover it and must remain valid.
  static const std::string kPatternDifferences = sql::pattern_differences();
  text += kPatternDifferences;
  return XXH3_64bits(text.data(), text.size());
}

}  // namespace rq::executor
