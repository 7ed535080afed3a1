#include "hrana/stored_sql.h"

namespace rq::hrana {
namespace {

template <class SomeRequest, class Visit>
void for_each_sql_to_run(SomeRequest& request, Visit visit) {
  if (request.type == Request::Type::Sequence || request.type == Request::Type::Describe) visit(request.sql);
  for (auto& step : request.steps) visit(step.statement.sql);
}

}  // namespace

std::size_t StoredSql::bytes() const {
  std::size_t sum = 0;
  for (const auto& [id, text] : texts_) sum += text.size();
  return sum;
}

bool StoredSql::has_room(std::int32_t id, std::string_view text) const {
  return text.size() <= kTextBytesMax && (texts_.size() < kTextsMax || contains(id));
}

std::size_t StoredSql::erase(std::int32_t id) {
  const auto entry = texts_.extract(id);
  return entry.empty() ? 0 : entry.mapped().size();
}

const std::string* StoredSql::text_of(const Sql& sql) const {
  if (sql.text) return &*sql.text;
  const auto found = sql.id ? texts_.find(*sql.id) : texts_.end();
  return found == texts_.end() ? nullptr : &found->second;
}

std::size_t StoredSql::bytes_used_by(const Request& request) const {
  std::size_t sum = 0;
  for_each_sql_to_run(request, [&](const Sql& sql) {
    if (const std::string* const stored = sql.text ? nullptr : text_of(sql)) sum += stored->size();
  });
  return sum;
}

void StoredSql::expand(Request& request) const {
  for_each_sql_to_run(request, [this](Sql& sql) {
    if (const std::string* const stored = sql.text ? nullptr : text_of(sql)) sql = {.text = *stored};
  });
}

}  // namespace rq::hrana
