#include "sim/journal_checks.h"

#include <algorithm>

#include "sim/raft_checks.h"

namespace rq::sim {
namespace {

std::uint64_t hash_of_record(const std::vector<journal::Piece>& pieces) {
  std::uint64_t hash = hash_of(std::string_view());
  for (const journal::Piece& piece : pieces) {
    const std::string head = std::to_string(piece.number) + (piece.last ? " last " : " ") +
                             std::to_string(piece.committed.time_since_epoch().count()) +
                             (piece.schema_changed ? " schema " : " ") + piece.reset;
    hash = hash_of(piece.bytes ? std::string_view(*piece.bytes) : std::string_view(), hash_of(head, hash));
  }
  return hash;
}

}  // namespace

bool is_delivered(std::string_view table) { return table != "cold" && !table.starts_with('x'); }

JournalChecks::Found JournalChecks::record(const std::vector<journal::Piece>& pieces) {
  const Index index = pieces.front().index;
  const std::uint64_t hash = hash_of_record(pieces);
  const auto [known, fresh] = records_.try_emplace(index, hash);
  if (known->second != hash) return "entry " + std::to_string(index.value) + " has two different records of changes";
  const auto counts = [](const journal::Piece& piece) {
    return std::ranges::any_of(piece.rows,
                               [&](const journal::Row& row) { return is_delivered(piece.tables[row.table].name); });
  };
  if (fresh && std::ranges::any_of(pieces, counts)) changes_.insert(index);
  if (!fresh || !copied_) return std::nullopt;
  bool follows = index == copied_.next() && !pieces.back().schema_changed;  // only the last piece has the flag
  for (const journal::Piece& piece : pieces) {
    follows &= piece.reset.empty();
    if (!follows) break;
    if (const std::string wrong = executor::test::replay(piece, copy_); !wrong.empty())
      return "the changes of entry " + std::to_string(index.value) + " don't fit to those before: " + wrong;
  }
  copied_ = follows ? index : Index{};
  return std::nullopt;
}

JournalChecks::Found JournalChecks::tables(Index index,
                                           const std::function<executor::test::Tables()>& read) {
  if (copied_ > index) return std::nullopt;
  executor::test::Tables now = read();
  if (copied_ == index) {
    for (const auto& [name, rows] : now)
      if (copy_[name] != rows)
        return "the changes up to index " + std::to_string(index.value) + " make another table " + name;
  }
  copy_ = std::move(now);
  copied_ = index;
  return std::nullopt;
}

std::optional<Index> JournalChecks::next_change(Index index) const {
  const auto next = changes_.upper_bound(index);
  return next == changes_.end() ? std::nullopt : std::optional(*next);
}

}  // namespace rq::sim
