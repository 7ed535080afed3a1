// The key file of the history archive: age identities as `age-keygen` writes them, one per line, with "#" comments.
#pragma once

#include <memory>
#include <string>

#include "archive/age_abi.h"
#include "base/result.h"

namespace rq::archive {

using AgeKeys = std::shared_ptr<const rq_age_keys>;

// At least one key, in the order of the file. Errc::BadRequest says what to do, and never quotes the file's content.
Result<AgeKeys> read_age_keys(const std::string& path);
// The same checks, but returns the text. The file may be a pipe.
Result<std::string> read_age_key_text(const std::string& path);

// The text of a key file with one new key.
Result<std::string> generate_age_key_text();

}  // namespace rq::archive
