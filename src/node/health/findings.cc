// The findings about nodes. database_findings.cc has those about databases.
#include "health/findings.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <map>
#include <set>

#include "base/go_text.h"
#include "base/json_tree.h"
#include "base/strings.h"
#include "health/codes.h"
#include "health/database_findings.h"

namespace rq::health {
namespace {

using Level = Finding::Level;

constexpr std::int64_t kLowDiskBytes = 1 << 30;
constexpr std::int64_t kClockOffsetMaxMs = 3000;
constexpr std::int64_t kRenewalDays = 21;

std::string size_text(std::int64_t bytes) {
  return friendly_size(static_cast<std::uint64_t>(std::max<std::int64_t>(bytes, 0)));
}

class NodeCheck {
 public:
  NodeCheck(Findings& out, const Node& node, bool is_self)
      : out_(out), node_(node), is_self_(is_self), name_(is_self ? "this node" : "node " + node.id()) {}

  void files(WallTime now) {
    std::set<std::string> paths;  // both ports may use one file
    for (const pb::health::Certificate& certificate : node_.certificates())
      if (!certificate.error().empty() || paths.insert(certificate.path()).second) check_certificate(certificate, now);
    const pb::health::Access& access = node_.access();
    if (!access.error().empty())
      add("users_file", "access", name_ + " cannot load its users file: " + access.error(),
          "correct the file: a running node keeps the users that it has, but cannot be restarted");
    if (!access.open_at().empty())
      add("open_access", "access",
          name_ + " lets anyone who can reach " + access.open_at() + " change all data without authentication",
          "define users with -auth, or require client certificates; see docs/operate/security.md");
  }

  void running() {
    if (!node_.unready().empty())
      add("not_ready", "cluster", name_ + " is not ready: " + node_.unready(),
          "wait if it has just started; otherwise see the other findings and its log");
    check_disk(node_.disk());
    check_descriptors();
    if (node_.short_of_memory())
      add("memory", "memory", name_ + " refuses requests for lack of memory",
          "send fewer large requests at a time, or give it more memory and raise -memory-limit");
    for (const std::string& id : node_.unlisted()) out_.push_back(unlisted_directory(node_.id(), "databases/" + id));
    if (is_near(node_.open(), node_.open_max()))
      add("databases_limit", "databases",
          name_ + " has " + std::to_string(node_.open()) + " of at most " + std::to_string(node_.open_max()) +
              " databases",
          "raise -databases-open-max, drop unused databases, or add nodes and set replicas with PATCH /databases/NAME");
  }

 private:
  void add(Code code, const char* area, std::string text, std::string advice = {}) {
    out_.push_back(finding_of(code, area, std::move(text), std::move(advice), node_.id()));
  }

  void check_certificate(const pb::health::Certificate& certificate, WallTime now) {
    const std::string where = is_self_ ? "" : name_ + ": ";
    if (!certificate.error().empty())
      return add(Code::critical("certificate"), "certificates", where + certificate.error(),
                 "set -" + certificate.port() + "-cert and -" + certificate.port() + "-ca-cert to files in PEM format");
    const std::int64_t seconds = certificate.not_after_unix() - unix_ms(now) / 1000, days = seconds / 86400;
    const std::string who = where + certificate.path() + " (CN " + certificate.subject() + ")";
    constexpr const char* kRenew =
        "renew the certificate, for example with `rqlited init -renew`; a running node reloads the files without a "
        "restart";
    if (seconds < 0)
      add(Code::critical("certificate"), "certificates",
          who + " expired at " + rfc3339_text(WallTime(std::chrono::seconds(certificate.not_after_unix()))), kRenew);
    else if (days < kRenewalDays)
      add("certificate", "certificates", who + " expires in " + std::to_string(days) + " days", kRenew);
    else
      add(Code::passed("certificate"), "certificates", who + " is valid for " + std::to_string(days) + " days");
  }

  void check_disk(const pb::health::Disk& disk) {
    const std::string left = "databases can grow by " + size_text(disk.room());
    constexpr const char* kFree =
        "enlarge the disk, remove other files, or drop a database; a database reuses the space of rows that you delete "
        "from it, and VACUUM returns that to the disk if twice the size of the remaining rows is free";
    if (disk.capacity() != 0 && disk.room() < disk.reserve() / 2)
      add("disk_full", "disk", "the disk of " + name_ + " is full: " + left, kFree);
    else if (disk.capacity() != 0 && disk.room() < std::min(disk.capacity() / 10, kLowDiskBytes))
      add("disk_low", "disk", "the disk of " + name_ + " is almost full: " + left, kFree);
    if (disk.slow_sync_ms() != 0)
      add("disk_slow", "disk",
          "the disk of " + name_ + " takes " + go_duration_text(std::chrono::milliseconds(disk.slow_sync_ms())) +
              " for each sync",
          "check for throttling, other processes that use the disk, and errors in the kernel log");
  }

