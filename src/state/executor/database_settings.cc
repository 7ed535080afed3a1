#include "executor/database_settings.h"

#include "executor/settings.h"
#include "sql/edition.h"

namespace rq::executor {

bool DatabaseSettings::has(std::string_view pragma) {
  return sql::same_name(pragma, sql::kRowLocksPragma) || sql::same_name(pragma, sql::kEditionPragma);
}

Result<> DatabaseSettings::take(const pb::Request& request, Place place, std::string_view pragma,
                                std::string_view value) {
  if (sql::same_name(pragma, sql::kRowLocksPragma)) {
    const std::optional<bool> on = row_locks_value(value);
    if (!on) return fail(Errc::Sql, "row_locks must be ON or OFF");
    if (place == Place::Transaction || request.load())
      return fail(Errc::Sql, "cannot change row_locks within a transaction or a load");
    row_locks_ = on;
    return {};
  }
  const std::optional<std::uint32_t> edition = sql::parse_edition(value);
  if (!edition) return fail(Errc::Sql, "edition must be 1 or 2");
  if (place != Place::Alone || request.once().batch() != 0) return fail(Errc::Sql, sql::kEditionNotAlone);
  if (!request.may_set_edition())
    return fail(Errc::Sql, "not authorized: changing the edition needs the permission databases for this database");
  edition_ = edition;
  return {};
}

void DatabaseSettings::apply_to(ledger::Registers& registers) const {
  if (row_locks_) set_row_locks(registers, *row_locks_);
  if (edition_) set_edition(registers, *edition_);
}

}  // namespace rq::executor
