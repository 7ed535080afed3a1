// The arguments and the output of the commands for users (docs/reference/shell.md#users). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "shell/json.h"
#include "shell/render.h"

namespace rq::shell {

struct UserArguments {
  std::vector<std::string> words;  // all but the options
  std::optional<std::string> database, expires, time_limit;
};
// Errc::BadRequest for an unknown, repeated or empty option. The error never quotes a value.
Result<UserArguments> parse_user_arguments(std::span<const std::string> words);

// Each word is a permission or a comma-separated list of them.
std::vector<std::string> permission_list(std::span<const std::string> words);

// The database to which a user with these permissions connects; empty if `main` serves, or only patterns are named.
std::string database_of_permissions(std::span<const std::string> permissions);

// Whether typed input has the secret of a token (auth/access.h), a driver URL with credentials, or --password.
bool may_contain_secret(std::string_view input);

std::vector<std::string> texts_of(const Json& array);

// These take the response to GET /access.
const Json* find_user(const Json& access, std::string_view name);
Rows user_rows(const Json& access);                           // one for each token, and for each user without any
std::vector<std::string> nodes_in_doubt(const Json& access);  // a sentence for each that may have other users
// The .grant commands for the permissions that name the database in `before`, and that `after` lacks.
std::vector<std::string> removed_grants(const Json& before, const Json& after, const std::string& database);

}  // namespace rq::shell
