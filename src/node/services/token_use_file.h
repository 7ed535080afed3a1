// TokenUseFile: keeps the last uses of tokens across a restart of all nodes (docs/formats/access.md#last-uses).
//
// Threads: any; it writes on a loop of its own. Crash behavior: the uses of the last minute may be lost. A file that
// cannot be read or written causes a warning. `users` and `disk` must outlive it.
#pragma once

#include <atomic>
#include <string>

#include "auth/replicated_users.h"
#include "base/loop.h"
#include "io/disk.h"

namespace rq::services {

class TokenUseFile {
 public:
  TokenUseFile(auth::ReplicatedUsers& users, io::Disk& disk, const std::string& data_dir)
      : users_(users), disk_(disk), path_(data_dir + "/token-uses") {}

  void open();   // after `users` has the stored version, because it ignores unknown tokens
  void close();  // saves once more

 private:
  Pause save();

  auth::ReplicatedUsers& users_;
  io::Disk& disk_;
  const std::string path_;
  std::atomic<bool> is_open_{false};
  std::string saved_;
  Loop loop_{{"token-uses"}, [this] { return save(); }};
};

}  // namespace rq::services
