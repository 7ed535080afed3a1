// No single mistake in a users file admits an empty password or grants more than was written, and none takes access
// away silently. Each round writes a random valid file, makes one mistake in its tokens, loads it as a node does, and
// tries every name with every password. RQ_SEED and RQ_ROUNDS select other and longer searches.
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <random>
#include <set>

#include "auth/authority.h"
#include "base/log_watch.h"

namespace rq::auth {
namespace {

constexpr const char* kHashOfSecret = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";
constexpr std::array<const char*, 4> kNames = {"admin", "reader", "member", "*"};
constexpr std::array<const char*, 4> kPermissions = {"all", "query", "execute", "load"};

struct Intended {
  std::string name, password;
  std::set<std::string> permissions;
};

struct Token {
  enum class Role : std::uint8_t { Punctuation, Key, Name, Password, Hash, Permission };
  std::string text;
  Role role = Role::Punctuation;
};
using Role = Token::Role;

class Generator {
 public:
  explicit Generator(std::uint64_t seed) : random_(seed) {
    std::array names = kNames;
    std::ranges::shuffle(names, random_);
    add("[");
    for (std::size_t i = 0, count = 2 + below(3); i < count; ++i) add_user(names[i]);
    add("\n]");
  }

  // Returns the kind of mistake.
  std::string make_mistake() {
    for (;;)
      if (std::string kind = try_mistake(below(tokens_.size())); !kind.empty()) return kind;
  }
  std::string file() const {
    std::string out;
    for (const Token& token : tokens_) out += token.text;
    return out;
  }
  // Whether the file, as it was meant, grants this.
  bool grants(const std::string& name, const std::string& password, const std::string& permission) const {
    return std::ranges::any_of(users_, [&](const Intended& user) {
      return (user.name == "*" || (user.name == name && user.password == password)) &&
             (user.permissions.contains(permission) || user.permissions.contains("all"));
    });
  }

 private:
  std::size_t below(std::size_t end) { return random_() % end; }
  void add(std::string text) { tokens_.push_back({std::move(text)}); }
  static Token string(const std::string& text, Role role) { return {'"' + text + '"', role}; }
  static std::vector<Token> field(const std::string& key, const std::string& value, Role role) {
    return {string(key, Role::Key), {":"}, string(value, role)};
  }

  void add_user(const std::string& name) {
    add(users_.empty() ? "\n{" : "},\n{");
    if (!users_.empty()) tokens_.erase(tokens_.end() - 2);  // the brace is part of the separator
    Intended user{.name = name};
    std::vector<std::vector<Token>> fields = {field("username", name, Role::Name)};
    if (name != "*") {
      const std::size_t kind = below(8);
      const bool hashed = kind < 2;
      user.password = hashed ? "secret" : kind == 2 ? "" : "pw-" + name;
      if (hashed) fields.push_back(field("password_hash", kHashOfSecret, Role::Hash));
      // A template may leave an empty password in addition to a hash.
      if (kind != 0) fields.push_back(field("password", hashed ? "" : user.password, Role::Password));
    }
    for (std::size_t i = below(3); i > 0; --i) user.permissions.insert(kPermissions[below(kPermissions.size())]);
    if (!user.permissions.empty()) {
      std::vector<Token> list = {string("perms", Role::Key), {":"}};
      for (const std::string& permission : user.permissions) {
        list.push_back({list.size() == 2 ? "[" : ","});
        list.push_back(string(permission, Role::Permission));
      }
      list.push_back({"]"});
      fields.push_back(std::move(list));
    }
    std::ranges::shuffle(fields, random_);
    for (const std::vector<Token>& tokens : fields) {
      if (&tokens != &fields.front()) add(",");
      tokens_.insert(tokens_.end(), tokens.begin(), tokens.end());
    }
    add("}");
    users_.push_back(std::move(user));
  }

  void misspell(std::string& quoted) {
    const std::size_t at = 1 + below(quoted.size() - 2);
    const char letter = "abcdehnrsw _-"[below(13)];
    const std::size_t kind = below(3);
    quoted.replace(at, kind == 0 ? 0 : 1, kind == 1 ? "" : std::string(1, letter));
  }

