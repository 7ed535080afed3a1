#include "shell/user_text.h"

#include <algorithm>

#include "base/database_name.h"
#include "base/letters.h"
#include "base/strings.h"

namespace rq::shell {
namespace {

std::string expiry_of(const Json& token) {
  if (!token.has("expires")) return "never";
  return token["expires"].text() + (token["expired"].truth() ? " (expired)" : "");
}

}  // namespace

Result<UserArguments> parse_user_arguments(std::span<const std::string> words) {
  UserArguments out;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    if (!word.starts_with('-')) {
      out.words.push_back(word);
      continue;
    }
    const std::string option = word.substr(0, word.find('='));
    const std::string_view name = trimmed(option, "-");
    if (name == "password") return fail(Errc::BadRequest, "a password cannot be chosen: the cluster generates a token");
    if (name != "database" && name != "expires" && name != "time-limit")
      return fail(Errc::BadRequest, "unknown option " + option);
    std::optional<std::string>& value = name == "database"  ? out.database
                                        : name == "expires" ? out.expires
                                                            : out.time_limit;
    if (value) return fail(Errc::BadRequest, option + " is given twice");
    if (option != word)
      value = word.substr(option.size() + 1);
    else if (i + 1 < words.size())
      value = words[++i];
    if (!value || value->empty()) return fail(Errc::BadRequest, option + " needs a value");
  }
  return out;
}

std::vector<std::string> permission_list(std::span<const std::string> words) {
  std::vector<std::string> out;
  for (const std::string& word : words)
    for (const std::string_view item : list_items(word, " ")) out.emplace_back(item);
  return out;
}

std::string database_of_permissions(std::span<const std::string> permissions) {
  std::string first;
  for (const std::string& permission : permissions) {
    const std::size_t at = permission.find('@');
    const std::string kind = permission.substr(0, at);
    if (kind != "all" && kind != "query" && kind != "execute" && kind != "read") continue;
    if (at == std::string::npos) return {};
    const std::string name = permission.substr(at + 1, permission.find(':', at) - at - 1);
    if (first.empty() && is_database_name(name)) first = name;
  }
  return first;
}

bool may_contain_secret(std::string_view input) {
  const std::string text = lower_case(trimmed(input));
  const auto has = [&](std::string_view part) { return text.find(part) != std::string::npos; };
  if ((has("rqlite://") || has("rqlites://")) && has("@")) return true;
  return has("rqt_") || (text.starts_with('.') && has(" -") && has("-password"));
}

std::vector<std::string> texts_of(const Json& array) {
  std::vector<std::string> texts;
  for (const Json& element : array.elements()) texts.push_back(element.text());
  return texts;
}

const Json* find_user(const Json& access, std::string_view name) {
  for (const Json& user : access["users"].elements())
    if (user["name"].text() == name) return &user;
  return nullptr;
}

Rows user_rows(const Json& access) {
  Rows rows{.columns = {"name", "source", "permissions", "database", "token", "created", "expires", "last_used",
                        "time_limit"}};
  for (const Json& user : access["users"].elements()) {
    const auto add = [&](const Json& token, const std::string& expires) {
      rows.values.push_back({user["name"], user["source"], Json::string(joined(texts_of(user["perms"]), " ")),
                             Json::string(user["database"].text()), Json::string(token["id"].text()),
                             Json::string(token["created"].text()), Json::string(expires),
                             Json::string(token["last_used"].text()), Json::string(user["time_limit"].text())});
    };
    for (const Json& token : user["tokens"].elements()) add(token, expiry_of(token));
    if (user["tokens"].elements().empty()) add({}, "");
  }
  return rows;
}

std::vector<std::string> removed_grants(const Json& before, const Json& after, const std::string& database) {
  std::vector<std::string> commands;
  for (const Json& user : before["users"].elements()) {
    const Json* const now = find_user(after, user["name"].text());
    if (now == nullptr) continue;
    const std::vector<std::string> kept = texts_of((*now)["perms"]);
    std::string removed;
    for (const std::string& one : texts_of(user["perms"]))
      if (one.substr(0, one.find(':')).ends_with("@" + database) && std::ranges::count(kept, one) == 0)
        removed += one.find_first_of(" '") == std::string::npos ? " " + one : " \"" + one + "\"";
    if (!removed.empty()) commands.push_back(".grant " + user["name"].text() + removed);
  }
  return commands;
}

std::vector<std::string> nodes_in_doubt(const Json& access) {
  std::vector<std::string> out;
  for (const Json& node : access["nodes"].elements()) {
    if (node.has("error"))
      out.push_back("the users of node " + node["id"].text() + " are unknown: " + node["error"].text());
    else if (node["version"].text() != access["version"].text())
      out.push_back("node " + node["id"].text() + " has version " + node["version"].text() +
                    " of the users, and this list is version " + access["version"].text());
  }
  return out;
}

}  // namespace rq::shell
