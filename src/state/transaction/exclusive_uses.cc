#include "transaction/exclusive_uses.h"

#include <algorithm>
#include <utility>

#include "sql/statement_facts.h"
#include "sql/statements.h"

namespace rq::transaction {
namespace {

// The first that is more than a row change, or else the last.
std::string deciding_sql(const pb::Request& request) {
  std::string_view last;
  for (const pb::Statement& statement : request.statements()) {
    if (statement.has_setting()) continue;
    last = std::string_view(statement.sql()).substr(0, sql::Statements::kRawBytes);
    if ((sql::examine(last) & sql::kMoreThanRows) != 0) break;
  }
  return std::string(last);
}

}  // namespace

ExclusiveUses::Reason ExclusiveUses::reason_of(const pb::Request& request) {
  if (request.load()) return Reason::Load;
  const std::uint32_t facts = sql::examine(request);
  if ((facts & sql::kVacuum) != 0) return Reason::Vacuum;
  if ((facts & (sql::kPragmaSetting | sql::kPragmaData)) != 0) return Reason::Setting;
  return (facts & sql::kSchema) != 0 ? Reason::SchemaChange : Reason::Statement;
}

ExclusiveUses::Handle ExclusiveUses::begin(Reason reason, std::string user, const pb::Request& request) {
  Handle use = std::make_shared<const Use>(Use{reason, std::move(user), deciding_sql(request)});
  const Lock lock(mutex_);
  std::erase_if(uses_, [](const auto& one) { return one.expired(); });
  uses_.emplace_back(use);
  ++counts_.at(static_cast<std::size_t>(reason));
  return use;
}

ExclusiveUses::Handle ExclusiveUses::oldest() const {
  const Lock lock(mutex_);
  for (const auto& one : uses_)
    if (Handle use = one.lock()) return use;
  return nullptr;
}

ExclusiveUses::Counts ExclusiveUses::counts() const {
  const Lock lock(mutex_);
  return counts_;
}

}  // namespace rq::transaction
