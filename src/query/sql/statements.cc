#include "sql/statements.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <unordered_map>
#include <utility>

namespace rq::sql {
namespace {

using std::chrono::nanoseconds;

// Programs that write values into their texts send ever new ones, and to find what such a text is without them takes
// longer than all the rest. Once a thread has seen too many different ones it looks at one new text of kOneOf, which
// then counts for as many. A statement that is slow or fails is always counted, and once.
constexpr unsigned kOneOf = 8;
constexpr auto kAlwaysCounted = std::chrono::milliseconds(1);
constexpr auto kWorthAPlan = std::chrono::milliseconds(2);

std::size_t hash_of(std::string_view sql, pb::Request::Kind kind) {
  return std::hash<std::string_view>()(sql) + static_cast<std::size_t>(kind);
}

// Of the calling thread: below kPlaces.
std::size_t own_number() {
  static std::atomic<std::size_t> threads{0};
  thread_local const std::size_t number = threads.fetch_add(1, std::memory_order_relaxed) % Statements::kPlaces;
  return number;
}

struct Key {
  pb::Request::Kind kind = pb::Request::EXECUTE;
  bool undecided = false;  // Shape::undecided
  std::string text;
  auto operator<=>(const Key&) const = default;
};

struct Totals {
  std::uint64_t calls = 0, errors = 0, rows = 0;
  nanoseconds sum{0}, longest{0};
  std::array<std::uint32_t, Histogram::kBuckets> times{};
  const std::string* shape = nullptr;  // of its key; these two are set by Place::count()
  std::size_t shape_hash = 0;

  void add(const command::Progress::Cost& cost, unsigned weight) {
    calls += weight;
    errors += cost.tally.failed ? weight : 0;
    rows += cost.tally.rows * weight;
    sum += cost.time * weight;
    longest = std::max(longest, cost.time);
    times[Histogram::bucket_of(static_cast<std::uint64_t>(std::max<std::int64_t>(cost.time.count(), 0)))] += weight;
  }
  void add(const Totals& more) {
    calls += more.calls;
    errors += more.errors;
    rows += more.rows;
    sum += more.sum;
    longest = std::max(longest, more.longest);
    for (std::size_t i = 0; i < times.size(); ++i) times[i] += more.times[i];
  }
};

bool runs_longer(const Statements::Seen& a, const Statements::Seen& b) {
  return std::tuple(!a.waits, a.time) > std::tuple(!b.waits, b.time);
}

}  // namespace

// ---- what ran

struct Statements::Place {
  mutable std::mutex mutex;  // guards the others; nearly always free
  std::map<Key, Totals> texts;
  std::unordered_map<std::size_t, Totals*> known;  // by the hash of a text as it came
  std::unordered_map<std::size_t, Recent> recent;  // by the hash of shape and user
  bool crowded = false;
  unsigned skipped = 0;
  std::size_t forgotten = 0;  // texts that make_room() has taken out of `known`

  // `known_as`: what counts this text, if the caller has it; it is kept up to date. Returns for how many
  // executions this one has counted.
  unsigned count(const std::string& sql, pb::Request::Kind kind, const command::Progress::Cost& cost,
                 Totals*& known_as) {
    if (known_as != nullptr) return known_as->add(cost, 1), 1;
    const std::size_t hash = hash_of(sql, kind);
    if (const auto found = known.find(hash); found != known.end()) return (known_as = found->second)->add(cost, 1), 1;
    const bool sampled = crowded && cost.time < kAlwaysCounted && !cost.tally.failed;
    if (sampled && ++skipped % kOneOf != 0) return 0;
    if (texts.size() >= kTexts) make_room();
    if (known.size() >= kRemembered) {
      known.clear();
      crowded = true;
    }
    Shape shape = shape_of(sql, kTextBytes);
    auto& [key, totals] = *texts.try_emplace({kind, shape.undecided, std::move(shape.text)}).first;
    totals.shape = &key.text;
    totals.shape_hash = std::hash<std::string>()(key.text);
    known_as = known[hash] = &totals;
    known_as->add(cost, sampled ? kOneOf : 1);
    return sampled ? kOneOf : 1;
  }

  Recent& recent_of(const Totals& totals, std::string_view user) {
    const std::size_t hash = totals.shape_hash + (user.empty() ? 0 : std::hash<std::string_view>()(user));
    if (const auto found = recent.find(hash); found != recent.end()) return found->second;
    if (recent.size() >= kTexts) {
      std::vector<nanoseconds> costs;
      for (const auto& one : recent) costs.push_back(one.second.cost());
      std::ranges::nth_element(costs, costs.begin() + kTexts / 2);
      std::erase_if(recent, [&](const auto& one) { return one.second.cost() <= costs[kTexts / 2]; });
    }
    return recent[hash] = {.user = std::string(user), .shape = *totals.shape, .example = {}};
  }