  // Empty: the mistake that was drawn does not apply to this token.
  std::string try_mistake(std::size_t at) {
    Token& token = tokens_[at];
    const bool secret = token.role == Role::Password || token.role == Role::Hash;
    switch (below(8)) {
      case 0:
        if (token.role != Role::Key && token.role != Role::Permission) return {};
        misspell(token.text);
        return token.role == Role::Key ? "misspelled key" : "misspelled permission";
      case 1:
        if (!secret) return {};
        tokens_[at - 2].text = std::array{R"("passwd")", R"("pwd")", R"("hash")", R"("passwordHash")"}[below(4)];
        return "another word for the key";
      case 2:  // an empty "password" is the documented way to ask for one
        if (token.role != Role::Hash && token.role != Role::Name) return {};
        token.text = R"("")";
        return "empty value";
      case 3:
        if (!secret && token.role != Role::Name) return {};
        token.text = "null";
        return "null value";
      case 4:
        if (token.text != "},\n{") return {};
        token.text = ",\n";
        return "two users in one object";
      case 5:
        if (token.role != Role::Password || token.text == R"("")") return {};
        token.text += R"(,"password":"")";
        return "leftover empty password";
      case 6:
        if (token.role != Role::Punctuation || below(4) != 0) return {};
        token.text = below(2) == 0 ? "" : token.text + token.text;
        return "missing or doubled punctuation";
      default:
        if (at == 0 || below(8) != 0) return {};
        tokens_.resize(at);
        return "truncated file";
    }
  }

  std::mt19937_64 random_;
  std::vector<Intended> users_;
  std::vector<Token> tokens_;
};

Caller identify(Authority& authority, const std::string& name, const std::string& password) {
  std::promise<Caller> promise;
  authority.identify(name, password, [&](Result<Caller> caller) { promise.set_value(*std::move(caller)); });
  return promise.get_future().get();
}

// The invariant that the file at `path` violates; empty if none.
std::string violation(const Generator& generator, const std::string& path) {
  bool warned = false;
  log::watch([&warned](log::Level level, log::Event, std::string_view, std::string_view) {
    warned |= level == log::Level::Warn;
  });
  const Result<std::unique_ptr<Authority>> authority = Authority::open(path);
  log::watch(nullptr);
  if (!authority) return authority.error().text().find("line ") == std::string::npos ? "an error has no line" : "";
  bool lost = false;
  for (const std::string name : {"", "admin", "reader", "member"})
    for (const std::string& password : {std::string(), std::string("secret"), "pw-" + name}) {
      const Caller caller = identify(**authority, name, password);
      for (const char* permission : kPermissions) {
        const bool intended = generator.grants(name, password, permission);
        if (caller.may(permission) && !intended) return password.empty() ? "admits an empty password" : "grants more";
        lost |= intended && !caller.may(permission);
      }
    }
  return lost && !warned ? "takes access away without a warning" : "";
}

std::uint64_t from_environment(const char* name, std::uint64_t standard) {
  const char* const text = std::getenv(name);
  return text == nullptr ? standard : std::stoull(text);
}

TEST(CredentialsMutation, NoMistakeGrantsAccessOrGoesUnreported) {
  log::set_level(log::Level::Error);
  const std::string path = std::filesystem::temp_directory_path() / ("rq-users-" + std::to_string(::getpid()));
  const std::uint64_t first = from_environment("RQ_SEED", 1);
  std::map<std::string, std::string> faults;  // the first example of each
  for (std::uint64_t seed = first; seed < first + from_environment("RQ_ROUNDS", 600); ++seed) {
    Generator generator(seed);
    std::string fault = generator.make_mistake() + ": ";
    std::ofstream(path) << generator.file();
    if (const std::string violated = violation(generator, path); !violated.empty())
      faults.emplace(fault.append(violated), "seed " + std::to_string(seed) + "\n" + generator.file());
  }
  std::filesystem::remove(path);
  for (const auto& [fault, example] : faults) ADD_FAILURE() << fault << ", " << example;
}

}  // namespace
}  // namespace rq::auth
