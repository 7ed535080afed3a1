// ExclusiveUses: counts the requests for the exclusive lock of a database with row locks, and knows those in progress
// (docs/reference/locking.md#what-stays-serial).
//
// Threads: any. Crash behavior: it stores nothing.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "command/command.pb.h"

namespace rq::transaction {

class ExclusiveUses {
 public:
  enum class Reason : std::uint8_t { Vacuum, Load, Setting, SchemaChange, SerialTransaction, Size, Statement };
  struct Description {
    std::string_view name, cause, advice;
  };
  static constexpr auto kReasons = std::to_array<Description>(
      {{"vacuum", "VACUUM", "run it when few transactions are open"},
       {"load", "a load", "run it when few transactions are open"},
       {"setting", "a PRAGMA that sets something", "set it once, and outside of a transaction"},
       {"schema_change", "a schema change", "in edition 2, it needs none unless it follows a write in its transaction"},
       {"serial_transaction", "a serializable transaction", "use edition 2, or the mode read_committed"},
       {"size", "the size of a transaction", "split it into several transactions"},
       {"statement", "a statement that cannot use row locks", "see What stays serial in the manual"}});
  struct Use {
    Reason reason = Reason::Statement;
    std::string user, sql;
  };
  using Handle = std::shared_ptr<const Use>;  // the use lasts as long as this
  using Counts = std::array<std::int64_t, kReasons.size()>;

  static Reason reason_of(const pb::Request& request);
  [[nodiscard]] Handle begin(Reason reason, std::string user, const pb::Request& request);
  [[nodiscard]] Handle oldest() const;  // null: none is in progress
  [[nodiscard]] Counts counts() const;

 private:
  mutable Mutex mutex_;
  std::vector<std::weak_ptr<const Use>> uses_ RQ_GUARDED_BY(mutex_);
  Counts counts_ RQ_GUARDED_BY(mutex_){};
};

}  // namespace rq::transaction
