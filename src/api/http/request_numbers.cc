#include "http/request_numbers.h"

#include <charconv>
#include <utility>

namespace rq::http {

void RequestNumbers::Entry::note(RequestNumbers& all, std::string_view target) {
  constexpr std::string_view kName = "request_number=";
  const std::size_t at = target.find(kName);
  if (at == std::string_view::npos) return;
  const std::string_view digits = target.substr(at + kName.size());
  std::uint64_t number = 0;
  if (std::from_chars(digits.data(), digits.data() + digits.size(), number).ec != std::errc()) return;
  if (all_ != nullptr) return number_->store(number, std::memory_order_relaxed);
  const Lock lock(all.mutex_);
  number_ = all.numbers_.emplace(all.numbers_.end(), number);
  all_ = &all;
}

void RequestNumbers::Entry::clear() {
  RequestNumbers* const all = std::exchange(all_, nullptr);
  if (all == nullptr) return;
  const Lock lock(all->mutex_);
  all->numbers_.erase(number_);
}

std::set<std::uint64_t> RequestNumbers::among(const std::set<std::uint64_t>& numbers) const {
  std::set<std::uint64_t> found;
  const Lock lock(mutex_);
  for (const std::atomic<std::uint64_t>& entry : numbers_)
    if (const std::uint64_t number = entry.load(std::memory_order_relaxed); numbers.contains(number))
      found.insert(number);
  return found;
}

}  // namespace rq::http
