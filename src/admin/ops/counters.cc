#include "ops/counters.h"

#include <malloc.h>

#include <cstdint>
#include <map>
#include <vector>

#include "base/contain.h"
#include "base/go_text.h"
#include "base/json_tree.h"
#include "base/json_writer.h"
#include "ops/viewer.h"

namespace rq::ops {
namespace {

// Layout: `{`, one member a line, `}`. `key`: only this member; empty: all.
// Without `with_process`, the command line and the memory statistics are empty.
std::string debug_vars(const Metrics& metrics, const std::vector<std::string>& command_line, std::string_view key,
                       bool with_process) {
  std::map<std::string, std::string> members;
  members["cmdline"] = with_process ? json_strings(command_line) : "[]";
  members["memstats"] = with_process ? memstats_json() : "{}";
  for (const auto& [map, counters] : metrics.maps()) {
    std::string text = "{";
    for (const auto& [name, counter] : counters) {
      if (text.size() > 1) text += ", ";
      append_json_string(text, name);
      text += ": " + std::to_string(counter.value());
    }
    members[map] = text + "}";
  }
  std::string body = "{\n";
  for (const auto& [name, text] : members) {
    if (!key.empty() && key != name) continue;
    if (body.size() > 2) body += ",\n";
    append_json_string(body, name);
    body += ": " + text;
  }
  return body + "\n}\n";
}

}  // namespace

void add_debug_vars(http::Api& api, Metrics& metrics, const database::Node& node,
                    std::vector<std::string> command_line) {
  const auto answer = [&api, &metrics, &node, line = std::move(command_line)](http::Call& call) {
    refresh_counters(metrics, node);
    identify_viewer(
        api, call,
        [&api, &metrics, &line, exchange = call.exchange, key = call.target.parameters.key](const Viewer& viewer) {
          const bool with_process = api.database() == kMainDatabase || viewer.sees_cluster();
          api.respond(*exchange, 200, http::kJson, debug_vars(metrics, line, key, with_process));
        });
  };
  api.add({"/debug/vars", http::Match::Exact, {}, {"status"}, answer});
}

void refresh_counters(Metrics& metrics, const database::Node& node) {
  metrics.counter("process", "num_exceptions").set(exceptions_noted());
  const store::Store* store = node.store_if_open();
  if (store == nullptr) return;
  const replica::Stats& stats = store->raft_stats();
  // Nothing is compressed on its way into the log.
  metrics.counter("store", "num_uncompressed_commands").set(stats.proposals.value());
  metrics.counter("proto", "num_requests").set(stats.proposals.value());
  metrics.counter("proto", "num_uncompressed_requests").set(stats.proposals.value());
  metrics.counter("proto", "num_uncompressed_bytes").set(stats.group_bytes.value());
  metrics.counter("store", "fsm_apply_duration_us").set(stats.last_apply_us.value());
  metrics.counter("store", "num_verify_leader").set(static_cast<std::int64_t>(stats.read_index.snapshot().count));
  metrics.counter("store", "verify_leader_duration").set(stats.last_read_index_us.value() / 1000);
  const executor::Status status = store->apply_status();
  metrics.counter("db", "checkpoints").set(static_cast<std::int64_t>(status.checkpoints));
  metrics.counter("db", "checkpoint_total").set(static_cast<std::int64_t>(status.checkpoints));
}

std::string memstats_json() {
  const struct mallinfo2 info = ::mallinfo2();
  const std::uint64_t in_use = info.uordblks + info.hblkhd, from_system = info.arena + info.hblkhd;
  const std::map<std::string, std::uint64_t> sizes = {
      {"Alloc", in_use},        {"HeapAlloc", in_use},       {"HeapInuse", in_use},           {"Sys", from_system},
      {"HeapSys", from_system}, {"HeapIdle", info.fordblks}, {"HeapReleased", info.keepcost}, {"TotalAlloc", in_use}};
  JsonTree members;
  for (const auto& [name, bytes] : sizes) members[name] = bytes;
  for (const char* name : {"BuckHashSys", "Frees", "GCCPUFraction", "GCSys", "HeapObjects", "LastGC", "Lookups",
                           "MCacheInuse", "MCacheSys", "MSpanInuse", "MSpanSys", "Mallocs", "NextGC", "NumForcedGC",
                           "NumGC", "OtherSys", "PauseTotalNs", "StackInuse", "StackSys"})
    members[name] = 0;
  for (const char* name : {"BySize", "PauseNs", "PauseEnd"}) members[name].set_raw("[]");
  for (const char* name : {"EnableGC", "DebugGC"}) members[name] = false;
  std::string out;
  members.write(out);
  return out;
}

}  // namespace rq::ops
