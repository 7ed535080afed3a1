// Edits the text of a users file (docs/reference/files.md#users). The other entries keep all their keys.
//
// Errors: Errc::BadRequest; Errc::Internal if the system cannot make random bytes or a hash.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "auth/credentials.h"
#include "base/result.h"

namespace rq::setup {

// 32 hexadecimal digits, which need no quoting in a URL, a shell or a file.
Result<std::string> random_password();
Result<auth::Password> new_password();  // such a one, with its hash

bool is_user_name(const std::string& name);  // whether it suits a file and a URL

struct NewUser {
  std::string name, password;
  std::vector<std::string> permissions;
  bool joins = false;  // -join-as also needs the password in plain text
};
Result<std::string> with_user(std::string_view file, const NewUser& user);
Result<std::string> without_user(std::string_view file, const std::string& name);

// The primary password, then the secondary one if there is one.
Result<std::vector<auth::Password>> passwords_of(std::string_view file, const std::string& name);
Result<std::string> with_passwords(std::string_view file, const std::string& name,
                                   const std::vector<auth::Password>& passwords);

}  // namespace rq::setup
