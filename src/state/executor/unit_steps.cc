#include "executor/unit_steps.h"

#include <engine.h>

#include <algorithm>
#include <memory>
#include <ranges>

#include "base/assert.h"
#include "command/counters.h"
#include "command/unit_parts.h"
#include "executor/random.h"
#include "executor/settings.h"
#include "sql/statement_facts.h"

namespace rq::executor {
namespace {

constexpr int kStepsPerPart = 1000;
constexpr std::size_t kBytesPerPart = 1U << 20;

// Those of one statement among several: as many places as it took, and all names.
void put(const UnitSteps::Taken& taken, pb::Statement& to) {
  const auto& [all, packed, from, count] = taken;
  RQ_ASSERT(from + count <= std::ssize(all));
  if (count == std::ssize(all) && !packed.empty()) return to.set_packed_parameters(std::string(packed));
  for (int i = from; i < from + count; ++i) command::assign(*to.add_parameters(), all[i]);
  for (int i = 0; i < std::ssize(all); ++i)
    if ((i < from || i >= from + count) && !all[i].name.empty()) command::assign(*to.add_parameters(), all[i]);
}

}  // namespace

pb::Once once_of_unit(std::string_view key) {
  pb::Once once;
  once.set_key(std::string(key));
  once.set_digest(std::string(key));
  return once;
}

sql::Counters counters_of(const Writer& writer) {
  return {writer.last_insert_rowid(), writer.changes(), writer.total_changes()};
}

void UnitSteps::begin_request(std::int64_t wall_ms, std::string_view seed, bool setting) {
  wall_ms_ = wall_ms;
  seed_ = seed;
  setting_ = setting;
}

void UnitSteps::begin_statement(Writer& writer, std::uint32_t number) {
  statement_seed_ = seed_;
  if (number > 0) {
    RandomStream seeds;
    seeds.set_seed(seed_);
    seeds.begin(1, 0, number);  // the statements' own are (0, 0, 0)
    statement_seed_.resize(16);
    seeds.draw(statement_seed_.data(), statement_seed_.size());
  }
  writer.random().set_seed(statement_seed_);
  writer.random().begin(0, 0, 0);
  before_ = counters_of(writer);
}

void UnitSteps::add(Writer& writer, Kind kind, std::string_view sql, const Taken& parameters) {
  compress_latest_if_full(writer);
  is_setting_.push_back(kind == Kind::Setting && has_only_settings(sql));  // PRAGMA optimize writes
  pb::Statement& statement = *latest_.add_statements();
  statement.set_sql(std::string(sql));
  put(parameters, statement);
  latest_bytes_ += statement.ByteSizeLong();
  pb::Unit::Step& step = *latest_.mutable_unit()->add_steps();
  step.set_wall_ms(wall_ms_);
  step.set_seed(statement_seed_);
  command::put(before_, *step.mutable_before());
  command::put(counters_of(writer), *step.mutable_after());
  step.set_fails(kind == Kind::Failed);
  step.set_reloads_schema(schema_ == Schema::Reloaded);
  if (schema_ == Schema::Reloaded) schema_ = Schema::Touched;
}

void UnitSteps::add_row_change(Writer& writer, const pb::Statement& statement, const pb::Unit::Step& step) {
  compress_latest_if_full(writer);
  is_setting_.push_back(false);
  latest_bytes_ += (*latest_.add_statements() = statement).ByteSizeLong();
  (*latest_.mutable_unit()->add_steps() = step).set_is_row_change(true);
}

void UnitSteps::keep_only_settings() {
  savepoints_ = {0};
  rolled_back_to(0);
}

void UnitSteps::mark_as_setting(const pb::Statement::Setting& setting) {
  pb::Statement& statement = *latest_.mutable_statements()->rbegin();
  latest_bytes_ -= statement.ByteSizeLong();
  *statement.mutable_setting() = setting;
  latest_bytes_ += statement.ByteSizeLong();
}

void UnitSteps::schema_touched(bool by_a_step) {
  schema_ = by_a_step ? std::max(schema_, Schema::Touched) : Schema::ReloadDue;
}

void UnitSteps::reload_schema_if_due(Writer& writer) {
  if (schema_ != Schema::ReloadDue) return;
  rq_reload_schema(writer.connection().handle());
  schema_ = Schema::Reloaded;
}

void UnitSteps::compress_latest_if_full(const Writer& writer) {
  const bool is_full = latest_.statements_size() >= kStepsPerPart || latest_bytes_ >= kBytesPerPart;
  if (!is_full || apply_rules(writer.settings()) < kUnitParts) return;
  if (!parts_change_schema_ && (sql::examine(latest_) & sql::kSchema) != 0) parts_change_schema_ = true;
  part_bytes_ += parts_.emplace_back(command::compress_part(latest_)).size();
  latest_ = pb::Request();
  latest_bytes_ = 0;
}

void UnitSteps::reopen_last_part() {
  Result<pb::Request> part = command::decompress_part(parts_.back());
  RQ_ASSERT(part && latest_.statements().empty());
  latest_ = *std::move(part);
  for (const pb::Statement& statement : latest_.statements()) latest_bytes_ += statement.ByteSizeLong();
  part_bytes_ -= parts_.back().size();
  parts_.pop_back();
}

void UnitSteps::savepoint(std::size_t place) {
  RQ_ASSERT(place <= savepoints_.size());  // those above it were released
  savepoints_.resize(place);
  savepoints_.push_back(is_setting_.size());
}

void UnitSteps::rolled_back_to(std::size_t place) {
  RQ_ASSERT(place < savepoints_.size());
  savepoints_.resize(place + 1);
  if (schema_ != Schema::Untouched) schema_ = Schema::ReloadDue;
  std::vector<std::pair<pb::Statement, pb::Unit::Step>> settings;  // newest first
  for (; is_setting_.size() > savepoints_.back(); is_setting_.pop_back()) {
    if (latest_.statements().empty()) reopen_last_part();
    const std::unique_ptr<pb::Statement> statement(latest_.mutable_statements()->ReleaseLast());
    const std::unique_ptr<pb::Unit::Step> step(latest_.mutable_unit()->mutable_steps()->ReleaseLast());
    if (is_setting_.back())
      settings.emplace_back(*statement, *step);
    else
      latest_bytes_ -= statement->ByteSizeLong();
  }
  for (auto& [statement, step] : std::views::reverse(settings)) {
    *latest_.add_statements() = std::move(statement);
    *latest_.mutable_unit()->add_steps() = std::move(step);
    is_setting_.push_back(true);
  }
}

bool UnitSteps::changes_data() const {
  return std::find(is_setting_.begin(), is_setting_.end(), false) != is_setting_.end();
}

void UnitSteps::put_into(pb::Request& request) const {
  for (const std::string& part : parts_) request.mutable_unit()->add_parts(part);
  if (parts_change_schema_) request.mutable_unit()->set_parts_change_schema(true);
  request.MergeFrom(latest_);
}

}  // namespace rq::executor
