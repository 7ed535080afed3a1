#include "transaction/replayed_choices.h"

#include <algorithm>
#include <utility>

#include "base/digest.h"

namespace rq::transaction {
namespace {

std::string tag_of(std::string_view seed) { return Digest::of(seed).substr(0, 4); }

}  // namespace

void append_choices(std::string& encoded, std::string_view seed, const RowTransaction::Choices& choices) {
  if (!choices) return;
  pb::RowChoices all;
  pb::RowChoices::Statement& statement = *all.add_statements();
  statement.set_tag(tag_of(seed));
  std::uint64_t previous = 0;
  for (const executor::RowChoice& choice : *choices) {
    const auto value = static_cast<std::uint64_t>(choice.value);
    statement.add_differences(value - std::exchange(previous, value));
  }
  encoded += all.SerializeAsString();
}

RowTransaction::Choices find_choices(const std::string& encoded, std::string_view seed) {
  pb::RowChoices all;
  if (encoded.empty() || !all.ParseFromString(encoded)) return std::nullopt;
  const auto found = std::ranges::find(all.statements(), tag_of(seed), &pb::RowChoices::Statement::tag);
  if (found == all.statements().end()) return std::nullopt;
  std::vector<executor::RowChoice> choices;
  for (std::uint64_t value = 0; const std::uint64_t difference : found->differences())
    choices.push_back({.value = static_cast<std::int64_t>(value += difference)});
  return choices;
}

}  // namespace rq::transaction
