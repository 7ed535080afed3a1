#include "access/change_rules.h"

#include <algorithm>

#include "base/go_text.h"
#include "base/json_writer.h"

namespace rq::access {
namespace {

constexpr std::size_t kNameBytesMax = 128, kChangesRemembered = 64;
constexpr std::size_t kSlackBytes = std::size_t{64} << 10U;  // beyond kBytesMax, so that secrets can be rotated

Result<> check_new_name(std::string_view name) {
  const auto forbidden = [](char c) {
    return static_cast<unsigned char>(c) <= ' ' || c == ':' || c == '/' || c == 0x7f;
  };
  if (!name.empty() && name.size() <= kNameBytesMax && std::ranges::none_of(name, forbidden)) return {};
  return fail(Errc::BadRequest, "a user's name has 1 to 128 bytes, and no space, colon or slash");
}

// A user of the file becomes one of the cluster, and its passwords stay valid.
Result<auth::Account*> account_of(auth::Access& access, const std::string& name, const Leader& leader) {
  if (!is_utf8(name)) return fail(Errc::BadRequest, "a user's name must be UTF-8");
  if (name == "*" || (!name.empty() && name == leader.join_as))
    return fail(Errc::AlreadyExists, "user " + json_string(name) +
                                         (name == "*" ? " stands for all clients" : " is how the nodes join") +
                                         ", and can be changed only in the users file");
  if (const auto known = access.accounts.find(name); known != access.accounts.end()) return &known->second;
  const auth::User* const user = access.dropped.contains(name) ? nullptr : leader.file.find(name);
  if (user == nullptr) return fail(Errc::NotFound, "no such user: " + json_string(name));
  return &(
      access.accounts[name] = {.permissions = user->permissions, .database = user->database, .file_passwords = true});
}

Result<> grant(auth::Account& account, const Change& change) {
  for (const std::string& permission : change.grant()) {
    if (!is_utf8(permission)) return fail(Errc::BadRequest, "a permission must be UTF-8");
    if (std::string problem = auth::permission_problem(permission); !problem.empty())
      return fail(Errc::BadRequest, std::move(problem));
    if (!account.database.empty() && auth::database_of_permission(permission).empty())
      return fail(
          Errc::BadRequest,
          "each permission of a user with a default database must name a database, as in query@" + account.database);
    account.permissions.insert(permission);
  }
  return {};
}

Result<> put_user(auth::Access& access, const Change& change, const Leader& leader) {
  if (!change.database().empty() && !is_database_name(change.database()))
    return fail(Errc::BadRequest, "the default database must be the name of one database, in lower case");
  if (const Result<auth::Account*> known = account_of(access, change.name(), leader); !known) {
    if (known.error().code != Errc::NotFound) return fail(known.error());
    RQ_CHECK(check_new_name(change.name()));
    access.dropped.erase(change.name());
  }
  auth::Account& account = access.accounts[change.name()];
  account.database = change.database() == kMainDatabase ? "" : change.database();
  account.permissions.clear();
  return grant(account, change);
}

// Revoking what a user does not hold is an error, because a wider permission or another spelling may still grant it.
Result<> alter_user(auth::Account& account, const Change& change) {
  for (const std::string& permission : change.revoke())
    if (!account.permissions.contains(permission))
      return fail(Errc::NotFound, "user " + json_string(change.name()) + " does not have " + json_string(permission) +
                                      "; its permissions are " + json_strings(account.permissions));
  for (const std::string& permission : change.revoke()) account.permissions.erase(permission);
  if (change.has_time_limit_ms()) account.time_limit_ms = change.time_limit_ms();
  return grant(account, change);
}

Result<> create_token(auth::Account& account, const Change& change, std::int64_t now_ms) {
  if (account.tokens.size() >= kTokensMax)
    std::erase_if(account.tokens, [now_ms](const auth::Token& token) { return token.expired(now_ms); });
  if (account.tokens.size() >= kTokensMax)
    return fail(Errc::AlreadyExists, "a user can have " + std::to_string(kTokensMax) + " tokens; revoke one first");
  account.tokens.push_back({.hash = change.token_hash(), .created_ms = now_ms, .expires_ms = change.expires_ms()});
  return {};
}

Result<> add_user(auth::Access& access, const Change& change, const Leader& leader) {
  if (account_of(access, change.name(), leader))
    return fail(Errc::AlreadyExists, "user " + json_string(change.name()) + " already exists");
  RQ_CHECK(put_user(access, change, leader));
  auth::Account& account = access.accounts[change.name()];
  account.time_limit_ms = change.time_limit_ms();
  return create_token(account, change, leader.now_ms);
}

// The error does not repeat the ID, because it may be a secret that was given by mistake.
Result<> revoke_token(auth::Access& access, const std::string& id, const Leader& leader) {
  if (id.starts_with(kFileToken)) {
    RQ_TRY(auth::Account* const account, account_of(access, id.substr(kFileToken.size()), leader));
    if (std::exchange(account->file_passwords, false)) return {};
  }
  for (auto& [name, account] : access.accounts)
    if (std::erase_if(account.tokens, [&id](const auth::Token& token) { return token.id() == id; }) != 0) return {};
  return fail(Errc::NotFound, "no token has this ID; .users or GET /access lists the IDs");
}

Result<> edit(auth::Access& access, const Change& change, const Leader& leader) {
  if (!Change::Kind_IsValid(change.kind())) return fail(Errc::BadRequest, "the leader does not know this change");
  if (change.kind() == Change::PUT_USER) return put_user(access, change, leader);
  if (change.kind() == Change::ADD_USER) return add_user(access, change, leader);
  if (change.kind() == Change::REVOKE_TOKEN) return revoke_token(access, change.name(), leader);
  RQ_TRY(auth::Account* const account, account_of(access, change.name(), leader));
  if (change.kind() == Change::ALTER_USER) return alter_user(*account, change);
  if (change.kind() == Change::CREATE_TOKEN) return create_token(*account, change, leader.now_ms);
  access.accounts.erase(change.name());
  access.dropped.insert(change.name());
  return {};
}

enum class Administrator : std::uint8_t { None, UntilExpiry, Permanent };

Administrator administrator_in(const auth::Access& access, const Leader& leader) {
  const auth::CredentialStore users = leader.file.with(access, leader.now_ms);
  Administrator found = Administrator::None;
  for (const auto& [name, user] : users.users()) {
    if (!user.permissions.contains("all")) continue;
    if (!user.passwords.empty() || std::ranges::count(user.tokens, 0, &auth::Token::expires_ms) != 0)
      return Administrator::Permanent;
    if (!user.tokens.empty()) found = Administrator::UntilExpiry;
  }
  return found;
}

}  // namespace

Result<auth::Access> apply(auth::Access access, const Change& change, const Leader& leader) {
  const Administrator before = administrator_in(access, leader);
  RQ_CHECK(edit(access, change, leader));
  if (administrator_in(access, leader) < before)
    return fail(Errc::AlreadyExists,
                "this would lock out the last administrator; first give a user with the permission all a token that "
                "does not expire");
  access.changed_ms = leader.now_ms;
  access.recent_changes.push_back(change.id());
  if (access.recent_changes.size() > kChangesRemembered) access.recent_changes.erase(access.recent_changes.begin());
  // Access can always be taken away, even though remembering that can take a few bytes.
  const bool is_token = change.kind() == Change::CREATE_TOKEN;
  const bool adds = change.kind() == Change::PUT_USER || creates_token(change) || !change.grant().empty();
  if (adds && encode(access).size() > kBytesMax + (is_token ? kSlackBytes : 0))
    return fail(Errc::AlreadyExists,
                "the cluster's users have reached the limit of 1 MiB; drop users or revoke tokens");
  return access;
}

bool has_applied(const auth::Access& access, const Change& change) {
  return std::ranges::count(access.recent_changes, change.id()) != 0;
}

bool remove_grants(auth::Access& access, std::string_view database) {
  const auto names_it = [database](const std::string& one) { return auth::database_of_permission(one) == database; };
  std::size_t removed = 0;
  for (auto& [name, account] : access.accounts)
    if (!auth::grants(account.permissions, "databases", database))
      removed += std::erase_if(account.permissions, names_it);
  return removed != 0;
}

std::string describe(const Change& change) {
  std::string name = json_string(change.name());
  if (change.has_time_limit_ms())
    name += " (time limit " + go_duration_text(std::chrono::milliseconds(change.time_limit_ms())) + ")";
  if (change.kind() == Change::ADD_USER)
    return "added user " + name + " with " + json_strings(change.grant()) + " and token " +
           auth::Token{change.token_hash()}.id();
  if (change.kind() == Change::PUT_USER)
    return "set the permissions of user " + name + " to " + json_strings(change.grant());
  if (change.kind() == Change::DROP_USER) return "dropped user " + name;
  if (change.kind() == Change::REVOKE_TOKEN) return "revoked token " + name;
  if (change.kind() == Change::CREATE_TOKEN)
    return "created token " + auth::Token{change.token_hash()}.id() + " for user " + name;
  return "granted " + json_strings(change.grant()) + " and revoked " + json_strings(change.revoke()) + " for user " +
         name;
}

}  // namespace rq::access
