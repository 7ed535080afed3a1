// A lock that a statement needs (docs/design/0037-row-locks.md). Pure.
#pragma once

#include <cstdint>

namespace rq::executor {

struct RowLock {
  using Modes = std::uint8_t;
  static constexpr Modes kKeyShare = 1, kShare = 2, kNoKeyUpdate = 4, kUpdate = 8;  // as in PostgreSQL
  // These two conflict only with each other. A probe waits for those who are changing something, but not for those who
  // have merely locked it, and it ends with its statement.
  static constexpr Modes kChange = 16, kProbe = 32;
  // So do these two. With them, the modes of a whole table follow (docs/design/0040-table-locks.md#row-transactions).
  static constexpr Modes kSomeRows = 64, kAllRows = 128;
  static constexpr Modes kReferToTable = kKeyShare, kChangeTable = kKeyShare | kSomeRows;
  static constexpr Modes kReadTable = kKeyShare | kAllRows, kWriteTable = kUpdate;

  static constexpr bool conflict(Modes a, Modes b) {
    const auto excludes = [](Modes strong, Modes weak) {
      return ((strong & kUpdate) != 0 && (weak & (kKeyShare | kShare | kNoKeyUpdate | kUpdate)) != 0) ||
             ((strong & kNoKeyUpdate) != 0 && (weak & (kShare | kNoKeyUpdate)) != 0) ||
             ((strong & kChange) != 0 && (weak & kProbe) != 0) || ((strong & kAllRows) != 0 && (weak & kSomeRows) != 0);
    };
    return excludes(a, b) || excludes(b, a);
  }

  std::uint64_t key = 0;  // the hash of a row, a unique key or a table; a collision only causes a needless wait
  Modes modes = 0;
};

}  // namespace rq::executor
