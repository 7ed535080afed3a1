// The decisions of `.app add` (docs/reference/shell.md#applications). Pure. Each error is Errc::BadRequest.
//
// The command keeps no record of its progress. Each attempt examines the cluster and plans the steps that are missing,
// in the order of AppPlan. plan_app() accepts every state between two steps, or names the one command that is missing.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "connect/settings.h"
#include "shell/json.h"

namespace rq::shell {

struct AppArguments {
  std::string name;
  std::optional<connect::Stack> stack;
  std::string file, encoding;  // empty: none
};
Result<AppArguments> parse_app_arguments(std::span<const std::string> words);

// Of a database or a file.
struct Contents {
  std::set<std::string> tables;  // and views
  std::int64_t application_id = 0;
};

struct AppState {
  std::optional<Contents> file;
  std::optional<Contents> database;  // nullopt: it does not exist
  bool is_new = false;               // an attempt of this command has found that it did not exist
  int edition = 1, row_locks = 0;
  Json access;                        // the response to GET /access; null if the cluster has no users
  std::optional<std::string> secret;  // the content of secret_file, if that exists
  std::string secret_file;
};

enum class SecretSource : std::uint8_t {
  None,     // the cluster has no users, or no valid secret is saved here
  Saved,    // AppState::secret is that of a valid token
  NewUser,  // its first token
};
struct AppPlan {
  bool creates = false, sets_edition = false, loads = false;  // a file that is not loaded is compared
  bool grants = false;  // the drop of an earlier database has removed the user's permissions
  SecretSource secret = SecretSource::None;
  connect::Origin origin = connect::Origin::Unknown;
};
Result<AppPlan> plan_app(const std::string& name, const AppState& state);

// What will differ for an application with this data. `stack`: nullopt for all.
std::vector<std::string> origin_notes(connect::Origin origin, const Contents& data,
                                      std::optional<connect::Stack> stack);

}  // namespace rq::shell
