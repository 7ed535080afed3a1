// The size of the database, and what limits it: the quota and the free disk space.
#include <sqlite3.h>

#include <algorithm>
#include <string>

#include "executor/settings.h"
#include "store/store.h"

namespace rq::store {

DatabaseFacts Store::database_facts() const {
  const sql::ConnectionSettings settings = connections_->settings().get().second;
  DatabaseFacts facts{.version = sqlite3_libversion(),
                      .max_page_count = settings.max_page_count,
                      .foreign_keys = settings.foreign_keys};
  const bool looked = connections_->look([&facts](sql::Connection& connection) {
    const auto number = [&](const char* pragma) { return connection.number(pragma).value_or(0); };
    facts.page_count = number("PRAGMA page_count");
    facts.page_size = number("PRAGMA page_size");
    facts.freelist_count = number("PRAGMA freelist_count");
  });
  if (!looked) return facts;
  facts.max_page_count = sql::page_limit(settings.max_page_count, settings.quota, facts.page_size);
  facts.cache_size = -2000;
  for (int i = 0; const char* option = sqlite3_compileoption_get(i); ++i) facts.compile_options.emplace_back(option);
  std::ranges::sort(facts.compile_options);
  return facts;
}

Result<> Store::room_for_vacuum() const {
  const DatabaseFacts facts = database_facts();
  const std::string_view temp = sqlite3_temp_directory == nullptr ? "" : sqlite3_temp_directory;
  const std::string& node_dir = options_.main != nullptr ? options_.main->data_dir() : options_.data_dir;
  const std::int64_t copies = temp.starts_with(node_dir) ? 2 : 1;  // a temporary one, and the WAL
  const auto needed = static_cast<std::uint64_t>(copies * (facts.page_count - facts.freelist_count) * facts.page_size);
  RQ_TRY(const std::uint64_t free, disk_.free_bytes(options_.data_dir));
  if (free >= needed) return {};
  return fail(Errc::NoSpace, "not enough disk space for VACUUM: up to " + std::to_string(needed) + " bytes required, " +
                                 std::to_string(free) + " available");
}

std::uint64_t Store::quota() const { return executor::quota(settings()); }

// A backup may exceed a quota that was lowered, and must still be restorable.
Result<> Store::check_quota(std::uint64_t file_bytes) const {
  const std::uint64_t limit = quota();
  if (limit == 0 || file_bytes <= limit || held_) return {};
  return fail(Errc::TooLarge, "cannot load " + std::to_string(file_bytes) + " bytes: the database has a quota of " +
                                  std::to_string(limit) + " bytes");
}

}  // namespace rq::store
