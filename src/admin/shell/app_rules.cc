#include "shell/app_rules.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "base/database_name.h"
#include "base/hex.h"
#include "base/letters.h"
#include "shell/options.h"
#include "shell/user_text.h"

namespace rq::shell {
namespace {

using connect::Origin;
using connect::Stack;

// rqlite-pg-import sets the application ID to "RQP" and a letter for its --for (tools/pgimport/cli.py). That letter is
// a capital one with --compatibility postgresql.
constexpr std::int64_t kImportMark = 0x525150;
struct ImportKind {
  char letter;
  std::string_view flags;
  std::vector<Stack> stacks;  // those that read its encodings
};

std::optional<ImportKind> import_kind(const Contents& data) {
  if (data.application_id / 256 != kImportMark) return std::nullopt;
  const std::string letter = lower_case(std::string(1, static_cast<char>(data.application_id % 256)));
  for (const ImportKind& kind : {ImportKind{'d', "with --for django", {Stack::Django}},
                                 ImportKind{'s', "with --for sqlalchemy", {Stack::SqlAlchemy}},
                                 ImportKind{'j', "with --for jdbc", {Stack::Spring, Stack::Java}},
                                 ImportKind{'t', "with --for jdbc --text-times", {Stack::Spring, Stack::Java}},
                                 ImportKind{'g', "with --for go", {Stack::Gorm, Stack::Go}},
                                 ImportKind{'p', "with --for prisma", {Stack::Prisma}}})
    if (kind.letter == letter[0]) return kind;
  return ImportKind{
      'n', "without --for", {Stack::Python, Stack::Drizzle, Stack::Kysely, Stack::Knex, Stack::TypeScript}};
}

Origin origin_of(const AppState& state, const Contents& data) {
  if (data.tables.empty()) return Origin::Empty;
  if (const auto kind = import_kind(data)) return kind->letter == 't' ? Origin::PostgreSqlForJava : Origin::PostgreSql;
  return state.file ? Origin::SqliteFile : Origin::Unknown;
}

// Empty if there is none. A pattern does not count, because its users did not ask for this database.
std::string user_granted_by_name(const Json& access, const std::string& database) {
  for (const Json& user : access["users"].elements())
    for (const std::string& one : texts_of(user["perms"]))
      if (one.substr(0, one.find(':')).ends_with("@" + database)) return user["name"].text();
  return {};
}

bool is_user_of_app(const Json& user, const std::string& name) {
  const std::vector<std::string> held = texts_of(user["perms"]);
  return user["database"].text() == name && std::ranges::count(held, "query@" + name) > 0 &&
         std::ranges::count(held, "execute@" + name) > 0;
}

// The ID of a token is the beginning of its secret's SHA-256 (auth/access.h).
bool is_secret_of(const Json& token, const std::string& secret) {
  const std::vector<unsigned char> bytes(secret.begin(), secret.end());
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  ::SHA256(bytes.data(), bytes.size(), digest.data());
  return !token["expired"].truth() && hex_of(std::string(digest.begin(), digest.end())).starts_with(token["id"].text());
}

Result<SecretSource> secret_source(const std::string& name, const AppState& state) {
  if (state.access.is(Json::Kind::Null)) return SecretSource::None;
  const Json* const user = find_user(state.access, name);
  if (user == nullptr && state.secret)
    return fail(Errc::BadRequest, "passwords/" + name + " exists beside the profile, but this cluster has no user " +
                                      name + "; remove that file, or choose another name");
  if (user == nullptr) return SecretSource::NewUser;
  if (!is_user_of_app(*user, name))
    return fail(Errc::BadRequest, "the user " + name + " exists with other permissions or another default database; " +
                                      "choose another name, or remove it with .user drop " + name);
  const std::vector<Json>& tokens = (*user)["tokens"].elements();
  const auto is_saved = [&](const Json& token) { return is_secret_of(token, *state.secret); };
  if (state.secret) return std::ranges::any_of(tokens, is_saved) ? SecretSource::Saved : SecretSource::None;
  // The use of a password from the users file is not recorded. A user without tokens was locked out on purpose.
  const auto is_unused = [](const Json& token) { return token.has("created") && !token.has("last_used"); };
  return !tokens.empty() && std::ranges::all_of(tokens, is_unused) ? SecretSource::NewToken : SecretSource::None;
}

}  // namespace

Result<AppArguments> parse_app_arguments(std::span<const std::string> words) {
  const Error usage{Errc::BadRequest, "usage: .app add NAME [--for STACK] [--from FILE]"};
  if (words.empty() || !equal_but_case(words[0], "add")) return fail(usage);
  std::vector<std::string> names, stacks, files;
  for (std::size_t i = 1; i < words.size(); ++i) {
    const std::string option = words[i].substr(0, words[i].find('='));
    const std::string_view key = option.starts_with('-') ? trimmed(option, "-") : "";
    if (key.empty())
      names.push_back(words[i]);
    else if ((key != "for" && key != "from") || (option == words[i] && i + 1 == words.size()))
      return fail(usage);
    else
      (key == "for" ? stacks : files).push_back(option == words[i] ? words[++i] : words[i].substr(option.size() + 1));
  }
  if (names.size() != 1 || stacks.size() > 1 || files.size() > 1 || std::ranges::count(files, "") > 0)
    return fail(usage);
  AppArguments out{.name = names[0], .stack = {}, .file = files.empty() ? "" : files[0]};
  RQ_CHECK(check_database_name(out.name));
  if (out.name == kMainDatabase || is_reserved_database_name(out.name))
    return fail(Errc::BadRequest, "the name " + out.name + " is reserved; choose another");
  if (!stacks.empty()) {
    RQ_TRY(out.stack, connect::parse_stack(stacks[0]));
  }
  return out;
}

Result<AppPlan> plan_app(const std::string& name, const AppState& state) {
  const Contents present = state.database.value_or(Contents());
  AppPlan plan{.creates = !state.database, .sets_edition = !state.database || state.edition != 2};
  RQ_TRY(plan.secret, secret_source(name, state));
  const std::string user = user_granted_by_name(state.access, name);
  if (plan.creates && !user.empty())
    return fail(Errc::BadRequest, "the user " + user + " already has permissions for a database " + name +
                                      "; choose another name, or remove them with .revoke");
  if (plan.sets_edition && (!present.tables.empty() || !user.empty()))
    return fail(Errc::BadRequest, "the database " + name + " is in edition 1 and " +
                                      (user.empty() ? "has data" : "has the user " + user) +
                                      "; choose another name, or first run .use " + name + " and .edition 2");
  plan.loads = state.file && present.tables.empty();
  if (state.file && !plan.loads &&
      (state.file->application_id != present.application_id ||
       !std::ranges::includes(present.tables, state.file->tables)))
    return fail(Errc::BadRequest, "the database " + name + " has other data, so the file was not loaded; choose " +
                                      "another name, or omit --from to print the settings");
  plan.origin = origin_of(state, state.file.value_or(present));
  return plan;
}

std::vector<std::string> origin_notes(Origin origin, const Contents& data, std::optional<Stack> stack) {
  if (origin == Origin::SqliteFile)
    return {
        "the application no longer has a file. Turn off its own file backups and PRAGMA wal_checkpoint, and back "
        "up the cluster instead. For example, PocketBase's backup would report success with an empty archive",
        "foreign keys are now enforced, and a string in SQL needs single quotes"};
  std::vector<std::string> notes;
  const std::optional<ImportKind> kind = import_kind(data);
  if (!kind) return notes;
  if (!stack || std::ranges::count(kind->stacks, *stack) == 0)
    notes.push_back("the data was imported " + std::string(kind->flags) +
                    ". A stack that stores times and UUIDs differently will misread them, or not find rows by them");
  if ((kind->letter == 'd' || kind->letter == 's') && data.application_id % 256 == kind->letter)
    notes.emplace_back(
        "the data was imported without --compatibility postgresql, so create each index and constraint on an "
        "expression, such as lower(email), again");
  return notes;
}

}  // namespace rq::shell
