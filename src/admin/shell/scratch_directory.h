// A private directory for large temporary files, which is removed with its contents. Used by one thread.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "shell/interrupt.h"

namespace rq::shell {

// From create() until its destruction, Ctrl-C sets interrupted() instead of ending the process.
class ScratchDirectory {
 public:
  ScratchDirectory() = default;
  ~ScratchDirectory() { remove(); }
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;

  Result<std::string> create();  // its path. Errc::Io
  void remove();                 // files that are open stay readable

 private:
  std::optional<InterruptScope> until_removed_;
  std::string path_;
};

}  // namespace rq::shell
