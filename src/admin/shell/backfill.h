// The arguments and batch sizes of .backfill (docs/reference/shell.md#backfill). Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::shell {

struct BackfillArguments {
  std::string table;  // without quotes
  std::string statement;
  std::int64_t from = INT64_MIN, to = INT64_MAX;  // keys, inclusive
  std::optional<std::int64_t> rows;               // per batch; none: see BatchSize
  bool unchecked = false;                         // split the statement despite an obstacle
};

// Errc::BadRequest also for a statement that is evidently not limited to its batch.
Result<BackfillArguments> parse_backfill(std::string_view argument);

// The SQL of a text that is a .backfill command. Empty if it ends after its table, and nothing for any other text.
std::optional<std::string_view> backfill_statement(std::string_view text);

// Aims at 50 ms of work per batch. The time of the fastest batch is taken as that of the network and the disk, which
// smaller batches would not reduce.
class BatchSize {
 public:
  [[nodiscard]] std::int64_t rows() const { return rows_; }
  void adjust(std::chrono::nanoseconds elapsed);

 private:
  std::int64_t rows_ = 16;
  std::chrono::nanoseconds fastest_ = std::chrono::nanoseconds::max();
};

}  // namespace rq::shell
