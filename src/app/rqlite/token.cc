#include "app/rqlite/token.h"

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <optional>
#include <sstream>

#include "app/rqlite/password.h"
#include "auth/credentials.h"
#include "base/base64url.h"

namespace rq::app {
namespace {

constexpr std::string_view kUsage =
    "usage: rqlite token create --user NAME[:PASSWORD] [--auth FILE]\n\n"
    "Prints a token for clients that accept only a token, such as libSQL clients (authToken).\n"
    "The token contains the user name and password, so keep it secret.\n\n"
    "  --user   the user; a missing password is read from RQLITE_PASSWORD, or prompted for\n"
    "  --auth   the nodes' users file (-auth), from which to read or verify the password\n";

// The value of `--name VALUE` or `--name=VALUE` at `at`, which moves to its last word.
std::optional<std::string> value_of(const std::vector<std::string>& words, std::size_t& at, std::string_view name) {
  std::string_view word = words[at];
  word.remove_prefix(std::min(word.find_first_not_of('-'), word.size()));
  if (word == name && at + 1 < words.size()) return words[++at];
  if (word.starts_with(name) && word.substr(name.size()).starts_with('='))
    return std::string(word.substr(name.size() + 1));
  return std::nullopt;
}

Result<std::string> password_in(const std::string& file, const std::string& name, const std::string& given) {
  std::ifstream in(file);
  std::stringstream text;
  text << in.rdbuf();
  if (!in) return fail(Errc::Io, file + ": cannot read the users file");
  RQ_TRY(const auth::CredentialStore users, auth::CredentialStore::parse(text.str()));
  const auth::User* const user = users.find(name);
  if (user == nullptr) return fail(Errc::BadRequest, file + " has no user '" + name + "'");
  const auth::Password& primary = user->passwords.front();
  if (given.empty() && primary.hash.empty()) return primary.text;
  RQ_TRY(std::string password, given.empty() ? password_of(name) : given);
  if (std::ranges::none_of(user->passwords, [&](const auth::Password& valid) { return valid.matches(password); }))
    return fail(Errc::BadRequest, "wrong password for user " + name);
  return password;
}

int refuse(const std::string& text) {
  std::fputs(("rqlite token: " + text + "\n").c_str(), stderr);
  return 2;
}

}  // namespace

int run_token(const std::vector<std::string>& arguments) {
  const bool help = std::ranges::any_of(arguments, [](const auto& word) { return word == "-h" || word == "--help"; });
  if (help || arguments.empty() || arguments[0] != "create") {
    std::fputs(std::string(kUsage).c_str(), help ? stdout : stderr);
    return help ? 0 : 2;
  }
  std::string user, file;
  for (std::size_t i = 1; i < arguments.size(); ++i) {
    if (const auto value = value_of(arguments, i, "user"))
      user = *value;
    else if (const auto path = value_of(arguments, i, "auth"))
      file = *path;
    else
      return refuse("unknown argument '" + arguments[i] + "'. See --help");
  }
  const std::size_t colon = user.find(':');
  const std::string name = user.substr(0, colon);
  if (name.empty()) return refuse("--user NAME is missing");
  const std::string given = colon == std::string::npos ? "" : user.substr(colon + 1);
  const Result<std::string> password = !file.empty()   ? password_in(file, name, given)
                                       : given.empty() ? password_of(name)
                                                       : Result<std::string>(given);
  if (!password) return refuse(password.error().text());
  std::fputs((base64url(name + ":" + *password) + "\n").c_str(), stdout);
  return 0;
}

}  // namespace rq::app
