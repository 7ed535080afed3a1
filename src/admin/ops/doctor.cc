#include "ops/doctor.h"

#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/timex.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>
#include <set>

#include "base/address.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/localhost.h"
#include "base/strings.h"
#include "io/posix_disk.h"
#include "ops/certificates.h"
#include "ops/node_client.h"
#include "ops/node_files.h"
#include "ops/probe.h"
#include "store/node_file.h"
#include "web/client.h"

namespace rq::ops {
namespace {

using namespace std::chrono_literals;
using Level = Finding::Level;

constexpr int kSyncs = 40;
constexpr auto kProbeTime = 2s;
constexpr auto kNameTime = 5s;
constexpr std::uint64_t kFreeBytesMin = 1u << 30;

std::string host_of(const std::string& address) {
  return std::string(split_address(address).value_or(AddressParts()).host);
}

class Doctor {
 public:
  Doctor(const config::Options& options, const Access& access, io::Disk& disk, const Clock& clock,
         const std::function<void(const Finding&)>& told)
      : options_(options), access_(access), disk_(disk), clock_(clock), told_(told) {}

  bool run() {
    look_at_clock();
    look_at_names();
    look_at_directory();
    look_at_disk();
    look_at_ports();
    look_at_files();
    look_at_cluster();
    return running_;
  }

  void run_on_configuration() {
    area_ = "ports";
    for (const std::string& addr : {options_.http_addr, options_.raft_addr})
      if (const Result<> bound = can_bind(addr, kNameTime); !bound && bound.error().code != Errc::AlreadyExists)
        tell(Level::Bad, addr + " cannot be bound: " + bound.error().detail, "specify an address of this machine");
    look_at_files();
  }

 private:
  void look_at_files() {
    for (const Finding& finding : health::diagnose_files(describe_files(options_, disk_), clock_.wall())) {
      of_files_.insert(finding.text);
      told_(finding);
    }
    look_at_certificates("http", options_.http_cert, options_.http_key, options_.http_ca_cert,
                         host_of(options_.http_adv_addr), options_.http_verify_client, Level::Warning);
    look_at_certificates(
        "node", options_.node_cert, options_.node_key, options_.node_ca_cert,
        options_.node_verify_server_name.empty() ? host_of(options_.raft_adv_addr) : options_.node_verify_server_name,
        true, options_.node_no_verify ? Level::Warning : Level::Bad);
  }
  void tell(Level level, std::string text, std::string advice = {}) {
    told_({level, area_, std::move(text), std::move(advice)});
  }
  void skip(std::string text, std::string advice) {
    told_({.level = Level::Warning,
           .area = area_,
           .text = std::move(text),
           .advice = std::move(advice),
           .skipped = true});
  }

  void look_at_clock();
  void look_at_names();
  void look_at_directory();
  void look_at_disk();
  void look_at_ports();
  void look_at_port(const char* what, const char* flag, const std::string& addr);
  void look_at_certificates(const char* side, const std::string& cert, const std::string& key, const std::string& ca,
                            const std::string& host, bool verified_by_ca, Level wrong_host);
  void look_at_cluster();
  void look_at_running_node();
  std::optional<web::Response> usable(const NodeClient& client, const std::string& check,
                                      const Result<web::Response>& response, int other_status = 200);
  void show_findings(const std::string& json);

