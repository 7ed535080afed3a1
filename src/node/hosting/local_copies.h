// LocalCopies: the copies in this node's data directory, and the threads `open-N` on which their steps run.
//
// Threads: as coordination::CopyStore.
#pragma once

#include "base/workers.h"
#include "hosting/local_copy.h"

namespace rq::hosting {

class LocalCopies final : public coordination::CopyStore {
 public:
  explicit LocalCopies(LocalCopy::Context context) : context_(std::move(context)) {}

  void stop() { workers_.stop(); }  // waits for the steps that have begun; before any copy is destroyed

  Result<Copies> load() override;
  std::unique_ptr<coordination::StoredCopy> add(catalog::DatabaseId id) override;
  void begin_emptying_trash(bool disk_is_short) override;
  [[nodiscard]] bool disk_is_short() const override;
  [[nodiscard]] bool is_degraded() const override;
  [[nodiscard]] std::uint64_t effective_quota(std::uint64_t bytes) const override;

 private:
  const LocalCopy::Context context_;
  Workers workers_{"open", 8};
};

}  // namespace rq::hosting
