#include "store/integrity_check.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "base/assert.h"
#include "base/contain.h"
#include "base/log.h"
#include "base/log_event.h"
#include "sql/soundness.h"

namespace rq::store {
namespace {

// Violated constraints count toward the limit, so it must be high enough not to hide corruption after them.
constexpr const char* kCheck = "PRAGMA main.integrity_check(2000000000)";

// How the rows about pages and indexes begin. The other rows are about constraints and the content of virtual tables.
bool reports_corruption(std::string_view row) {
  constexpr std::array<std::string_view, 6> kPrefixes{
      "*** in database ",           "wrong # of entries in index ", "row ",
      "rowid not at end-of-record", "non-unique entry in index ",   "database disk image is malformed"};
  return std::ranges::any_of(kPrefixes, [row](std::string_view prefix) { return row.starts_with(prefix); });
}

Result<std::string> full_check(const OpenDatabase& open, const sql::Budget& budget) {
  RQ_TRY(const std::unique_ptr<sql::Connection> connection, open(sql::Purpose::Reader));
  connection->arm(budget);
  RQ_CHECK(connection->run("PRAGMA ignore_check_constraints=ON"));
  RQ_TRY(sql::Statement check, connection->prepare(kCheck, sql::Connection::Reuse::Fresh));
  int code = SQLITE_OK;
  while ((code = check.step()) == SQLITE_ROW) {
    const auto* text = reinterpret_cast<const char*>(sqlite3_column_text(check.handle(), 0));
    if (text == nullptr || !reports_corruption(text)) continue;
    const std::string_view lines = text;  // one row may list thousands of pages
    std::string first(lines.substr(0, lines.find('\n', lines.find('\n') + 1)));
    std::ranges::replace(first, '\n', ' ');
    return first;
  }
  if (code != SQLITE_DONE) return fail(connection->error(code));
  return std::string();
}

Result<std::string> page_check(const OpenDatabase& open, const sql::Budget& budget) {
  RQ_TRY(const std::unique_ptr<sql::Connection> connection, open(sql::Purpose::Image));
  RQ_TRY(sql::Soundness found, sql::check_soundness(*connection, budget));
  return std::move(found.damage);
}

}  // namespace

Result<std::string> find_corruption(const OpenDatabase& open, const sql::Budget& budget) {
  Result<std::string> found = full_check(open, budget);
  if (!found && found.error().code == Errc::Sql) found = page_check(open, budget);
  if (!found && found.error().code == Errc::Corrupt) return found.error().text();
  return found;
}

void IntegrityCheck::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    canceled_ = true;
  }
  worker_.stop();
}

void IntegrityCheck::begin(Index number) {
  const std::lock_guard lock(mutex_);
  if (stopped_ || running_ || number <= report_.number) return;
  canceled_ = false;
  RQ_ASSERT(worker_.post([this] { run(); }));
  running_ = true;
  report_ = {.number = number, .state = CheckReport::State::Running, .error = {}};
}

void IntegrityCheck::forget() {
  const std::lock_guard lock(mutex_);
  canceled_ = true;
  report_ = {};
}

CheckReport IntegrityCheck::report() const {
  const std::lock_guard lock(mutex_);
  return report_;
}

void IntegrityCheck::run() {
  Result<std::string> found = fail(Errc::Internal, "unexpected exception");
  (void)contained("check", [&] { found = find_corruption(open_, {.cancellation = this}); });
  const std::string error = found ? *found : "the database cannot be read: " + found.error().text();
  if (!error.empty() && !canceled())
    log::error(log::Event::Upgrade, "upgrade",
               "the integrity check failed, so no other node will copy this database: " + error);
  const std::lock_guard lock(mutex_);
  running_ = false;
  if (canceled()) return;
  report_.state = error.empty() ? CheckReport::State::Passed : CheckReport::State::Failed;
  report_.error = error;
}

}  // namespace rq::store
