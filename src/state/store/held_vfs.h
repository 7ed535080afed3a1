// HeldVfs: a VFS of SQLite on which a database file shows the pages of a state that is held fast
// (raft::MachineSnapshot), whatever lies in the file itself, which only has to have its size. For connections that
// write into a WAL and never checkpoint. All else is the base VFS's.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"
#include "raft/state_machine.h"

namespace rq::store {

class HeldVfs {
 public:
  // The snapshot is held until this is gone, and all connections are closed before. Errc::NotFound: no such base.
  static Result<std::unique_ptr<HeldVfs>> install(const std::string& base_vfs, raft::StateMachine& machine,
                                                  const raft::MachineSnapshot& held, std::uint64_t page_bytes);
  virtual ~HeldVfs() = default;
  virtual const std::string& name() const = 0;
};

}  // namespace rq::store