  // The half that took least goes. Texts that differ only in double-quoted values are merged first, which may suffice.
  void make_room() {
    std::vector<nanoseconds> sums;
    for (const auto& [key, totals] : texts) sums.push_back(totals.sum);
    const auto middle = sums.begin() + static_cast<std::ptrdiff_t>(sums.size() / 2);
    std::ranges::nth_element(sums, middle);
    const auto cheap = [least = *middle](const auto& one) { return one.second.sum <= least; };
    for (auto one = texts.begin(); one != texts.end();) {
      const bool merged = one->first.undecided && cheap(*one);
      if (merged) texts[{one->first.kind, false, without_values(one->first.text, kTextBytes)}].add(one->second);
      one = merged ? texts.erase(one) : std::next(one);
    }
    if (texts.size() > kTexts * 3 / 4) std::erase_if(texts, cheap);
    crowded = crowded || (forgotten += known.size()) >= kRemembered;
    known.clear();
  }
};

Statements::Statements(const Clock& clock) : clock_(clock), since_(clock.wall()), places_(kPlaces) {}

Statements::~Statements() = default;

void Statements::ran(const pb::Request& request, const command::Progress& progress, const command::Outcome& outcome,
                     nanoseconds took, std::string_view user) {
  const int count = request.statements_size();
  Place& place = places_[own_number()];
  const std::lock_guard lock(place.mutex);
  Totals* totals = nullptr;
  for (int i = 0; i < count; ++i) {
    const std::string& sql = request.statements(i).sql();
    if (i > 0 && sql != request.statements(i - 1).sql()) totals = nullptr;
    command::Progress::Cost cost = progress.cost(i);
    const bool is_work = cost.ran && !request.statements(i).has_setting();  // `took` is mostly waiting
    if (!cost.ran && count == 1 && outcome.tallies.size() == 1) cost = {true, outcome.tallies[0], took};
    if (!cost.ran) continue;
    cost.tally.failed = cost.tally.failed || !outcome.error.empty();
    const unsigned weight = place.count(sql, request.kind(), cost, totals);
    if (weight == 0 || !is_work) continue;
    Recent& recent = place.recent_of(*totals, user);
    recent.calls += weight;
    recent.requests += i + 1 == count ? weight : 0;
    recent.rows += cost.tally.rows * weight;
    recent.scanned += std::uint64_t{cost.tally.scanned} * weight;
    recent.sum += cost.time * weight;
    if ((recent.example.empty() || cost.time > recent.longest) && recent.cost() >= kWorthAPlan &&
        sql.size() <= kRawBytes)
      recent.example = sql;
    recent.longest = std::max(recent.longest, cost.time);
  }
}

std::vector<Statements::Recent> Statements::take_recent() {
  std::unordered_map<std::size_t, Recent> all;
  for (Place& place : places_) {
    std::unique_lock lock(place.mutex);
    auto taken = std::exchange(place.recent, {});
    lock.unlock();
    all.merge(taken);  // leaves those that another thread has run too
    for (auto& [hash, more] : taken) {
      Recent& sum = all[hash];
      if (!more.example.empty() && (sum.example.empty() || more.longest > sum.longest)) sum.example.swap(more.example);
      sum.calls += more.calls;
      sum.requests += more.requests;
      sum.rows += more.rows;
      sum.scanned += more.scanned;
      sum.sum += more.sum;
      sum.longest = std::max(sum.longest, more.longest);
    }
  }
  std::vector<Recent> out;
  for (auto& one : all) out.push_back(std::move(one.second));
  std::ranges::sort(out, std::ranges::greater(), &Recent::cost);
  return out;
}

bool Statements::has_recent() const {
  return std::ranges::any_of(places_, [](const Place& place) {
    const std::lock_guard lock(place.mutex);
    return !place.recent.empty();
  });
}

std::vector<Statements::Use> Statements::uses(const Redactor& redact) const {
  std::map<Key, Totals> shapes;
  for (const Place& place : places_) {
    const std::lock_guard lock(place.mutex);
    for (const auto& [key, totals] : place.texts) shapes[key].add(totals);
  }
  // If `redact` runs out of time, it has decided the texts that matter most.
  std::vector<const std::pair<const Key, Totals>*> by_time;
  by_time.reserve(shapes.size());
  for (const auto& shape : shapes) by_time.push_back(&shape);
  std::ranges::sort(by_time, std::ranges::greater(), [](const auto* shape) { return shape->second.sum; });
  std::map<Key, Totals> texts;
  for (const auto* shape : by_time) {
    const Key& key = shape->first;
    texts[{key.kind, false, key.undecided ? redact(key.text) : key.text}].add(shape->second);
  }
  std::vector<Use> out;
  for (const auto& [key, totals] : texts) {
    Use& use = out.emplace_back(
        Use{key.text, key.kind, totals.calls, totals.errors, totals.rows, totals.sum, totals.longest, {}});
    std::ranges::copy(totals.times, use.times.counts.begin());
    use.times.count = totals.calls;
  }
  std::ranges::stable_sort(out, std::ranges::greater(), &Use::sum);
  return out;
}

// ---- what runs

Statements::Running::Running(Statements& all, const pb::Request& request, std::string_view user, SteadyTime begun,
                             bool can_cancel, command::Progress* progress, std::uint64_t cancel_key)
    : list_(all.running_[own_number()]), request_(request), user_(user), begun_(begun), can_cancel_(can_cancel),
      progress_(progress), cancel_key_(cancel_key) {
  const std::lock_guard lock(list_.mutex);
  number_ = ++list_.last_number * kPlaces + own_number();
  older_ = list_.newest;
  if (older_ != nullptr) older_->newer_ = this;
  list_.newest = this;
}

Statements::Running::~Running() {
  const std::lock_guard lock(list_.mutex);
  if (older_ != nullptr) older_->newer_ = newer_;
  (newer_ != nullptr ? newer_->older_ : list_.newest) = older_;
}

void Statements::Running::begin_lock_wait() {
  const std::lock_guard lock(list_.mutex);
  in_lock_wait_ = true;
}

void Statements::Running::end_lock_wait() {
  const std::lock_guard lock(list_.mutex);
  in_lock_wait_ = false;
}

Statements::Listing Statements::running(std::size_t count_max, const Redactor& redact) const {
  Listing out;
  std::size_t total = 0;
  for (List& list : running_) {
    const std::lock_guard lock(list.mutex);
    const SteadyTime now = clock_.now();
    std::vector<std::pair<Seen, const Running*>> all;  // thousands may wait: texts are copied only for the first
    for (const Running* one = list.newest; one != nullptr; one = one->older_) {
      if (one->request_.statements().empty()) continue;
      const std::optional<SteadyTime> since = one->progress_->running_since();
      all.emplace_back(Seen{.id = {one->number_, one->progress_->statement()},
                            .statements = one->request_.statements_size(),
                            .waits = since ? std::nullopt : std::optional(one->waits_.load(std::memory_order_relaxed)),
                            .time = std::max(now - since.value_or(one->begun_), nanoseconds(0)),
                            .can_cancel = one->can_cancel_ || one->in_lock_wait_},
                       one);
    }
    total += all.size();
    std::ranges::sort(all, runs_longer, [](const auto& one) -> const Seen& { return one.first; });
    all.resize(std::min(all.size(), count_max));
    for (auto& [seen, one] : all) {
      int shown = seen.id.statement;  // a session puts its settings before the client's statements
      while (shown + 1 < seen.statements && one->request_.statements(shown).has_setting()) ++shown;
      seen.text = one->request_.statements(shown).sql().substr(0, kRawBytes);
      seen.user = one->user_;
      out.seen.push_back(std::move(seen));
    }
  }
  std::ranges::sort(out.seen, runs_longer);
  out.seen.resize(std::min(out.seen.size(), count_max));
  out.omitted = total - out.seen.size();
  for (Seen& seen : out.seen) seen.text = redact(seen.text);
  return out;
}

Result<> Statements::cancel(Id id) {
  List& list = running_[id.request % kPlaces];
  const std::lock_guard lock(list.mutex);
  const Running* one = list.newest;
  while (one != nullptr && one->number_ != id.request) one = one->older_;
  if (one == nullptr || (id.statement != command::Progress::kAll && id.statement != one->progress_->statement()))
    return fail(Errc::NotFound);
  if (!one->can_cancel_ && !one->in_lock_wait_) return fail(Errc::Unsupported, kCannotCancel);
  one->progress_->cancel(id.statement);
  return {};
}

Statements::Write Statements::interrupt(std::uint64_t cancel_key) {
  interrupted_[cancel_key % interrupted_.size()] = cancel_key;
  for (List& list : running_) {
    const std::lock_guard lock(list.mutex);
    for (const Running* one = list.newest; one != nullptr; one = one->older_) {
      if (one->cancel_key_ != cancel_key || one->can_cancel_) continue;
      one->progress_->cancel(command::Progress::kAll);  // ends a wait for a lock
      return one->waits_ == Waits::Log && one->progress_->running_since() ? Write::Applying : Write::Waiting;
    }
  }
  return Write::None;
}

}  // namespace rq::sql
