// What this program is: the texts of -version, of the start-up log and of /status.
#pragma once

#include <string>
#include <string_view>

namespace rq::app {

// Of the rqlite whose API this is; clients see it in X-RQLITE-VERSION.
inline constexpr const char* kVersion = "10";

struct BuildInfo {
  std::string_view release;       // "rqlite++ Release 5"
  std::string_view commit;        // hash, or "unknown"
  std::string_view date;          // of the commit, RFC 3339, or "unknown"
  std::string_view toolchain;     // "clang-19.1.7" or "gcc-12.2.0"
  std::string_view compiler;      // always "g++", as in /status
  std::string_view architecture;  // as Go names it: "amd64"
};
const BuildInfo& build_info();

std::string version_line();  // in the format of rqlite v10, without line end
std::string version_and_release();  // of -version: that line, followed by our release

}  // namespace rq::app
