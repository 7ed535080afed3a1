// A Storage in S3, Google Cloud Storage or Azure: the C++ side of objects_abi.h.
//
// create() is one conditional request. A store that ignores the condition overwrites the file, which only a second
// create() of the same name reveals. put() holds up to three parts of 8 MiB; the parts of an upload that a crash
// interrupts stay until a lifecycle rule of the bucket removes them.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>

#include "archive/config.h"
#include "archive/storage.h"

namespace rq::archive {

enum class Content : std::uint8_t {
  Backups,  // a name is any key of the bucket
  History,  // names are relative to the target's name
};

// Unless `stall_timeout` is zero, a call fails with Errc::Timeout once nothing has been sent or received for so long;
// time spent in a source or a sink does not count. Sends no request. Errc::BadRequest: the options cannot work.
Result<std::unique_ptr<Storage>> open_object_storage(const Target& target, Content content,
                                                     std::chrono::milliseconds stall_timeout);

}  // namespace rq::archive
