#include "auth/credentials.h"

#include <crypt.h>
#include <rapidjson/document.h>
#include <rapidjson/memorystream.h>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>

#include "base/go_json.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"
#include "text/decoder.h"
#include "text/position.h"

namespace rq::auth {
namespace {

constexpr unsigned kParseFlags = rapidjson::kParseStopWhenDoneFlag | rapidjson::kParseIterativeFlag;
constexpr std::size_t kBcryptBytes = 60, kYescryptDigest = 43;
constexpr std::array<std::string_view, 7> kKeys = {
    "username", "password", "password_hash", "secondary_password", "secondary_password_hash", "perms", "database"};

std::unexpected<Error> wrong_type(const rapidjson::Value& value, const std::string& into) {
  return fail(Errc::BadRequest, json_mismatch(value, into));
}

// The texts of a JSON file, read one after the other as Go's decoder does.
class Decoder {
 public:
  explicit Decoder(std::string_view text) : text_(text) {}

  char peek() {  // NUL: the end
    while (at_ < text_.size() && (text_[at_] == ' ' || text_[at_] == '\t' || text_[at_] == '\n' || text_[at_] == '\r'))
      ++at_;
    mark_ = at_;
    return at_ < text_.size() ? text_[at_] : '\0';
  }
  void skip() { ++at_; }
  // Of the last syntax error, or else of the value or character that was reached last.
  const text::Position& position() {
    position_.add(text_.substr(counted_, mark_ - counted_));
    counted_ = mark_;
    return position_;
  }
  Result<> value(rapidjson::Document& out) {
    if (peek() == '\0') return fail(Errc::BadRequest, "unexpected EOF");
    rapidjson::MemoryStream stream(text_.data() + at_, text_.size() - at_);
    out.ParseStream<kParseFlags>(stream);
    const std::size_t begin = at_;
    if (!out.HasParseError()) {
      at_ += stream.Tell();
      return {};
    }
    mark_ = at_ = std::min(begin + out.GetErrorOffset(), text_.size());
    if (at_ >= text_.size()) return fail(Errc::BadRequest, "unexpected EOF");
    return fail(Errc::BadRequest, json_problem(text_, out.GetParseError(), at_));
  }

