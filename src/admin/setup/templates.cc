#include "setup/templates.h"

#include <algorithm>

#include "base/json_writer.h"
#include "base/strings.h"

namespace rq::setup {
namespace {

// For addresses and IDs, JSON's strings and arrays are also those of TOML and YAML.
std::string address_list(const std::vector<Host>& hosts, Address Host::*port, std::size_t from = 0) {
  std::vector<std::string> items;
  for (std::size_t i = from; i < hosts.size(); ++i) items.push_back(json_string(to_string(hosts[i].*port)));
  return "[" + joined(items) + "]";
}

}  // namespace

std::string alert_rules() {
  return
#include "alert_rules.inc"
      ;
}

std::string node_template() {
  return R"(# The keys are the flags of `rqlited -h`. Paths are relative to this file.
data-dir = "/var/lib/rqlite/data"
node-id =
http-addr =
http-adv-addr =
raft-addr =
raft-adv-addr =
join =
bootstrap-expect =
# Set this on a machine that is too small to be the leader.
raft-avoid-leader = false

# Report missing backups, and do not serve an empty database over existing ones.
production = true
fk = true
write-timeout = "30s"
# Set this if the machine also runs other applications.
# memory-limit = "2GiB"

auth = "users.json"
join-as = ")" +
         std::string(kJoinUser) +
         R"("
http-cert = "node.pem"
http-key = "node.key"
node-cert = "node.pem"
node-key = "node.key"
node-ca-cert = "ca.pem"
node-verify-client = true
node-verify-common-name = ")" +
         kNodeCommonName + "\"\n";
}

std::string admin_template(const std::string& password) {
  return R"(# For `rqlite --profile admin.toml`.
scheme = "https"
host =
port =
alternatives =
ca-cert = "ca.pem"
user = "admin"
password = )" +
         json_string(password) + "\n";
}

std::string prometheus_template() {
  return R"(# Paths are relative to Prometheus's configuration file.
rule_files: [alerts.yml]
scrape_configs:
  - job_name: rqlite
    scheme: https
    tls_config: {ca_file: ca.pem}
    basic_auth: {username: prometheus, password_file: passwords/prometheus}
    static_configs:
      - targets:
)";
}

Values node_values(const std::string& id, const Host& host) {
  return {{"node-id", json_string(id)},
          {"http-addr", json_string(to_string(listen_address(host.http)))},
          {"http-adv-addr", json_string(to_string(host.http))},
          {"raft-addr", json_string(to_string(listen_address(host.raft)))},
          {"raft-adv-addr", json_string(to_string(host.raft))}};
}

// With the number of all nodes, some that have lost their data can never form a second cluster.
Values cluster_values(const std::vector<Host>& hosts) {
  return {{"join", address_list(hosts, &Host::raft)}, {"bootstrap-expect", std::to_string(hosts.size())}};
}

Values admin_values(const std::vector<Host>& hosts) {
  return {{"host", json_string(hosts.front().http.host)},
          {"port", std::to_string(hosts.front().http.port)},
          {"alternatives", address_list(hosts, &Host::http, 1)}};
}

Values prometheus_values(const std::vector<Host>& hosts) { return {{"- targets", address_list(hosts, &Host::http)}}; }

Result<std::string> with_values(std::string_view file, const Values& values) {
  std::string out;
  std::map<std::string, int> found;
  while (!file.empty()) {
    const std::string_view line = take_until(file, '\n');
    const std::size_t separator = line.find_first_of("=:");
    const auto value = values.find(std::string(trimmed(line.substr(0, separator))));
    const bool is_whole = std::ranges::count(line, '[') == std::ranges::count(line, ']');
    if (value == values.end() || separator == std::string_view::npos || !is_whole) {
      out.append(line) += '\n';
      continue;
    }
    ++found[value->first];
    out.append(line.substr(0, separator + 1)).append(" " + value->second) += line.ends_with('\r') ? "\r\n" : "\n";
  }
  for (const auto& [key, value] : values)
    if (found[key] != 1)
      return fail(Errc::BadRequest, "it must set " + json_string(key) + " once, on one line, not in a table");
  return out;
}

Result<std::string> service_settings(const std::string& directory) {
  const auto is_special = [](unsigned char c) { return c < ' ' || c == '"' || c == '\\' || c == '%'; };
  if (!directory.starts_with('/') || std::ranges::any_of(directory, is_special))
    return fail(Errc::BadRequest, "the directory of the archive must be an absolute path without \", \\ and %");
  return "[Service]\nReadWritePaths=\"-" + directory + "\"\n";
}

}  // namespace rq::setup