  const config::Options& options_;
  const Access& access_;
  io::Disk& disk_;
  const Clock& clock_;
  const std::function<void(const Finding&)>& told_;
  std::string area_;
  std::set<std::string> of_files_;  // the running node reports them too
  bool running_ = false;  // a node holds the directory
};

void Doctor::look_at_clock() {
  area_ = "clock";
  timex state{};
  const int code = ::adjtimex(&state);
  const std::string now = rfc3339_text(std::chrono::time_point_cast<std::chrono::seconds>(clock_.wall()));
  if (clock_.wall() < WallTime(std::chrono::hours(24) * 365 * 55))
    return tell(Level::Bad, "the system time is in the past: " + now, "set the clock, and run chrony or ntpd");
  if (code == TIME_ERROR || (state.status & STA_UNSYNC) != 0)
    return tell(Level::Warning, "the system time is " + now + ", but the clock is not synchronized",
                "run chrony, ntpd or systemd-timesyncd on all nodes: CURRENT_TIMESTAMP uses the leader's clock");
  tell(Level::Ok, "synchronised, " + now);
}

void Doctor::look_at_names() {
  area_ = "names";
  std::set<std::string> hosts;
  for (const std::string* addr :
       {&options_.http_addr, &options_.http_adv_addr, &options_.raft_addr, &options_.raft_adv_addr})
    hosts.insert(host_of(*addr));
  for (const std::string& addr : options_.join) hosts.insert(host_of(addr));
  hosts.erase("");
  std::set<std::string> local_names;
  for (const std::string& host : hosts) {
    const SteadyTime begun = clock_.now();
    const Result<std::vector<std::string>> found = resolve(host, kNameTime);
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(clock_.now() - begun);
    if (!found) {
      tell(Level::Bad, "'" + host + "' cannot be resolved: " + found.error().detail,
           "check the host name, /etc/hosts, and the DNS server in /etc/resolv.conf");
      continue;
    }
    if (std::ranges::all_of(*found, is_loopback_host)) local_names.insert(host);
    const std::string list = joined(*found);
    if (took > 500ms)
      tell(Level::Warning,
           "'" + host + "' resolves to " + list + ", but the lookup took " + std::to_string(took.count()) + " ms",
           "check the DNS server: host names are resolved for every new connection between nodes");
    else if (list != host)
      tell(Level::Ok, "'" + host + "' resolves to " + list);
  }
  const std::string raft_host = host_of(options_.raft_adv_addr);
  // Debian lists the machine's own name at 127.0.1.1.
  if (const std::string bound = host_of(options_.raft_addr); local_names.contains(bound) && !is_loopback_host(bound))
    tell(Level::Warning,
         "'" + bound + "' resolves to a loopback address here, so the node listens where others cannot reach it",
         "correct /etc/hosts, or set -raft-addr and -http-addr to 0.0.0.0:PORT and advertise the name with "
         "-raft-adv-addr and -http-adv-addr");
  if (is_loopback_host(raft_host))
    tell(Level::Warning, "other machines cannot reach the advertised Raft address " + options_.raft_adv_addr,
         "for a cluster on several machines, set -raft-addr and -http-addr (or -raft-adv-addr and -http-adv-addr) to "
         "addresses that the other machines can reach");
}

void Doctor::look_at_directory() {
  area_ = "directory";
  const std::string& dir = options_.data_dir;
  struct stat info {};
  if (::stat(dir.c_str(), &info) != 0) {
    if (errno == ENOENT) return tell(Level::Ok, dir + " does not exist yet; the node creates it at startup");
    return tell(Level::Bad, dir + " cannot be examined: " + std::strerror(errno),
                "run doctor as the user that runs the node; the results below may be wrong");
  }
  if (!S_ISDIR(info.st_mode))
    return tell(Level::Bad, dir + " is not a directory", "specify a different data directory");
  if (::access(dir.c_str(), R_OK | W_OK | X_OK) != 0)
    return tell(Level::Bad, dir + " is not writable by user " + std::to_string(::geteuid()),
                "fix its owner or permissions, or run doctor as the user that runs the node");
  {
    const Result<io::DirectoryLock> lock = io::DirectoryLock::take(dir);
    running_ = !lock && lock.error().code == Errc::AlreadyExists;
    if (!lock && !running_)
      return tell(Level::Bad, "cannot lock the data directory: " + lock.error().text(),
                  "fix the owner or permissions of the files in " + dir);
  }
  if (running_) tell(Level::Ok, "a node is running on " + dir);
  const Result<std::optional<store::NodeFile>> node = store::read_node_file(disk_, dir);
  if (!node)
    return tell(Level::Bad, node.error().text(),
                "restore node.json from a copy of this directory, or replace the node (docs/operate/setup.md)");
  if (!*node && disk_.exists(dir + "/raft.db").value_or(false))
    return tell(Level::Warning, dir + " contains data of rqlite v10 or older, which has not been imported yet",
                "the node imports it in place at startup; read docs/migrate/rqlite-and-sqlite.md before you start it");
  if (!*node) return tell(Level::Ok, dir + " contains no node data yet");
  if ((*node)->node_id != options_.node_id)
    tell(Level::Warning,
         "the directory belongs to node " + (*node)->node_id + ", but the configured node ID is " + options_.node_id,
         "specify this node's data directory, or use -node-id " + (*node)->node_id);
  tell(Level::Ok, dir + " belongs to node " + (*node)->node_id);
  if (!running_)
    tell(Level::Warning, "the node is stopped, so the cluster is not checked",
         "start it; with the Debian package, run `sudo systemctl start rqlited`, and see `journalctl -u rqlited`");
}

// The time of a small synced write is the time of a commit.
void Doctor::look_at_disk() {
  area_ = "disk";
  std::string dir = options_.data_dir;
  while (dir.size() > 1 && ::access(dir.c_str(), F_OK) != 0)
    dir = dir.substr(0, std::max<std::size_t>(1, dir.rfind('/')));
  struct statfs system {};
  if (::statfs(dir.c_str(), &system) == 0) {
    const auto kind = static_cast<unsigned long>(system.f_type);
    if (kind == 0x01021994)
      tell(Level::Warning, dir + " is in memory (tmpfs): its data is lost when the machine restarts",
           "put the data directory on a local disk");
    if (kind == 0x6969 || kind == 0xff534d42 || kind == 0xfe534d42)
      tell(Level::Warning, dir + " is on a network file system",
           "use a local disk: locking and fsync are slow and often unreliable on network file systems");
  }
  if (const Result<std::uint64_t> free = disk_.free_bytes(dir); free) {
    const std::string text = friendly_size(*free) + " free";
    if (*free < kFreeBytesMin)
      tell(Level::Bad, text, "free disk space: writes are rejected when the disk is full");
    else
      tell(Level::Ok, text);
  }
  const std::string path = dir + "/.rqlited-doctor-" + std::to_string(::getpid());
  std::vector<std::chrono::nanoseconds> times;
  {
    Result<std::unique_ptr<io::File>> file = disk_.open(path, io::OpenMode::CreateNew);
    if (!file)
      return tell(Level::Bad, "cannot create a file in " + dir + ": " + file.error().text(),
                  "fix the owner or permissions of the directory");
    const std::string page(4096, 'd');
    Result<> done = (*file)->extend_with_zeros(page.size() * kSyncs);
    if (done) done = (*file)->sync();
    for (int i = 0; done && i < kSyncs; ++i) {
      const SteadyTime begun = clock_.now();
      done = (*file)->write_at(static_cast<std::uint64_t>(i) * page.size(), page);
      if (done) done = (*file)->sync();
      times.push_back(clock_.now() - begun);
    }
    (void)disk_.remove(path);
    if (!done)
      return tell(Level::Bad, "a test write with fsync failed: " + done.error().text(),
                  "check the free space and the kernel log (dmesg); replace the disk if it has I/O errors");
  }
  std::ranges::sort(times);
  const auto median = times[times.size() / 2], worst = times.back();
  const std::string text = "fsync latency is " + go_duration_text(median) + " (median of " + std::to_string(kSyncs) +
                           "), " + go_duration_text(worst) + " maximum";
  if (median > 20ms)
    tell(Level::Warning, text,
         "every commit waits for an fsync: use an SSD, or a disk with a power-loss-protected write cache");
  else if (worst > 500ms)
    tell(Level::Warning, text,
         "check for other processes that use this disk: stalls this long can trigger leader elections");
  else
    tell(Level::Ok, text);
  if (median < 5us)
    tell(Level::Warning, "fsync is too fast to be reaching the disk; a power failure could lose committed writes",
         "check that the file system is not mounted with nobarrier and that the virtual disk does not ignore flushes");
}

void Doctor::look_at_port(const char* what, const char* flag, const std::string& addr) {
  const Result<> bound = can_bind(addr, kNameTime);
  const std::string whose = std::string(what) + " address " + addr;
  if (bound && running_)
    return tell(Level::Warning, whose + " is free, although a node is running on this directory",
                "run doctor with the same configuration as that node");
  if (bound) return tell(Level::Ok, whose + " is free");
  if (bound.error().code != Errc::AlreadyExists)
    return tell(Level::Bad, whose + " cannot be bound: " + bound.error().detail,
                std::string("specify an address of this machine with ") + flag);
  if (running_) return tell(Level::Ok, whose + " is in use, presumably by the running node");
  tell(Level::Bad, whose + " is in use by another process",
       std::string("stop that process (ss -ltnp shows it), or choose another port with ") + flag);
}

void Doctor::look_at_ports() {
  area_ = "ports";
  look_at_port("HTTP", "-http-addr", options_.http_addr);
  look_at_port("Raft", "-raft-addr", options_.raft_addr);
}

void Doctor::look_at_certificates(const char* side, const std::string& cert, const std::string& key,
                                  const std::string& ca, const std::string& host, bool verified_by_ca,
                                  Level wrong_host) {
  if (cert.empty()) return;
  area_ = "certificates";
  const std::string flag = std::string("-") + side + "-";
  const Result<CertificateFacts> facts = read_certificate(cert);
  if (!facts) return;  // diagnose_files() has reported it
  const std::string who = cert + " (CN " + facts->subject + ")";
  if (facts->not_before > clock_.wall())
    tell(Level::Bad, who + " is not valid before " + rfc3339_text(facts->not_before),
         "check the system clock, or wait until then");
  if (const Result<> fits = key_fits(cert, key); !fits)
    tell(Level::Bad, fits.error().detail, "set " + flag + "key to the private key of that certificate");
  if (!ca.empty() && verified_by_ca) {
    if (const Result<> good = is_vouched_for(cert, ca); !good)
      tell(Level::Bad, ca + " does not verify " + cert + ": " + good.error().detail,
           "sign the certificates of all nodes with the CA in " + flag + "ca-cert, as `rqlited init -renew` does");
  }
  if (!host.empty() && !names_host(cert, host)) {
    const std::string names = joined(facts->names);
    tell(wrong_host,
         who + " is not valid for host '" + host + "' (valid for: " + (names.empty() ? "nothing" : names) + ")",
         std::string(wrong_host == Level::Bad ? "other nodes will reject this node: " : "") +
             "install this node's own certificate, or add the host to its subject alternative names" +
             " (`rqlited init -renew` adds it)" +
             (side[0] == 'n' ? ", or set -node-verify-server-name" : ""));
  }
}

// Returns the response if its status is 200 or `other_status`. Otherwise reports that `check` was skipped, and why.
std::optional<web::Response> Doctor::usable(const NodeClient& client, const std::string& check,
                                            const Result<web::Response>& response, int other_status) {
  if (response && (response->status == 200 || response->status == other_status)) return *response;
  const bool refused = response && response->status == 401;
  skip(check + " is skipped: " +
           (refused    ? "the node requires valid credentials"
            : response ? "status " + response->status_text()
                       : response.error().detail),
       refused ? client.credentials_advice() : "check the node's log, and run doctor again");
  return std::nullopt;
}

void Doctor::show_findings(const std::string& json) {
  const JsonDocument document(json);
  if (!document["findings"].is_array())
    return skip("the check of the cluster is skipped: the node's response to /findings is unreadable",
                "check that this address belongs to the node");
  for (const JsonValue& one : document["findings"].elements()) {
    const auto text = [&one](const char* name) -> std::string { return one[name].c_str(); };
    Finding finding{.level = Level::Warning, .area = text("area"), .text = text("cause"), .advice = text("remedy")};
    for (const Level level : {Level::Ok, Level::Bad})
      if (text("severity") == health::severity_of(level)) finding.level = level;
    const bool is_own_readiness = text("code") == "not_ready" && text("node") == options_.node_id;
    if (!of_files_.contains(finding.text) && !is_own_readiness) told_(finding);
  }
  if (document["complete"].as<bool>() == false)
    skip("the check of the nodes and of some databases is skipped: the user's status permission is limited",
         "set RQLITE_USER and RQLITE_PASSWORD to a user with the status permission, without @");
}

void Doctor::look_at_cluster() {
  area_ = "cluster";
  for (const std::string& addr : options_.join) {
    if (addr == options_.raft_adv_addr || addr == options_.raft_addr) continue;
    const Result<> reached = reach(addr, kProbeTime);
    if (reached)
      tell(Level::Ok, "join address " + addr + " accepts connections");
    else
      tell(Level::Bad, "join address " + addr + " cannot be reached: " + reached.error().detail,
           "start that node first, or open its Raft port in the firewall");
  }
  if (running_) look_at_running_node();
}

void Doctor::look_at_running_node() {
  const Result<> bound = can_bind(options_.http_addr, kNameTime);
  const bool local = !bound && bound.error().code == Errc::AlreadyExists;
  const auto no_response = [this](const std::string& detail) {
    tell(Level::Bad, "the node does not respond at " + http_url(!options_.http_cert.empty(), detail),
         "check its log, and run doctor with the same configuration as the node");
  };
  if (local && options_.http_adv_addr != options_.http_addr)
    if (const Result<> reached = reach(options_.http_adv_addr, kProbeTime); !reached)
      no_response(options_.http_adv_addr + ": " + reached.error().detail);

  const NodeClient client(options_, access_, disk_, local);
  const Result<web::Response> readyz = client.get("/readyz", "ready", 2 * kProbeTime);
  if (!readyz && readyz.error().code == Errc::Unauthorized)
    return skip("the checks of the running node are skipped: " + readyz.error().detail, client.tls_advice());
  if (!readyz) return no_response(readyz.error().detail);
  if (const auto ready = usable(client, "the readiness check", readyz, 503)) {
    if (ready->status == 200)
      tell(Level::Ok, "the node is ready");
    else
      tell(Level::Bad, "the node is not ready: " + ready->body.substr(ready->body.rfind('\n') + 1),
           "see the findings below and the node's log");
  }
  const auto findings =
      usable(client, "the check of the cluster", client.get("/findings?all", "status", 3 * kProbeTime), 404);
  if (findings && findings->status == 404)
    skip("the check of the cluster is skipped: the node runs an earlier release",
         "restart it with this release, or run doctor of its own");
  else if (findings)
    show_findings(findings->body);
}

}  // namespace

bool examine(const config::Options& options, const Access& access, io::Disk& disk, const Clock& clock,
             const std::function<void(const Finding&)>& told) {
  return Doctor(options, access, disk, clock, told).run();
}

void examine_configuration(const config::Options& options, io::Disk& disk, const Clock& clock,
                           const std::function<void(const Finding&)>& told) {
  Doctor(options, Access(), disk, clock, told).run_on_configuration();
}

std::string finding_text(const Finding& finding) {
  static constexpr const char* kMarks[] = {"[ ok ] ", "[warn] ", "[BAD!] "};
  std::string out = kMarks[static_cast<int>(finding.level)] + finding.area + ": " + finding.text + "\n";
  if (!finding.advice.empty()) out += "       -> " + finding.advice + "\n";
  return out;
}

}  // namespace rq::ops
