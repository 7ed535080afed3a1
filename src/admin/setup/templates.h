// The configuration files of `rqlited init`. People edit them, so a later change replaces single lines. Pure.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "setup/hosts.h"

namespace rq::setup {

inline constexpr const char* kNodeCommonName = "rqlite-node";
inline constexpr const char* kJoinUser = "nodes";
inline constexpr const char* kArchiveFile = "history.json";
inline constexpr const char* kArchiveKeyFile = "history.key";
inline constexpr const char* kArchiveCredentialsFile = "history-credentials.json";

using Values = std::map<std::string, std::string>;  // by key, in the syntax of the file

std::string alert_rules();  // examples/monitoring/alerts.yml
// These three lack the values below.
std::string node_template();
std::string admin_template(const std::string& password);
std::string prometheus_template();

Values node_values(const std::string& id, const Host& host);
Values cluster_values(const std::vector<Host>& hosts);  // of every node
Values admin_values(const std::vector<Host>& hosts);
Values prometheus_values(const std::vector<Host>& hosts);

// Errc::BadRequest unless each key begins exactly one line, which also holds its whole value.
Result<std::string> with_values(std::string_view file, const Values& values);

// A systemd drop-in that lets the service write to a directory.
Result<std::string> service_settings(const std::string& directory);

}  // namespace rq::setup
