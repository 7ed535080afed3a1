// The file of a database that a load is to put in the place of the present one.
#pragma once

#include <cstdint>
#include <string>

#include "base/result.h"
#include "io/disk.h"

namespace rq::executor {

// The digest (base/digest.h) of all its bytes. Errc::NotFound: it hasn't this size, so it isn't complete; Io.
Result<std::string> digest_of(io::Disk& disk, const std::string& path, std::uint64_t size);

}  // namespace rq::executor
