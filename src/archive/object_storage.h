// A Storage under a prefix in S3, Google Cloud Storage or Azure.
//
// create() is one conditional request. A store that ignores the condition overwrites the file, which only a second
// create() of the same name reveals. upload() holds up to three parts of 8 MiB; the parts of an upload that a crash
// interrupts stay until a lifecycle rule of the bucket removes them.
#pragma once

#include <chrono>
#include <memory>

#include "archive/storage.h"

namespace rq::archive {

// A call fails with Errc::Timeout once nothing has been sent or received for `stall_timeout`. Time spent in a source or
// a sink does not count.
Result<std::unique_ptr<Storage>> open_object_storage(const Target& target, std::chrono::milliseconds stall_timeout);

}  // namespace rq::archive