  // At three quarters the HTTP server closes some idle connections, and accepts no others until it can.
  void check_descriptors() {
    const std::int64_t open = node_.descriptors(), limit = node_.descriptors_max();
    if (limit > 0 && open >= limit / 8 * 5)
      add(Code::critical_if(open >= limit - limit / 20, "descriptors"), "descriptors",
          name_ + " has " + std::to_string(open) + " of at most " + std::to_string(limit) +
              " open files, so it may close idle connections and delay new ones",
          "raise the limit (LimitNOFILE, or ulimit -n), make the clients' connection pools smaller, or drop databases");
  }

  Findings& out_;
  const Node& node_;
  const bool is_self_;
  const std::string name_;
};

void check_peer(Findings& out, const Member& member) {
  if (!member.is_reachable())
    out.push_back(finding_of("unreachable", "cluster",
                             "node " + member.id + " at " + member.raft_addr + " cannot be reached: " + member.error,
                             "start it, or open its Raft port in the firewall; if it is permanently lost, remove it "
                             "with `.remove " +
                                 member.id + "` in the shell",
                             member.id));
  else if (std::abs(member.clock_offset_ms) > kClockOffsetMaxMs)
    out.push_back(finding_of("clock", "cluster",
                             "the clock of " + member.id + " differs by " +
                                 std::to_string(std::abs(member.clock_offset_ms) / 1000) +
                                 " s from this machine's clock",
                             "run chrony or ntpd on all nodes", member.id));
}

void compare_users(Findings& out, const Cluster& cluster) {
  Names without;
  std::map<std::string, Names> by_digest;
  for (const Member& member : cluster.members)
    if (member.status)
      (member.status->access().has_users() ? by_digest[member.status->access().digest()] : without).insert(member.id);
  if (!without.empty() && !by_digest.empty())
    out.push_back(finding_of(
        "auth_differs", "access",
        "these nodes run without -auth, unlike the others, so anyone can read the data there: " + joined(without),
        "restart them with -auth and the users file of the other nodes"));
  if (by_digest.size() < 2) return;
  Names groups;
  for (const auto& [digest, nodes] : by_digest) groups.insert("[" + joined(nodes) + "]");
  out.push_back(finding_of(
      "users_differ", "access",
      "the users files differ between the nodes " + joined(groups) + ", so a user that was revoked may still be served",
      "copy the same file to all nodes; each reloads it within a second"));
}

// Two codes, so that the alert for a token that has expired does not hide the next expiry.
void check_tokens(Findings& out, const Cluster& cluster, bool expired) {
  constexpr std::size_t kNamedMax = 5;
  if (!cluster.self().status) return;
  std::vector<std::string> named;
  std::size_t count = 0;
  for (const pb::health::Access::Token& token : cluster.self().status->access().expiring())
    if ((token.expires_ms() <= unix_ms(cluster.now)) == expired && ++count <= kNamedMax)
      named.push_back("token " + token.id() + " of user " + token.user() + (expired ? " expired" : " expires") +
                      " at " + rfc3339_text(WallTime(std::chrono::seconds(token.expires_ms() / 1000))));
  if (count == 0) return;
  if (count > kNamedMax) named.push_back("and " + std::to_string(count - kNamedMax) + " more");
  out.push_back(finding_of(expired ? Code("token_expired") : Code("token_expiring"), "access", joined(named),
                           "give the clients a new token from `.token create NAME`, check the last use of the old one "
                           "with `.users`, and run `.token revoke ID`"));
}

}  // namespace

Findings diagnose_files(const Node& node, WallTime now) {
  Findings out;
  NodeCheck(out, node, true).files(now);
  return out;
}

Findings diagnose(const Cluster& cluster) {
  // What it could say about the others would be wrong, and its remedies harmful.
  if (is_removed(cluster))
    return {finding_of("removed", "cluster", "this node is no longer a member of the cluster, so it refuses writes",
                       "stop it, or restart it with -join to add it again", cluster.self().id)};
  Findings out;
  for (const Member& member : cluster.members) {
    check_peer(out, member);
    if (!member.status) continue;
    NodeCheck check(out, *member.status, &member == &cluster.self());
    check.files(cluster.now);
    check.running();
  }
  compare_users(out, cluster);
  for (const bool expired : {true, false}) check_tokens(out, cluster, expired);
  check_databases(out, cluster);
  return out;
}

Finding unlisted_directory(const std::string& node, const std::string& path) {
  return finding_of(
      "unlisted", "databases",
      "the catalog does not list the database in " + path + (node.empty() ? "" : " on node " + node) +
          ", so it is neither served nor deleted",
      "if this remains when the node has caught up with the cluster, save its db.sqlite and db.sqlite-wal "
      "if you need them, then stop the node and delete the directory",
      node);
}

std::string_view severity_of(Level level) {
  return level == Level::Bad ? "critical" : level == Level::Warning ? "warning" : "ok";
}

std::string findings_json(const Findings& findings) {
  std::string out = "[";
  for (const Finding& finding : findings) {
    JsonTree tree;
    tree["severity"] = severity_of(finding.level);
    tree["code"] = finding.code;
    tree["area"] = finding.area;
    if (!finding.node.empty()) tree["node"] = finding.node;
    if (!finding.database.empty()) tree["database"] = finding.database;
    tree["cause"] = finding.text;
    tree["remedy"] = finding.advice;
    tree.write(out.append(out.size() > 1 ? "," : ""));
  }
  return out + "]";
}

}  // namespace rq::health