 private:
  const std::string_view text_;
  std::size_t at_ = 0, mark_ = 0, counted_ = 0;  // counted_ <= mark_ <= at_
  text::Position position_;                      // of counted_
};

Result<> read_text(const rapidjson::Value& value, const std::string& field, std::string& out) {
  if (value.IsNull()) return {};
  if (!value.IsString()) return wrong_type(value, "struct field Credential." + field + " of type string");
  out.assign(value.GetString(), value.GetStringLength());
  return {};
}

Result<> read_permissions(const rapidjson::Value& value, std::set<std::string, std::less<>>& out) {
  out.clear();
  if (value.IsNull()) return {};
  if (!value.IsArray()) return wrong_type(value, "struct field Credential.perms of type []string");
  for (const rapidjson::Value& permission : value.GetArray()) {
    std::string name;
    RQ_CHECK(read_text(permission, "perms", name));
    out.insert(std::move(name));
  }
  return {};
}

// By its form; whether crypt takes it is seen when it is used.
bool is_hash(std::string_view text) {
  if (text.starts_with("$2a$") || text.starts_with("$2b$") || text.starts_with("$2y$"))
    return text.size() == kBcryptBytes;
  const std::size_t digest = text.rfind('$') + 1;
  return text.starts_with("$y$") && std::ranges::count(text, '$') == 4 && text.size() - digest == kYescryptDigest;
}

// One element of the array, as it was written.
struct Entry {
  User user;  // without its passwords
  Password primary, secondary;
  bool has_password = false;  // a string, perhaps an empty one
  bool two_names = false;
  bool bad_database = false;
  bool other_secret = false;  // some other key or value seems meant as the password
  std::vector<std::string> warnings;
};

bool suggests_secret(std::string_view lower_key, const rapidjson::Value& value) {
  if (value.IsString() && is_hash({value.GetString(), value.GetStringLength()})) return true;
  const auto contains = [lower_key](std::string_view part) { return lower_key.find(part) != std::string_view::npos; };
  return std::ranges::any_of(std::array{"pas", "pw", "word", "hash", "secret"}, contains);
}

// The field for a key whose empty value means "none"; null for other keys.
std::string* optional_secret(Entry& entry, std::string_view key) {
  if (key == "password_hash") return &entry.primary.hash;
  if (key == "secondary_password") return &entry.secondary.text;
  return key == "secondary_password_hash" ? &entry.secondary.hash : nullptr;
}

Result<Entry> read_entry(const rapidjson::Value& object) {
  Entry entry;
  User& user = entry.user;
  if (object.IsNull()) return entry;
  if (!object.IsObject()) return wrong_type(object, "value of type auth.Credential");
  std::set<std::string> seen;
  for (const auto& member : object.GetObject()) {
    const std::string_view written(member.name.GetString(), member.name.GetStringLength());
    const std::string key = lower_case(written);
    const bool repeated = !seen.insert(key).second;
    if (repeated) entry.warnings.push_back("key " + json_string(written) + " occurs more than once");
    if (key == "username") {
      const std::string before = user.name;
      RQ_CHECK(read_text(member.value, key, user.name));
      entry.two_names |= repeated && user.name != before;
    } else if (key == "password") {
      entry.other_secret |= !entry.primary.text.empty();
      entry.has_password |= member.value.IsString();
      RQ_CHECK(read_text(member.value, key, entry.primary.text));
    } else if (std::string* const secret = optional_secret(entry, key)) {
      entry.other_secret = true;
      RQ_CHECK(read_text(member.value, key, *secret));
      if (member.value.IsString() && secret->empty()) entry.warnings.push_back(json_string(key) + " is empty");
    } else if (key == "perms") {
      RQ_CHECK(read_permissions(member.value, user.permissions));
    } else if (key == "database") {
      entry.bad_database |= repeated || !read_text(member.value, key, user.database);
      if (user.database == kMainDatabase) user.database.clear();
    } else {
      entry.other_secret |= suggests_secret(key, member.value);
      entry.warnings.push_back("unknown key " + json_string(written) + " is ignored (keys: " + joined(kKeys) + ")");
    }
  }
  for (const std::string key : {"password_hash", "secondary_password_hash"})
    if (const std::string& hash = *optional_secret(entry, key); !hash.empty() && !is_hash(hash))
      return fail(Errc::BadRequest,
                  key + " of user \"" + user.name + "\" is neither bcrypt ($2b$...) nor yescrypt ($y$...)");
  return entry;
}

// Why the entry must admit nobody; empty if it is usable.
std::string_view defect_of(const Entry& entry) {
  const User& user = entry.user;
  if (entry.two_names) return "it has two user names; use a separate object for each user";
  if (user.name.empty()) return "it has no \"username\"";
  if (entry.bad_database || (!user.database.empty() && !is_database_name(user.database)))
    return "\"database\" must be the name of one database, in lower case";
  if (!user.database.empty() && user.name == "*") return "\"*\" cannot have a \"database\"";
  // An older node ignores "database", and would run the user's requests on `main`.
  const auto unscoped = [](const std::string& permission) { return permission.find('@') == std::string::npos; };
  if (!user.database.empty() && std::ranges::any_of(user.permissions, unscoped))
    return "with \"database\", each permission must name a database, as in \"query@NAME\"";
  if (user.name == "*" || !entry.primary.empty() || !entry.secondary.empty()) return {};
  if (!entry.has_password) return "it has no password; set \"password\" or \"password_hash\"";
  if (entry.other_secret) return "\"password\" is empty, but another key suggests that this is not intended";
  return {};
}

bool is_blank(char c) { return static_cast<unsigned char>(c) <= ' '; }

void add_warnings(Entry& entry) {
  const User& user = entry.user;
  const auto warn = [&entry](std::string text) { entry.warnings.push_back(std::move(text)); };
  for (const std::string& permission : user.permissions)
    if (std::string problem = permission_problem(permission); !problem.empty()) warn(std::move(problem));
  for (const auto& [key, value] : {std::pair("username", &entry.user.name), std::pair("password", &entry.primary.text),
                                   std::pair("secondary_password", &entry.secondary.text)})
    if (!value->empty() && (is_blank(value->front()) || is_blank(value->back())))
      warn(json_string(key) + " begins or ends with white space, which clients must send too");
  if (const std::string_view defect = defect_of(entry); !defect.empty())
    warn("the entry is skipped, so the user cannot log in: " + std::string(defect));
  else if (user.name == "*" && !(entry.primary.empty() && entry.secondary.empty()))
    warn("the password has no effect: every client has the permissions of \"*\"");
  else if (user.name != "*" && entry.primary.empty())
    warn(entry.secondary.empty()
             ? "the password is empty: anyone who knows the name has this user's permissions"
             : "the secondary password is the only one; rename its key to \"password\" or \"password_hash\"");
  for (const auto& [key, password] :
       {std::pair("password", &entry.primary), std::pair("secondary_password", &entry.secondary)})
    if (password->hash.empty() && is_hash(password->text))
      warn(json_string(key) + " looks like a hash but is compared as plain text; use \"" + key + "_hash\"");
}

// An empty password is valid only if it is the user's only one.
std::vector<Password> passwords_of(const Entry& entry) {
  if (entry.secondary.empty()) return {entry.primary};
  if (entry.primary.empty()) return {entry.secondary};
  return {entry.primary, entry.secondary};
}

using Users = std::map<std::string, User, std::less<>>;

void add_entry(Entry entry, std::uint64_t line, Users& users, std::vector<std::string>& warnings) {
  add_warnings(entry);
  const std::string name = entry.user.name;
  if (users.erase(name) != 0) entry.warnings.emplace_back("the entry replaces an earlier one with the same name");
  const std::string where = "line " + std::to_string(line) + (name.empty() ? "" : ", user " + json_string(name)) + ": ";
  for (const std::string& warning : entry.warnings) warnings.push_back(where + warning);
  entry.user.passwords = passwords_of(entry);
  if (defect_of(entry).empty()) users.emplace(name, std::move(entry.user));
}

// Stops at the bracket that closes the list.
Result<> read_users(Decoder& in, Users& users, std::vector<std::string>& warnings) {
  const char first = in.peek();
  if (first == '\0') return fail(Errc::BadRequest, "EOF");
  if (first != '[' && first != '{') {
    rapidjson::Document scalar;
    RQ_CHECK(in.value(scalar));
    return fail(Errc::BadRequest, "EOF");  // a lone value is taken, then there is nothing
  }
  in.skip();
  if (first == '{') {
    if (in.peek() == '\0') return fail(Errc::BadRequest, "EOF");
    if (in.peek() == '}') return {};
    return fail(Errc::BadRequest, "not at beginning of value: the file must be an array of users, [{...}]");
  }
  for (bool begun = false;; begun = true) {
    const char next = in.peek();
    if (next == '\0') return fail(Errc::BadRequest, "EOF");
    if (next == ']') return {};
    if (begun && next != ',') return fail(Errc::BadRequest, "expected comma after array element");
    if (begun) in.skip();
    rapidjson::Document object;
    RQ_CHECK(in.value(object));
    RQ_TRY(Entry entry, read_entry(object));
    add_entry(std::move(entry), in.position().line(), users, warnings);
  }
}

}  // namespace

bool equal_in_constant_time(std::string_view given, std::string_view wanted) {
  unsigned difference = given.size() == wanted.size() ? 0 : 1;
  const std::size_t size = std::max(given.size(), wanted.size());
  for (std::size_t i = 0; i < size; ++i) {
    const unsigned a = i < given.size() ? static_cast<unsigned char>(given[i]) : 0;
    const unsigned b = i < wanted.size() ? static_cast<unsigned char>(wanted[i]) : 0;
    difference |= a ^ b;
  }
  return difference == 0;
}

bool matches_hash(const std::string& password, const std::string& hash) {
  if (password.find('\0') != std::string::npos) return false;  // crypt would see only what is before
  const auto room = std::make_unique<crypt_data>();
  const char* made = crypt_rn(password.c_str(), hash.c_str(), room.get(), sizeof *room);
  return made != nullptr && equal_in_constant_time(made, hash);
}

bool Password::matches(const std::string& given) const {
  return hash.empty() ? equal_in_constant_time(given, text) : matches_hash(given, hash);
}

Result<CredentialStore> CredentialStore::parse(std::string_view file) {
  CredentialStore store;
  // Passwords are compared as bytes, so a file in a legacy encoding works for clients that send the same bytes.
  const Result<std::string> utf8 = text::decode(file);
  if (!utf8) store.warnings_.push_back(utf8.error().text() + "; the bytes are used as they are");
  Decoder in(utf8 ? std::string_view(*utf8) : file);
  if (const Result<> read = read_users(in, store.users_, store.warnings_); !read)
    return fail(Errc::BadRequest, read.error().detail + " (" + in.position().text() + ")");
  in.skip();
  if (in.peek() != '\0')
    store.warnings_.push_back(in.position().text() + ": the text after the end of the array is ignored");
  for (const auto& [name, user] : store.users_) {
    if (user.database.empty()) continue;
    store.has_default_databases_ = true;
    if (const User* const everybody = store.everybody();
        everybody != nullptr && reaches_main_data(everybody->permissions))
      return fail(Errc::BadRequest,
                  "user " + json_string(name) +
                      R"( has a "database", so "*" must not have all, query, execute, backup or load: )"
                      "an older node would run that user's requests on main. Write them as in \"query@main\"");
  }
  return store;
}

CredentialStore CredentialStore::with(const Access& access, std::int64_t now_ms) const {
  CredentialStore out = *this;
  for (const std::string& name : access.dropped) out.users_.erase(name);
  for (const auto& [name, account] : access.accounts) {
    User& user = out.users_[name];
    user = {.name = name,
            .passwords = account.file_passwords ? user.passwords : std::vector<Password>(),
            .permissions = account.permissions,
            .database = account.database,
            .tokens = account.tokens,
            .replicated = true,
            .time_limit_ms = account.time_limit_ms};
    std::erase_if(user.tokens, [now_ms](const Token& token) { return token.expired(now_ms); });
    out.has_default_databases_ |= !user.database.empty();
  }
  return out;
}

const User* CredentialStore::find(std::string_view name) const {
  const auto user = users_.find(name);
  return user == users_.end() ? nullptr : &user->second;
}

}  // namespace rq::auth
