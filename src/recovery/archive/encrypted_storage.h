// A Storage whose files are age files in another Storage. Names, sizes and times are not encrypted, and a file is not
// bound to its name: readers must detect files that were swapped.
//
// A sink receives only authentic bytes, but may have received some of them when read() finds that the file is damaged.
#pragma once

#include <memory>
#include <string_view>

#include "archive/age_keys.h"
#include "archive/storage.h"

namespace rq::archive {

inline constexpr std::string_view kAgeSignature = "age-encryption.org/";  // every encrypted file begins with it

// The first key encrypts, all decrypt, and files that are not encrypted are refused. If `keys` is null, files are
// stored as they are, and encrypted ones are refused.
std::unique_ptr<Storage> with_encryption(std::unique_ptr<Storage> inner, AgeKeys keys);

}  // namespace rq::archive
