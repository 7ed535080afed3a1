// RE2 comes from the build machine, and its versions differ in which patterns compile and in what they match.
// Release 3 has Debian 12's RE2, 2022-06-01 with Unicode 15.0. This file removes the difference from it that users are
// likely to meet, and describes the others for the engine fingerprint.
//
// Threads: any.
#pragma once

#include <re2/re2.h>

#include <string>
#include <string_view>

namespace rq::sql {

// On Debian 13 it is not std::string_view, and does not convert from one.
inline re2::StringPiece piece_of(std::string_view text) { return {text.data(), text.size()}; }

// The pattern's error code, except that a group written as (?<name>...) is an error, as it is on Debian 12.
RE2::ErrorCode portable_error_code(const RE2& pattern);

// Runs fixed probes and returns one line for each result that differs from that of Debian 12's RE2, in about 3 ms.
// RE2 has no version number that a program could read. Other `options` let a test imitate another RE2.
std::string pattern_differences(const RE2::Options& options = RE2::Quiet);

}  // namespace rq::sql
