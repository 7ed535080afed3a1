#include "setup/users.h"

#include <crypt.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <memory>

#include "base/hex.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"
#include "config/go_flags.h"
#include "text/decoder.h"

namespace rq::setup {
namespace {

constexpr std::size_t kUserNameMax = 64;
constexpr unsigned kBcryptCost = 8;  // the passwords are random, so a higher one would only slow small machines

Result<std::string> hash_of(const std::string& password) {
  std::array<char, CRYPT_GENSALT_OUTPUT_SIZE> salt{};
  const auto room = std::make_unique<crypt_data>();
  const char* const hash = ::crypt_gensalt_rn("$2b$", kBcryptCost, nullptr, 0, salt.data(), salt.size()) == nullptr
                               ? nullptr
                               : ::crypt_rn(password.c_str(), salt.data(), room.get(), sizeof(crypt_data));
  if (hash == nullptr) return fail(Errc::Internal, "cannot compute a bcrypt hash");
  return std::string(hash);
}

bool is_entry_of(const JsonValue& entry, std::string_view user) {
  return std::ranges::any_of(entry.fields(), [user](const JsonField& field) {
    return equal_but_case(field.name, "username") && field.value.text() == user;
  });
}

std::string entry_with(const JsonValue& entry, const std::vector<auth::Password>& passwords) {
  constexpr std::array kKeys = {"password", "password_hash", "secondary_password", "secondary_password_hash"};
  JsonObject out;
  for (const JsonField& field : entry.fields())
    if (std::ranges::count(kKeys, lower_case(field.name)) == 0) out.raw(field.name, field.value.json());
  for (std::size_t i = 0; i < passwords.size(); ++i)
    out.text_if_any(kKeys.at(2 * i), passwords[i].text).text_if_any(kKeys.at((2 * i) + 1), passwords[i].hash);
  return out.json();
}

// As JSON, without those of the user `except`.
Result<std::vector<std::string>> entries_of(std::string_view file, std::string_view except) {
  RQ_TRY(const std::string text, text::decode(file));
  const JsonDocument document(text);
  if (!document.is_array()) return fail(Errc::BadRequest, "the users file is not one JSON array");
  std::vector<std::string> entries;
  for (const JsonValue& entry : document.elements())
    if (!is_entry_of(entry, except)) entries.push_back(entry.json());
  return entries;
}

std::string file_of(const std::vector<std::string>& entries) { return "[\n  " + joined(entries, ",\n  ") + "\n]\n"; }

}  // namespace

Result<std::string> random_password() {
  std::array<char, 16> bytes{};
  if (::getentropy(bytes.data(), bytes.size()) != 0) return fail(Errc::Internal, "the system has no random numbers");
  return hex_of({bytes.data(), bytes.size()});
}

Result<auth::Password> new_password() {
  auth::Password password;
  RQ_TRY(password.text, random_password());
  RQ_TRY(password.hash, hash_of(password.text));
  return password;
}

bool is_user_name(const std::string& name) {
  return !name.empty() && name.size() <= kUserNameMax && name.front() != '.' && name.front() != '-' &&
         lower_case(name).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-") == std::string::npos;
}

Result<std::string> with_user(std::string_view file, const NewUser& user) {
  if (!is_user_name(user.name))
    return fail(Errc::BadRequest, "invalid user name " + config::go_quoted(user.name) +
                                      ": use up to 64 letters, digits, dots, hyphens and underscores");
  if (user.permissions.empty()) return fail(Errc::BadRequest, "the list of permissions is empty");
  RQ_TRY(const auth::CredentialStore users, auth::CredentialStore::parse(file));
  if (users.find(user.name) != nullptr) return fail(Errc::BadRequest, "the user " + user.name + " already exists");
  RQ_TRY(const std::string hash, hash_of(user.password));
  const std::string entry = JsonObject()
                                .text("username", user.name)
                                .text_if_any("password", user.joins ? user.password : "")
                                .text("password_hash", hash)
                                .raw("perms", json_strings(user.permissions))
                                .json();
  // A node would only warn of a misspelled permission.
  RQ_TRY(const auth::CredentialStore alone, auth::CredentialStore::parse("[" + entry + "]"));
  if (!alone.warnings().empty()) {
    const std::string& warning = alone.warnings().front();
    return fail(Errc::BadRequest, warning.substr(warning.find(": ") + 2));
  }
  RQ_TRY(std::vector<std::string> entries, entries_of(file, user.name));
  entries.push_back(entry);
  return file_of(entries);
}

Result<std::string> without_user(std::string_view file, const std::string& name) {
  RQ_TRY(const auth::CredentialStore users, auth::CredentialStore::parse(file));
  if (users.find(name) == nullptr) return fail(Errc::BadRequest, "there is no user " + config::go_quoted(name));
  RQ_TRY(const std::vector<std::string> entries, entries_of(file, name));
  return file_of(entries);
}

Result<std::vector<auth::Password>> passwords_of(std::string_view file, const std::string& name) {
  RQ_TRY(const auth::CredentialStore users, auth::CredentialStore::parse(file));
  const auth::User* const user = users.find(name);
  if (user == nullptr) return fail(Errc::BadRequest, "there is no user " + config::go_quoted(name));
  return user->passwords;
}

Result<std::string> with_passwords(std::string_view file, const std::string& name,
                                   const std::vector<auth::Password>& passwords) {
  RQ_TRY(std::vector<std::string> entries, entries_of(file, name));
  RQ_TRY(const std::string text, text::decode(file));
  const JsonDocument document(text);
  for (const JsonValue& entry : document.elements())
    if (is_entry_of(entry, name)) entries.push_back(entry_with(entry, passwords));
  return file_of(entries);
}

}  // namespace rq::setup
