#include "transaction/waiting_rules.h"

#include <algorithm>

namespace rq::transaction {
namespace {

constexpr std::int64_t kImportRows = 1000;
constexpr std::size_t kImportBytes = 8U << 10;
constexpr int kImportTimeFactor = 10;

}  // namespace

// More time is never taken back, because a client may reset its migration_timeout before COMMIT.
void Profile::follow(const pb::Session& session) {
  busy_timeout_ms = session.busy_timeout_ms();
  if (session.migration_timeout_ms() != 0) migration_timeout_ms = session.migration_timeout_ms();
}

Allowance allowance_of(const Profile& profile, const TransactionOptions& options) {
  using std::chrono::milliseconds;
  const bool is_migration = profile.migration_timeout_ms != 0;
  const bool may_overflow = options.limits.total > std::chrono::years(1);
  Allowance allowance{.lifetime = options.limits.total * (profile.is_import && !may_overflow ? kImportTimeFactor : 1),
                      .write_timeout = is_migration ? std::chrono::nanoseconds(0) : options.write_timeout,
                      .lock = {.limit = milliseconds(profile.busy_timeout_ms)},
                      .row_wait = milliseconds(profile.busy_timeout_ms),
                      .queues = profile.is_driver || profile.is_read_committed,
                      .yields = profile.may_yield || !profile.is_driver,
                      .is_migration = is_migration,
                      .is_extended = is_migration || profile.is_import};
  if (is_migration) allowance.lifetime = milliseconds(profile.migration_timeout_ms);
  if (profile.is_read_committed || allowance.is_extended)
    allowance.lock.limit = std::max(allowance.lock.limit, allowance.lifetime);
  allowance.lock.per_holder = allowance.queues && profile.busy_timeout_ms == 0;
  allowance.lock.keeps_turn = !allowance.yields;
  allowance.outlasts_wal_limit = allowance.queues || allowance.is_extended;
  return allowance;
}

bool is_import(std::int64_t rows, std::size_t statement_bytes, const TransactionOptions& options) {
  return options.limits.statements == 0 && rows >= kImportRows && statement_bytes >= kImportBytes;
}

}  // namespace rq::transaction
