#include "ops/profiles.h"

#include <malloc.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <optional>
#include <utility>

#include "base/contain.h"
#include "base/strings.h"
#include "ops/cpu_sampler.h"
#include "ops/stacks.h"

namespace rq::ops {
namespace {

constexpr std::string_view kPrefix = "/debug/pprof";
constexpr int kSecondsDefault = 30, kSecondsMax = 600;
constexpr std::string_view kIndex =
    "/debug/pprof/\n\n"
    "cmdline       command line, arguments separated by NUL\n"
    "profile       CPU profile as collapsed stacks; ?seconds=N (default 30)\n"
    "heap          malloc statistics (alias: allocs)\n"
    "goroutine     stack traces of all threads (alias: threadcreate)\n\n"
    "Not supported: block, mutex, symbol, trace.\n";

// Value of seconds=N in a query string; the default without one, nullopt when it is no positive number.
std::optional<int> seconds_of(std::string_view query) {
  std::size_t at = query.starts_with("seconds=") ? 0 : query.find("&seconds=");
  if (at == std::string_view::npos) return kSecondsDefault;
  const std::string_view text = query.substr(query.find('=', at) + 1);
  const int value = to_number<int>(text.substr(0, text.find('&'))).value_or(0);
  if (value <= 0) return std::nullopt;
  return std::min(value, kSecondsMax);
}

}  // namespace

std::string heap_text() {
  const struct mallinfo2 info = ::mallinfo2();
  std::string out = "allocated_bytes " + std::to_string(info.uordblks + info.hblkhd) + "\nfree_bytes " +
                    std::to_string(info.fordblks) + "\nfrom_system_bytes " + std::to_string(info.arena + info.hblkhd) +
                    "\nmapped_bytes " + std::to_string(info.hblkhd) + "\nmapped_blocks " + std::to_string(info.hblks) +
                    "\nreleasable_bytes " + std::to_string(info.keepcost) + "\n\n";
  char* text = nullptr;
  std::size_t size = 0;
  if (FILE* stream = ::open_memstream(&text, &size)) {
    ::malloc_info(0, stream);
    std::fclose(stream);
    out.append(text, size);
    std::free(text);
  }
  return out;
}

void Profiles::add_to(http::Api& api) {
  const auto answer = [this, &api](http::Call& call) {
    handle(call.target.path, call.target.raw_query, [reply = api.replier(call)](int status, std::string body) {
      reply({.status = status, .body = std::move(body), .type = http::TextReply::Type::Text});
    });
  };
  api.add({std::string(kPrefix), http::Match::Prefix, {}, {"status"}, answer});
}

void Profiles::handle(std::string_view path, std::string_view query, Reply reply) {
  std::string_view name = path.substr(std::min(kPrefix.size(), path.size()));
  if (name.starts_with('/')) name.remove_prefix(1);
  if (name.empty()) return reply(200, std::string(kIndex));
  if (name == "cmdline") return reply(200, joined(command_line_, std::string(1, '\0')));
  if (name == "profile") return profile(query, std::move(reply));
  if (name == "heap" || name == "allocs") return reply(200, heap_text());
  if (name == "goroutine" || name == "threadcreate") {
    std::string text = stacks_text();
    if (text.empty()) return reply(503, "another request is collecting stack traces; retry later");
    return reply(200, std::move(text));
  }
  if (name == "block" || name == "mutex")
    return reply(501, "not supported: waits are not sampled; see /metrics for the latency of each stage");
  if (name == "symbol") return reply(501, "not supported: profiles already contain function names");
  if (name == "trace") return reply(501, "not supported: there is no execution tracer");
  reply(404, "Unknown profile");
}

void Profiles::profile(std::string_view query, Reply reply) {
  const std::optional<int> seconds = seconds_of(query);
  if (!seconds) return reply(400, "seconds must be a positive number");
  const std::lock_guard lock(mutex_);
  if (loop_.stopping()) return reply(503, "node is stopping");
  if (finish_) return reply(500, "Could not enable CPU profiling: cpu profiling already in use");
  auto started = CpuSampler::start();
  if (!started) return reply(500, "Could not enable CPU profiling: " + started.error().text());
  finish_ = [sampler = std::shared_ptr<CpuSampler>(*std::move(started)), reply = std::move(reply)] {
    std::string text;
    const bool made = contained("profile", [&] { text = sampler->stop(); });
    made ? reply(200, std::move(text)) : reply(500, "failed to build the profile; see the node's log");
  };
  loop_.wake_within(std::chrono::seconds(*seconds));
}

// Until the sampler has stopped, it refuses another profile by itself.
Pause Profiles::finish() {
  std::unique_lock lock(mutex_);
  const std::function<void()> running = std::exchange(finish_, nullptr);
  lock.unlock();
  if (running) (void)contained("profile", running);
  return Loop::kUntilWoken;
}

void Profiles::stop() {
  loop_.stop();
  finish();
}

}  // namespace rq::ops
