#include "health/backup_findings.h"

#include <algorithm>

#include "base/database_name.h"
#include "base/strings.h"
#include "health/codes.h"

namespace rq::health {
namespace {

using pb::health::EarlierData;

Finding about_backups(Code code, std::string text, std::string advice, std::string node = {}) {
  return finding_of(code, "backups", std::move(text), std::move(advice), std::move(node));
}

Finding waiting(const EarlierData& earlier, const std::string& node) {
  const auto finding = [](std::string text, std::string advice) {
    return about_backups("awaits_rebuild", std::move(text), std::move(advice));
  };
  if (earlier.rebuilding())
    return finding("the cluster serves no data until its rebuild has finished",
                   "wait; the log of node " + node + " shows the progress");
  if (earlier.description().empty())
    return finding("node " + node + " is empty and serves no data, because it cannot check for the data of an " +
                       "earlier cluster: " + earlier.error(),
                   "correct the location, credentials and key of the archive or the backups; to start anew without "
                   "this check, run `.rebuild --empty` in the shell");
  const std::string restore = earlier.timeline().empty() ? "--backup latest" : "latest";
  return finding(
      "the cluster is empty and serves no data, because an earlier cluster has left " + earlier.description(),
      "in the shell, run `.rebuild " + restore + "` to restore it, or `.rebuild --empty` to start anew");
}

Finding abandoned(const EarlierData& earlier) {
  const std::string& id = earlier.timeline();
  return about_backups(
      "not_restored", "this cluster started empty, although an earlier cluster has left " + earlier.description(),
      "to restore it, save any new writes, and restart all nodes with empty data directories and " +
          (id.empty() ? "-auto-restore for that file; if it is obsolete, move the earlier cluster's backups away"
                      : "`-history-restore latest -history-timeline " + id +
                            "`; if it is obsolete, see `rqlited history forget -h`"));
}

void check_earlier_data(Findings& out, const Cluster& cluster, const Group& main) {
  if (main.leading != nullptr && main.leading->has_earlier()) {
    const EarlierData& earlier = main.leading->earlier();
    return out.push_back(earlier.waits() ? waiting(earlier, main.leader) : abandoned(earlier));
  }
  // What a follower has found may have been restored already, but only the follower knows its own error.
  for (const Member& member : cluster.members)
    if (const Copy* const copy = member.copy(kMainDatabase); copy != nullptr && !copy->earlier().error().empty())
      out.emplace_back(waiting(copy->earlier(), member.id)).node = member.id;
}

struct StorageJob {
  const Job& (Copy::*job)() const;
  const char* what;
  const char* flag;
};

void check_storage(Findings& out, const Cluster& cluster, const StorageJob& kind) {
  using pb::health::StorageCheck;
  const auto check_of = [&kind](const Member& member) -> const StorageCheck& {
    const Copy* const copy = member.copy(kMainDatabase);
    return copy != nullptr ? (copy->*kind.job)().storage() : StorageCheck::default_instance();
  };
  const auto can_probe = [&](const Member& member) {
    const StorageCheck& check = check_of(member);
    return check.state() != StorageCheck::UNCHECKED && check.state() != StorageCheck::CHECKING && !check.denied();
  };
  // Credentials may be limited to what the backups need. If they allow too little, the leader's job fails.
  const bool permits_probes = std::ranges::any_of(cluster.members, can_probe);
  const std::string what = kind.what, flag = kind.flag;
  const std::string opt_out = R"(if each node has its own on purpose, set "shared": false in the file of )" + flag;
  Names apart;
  bool production = false;
  for (const Member& member : cluster.members) {
    const StorageCheck& check = check_of(member);
    if (check.state() == StorageCheck::MISSING)
      out.push_back(about_backups(
          "storage_missing", "node " + member.id + " lacks the shared storage of " + what + ": " + check.detail(),
          "mount the same volume on that node, which notices that by itself; " + opt_out, member.id));
    if (check.state() == StorageCheck::FAILING && permits_probes)
      out.push_back(about_backups("storage_failing",
                                  "node " + member.id + " cannot use the storage of " + what + ": " + check.detail(),
                                  "give it the same mount, UID, credentials and key for " + flag +
                                      " as the other nodes, because it can become the leader",
                                  member.id));
    if (check.state() != StorageCheck::NOT_SHARED) continue;
    apart.insert(member.id);
    production |= member.status->production();
  }
  if (!apart.empty())
    out.push_back(about_backups(Code::critical_if(production, "storage_not_shared"),
                                "these nodes do not share the storage of " + what +
                                    " with the others, so each has only what it wrote as the leader: " + joined(apart),
                                "give all nodes the same location, and mount the same volume there; " + opt_out));
}

}  // namespace

void check_backups(Findings& out, const Cluster& cluster, const Group& main) {
  check_earlier_data(out, cluster, main);
  check_storage(out, cluster, {&Copy::history, "the history archive", "-history"});
  check_storage(out, cluster, {&Copy::backup, "the automatic backups", "-auto-backup"});
  bool production = false;
  Names without;  // only a leader makes backups, and any voter can lead
  for (const Member& member : cluster.members) {
    production |= member.status && member.status->production();
    const Copy* const copy = member.copy(kMainDatabase);
    if (copy != nullptr && main.voters.contains(member.id) && !copy->has_backup() && !copy->has_history())
      without.insert(member.id);
  }
  if (production && !without.empty())
    out.push_back(about_backups("no_backups",
                                "these voters of a production cluster make no backups: " + joined(without),
                                "add an archive with `rqlited init -o DIR -backup LOCATION`, "
                                "or see docs/operate/backup.md"));
}

bool has_abandoned_timeline(const Cluster& cluster) {
  return std::ranges::any_of(cluster.members, [](const Member& member) {
    const Copy* const copy = member.copy(kMainDatabase);
    return copy != nullptr && copy->leads() && !copy->earlier().timeline().empty();
  });
}

}  // namespace rq::health
