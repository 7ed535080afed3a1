// StorageGuard: tells the jobs of a node whether their storage is the one that the cluster uses. A node that lacks a
// mount can write to its own disk without any error, so a job asks before it reports its files as restorable.
//
// Threads: any.
#pragma once

#include <functional>
#include <optional>

#include "base/result.h"

namespace rq::archive {

class StorageGuard {
 public:
  virtual ~StorageGuard() = default;
  // Checks that the storage has not changed, and blocks while it is being compared with that of the other nodes.
  // Errors: that of refusal(); Errc::Canceled.
  virtual Result<> confirm(const std::function<bool()>& canceled) = 0;
  // Errc::Io if the last comparison has shown that it is the wrong storage. Does not block.
  [[nodiscard]] virtual std::optional<Error> refusal() const = 0;
};

}  // namespace rq::archive
