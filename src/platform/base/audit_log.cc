#include "base/audit_log.h"

#include <array>
#include <mutex>
#include <unordered_set>

#include "base/json_writer.h"
#include "base/log.h"

namespace rq::log {
namespace {

std::chrono::minutes current_minute() {
  return std::chrono::floor<std::chrono::minutes>(std::chrono::steady_clock::now().time_since_epoch());
}

bool is_new_login(const Actor& actor) {
  constexpr std::size_t kActorsMax = 65536;
  static std::mutex mutex;  // guards the next two
  static std::unordered_set<std::size_t> seen;
  static std::chrono::minutes since = current_minute();
  std::size_t key = 0;
  for (const std::string_view part : {actor.user, actor.token_id, actor.address})
    key = (key * 31) + std::hash<std::string_view>()(part);
  const std::chrono::minutes now = current_minute();
  // Most requests need no lock.
  thread_local std::array<std::pair<std::size_t, std::chrono::minutes>, 64> recent{};
  if (std::exchange(recent[key % recent.size()], {key, now}) == std::pair(key, now)) return false;
  const std::scoped_lock lock(mutex);
  if (now - since >= std::chrono::hours(1) || seen.size() >= kActorsMax) {
    seen.clear();
    since = now;
  }
  return seen.insert(key).second;
}

}  // namespace

std::vector<std::string> AuditLimits::admit(std::chrono::minutes now, Audited kind, std::string_view user,
                                            std::string line) {
  std::vector<std::string> lines;
  if (std::exchange(minute_, now) != now)
    for (const auto& [key, counts] : std::exchange(counts_, {}))
      if (counts.omitted != 0)
        lines.push_back("omitted " + std::to_string(counts.omitted) + " lines, user=" + json_string(key.first));
  Counts& counts = counts_[{std::string(user), kind}];
  if (kind == Audited::Change || (counts.written < kLinesMax && ++counts.repeats[line] <= kRepeatsMax)) {
    ++counts.written;
    lines.push_back(std::move(line));
  } else if (++counts.omitted == 1) {
    lines.push_back("began to omit lines such as: " + line);
  }
  return lines;
}

void audit(Audited kind, std::string_view action, const Actor& actor) {
  static std::mutex mutex;  // guards limits
  static AuditLimits limits;
  // Another node may have reported the address.
  const std::string_view address = actor.address.substr(0, actor.address.find_first_not_of("0123456789abcdef.:"));
  std::string line = std::string(action) + ", user=" + json_string(actor.user);
  line.append(" token=").append(actor.token_id).append(" address=").append(address.substr(0, 45));
  std::unique_lock lock(mutex);
  const std::vector<std::string> lines = limits.admit(current_minute(), kind, actor.user, std::move(line));
  lock.unlock();
  for (const std::string& one : lines) info("audit", one);
}

void audit_login(const Actor& actor) {
  if (!actor.user.empty() && is_new_login(actor)) audit(Audited::Login, "logged in", actor);
}

}  // namespace rq::log
