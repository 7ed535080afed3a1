// gzip in pieces. (Unpacked it is by text/unpack.h.)
#pragma once

#include <memory>

#include "backup/source.h"
#include "base/result.h"

namespace rq::backup {

// What `source` gives, compressed (level 1, no name, no time).
Result<std::unique_ptr<Source>> compressed(std::unique_ptr<Source> source);

}  // namespace rq::backup
