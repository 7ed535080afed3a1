#include "executor/settings.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "base/assert.h"
#include "base/letters.h"
#include "sql/edition.h"
#include "sql/statement_facts.h"

namespace rq::executor {
namespace {

using ledger::Registers;
using sql::pragma_truth;

// Sorted by name.
constexpr PragmaRule kRules[] = {
    {"analysis_limit", Reading::Same, Writing::Setting},
    {"application_id", Reading::Same, Writing::Data},
    {"auto_vacuum", Reading::Same, Writing::Refused},
    {"automatic_index", Reading::Same, Writing::Setting},
    {"busy_timeout", Reading::Local, Writing::Refused},
    {"cache_size", Reading::Local, Writing::Refused},
    {"cache_spill", Reading::Local, Writing::Refused},
    {"case_sensitive_like", Reading::Same, Writing::Setting},
    {"cell_size_check", Reading::Same, Writing::Setting},
    {"checkpoint_fullfsync", Reading::Local, Writing::Refused},
    {"compile_options", Reading::Local, Writing::Selects},
    {"count_changes", Reading::Local, Writing::Refused},
    {"data_version", Reading::Local, Writing::Selects},
    {"database_list", Reading::Local, Writing::Selects},
    {"default_cache_size", Reading::Refused, Writing::Refused},
    {"defer_foreign_keys", Reading::Same, Writing::Request},
    {"empty_result_callbacks", Reading::Local, Writing::Refused},
    {"encoding", Reading::Same, Writing::Refused},
    {"foreign_keys", Reading::Same, Writing::Setting},
    {"full_column_names", Reading::Same, Writing::Setting},
    {"fullfsync", Reading::Local, Writing::Refused},
    {"function_list", Reading::Local, Writing::Selects},
    {"hard_heap_limit", Reading::Local, Writing::Refused},
    {"ignore_check_constraints", Reading::Same, Writing::Setting},
    {"incremental_vacuum", Reading::Same, Writing::Data},
    {"journal_mode", Reading::Local, Writing::Refused},
    {"journal_size_limit", Reading::Local, Writing::Refused},
    {"legacy_alter_table", Reading::Same, Writing::Setting},
    {"locking_mode", Reading::Local, Writing::Refused},
    {"max_page_count", Reading::Same, Writing::Setting},
    {"mmap_size", Reading::Local, Writing::Refused},
    {"module_list", Reading::Local, Writing::Selects},
    {"optimize", Reading::Same, Writing::Optimize},
    {"page_size", Reading::Same, Writing::Refused},
    {"pragma_list", Reading::Local, Writing::Selects},
    {"query_only", Reading::Local, Writing::Refused},
    {"read_uncommitted", Reading::Local, Writing::Refused},
    {"recursive_triggers", Reading::Same, Writing::Setting},
    {"reverse_unordered_selects", Reading::Same, Writing::Setting},
    {"schema_version", Reading::Same, Writing::Data},
    {"secure_delete", Reading::Same, Writing::Setting},
    {"short_column_names", Reading::Same, Writing::Setting},
    {"shrink_memory", Reading::Local, Writing::Refused},
    {"soft_heap_limit", Reading::Local, Writing::Refused},
    {"synchronous", Reading::Local, Writing::Refused},
    {"temp_store", Reading::Local, Writing::Refused},
    {"temp_store_directory", Reading::Refused, Writing::Refused},
    {"threads", Reading::Local, Writing::Refused},
    {"trusted_schema", Reading::Same, Writing::Setting},
    {"user_version", Reading::Same, Writing::Data},
    {"wal_autocheckpoint", Reading::Local, Writing::Refused},
    {"wal_checkpoint", Reading::Refused, Writing::Refused},
    {"writable_schema", Reading::Same, Writing::Refused},
};
static_assert(std::is_sorted(std::begin(kRules), std::end(kRules),
                             [](const PragmaRule& a, const PragmaRule& b) { return a.name < b.name; }));

// Bit i of Registers::settings is set when switch i differs from SQLite's default. The order is stored: only append.
struct Switch {
  std::string_view name;
  bool standard;
};
constexpr Switch kSwitches[] = {
    {kForeignKeys, false},
    {"recursive_triggers", false},
    {"ignore_check_constraints", false},
    {"legacy_alter_table", false},
    {"reverse_unordered_selects", false},
    {kCaseSensitiveLike, false},
    {"cell_size_check", false},
    {"automatic_index", true},
    {"trusted_schema", true},
    {"full_column_names", false},
    {"short_column_names", true},
};
constexpr std::size_t kRecursiveTriggersAt = 1, kCaseSensitiveLikeAt = 5;
static_assert(kSwitches[kRecursiveTriggersAt].name == "recursive_triggers");
static_assert(kSwitches[kCaseSensitiveLikeAt].name == kCaseSensitiveLike);
constexpr std::uint64_t kSecureDeleteBit = 32;  // two bits: 0, 1, 2 (fast)
constexpr std::uint64_t kLoadCountBit = 34, kLoadCountMask = std::uint64_t{kLoadCounts - 1} << kLoadCountBit;
static_assert(kLoadCountMask < std::uint64_t{1} << ledger::kApplyRulesBit);
// Eight bits: the level of the apply rules, less one.
constexpr std::uint64_t kApplyRulesBit = ledger::kApplyRulesBit,
                        kApplyRulesMask = std::uint64_t{0xff} << kApplyRulesBit;
constexpr std::size_t kSwitchCount = std::size(kSwitches);
constexpr std::size_t kSecureDelete = kSwitchCount;
constexpr std::size_t kAnalysisLimit = kSwitchCount + 1;
constexpr std::size_t kMaxPageCount = kSwitchCount + 2;
constexpr std::uint32_t kMaxPageCountStandard = 0xfffffffe;
// The quota is a 32-bit count of units. Its low 17 bits are at bit 15, the other 15 at bit 49.
constexpr std::uint64_t kQuotaUnit = 4096, kQuotaUnitsMax = 0xffffffff;
constexpr std::uint64_t kQuotaLowBit = 15, kQuotaLowBits = 17, kQuotaHighBit = 49;
constexpr std::uint64_t kQuotaLowMask = (std::uint64_t{1} << kQuotaLowBits) - 1;
constexpr std::uint64_t kQuotaMask = kQuotaLowMask << kQuotaLowBit | ~std::uint64_t{0} << kQuotaHighBit;
constexpr std::uint64_t kRowLocksBit = kQuotaLowBit - 1;
// Two bits for EditionDefault, and one that is set in edition 2.
constexpr std::uint64_t kExplicitBit = kRowLocksBit - 2, kEditionBit = kExplicitBit - 1;
static_assert(sql::kNewestEdition == 2);
static_assert(kSwitchCount <= kEditionBit && kQuotaLowBit + kQuotaLowBits <= kSecureDeleteBit &&
              ledger::kCaptureBit < kQuotaHighBit);

std::optional<std::int64_t> integer(std::string_view value) {
  std::int64_t number = 0;
  if (value.starts_with('+')) value.remove_prefix(1);
  const auto read = std::from_chars(value.data(), value.data() + value.size(), number);
  if (read.ec != std::errc() || read.ptr != value.data() + value.size()) return std::nullopt;
  return number;
}

std::uint64_t secure_delete(const Registers& registers) { return registers.settings >> kSecureDeleteBit & 3; }

bool is_on(const Registers& registers, std::size_t number) {
  return kSwitches[number].standard != ((registers.settings >> number & 1) != 0);
}

bool has_bit(const Registers& registers, std::uint64_t bit) { return (registers.settings >> bit & 1) != 0; }

void set_bit(Registers& registers, std::uint64_t bit, bool on) {
  if (has_bit(registers, bit) != on) registers.settings ^= std::uint64_t{1} << bit;
}

std::uint64_t explicit_bit(EditionDefault setting) { return kExplicitBit + static_cast<std::uint64_t>(setting); }

bool is_on(const Registers& registers, EditionDefault setting) {
  return setting == EditionDefault::RowLocks ? row_locks(registers) : foreign_keys(registers);
}

}  // namespace

PragmaRule pragma_rule(std::string_view name) {
  const std::string key = lower_case(name);
  const auto* rule = std::lower_bound(std::begin(kRules), std::end(kRules), key,
                                      [](const PragmaRule& a, const std::string& b) { return a.name < b; });
  if (rule != std::end(kRules) && rule->name == key) return *rule;
  return {};
}

bool has_only_settings(std::string_view sql) {
  sql::StatementScanner scanner(sql);
  for (sql::StatementFacts facts; scanner.next(facts);) {
    if (facts.verb != sql::Verb::Pragma || facts.explain || facts.pragma_form == sql::PragmaForm::Read) return false;
    const Writing writing = pragma_rule(facts.pragma_name).writing;
    if (writing != Writing::Setting && writing != Writing::Request) return false;
  }
  return true;
}

bool foreign_keys(const Registers& registers) { return is_on(registers, 0); }
bool case_sensitive_like(const Registers& registers) { return is_on(registers, kCaseSensitiveLikeAt); }
void set_foreign_keys(Registers& registers, bool on) { take_setting(registers, kForeignKeys, on ? "1" : "0"); }

std::uint32_t apply_rules(const Registers& registers) {
  return static_cast<std::uint32_t>((registers.settings & kApplyRulesMask) >> kApplyRulesBit) + 1;
}

void set_apply_rules(Registers& registers, std::uint32_t level) {
  RQ_ASSERT(level >= 1);
  RQ_ASSERT(level <= 256);
  registers.settings = (registers.settings & ~kApplyRulesMask) | std::uint64_t{level - 1} << kApplyRulesBit;
}

void set_captured(Registers& registers, bool on) {
  constexpr std::uint64_t kBit = std::uint64_t{1} << ledger::kCaptureBit;
  registers.settings = on ? registers.settings | kBit : registers.settings & ~kBit;
}

std::uint32_t edition(const Registers& registers) { return has_bit(registers, kEditionBit) ? 2 : 1; }

void set_edition(Registers& registers, std::uint32_t edition) {
  RQ_ASSERT(edition >= 1);
  RQ_ASSERT(edition <= sql::kNewestEdition);
  using enum EditionDefault;
  for (const EditionDefault setting : {ForeignKeys, RowLocks})
    if (is_explicit(registers, setting)) make_explicit(registers, setting);
  const bool on = edition >= 2;
  if (!has_bit(registers, explicit_bit(ForeignKeys))) set_foreign_keys(registers, on);
  if (!has_bit(registers, explicit_bit(RowLocks))) set_bit(registers, kRowLocksBit, on);
  set_bit(registers, kEditionBit, on);
}

// Earlier feature versions, and the creation of a database, change only the value.
bool is_explicit(const Registers& registers, EditionDefault setting) {
  return has_bit(registers, explicit_bit(setting)) || is_on(registers, setting) != (edition(registers) >= 2);
}

void make_explicit(Registers& registers, EditionDefault setting) {
  if (apply_rules(registers) >= kEditions) set_bit(registers, explicit_bit(setting), true);
}

bool row_locks(const Registers& registers) { return has_bit(registers, kRowLocksBit); }

void set_row_locks(Registers& registers, bool on) {
  set_bit(registers, kRowLocksBit, on);
  make_explicit(registers, EditionDefault::RowLocks);
}

std::optional<bool> row_locks_value(std::string_view value) {
  for (const char* word : {"on", "off", "true", "false", "yes", "no", "1", "0"})
    if (sql::same_name(value, word)) return pragma_truth(value);
  return std::nullopt;
}

std::uint32_t load_count(const Registers& registers) {
  return static_cast<std::uint32_t>((registers.settings & kLoadCountMask) >> kLoadCountBit);
}

void count_load(Registers& registers) {
  const std::uint64_t count = (load_count(registers) + 1) % kLoadCounts;
  registers.settings = (registers.settings & ~kLoadCountMask) | count << kLoadCountBit;
}

std::uint64_t quota(const Registers& registers) {
  const std::uint64_t low = registers.settings >> kQuotaLowBit & kQuotaLowMask;
  return (registers.settings >> kQuotaHighBit << kQuotaLowBits | low) * kQuotaUnit;
}

std::uint64_t effective_quota(std::uint64_t bytes) {
  return bytes == 0 ? 0 : std::clamp<std::uint64_t>(bytes / kQuotaUnit, 1, kQuotaUnitsMax) * kQuotaUnit;
}

void set_quota(Registers& registers, std::uint64_t bytes) {
  const std::uint64_t units = effective_quota(bytes) / kQuotaUnit;
  registers.settings = (registers.settings & ~kQuotaMask) | (units & kQuotaLowMask) << kQuotaLowBit |
                       units >> kQuotaLowBits << kQuotaHighBit;
}

void take_setting(Registers& registers, std::string_view name, std::string_view value) {
  for (std::size_t i = 0; i < kSwitchCount; ++i) {
    if (!sql::same_name(name, kSwitches[i].name)) continue;
    const std::uint64_t bit = std::uint64_t{1} << i;
    registers.settings = pragma_truth(value) == kSwitches[i].standard ? registers.settings & ~bit
                                                                      : registers.settings | bit;
    return;
  }
  if (sql::same_name(name, "secure_delete")) {
    const std::uint64_t level = lower_case(value) == "fast" ? 2 : pragma_truth(value) ? 1 : 0;
    registers.settings = (registers.settings & ~(std::uint64_t{3} << kSecureDeleteBit)) | level << kSecureDeleteBit;
    return;
  }
  const auto number = integer(value);
  if (!number) return;
  if (sql::same_name(name, "analysis_limit") && *number >= 0) {
    registers.analysis_limit = static_cast<std::uint32_t>(std::min<std::int64_t>(*number, 0x7fffffff));
  }
  if (sql::same_name(name, "max_page_count") && *number > 0) {
    registers.max_page_count = static_cast<std::uint32_t>(std::min<std::int64_t>(*number, kMaxPageCountStandard));
    if (registers.max_page_count == kMaxPageCountStandard) registers.max_page_count = 0;
  }
}

sql::ConnectionSettings connection_settings(const Registers& registers) {
  sql::ConnectionSettings settings{.case_sensitive_like = case_sensitive_like(registers),
                                   .foreign_keys = foreign_keys(registers),
                                   .recursive_triggers = is_on(registers, kRecursiveTriggersAt),
                                   .quota = quota(registers),
                                   .extensions = registers.extensions,
                                   .row_locks = row_locks(registers),
                                   .edition = edition(registers)};
  if (registers.max_page_count != 0) settings.max_page_count = registers.max_page_count;
  for_each_difference({}, registers, [&](const std::string& text) { settings.pragmas.append(text).append(";"); });
  return settings;
}

std::size_t settings_count() { return kMaxPageCount + 1; }

std::optional<std::string> difference(const Registers& from, const Registers& to, std::size_t number) {
  const auto text = [](std::string_view name, auto value) {
    return "PRAGMA " + std::string(name) + "=" + std::to_string(value);
  };
  if (number < kSwitchCount) {
    if (is_on(from, number) == is_on(to, number) || number == kCaseSensitiveLikeAt) return std::nullopt;
    return text(kSwitches[number].name, is_on(to, number) ? 1 : 0);
  }
  if (number == kSecureDelete) {
    if (secure_delete(from) == secure_delete(to)) return std::nullopt;
    return secure_delete(to) == 2 ? std::string("PRAGMA secure_delete=fast") : text("secure_delete", secure_delete(to));
  }
  if (number == kAnalysisLimit) {
    if (from.analysis_limit == to.analysis_limit) return std::nullopt;
    return text("analysis_limit", to.analysis_limit);
  }
  if (from.max_page_count == to.max_page_count) return std::nullopt;
  return text("max_page_count", to.max_page_count == 0 ? kMaxPageCountStandard : to.max_page_count);
}

}  // namespace rq::executor
