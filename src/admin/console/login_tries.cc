#include "console/login_tries.h"

#include <algorithm>
#include <vector>

#include "base/backoff.h"

namespace rq::console {

using std::chrono::seconds;

seconds LoginTries::begin(const std::string& name, SteadyTime now) {
  if (names_.size() >= kNames && !names_.contains(name)) make_room();
  Name& known = names_[name];
  if (known.free_at > now) return std::chrono::ceil<seconds>(known.free_at - now);
  known.last = now;
  ++known.tries;
  const int beyond = known.tries - kFree;
  if (beyond >= 0) known.free_at = now + Backoff(kFirstWait, kLongestWait).after(static_cast<unsigned>(beyond));
  return seconds(0);
}

// Half of them, those of the longest ago.
void LoginTries::make_room() {
  std::vector<SteadyTime> times;
  for (const auto& [name, known] : names_) times.push_back(known.last);
  std::ranges::nth_element(times, times.begin() + static_cast<std::ptrdiff_t>(times.size() / 2));
  const SteadyTime middle = times[times.size() / 2];
  std::erase_if(names_, [middle](const auto& entry) { return entry.second.last <= middle; });
}

}  // namespace rq::console
