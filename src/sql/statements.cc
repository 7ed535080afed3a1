#include "sql/statements.h"

#include <algorithm>
#include <utility>

#include "sql/without_values.h"

namespace rq::sql {
namespace {

// Programs that write values into their texts send ever new ones, and to find what such a text is without them takes
// longer than all the rest. Once a thread has seen too many different ones it looks at one new text of kOneOf, which
// then counts for as many.
constexpr unsigned kOneOf = 8;
thread_local bool crowded = false;
thread_local unsigned passed_over = 0;

std::size_t key_of(std::string_view sql, pb::Request::Kind kind) {
  return std::hash<std::string_view>()(sql) + static_cast<std::size_t>(kind);
}

}  // namespace

std::size_t Statements::own_number() {
  static std::atomic<std::size_t> threads{0};
  thread_local const std::size_t number = threads.fetch_add(1, std::memory_order_relaxed) % kPlaces;
  return number;
}

// Those go that took the least.
void Statements::make_room(Place& place) {
  std::vector<std::chrono::nanoseconds> sums;
  for (const auto& [text, entry] : place.texts) sums.push_back(entry.sum);
  const auto middle = sums.begin() + static_cast<std::ptrdiff_t>(sums.size() / 2);
  std::ranges::nth_element(sums, middle);
  std::erase_if(place.texts, [least = *middle](const auto& one) { return one.second.sum <= least; });
  place.known.clear();
}

Statements::Entry& Statements::entry_of(Place& place, const std::string& sql, pb::Request::Kind kind) {
  const std::size_t hash = key_of(sql, kind);
  if (const auto known = place.known.find(hash); known != place.known.end()) return *known->second;
  if (place.texts.size() >= kTexts) make_room(place);
  if (place.known.size() >= kRemembered) {
    place.known.clear();
    crowded = true;
  }
  const std::string text = static_cast<char>('0' + kind) + sql::without_values(sql, kTextBytes);
  Entry& entry = place.texts[text];  // stays where it is
  entry.kind = kind;
  place.known[hash] = &entry;
  return entry;
}

void Statements::ran(const pb::Request& request, const command::Outcome& outcome, std::chrono::nanoseconds took) {
  const int count = request.statements_size();
  if (count == 0) return;
  const std::chrono::nanoseconds share = took / count;
  const std::size_t bucket = Histogram::bucket_of(static_cast<std::uint64_t>(std::max<std::int64_t>(share.count(), 0)));
  Place& place = places_[own_number()];
  const std::lock_guard lock(place.mutex);
  Entry* entry = nullptr;
  const std::string* before = nullptr;
  unsigned weight = 1;
  for (int i = 0; i < count; ++i) {
    const std::string& sql = request.statements(i).sql();
    if (before == nullptr || sql != *before) {
      weight = 1;
      if (crowded && !place.known.contains(key_of(sql, request.kind())))
        weight = ++passed_over % kOneOf == 0 ? kOneOf : 0;
      entry = weight == 0 ? nullptr : &entry_of(place, sql, request.kind());
    }
    before = &sql;
    if (entry == nullptr) continue;
    const auto element = static_cast<std::size_t>(i);
    const command::Tally result = element < outcome.tallies.size() ? outcome.tallies[element] : command::Tally();
    entry->calls += weight;
    entry->errors += result.failed || !outcome.error.empty() ? weight : 0;
    entry->rows += result.rows * weight;
    entry->sum += share * weight;
    entry->longest = std::max(entry->longest, share);
    entry->times[bucket] += weight;
  }
}

std::vector<Statements::Use> Statements::uses() const {
  std::map<std::string, Use> all;
  for (const Place& place : places_) {
    const std::lock_guard lock(place.mutex);
    for (const auto& [text, entry] : place.texts) {
      Use& use = all[text];
      use.kind = entry.kind;
      use.calls += entry.calls;
      use.errors += entry.errors;
      use.rows += entry.rows;
      use.sum += entry.sum;
      use.longest = std::max(use.longest, entry.longest);
      for (std::size_t i = 0; i < entry.times.size(); ++i) use.times.counts[i] += entry.times[i];
      use.times.count += entry.calls;
    }
  }
  std::vector<Use> out;
  for (auto& [text, use] : all) {
    use.text = text.substr(1);
    out.push_back(std::move(use));
  }
  std::ranges::stable_sort(out, std::ranges::greater(), &Use::sum);
  return out;
}

// ---- what runs

Statements::Running::Running(Statements& all, const pb::Request& request, std::string_view user, SteadyTime begun,
                             bool can_cancel)
    : list_(all.running_[own_number()]),
      text_(request.statements_size() == 0 ? std::string_view() : request.statements(0).sql()), user_(user),
      begun_(begun), can_cancel_(can_cancel) {
  const std::lock_guard lock(list_.mutex);
  id_ = ++list_.last_id * kPlaces + static_cast<std::size_t>(&list_ - all.running_.data());
  before_ = list_.newest;
  if (before_ != nullptr) before_->behind_ = this;
  list_.newest = this;
}

Statements::Running::~Running() {
  const std::lock_guard lock(list_.mutex);
  if (before_ != nullptr) before_->behind_ = behind_;
  (behind_ != nullptr ? behind_->before_ : list_.newest) = before_;
}

std::vector<Statements::Seen> Statements::running() const {
  std::vector<Seen> out;
  const SteadyTime now = clock_.now();
  for (List& list : running_) {
    const std::lock_guard lock(list.mutex);
    for (const Running* one = list.newest; one != nullptr; one = one->before_)
      out.push_back({one->id_, std::string(one->text_.substr(0, kTextBytes)), std::string(one->user_),
                     now - one->begun_, one->can_cancel_});
  }
  std::ranges::sort(out, std::ranges::greater(), &Seen::since);
  for (Seen& seen : out) seen.text = sql::without_values(seen.text, kTextBytes);
  return out;
}

bool Statements::cancel(std::uint64_t id) {
  List& list = running_[id % kPlaces];
  const std::lock_guard lock(list.mutex);
  Running* one = list.newest;
  while (one != nullptr && one->id_ != id) one = one->before_;
  if (one == nullptr || !one->can_cancel_) return false;
  one->canceled_.store(true, std::memory_order_relaxed);
  return true;
}

}  // namespace rq::sql
