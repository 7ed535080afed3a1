// Permissions: what the "perms" of a user grant in each database (docs/operate/security.md). Pure.
//
//   query            in `main` only. `all`, and the permissions that concern no one database, count everywhere.
//   query@shop       in that database; `query@tenant-*` and `query@*` are patterns.
//   all@shop         all permissions of that database. That excludes `databases`, which could lift its quota.
//   read@shop:orders queries of that table and of the schema. Any such grant, or `query`, implies kRead.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace rq::auth {

using Permissions = std::set<std::string, std::less<>>;

// What a route needs whose queries are limited to granted_tables(), unless the user also has `query`.
inline constexpr std::string_view kRead = "read";

bool grants(const Permissions& held, std::string_view permission, std::string_view database);
// Those that count in the database, without `@`.
Permissions permissions_in(const Permissions& held, std::string_view database);
std::vector<std::string> granted_tables(const Permissions& held, std::string_view database);
bool has_table_grants(const Permissions& held);
std::string_view database_of_permission(std::string_view text);  // a name or pattern; empty without `@`
// Why the text grants nothing, for the operator; empty if it is a valid permission.
std::string permission_problem(std::string_view text);
// Whether a release that knows only `main` lets the holder read or write data.
bool reaches_main_data(const Permissions& held);

}  // namespace rq::auth
