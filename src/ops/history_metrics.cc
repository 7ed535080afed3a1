#include "ops/history_metrics.h"

#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

namespace rq::ops {

void put_history_metrics(Exposition& out, const JsonTree& status) {
  const JsonTree* const history = status.find("history");
  if (history == nullptr) return;
  const auto json = [history](std::string_view key) {
    std::string text;
    if (const JsonTree* const value = history->find(key)) value->write(text);
    return text;
  };
  const auto integer = [&json](std::string_view key) -> std::uint64_t {
    return std::strtoull(json(key).c_str(), nullptr, 10);
  };
  out.gauge("rqlite_history_unrestorable_seconds", "Leader: age of the oldest write that is not restorable yet.",
            std::strtod(json("unrestorable_seconds").c_str(), nullptr));
  out.gauge("rqlite_history_failing", "1 while archiving fails on this node.",
            std::uint64_t{json("error").size() > std::string_view(R"("")").size()});
  out.gauge("rqlite_history_archived_index", "Leader: index of the last archived log entry.",
            integer("archived_index"));
  out.gauge("rqlite_history_restorable_index", "Leader: index of the last restorable log entry.",
            integer("restorable_index"));
  out.gauge("rqlite_history_segments", "Leader: log segments written since the timeline began.", integer("segments"));
  out.gauge("rqlite_history_bases", "Leader: base backups that the timeline retains.", integer("bases"));
  out.gauge("rqlite_history_missing_files", "Leader: files that the retained states need and the archive lacks.",
            integer("missing_files"));
  if (history->find("verify") == nullptr) return;
  out.gauge("rqlite_history_verify_failing", "Leader: 1 if the last test restore failed or was skipped.",
            std::uint64_t{json("verify.error").size() > std::string_view(R"("")").size()});
  out.gauge("rqlite_history_verify_last_success_time", "Unix time at which a test restore last succeeded on this node.",
            integer("verify.last_success_unix"));
  out.gauge("rqlite_history_verify_duration_seconds", "How long that test restore took.",
            static_cast<double>(integer("verify.last_duration_ms")) / 1000);
}

}  // namespace rq::ops
