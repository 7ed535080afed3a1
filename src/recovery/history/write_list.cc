#include "history/write_list.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "base/json_writer.h"
#include "base/strings.h"
#include "sql/without_values.h"

namespace rq::history {
namespace {

constexpr std::size_t kLinesMax = 3, kTablesMax = 10, kHalfLineBytes = 200, kShapeBytes = 2000;

// The condition and the values are at the end.
std::string abridged(const std::string& line) {
  if (line.size() <= (2 * kHalfLineBytes) + 10) return line;
  return line.substr(0, character_boundary(line, kHalfLineBytes)) + " ... " +
         line.substr(character_boundary(line, line.size() - kHalfLineBytes));
}

}  // namespace

void WriteList::add(const Mark& mark, const std::vector<Write>& writes, std::size_t which) {
  const pb::Request& request = writes[which].request;
  ListedWrite write{.id = WriteId::of(mark.index, which, writes.size()),
                    .time_ms = mark.time_ms,
                    .user = request.author().user(),
                    .stopped = writes[which].stopped};
  std::vector<const pb::Statement*> statements;
  std::set<std::string> shapes;
  const bool undoes = is_undo(request);
  for (const pb::Statement& statement : request.statements()) {
    const std::vector<std::string> tables = tables_of(statement.sql());
    if (tables.empty() || (undoes && is_table_of_undo(tables.front()))) continue;
    statements.push_back(&statement);
    shapes.insert(sql::shape_of(statement.sql(), kShapeBytes).text);
    for (const std::string& table : tables)
      if (write.tables.size() < kTablesMax && std::ranges::find(write.tables, table) == write.tables.end())
        write.tables.push_back(table);
  }
  if (statements.empty()) statements.assign(request.statements().pointer_begin(), request.statements().pointer_end());
  if (undoes) {
    statements.clear();
    write.lines.push_back("-- an undo, which changed " + printable(joined(write.tables)));
  }
  if (statements.size() > kLinesMax) {
    std::ranges::stable_partition(statements, [this](const pb::Statement* one) { return filter_.points_to(*one); });
    write.omitted = statements.size() - kLinesMax;
    statements.resize(kLinesMax);
  }
  for (const pb::Statement* const statement : statements) write.lines.push_back(abridged(to_text(*statement)));

  if (count_ == 0) range_.first = write.id;
  range_.last = write.id;
  if (++count_ <= limit_) all_.push_back(write);
  const std::size_t hash = std::hash<std::string>()(write.user + '\n' +
                                                    (shapes.empty() ? joined(write.lines) : joined(shapes)));
  if (seen_kinds_.insert(hash).second) {
    kinds_.push_back({hash, std::move(write)});
    if (kinds_.size() > limit_) kinds_.pop_front();
  } else if (const auto kind = std::ranges::find(kinds_, hash, &Kind::hash); kind != kinds_.end()) {
    write.similar = kind->last.similar + 1;
    kind->last = std::move(write);
  }
}

std::vector<ListedWrite> WriteList::listed() const {
  if (count_ <= limit_) return all_;
  std::vector<ListedWrite> writes(kinds_.size());
  std::ranges::transform(kinds_, writes.begin(), &Kind::last);
  std::ranges::sort(writes, {}, [](const ListedWrite& one) { return std::pair(one.id.index, one.id.request); });
  return writes;
}

void WriteList::put(JsonTree& tree) const {
  JsonArray writes;
  for (const ListedWrite& write : listed())
    writes.add(JsonObject()
                   .text("id", write.id.text())
                   .text("time", time_text(write.time_ms))
                   .text("user", write.user)
                   .raw("tables", json_strings(write.tables))
                   .raw("statements", json_strings(write.lines))
                   .number("omitted_statements", write.omitted)
                   .number("similar", write.similar)
                   .flag("stopped", write.stopped));
  tree["writes"].set_raw(writes.json());
  tree["matches"] = count_;
  tree["omitted_kinds"] = std::uint64_t{seen_kinds_.size() - kinds_.size()};
  if (count_ > 0) tree["range"] = range_.first.text() + (count_ == 1 ? "" : ".." + range_.last.text());
}

}  // namespace rq::history
