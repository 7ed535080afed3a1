// A Source (source.h) as a stream that an answer can take pieces of.
#pragma once

#include <memory>

#include "backup/source.h"
#include "base/byte_source.h"
#include "base/workers.h"

namespace rq::backup {

// `workers` do the source's work and must outlive the stream. Its destruction cancels the source, and a worker destroys
// it.
std::shared_ptr<ByteSource> stream(std::unique_ptr<Source> source, Workers& workers);

}  // namespace rq::backup
