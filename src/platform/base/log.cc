#include "base/log.h"

#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <ctime>
#include <mutex>
#include <string>
#include <utility>

#include "base/assert.h"
#include "base/clock.h"
#include "base/go_text.h"
#include "base/letters.h"
#include "base/log_event.h"
#include "base/log_output.h"
#include "base/log_scope.h"
#include "base/log_watch.h"

namespace rq::log {
namespace {

std::atomic<Level> lowest_level{Level::Info}, lowest_raft_level{Level::Warn};
std::atomic<Format> line_format{Format::Text};

struct Watch {
  std::mutex mutex;  // guards the other
  Watcher watcher;
  std::atomic<bool> on{false};
};
Watch& the_watch() {
  static Watch* const watch = new Watch;  // lines come until the very end
  return *watch;
}

}  // namespace

std::string time_text() {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  localtime_r(&now, &parts);
  char text[32];
  return {text, std::strftime(text, sizeof text, "%Y/%m/%d %H:%M:%S", &parts)};
}

std::optional<Level> parse_level(std::string_view word) {
  const std::string lower = lower_case(word);
  if (lower == "trace" || lower == "debug") return Level::Debug;
  if (lower == "info") return Level::Info;
  if (lower == "warn" || lower == "warning") return Level::Warn;
  if (lower == "error" || lower == "err") return Level::Error;
  if (lower == "off") return Level::Off;
  return std::nullopt;
}

void set_level(Level lowest) { lowest_level.store(lowest, std::memory_order_relaxed); }
void set_raft_level(Level lowest) { lowest_raft_level.store(lowest, std::memory_order_relaxed); }
void set_format(Format format) { line_format.store(format, std::memory_order_relaxed); }
Level level() { return lowest_level.load(std::memory_order_relaxed); }

namespace {

std::string text_line(Level at, std::string_view component, std::string_view text) {
  static constexpr std::string_view kMarks[] = {"[DEBUG] ", "[INFO]  ", "[WARN]  ", "[ERROR] "};
  std::string line;
  line.reserve(component.size() + text.size() + 32);
  line.append("[").append(component).append("] ").append(time_text()).append(" ");
  if (component == "raft" && at < Level::Off) line.append(kMarks[static_cast<int>(at)]);
  if (const std::string_view database = Scope::current().database(); !database.empty())
    line.append("database=").append(database).append(" ");
  return line.append(text);
}

std::string json_line(Level at, std::string_view component, std::string_view text) {
  static constexpr std::string_view kNames[] = {"debug", "info", "warn", "error", "off"};
  std::string line = "{\"time\":\"";
  line.append(rfc3339_text(std::chrono::time_point_cast<std::chrono::milliseconds>(SystemClock().wall())));
  line.append("\",\"level\":\"").append(kNames[static_cast<int>(at)]).append("\",\"component\":");
  append_json_string(line, component);
  if (const std::string_view database = Scope::current().database(); !database.empty())
    append_json_string(line.append(",\"database\":"), database);
  line.append(",\"msg\":");
  append_json_string(line, text);
  return line + "}";
}

// A child with a redirected stderr inherits the variable, so the device and inode must match (systemd.exec(5)).
bool writes_to_journal() {
  const char* const stream = std::getenv("JOURNAL_STREAM");
  struct stat file {};
  return stream != nullptr && ::fstat(STDERR_FILENO, &file) == 0 &&
         stream == std::to_string(file.st_dev) + ":" + std::to_string(file.st_ino);
}

// The journal takes each line's priority from a prefix, which it removes (sd-daemon(3)).
std::string with_priority(Level at, std::string_view lines) {
  static constexpr std::string_view kPrefixes[] = {"<7>", "<6>", "<4>", "<3>", "<3>"};
  std::string out;
  for (const char c : lines) {
    if (out.empty() || out.back() == '\n') out += kPrefixes[static_cast<int>(at)];
    out += c;
  }
  return out;
}

}  // namespace

void watch(Watcher watcher) {
  Watch& place = the_watch();
  const std::lock_guard lock(place.mutex);
  place.on.store(watcher != nullptr, std::memory_order_relaxed);
  place.watcher = std::move(watcher);
}

void write(Level at, std::string_view component, std::string_view text) { write(at, Event::None, component, text); }

void write(Level at, Event event, std::string_view component, std::string_view text) {
  if (Watch& place = the_watch(); at > Level::Debug && place.on.load(std::memory_order_relaxed)) {
    const std::lock_guard lock(place.mutex);
    if (place.watcher) place.watcher(at, event, component, text);
  }
  if (at < level() || (component == "raft" && at < lowest_raft_level.load(std::memory_order_relaxed))) return;
  const bool json = line_format.load(std::memory_order_relaxed) == Format::Json;
  static const bool to_journal = writes_to_journal();
  std::string line = (json ? json_line(at, component, text) : text_line(at, component, text)) + "\n";
  output(at, to_journal ? with_priority(at, line) : std::move(line));
}

}  // namespace rq::log

void rq::assertion_failed(const char* expression, const char* file, int line) noexcept {
  log::write(log::Level::Error, "assert",
             std::string("broken invariant: ") + expression + " at " + file + ":" + std::to_string(line));
  std::abort();
}
