#include "connect/settings.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"
#include "connect/templates.h"
#include "web/url_text.h"

namespace rq::connect {
namespace {

using enum Stack;
using Options = std::vector<std::pair<std::string, std::string>>;

bool is_one_of(Stack stack, std::initializer_list<Stack> stacks) { return std::ranges::count(stacks, stack) > 0; }

// Empty for the driver's default.
std::string transaction_mode(Stack stack, const Application& application) {
  if (is_one_of(stack, {Drizzle, Kysely, Knex, TypeScript})) return "";  // their default is immediate
  if (application.edition < 2) return "read_committed";
  if (!application.has_row_locks) return "immediate";
  return is_one_of(stack, {Python, Go, Java}) ? "immediate" : "";  // an unknown framework may drop FOR UPDATE
}

// In Java, the option also changes the encoding of stored values.
bool needs_compatibility(Stack stack, Origin origin) {
  if (is_one_of(stack, {Spring, Java})) return origin == Origin::Empty || origin == Origin::PostgreSqlForJava;
  return is_one_of(stack, {Django, SqlAlchemy}) &&
         (origin == Origin::PostgreSql || origin == Origin::PostgreSqlForJava);
}

Options options_of(Stack stack, const Application& application) {
  Options options;
  if (application.uses_tls && !application.ca_path.empty()) options.emplace_back("ca", application.ca_path);
  if (application.edition > 1) options.emplace_back("edition", std::to_string(application.edition));
  if (const std::string mode = transaction_mode(stack, application); !mode.empty())
    options.emplace_back("transaction_mode", mode);
  if (needs_compatibility(stack, application.origin)) options.emplace_back("compatibility", "postgresql");
  return options;
}

// The result needs no quoting in a string of any of the languages.
std::string with_query(std::string url, const Options& options) {
  for (const auto& [name, value] : options)
    url.append(url.find('?') == std::string::npos ? "?" : "&").append(name + "=" + web::url_escaped(value, "/"));
  return url;
}

std::map<std::string_view, std::string> values_of(Stack stack, const Application& application) {
  std::vector<std::string> names;
  names.reserve(application.hosts.size());
  for (const std::string& host : application.hosts)
    names.push_back(web::url_escaped(host.ends_with(":4001") ? host.substr(0, host.rfind(':')) : host, ":[]"));
  const std::string hosts = joined(names, ",");
  const bool has_user = !application.user.empty();
  const std::string secret = has_user && application.secret.empty() ? "SECRET" : application.secret;
  const std::string login = has_user ? web::url_escaped(application.user) + ":" + web::url_escaped(secret) + "@" : "";
  const std::string start = (application.uses_tls ? "rqlites://" : "rqlite://") + login;
  const std::string path = "/" + web::url_escaped(application.database);
  const Options options = options_of(stack, application);

  std::vector<std::string> entries;  // a JSON string is also a Python string
  if (application.uses_tls) entries.emplace_back("\"tls\": True");
  for (const auto& [name, value] : options)
    entries.push_back(json_string(name) + ": " + (name == "edition" ? value : json_string(value)));
  const std::string tls = application.uses_tls ? "&tls=on" : "";
  // For a list of hosts with a colon, drizzle-kit's URL parser prints a warning that contains the secret.
  const std::string kit_hosts = hosts.find(':') == std::string::npos ? hosts : names.front();
  return {{"URL", with_query(start + hosts + path, options)},
          {"KIT_URL", with_query(start + kit_hosts + path, options)},
          {"ENGINE_URL", with_query("sqlite+rqlitepp://" + login + path + "?host=" + hosts + tls, options)},
          {"HOST", json_string(hosts)},
          {"NAME", json_string(application.database)},
          {"USER", json_string(application.user)},
          {"PASSWORD", json_string(secret)},
          {"OPTIONS", joined(entries)}};
}

}  // namespace

Result<Stack> parse_stack(std::string_view name) {
  static constexpr auto kAliases = std::to_array<std::pair<std::string_view, Stack>>({{"alembic", SqlAlchemy},
                                                                                      {"drizzleorm", Drizzle},
                                                                                      {"knexjs", Knex},
                                                                                      {"ts", TypeScript},
                                                                                      {"js", TypeScript},
                                                                                      {"javascript", TypeScript},
                                                                                      {"node", TypeScript},
                                                                                      {"nodejs", TypeScript},
                                                                                      {"golang", Go},
                                                                                      {"springboot", Spring},
                                                                                      {"hibernate", Spring},
                                                                                      {"jpa", Spring},
                                                                                      {"jdbc", Java}});
  std::string word = lower_case(name);
  std::erase_if(word, [](char c) { return c == ' ' || c == '-' || c == '_' || c == '.'; });
  if (const auto* const found = std::ranges::find(kStackNames, word); found != kStackNames.end())
    return static_cast<Stack>(found - kStackNames.begin());
  for (const auto& [alias, stack] : kAliases)
    if (alias == word) return stack;
  return fail(Errc::BadRequest, "unknown stack " + json_string(name) + "; the stacks are " + joined(kStackNames));
}

std::optional<ImportMark> import_mark(std::int64_t application_id) {
  constexpr std::int64_t kPrefix = 0x525150;  // RQP
  if (application_id / 256 != kPrefix) return std::nullopt;
  const auto letter = static_cast<char>(application_id % 256);
  return ImportMark{.letter = lower_letter(letter), .means_postgresql = letter != lower_letter(letter)};
}

Origin origin_of_data(std::int64_t application_id) {
  const std::optional<ImportMark> mark = import_mark(application_id);
  return !mark ? Origin::Unknown : mark->letter == 't' ? Origin::PostgreSqlForJava : Origin::PostgreSql;
}

std::string settings_text(Stack stack, const Application& application) {
  std::string_view rest = kTemplates.at(static_cast<std::size_t>(stack));
  const std::string comment(rest.substr(0, rest.find(' ') + 1));
  const auto values = values_of(stack, application);
  std::string text;
  for (std::size_t at = 0; (at = rest.find('<')) != std::string_view::npos; rest.remove_prefix(rest.find('>', at) + 1))
    text.append(rest.substr(0, at)).append(values.at(rest.substr(at + 1, rest.find('>', at) - at - 1)));
  text += rest;
  if (!application.user.empty() && application.secret.empty())
    text += comment + "Replace SECRET with the user's secret. The shell's .token create makes a new one.\n";
  if (application.origin != Origin::Unknown) return text;
  text += comment + "If the application already has the option transaction_mode, keep it.\n";
  if (is_one_of(stack, {Spring, Java})) {
    const std::size_t line = text.rfind('\n', text.find("jdbc:rqlite")) + 1;
    const std::string indent(text.find_first_not_of(' ', line) - line, ' ');
    text.insert(line, indent + comment + std::string(kJavaWarning) + "\n");
  }
  if (is_one_of(stack, {Django, SqlAlchemy}))
    text += comment + "If it has compatibility=postgresql, keep that too. Do not add it for existing data.\n";
  return text;
}

}  // namespace rq::connect
