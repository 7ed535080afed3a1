#include "sql/local_time.h"

#include <sqlite3.h>

#include <atomic>
#include <chrono>
#include <ctime>
#include <mutex>

#include "base/log.h"
#include "sql/connection.h"
#include "sql/without_values.h"

namespace rq::sql {
namespace {

constexpr std::int64_t kWarnEverySeconds = 600;
constexpr std::size_t kShownMax = 200;
std::atomic<std::int64_t> next_warning{INT64_MIN};

void warn() {
  const std::int64_t now =
      std::chrono::duration_cast<std::chrono::seconds>(std::chrono::steady_clock::now().time_since_epoch()).count();
  std::int64_t due = next_warning.load(std::memory_order_relaxed);
  if (now < due || !next_warning.compare_exchange_strong(due, now + kWarnEverySeconds)) return;
  const std::string statement = without_values(Connection::running_text(), kShownMax);
  log::warn("sql", "a statement uses 'localtime' or 'utc', which have no effect: the time zone is UTC on all nodes" +
                       (statement.empty() ? "" : ": " + statement));
}

int utc_time(const void* time, void* out) {
  warn();
  return gmtime_r(static_cast<const std::time_t*>(time), static_cast<std::tm*>(out)) ? 0 : 1;
}

}  // namespace

void use_utc_everywhere() {
  static std::once_flag once;
  std::call_once(once, [] { sqlite3_test_control(SQLITE_TESTCTRL_LOCALTIME_FAULT, 2, utc_time); });
}

}  // namespace rq::sql
