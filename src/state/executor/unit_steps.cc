#include "executor/unit_steps.h"

#include <algorithm>

#include "base/assert.h"
#include "command/counters.h"
#include "executor/random.h"
#include "executor/settings.h"

namespace rq::executor {
namespace {

// Those of one statement among several: as many places as it took, and all names.
void put(const sql::Parameters& all, int from, int count, pb::Statement& to) {
  for (int i = 0; i < all.size(); ++i)
    if (i >= from && i < from + count) *to.add_parameters() = all.Get(i);
  for (int i = 0; i < all.size(); ++i)
    if ((i < from || i >= from + count) && !all.Get(i).name().empty()) *to.add_parameters() = all.Get(i);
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

void UnitSteps::add(Writer& writer, Kind kind, std::string_view sql, const sql::Parameters& parameters, int from,
                    int count) {
  Step& step = steps_.emplace_back();
  step.kind = kind == Kind::Setting && !has_only_settings(sql) ? Kind::Done : kind;  // PRAGMA optimize writes
  step.statement.set_sql(std::string(sql));
  put(parameters, from, count, step.statement);
  step.how.set_wall_ms(wall_ms_);
  step.how.set_seed(statement_seed_);
  command::put(before_, *step.how.mutable_before());
  command::put(counters_of(writer), *step.how.mutable_after());
  step.how.set_fails(kind == Kind::Failed);
}

void UnitSteps::savepoint(std::size_t place) {
  RQ_ASSERT(place <= savepoints_.size());  // those above it were released
  savepoints_.resize(place);
  savepoints_.push_back(steps_.size());
}

void UnitSteps::rolled_back_to(std::size_t place) {
  RQ_ASSERT(place < savepoints_.size());
  savepoints_.resize(place + 1);
  const auto from = steps_.begin() + static_cast<std::ptrdiff_t>(savepoints_.back());
  steps_.erase(std::remove_if(from, steps_.end(), [](const Step& step) { return step.kind != Kind::Setting; }),
               steps_.end());
}

bool UnitSteps::changes_data() const {
  return std::ranges::any_of(steps_, [](const Step& step) { return step.kind != Kind::Setting; });
}

void UnitSteps::put_into(pb::Request& request) const {
  for (const Step& step : steps_) {
    *request.add_statements() = step.statement;
    *request.mutable_unit()->add_steps() = step.how;
  }
}

}  // namespace rq::executor
