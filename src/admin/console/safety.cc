#include "console/safety.h"

#include <algorithm>

#include "base/json_writer.h"
#include "hosting/monitor.h"
#include "ops/findings_page.h"

namespace rq::console {
namespace {

JsonObject machine_facts(const health::Member& member) {
  JsonObject out;
  out.text("id", member.id);
  if (!member.status || !member.is_reachable()) return out;
  if (const pb::health::Disk& disk = member.status->disk(); disk.capacity() != 0)
    out.raw("disk", JsonObject()
                        .number("capacity", disk.capacity())
                        .number("free", disk.free())
                        .number("room", std::max<std::int64_t>(disk.room(), 0))
                        .json());
  JsonArray expiries;
  for (const pb::health::Certificate& certificate : member.status->certificates())
    expiries.raw(certificate.error().empty() ? std::to_string(certificate.not_after_unix()) : "null");
  return out.raw("certificates", expiries.json());
}

JsonObject job_facts(const health::Copy& leading) {
  JsonObject out;
  if (leading.has_backup()) out.number("backup", leading.backup().last_success_unix());
  if (leading.has_test_restore()) out.number("test_restore", leading.test_restore().last_success_unix());
  if (leading.has_history())
    out.raw("archive", JsonObject()
                           .flag("restorable", leading.archive().restorable_index() > 0)
                           .number("lag", leading.archive().unrestorable_seconds())
                           .json());
  return out;
}

JsonObject database_facts(const health::Cluster& cluster, const health::Database& database) {
  const health::Group group(cluster, database);
  const auto is_current = [&](const std::string& id) {
    const health::Copy* const copy = cluster.find(id)->copy(database.name());
    return copy != nullptr && copy->current() && !copy->quarantined();
  };
  JsonObject out;
  out.text("name", database.name()).number("voters", group.voters.size());
  out.number("current", std::ranges::count_if(group.live, is_current));
  if (group.leading != nullptr)
    out.number("bytes", group.leading->bytes()).raw("jobs", job_facts(*group.leading).json());
  return out;
}

std::string safety_json(const health::Cluster& cluster, const ops::Viewer& viewer, std::string_view served) {
  JsonArray databases;
  for (const health::Database& database : cluster.self().status->databases())
    if ((served == kMainDatabase || served == database.name()) && viewer.sees(database.name()))
      databases.add(database_facts(cluster, database));
  JsonObject out;
  out.number("now", unix_ms(cluster.now) / 1000).raw("databases", databases.json());
  out.raw("findings", health::findings_json(ops::findings_for(diagnose(cluster), viewer, served, false)));
  if (viewer.sees_cluster()) {
    JsonArray nodes;
    for (const health::Member& member : cluster.members) nodes.add(machine_facts(member));
    out.raw("nodes", nodes.json());
  }
  return out.json() + "\n";
}

}  // namespace

void add_safety(const hosting::Surroundings& around) {
  const auto serve = [&api = around.api, &monitor = around.monitor](http::Call& call) {
    ops::identify_viewer(api, call, [&api, &monitor, call](const ops::Viewer& viewer) {
      monitor.survey([&api, call, viewer](const Result<health::Cluster>& cluster) {
        if (!cluster) return api.respond_error(*call.exchange, 503, cluster.error().text());
        api.respond(*call.exchange, 200, http::kJson, safety_json(*cluster, viewer, api.database()),
                    "Cache-Control: no-store\r\n");
      });
    });
  };
  around.api.add({"/console/api/safety", http::Match::Exact, {"GET"}, {"status"}, serve});
}

}  // namespace rq::console
