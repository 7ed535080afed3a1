#include "shell/app_rules.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "base/database_name.h"
#include "base/hex.h"
#include "base/letters.h"
#include "base/strings.h"
#include "shell/options.h"
#include "shell/user_text.h"

namespace rq::shell {
namespace {

using connect::Origin;
using connect::Stack;

struct ImportKind {
  char letter;
  std::string_view flags;
  std::vector<Stack> stacks;  // those that read its encodings
};

ImportKind import_kind(char letter) {
  for (const ImportKind& kind : {ImportKind{'d', "with --for django", {Stack::Django}},
                                 ImportKind{'s', "with --for sqlalchemy", {Stack::SqlAlchemy}},
                                 ImportKind{'j', "with --for jdbc", {Stack::Spring, Stack::Java}},
                                 ImportKind{'t', "with --for jdbc --text-times", {Stack::Spring, Stack::Java}},
                                 ImportKind{'g', "with --for go", {Stack::Gorm, Stack::Go}},
                                 ImportKind{'p', "with --for prisma", {Stack::Prisma}}})
    if (kind.letter == letter) return kind;
  return ImportKind{
      'n', "without --for", {Stack::Python, Stack::Drizzle, Stack::Kysely, Stack::Knex, Stack::TypeScript}};
}

Origin origin_of(const AppState& state, const Contents& data) {
  if (data.tables.empty()) return Origin::Empty;
  const Origin origin = connect::origin_of_data(data.application_id);
  return origin == Origin::Unknown && state.file ? Origin::SqliteFile : origin;
}

// A pattern does not count, because its users did not ask for this database.
std::vector<std::string> users_granted_by_name(const Json& access, const std::string& database) {
  const auto names_it = [&](const std::string& one) { return one.substr(0, one.find(':')).ends_with("@" + database); };
  std::vector<std::string> users;
  for (const Json& user : access["users"].elements())
    if (std::ranges::any_of(texts_of(user["perms"]), names_it)) users.push_back(user["name"].text());
  return users;
}

// The ID of a token is the beginning of its secret's SHA-256 (auth/access.h).
bool is_secret_of(const Json& token, const std::string& secret) {
  const std::vector<unsigned char> bytes(secret.begin(), secret.end());
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  ::SHA256(bytes.data(), bytes.size(), digest.data());
  return !token["expired"].truth() && hex_of(std::string(digest.begin(), digest.end())).starts_with(token["id"].text());
}

// Returns everything that is in the way, each with its remedy.
std::vector<std::string> plan_user(const std::string& name, const AppState& state, AppPlan& plan) {
  if (state.access.is(Json::Kind::Null)) return {};
  const Json* const user = find_user(state.access, name);
  const std::string removal = "delete the file " + state.secret_file;
  if (user == nullptr) {
    plan.secret = SecretSource::NewUser;
    if (!state.secret) return {};
    return {"a secret is saved for " + name + ", but this cluster has no such user (" + removal + ")"};
  }
  if ((*user)["database"].text() != name) return {"the user " + name + " exists and has another purpose"};
  const auto is_saved = [&](const Json& token) { return state.secret && is_secret_of(token, *state.secret); };
  if (std::ranges::any_of((*user)["tokens"].elements(), is_saved)) plan.secret = SecretSource::Saved;
  const std::vector<std::string> held = texts_of((*user)["perms"]);
  plan.grants = std::ranges::count(held, "query@" + name) == 0 || std::ranges::count(held, "execute@" + name) == 0;
  // The saved secret shows that the user is this application's. For an existing database, it may have been locked out.
  if (!plan.grants || (plan.secret == SecretSource::Saved && (plan.creates || state.is_new))) return {};
  return {"the user " + name + " exists without its permissions (to keep its secret, run .grant " + name + " query@" +
          name + " execute@" + name + "; for a new one, run .user drop " + name +
          (state.secret ? " and " + removal : "") + ")"};
}

}  // namespace

Result<AppArguments> parse_app_arguments(std::span<const std::string> words) {
  const Error usage{Errc::BadRequest, "usage: .app add NAME [--for STACK] [--from FILE [--encoding NAME]]"};
  if (words.empty() || !equal_but_case(words[0], "add")) return fail(usage);
  std::vector<std::string> names, stacks, files, encodings;
  for (std::size_t i = 1; i < words.size(); ++i) {
    const std::string option = words[i].substr(0, words[i].find('='));
    const std::string_view key = option.starts_with('-') ? trimmed(option, "-") : "";
    std::vector<std::string>& values = key == "for" ? stacks : key == "from" ? files : encodings;
    if (key.empty())
      names.push_back(words[i]);
    else if ((key != "for" && key != "from" && key != "encoding") || (option == words[i] && i + 1 == words.size()))
      return fail(usage);
    else
      values.push_back(option == words[i] ? words[++i] : words[i].substr(option.size() + 1));
  }
  if (names.size() != 1 || stacks.size() > 1 || files.size() > 1 || std::ranges::count(files, "") > 0 ||
      encodings.size() > files.size())
    return fail(usage);
  AppArguments out{.name = names[0], .stack = {}, .file = joined(files), .encoding = joined(encodings)};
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
  std::vector<std::string> obstacles = plan_user(name, state, plan);
  std::vector<std::string> users = users_granted_by_name(state.access, name);
  if (plan.creates || state.is_new) std::erase(users, name);
  if (plan.creates && !users.empty())
    obstacles.push_back("other users already have permissions for a database " + name + ": " + joined(users) +
                        " (see .users, and run .revoke)");
  else if (plan.sets_edition && (!present.tables.empty() || !users.empty()))
    obstacles.push_back("the database " + name + " is in edition 1 and " +
                        (users.empty() ? "has data" : "has the user " + users.front()) + " (run .use " + name +
                        " and .edition 2)");
  if (!obstacles.empty())
    return fail(Errc::BadRequest, "the name is taken: " + joined(obstacles, ", and ") + ". Another name avoids this");
  plan.loads = state.file && present.tables.empty();
  plan.origin = origin_of(state, state.file.value_or(present));
  return plan;
}

std::vector<std::string> origin_notes(Origin origin, const Contents& data, std::optional<Stack> stack) {
  if (origin == Origin::SqliteFile)
    return {
        "the application no longer has a file. Turn off its own file backups and PRAGMA wal_checkpoint, and back "
        "up the cluster instead. For example, PocketBase's backup would report success with an empty archive",
        "foreign keys are now enforced, and a string in SQL needs single quotes",
        "row locks are off, because the application was written for one writer, so its transactions write in turn"};
  std::vector<std::string> notes;
  const Stack chosen = stack.value_or(Stack::Java);
  if (origin == Origin::Unknown && (chosen == Stack::Java || chosen == Stack::Spring))
    notes.push_back("for Java and Spring: " + std::string(connect::kJavaWarning));
  const std::optional<connect::ImportMark> mark = connect::import_mark(data.application_id);
  if (!mark) return notes;
  const ImportKind kind = import_kind(mark->letter);
  if (!stack || std::ranges::count(kind.stacks, *stack) == 0)
    notes.push_back("the data was imported " + std::string(kind.flags) +
                    ". A stack that stores times and UUIDs differently will misread them, or not find rows by them");
  if ((kind.letter == 'd' || kind.letter == 's') && !mark->means_postgresql)
    notes.emplace_back(
        "the data was imported without --compatibility postgresql, so create each index and constraint on an "
        "expression, such as lower(email), again");
  return notes;
}

}  // namespace rq::shell
