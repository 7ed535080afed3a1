#include "archive/age_keys.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <string_view>
#include <system_error>
#include <utility>

#include "base/strings.h"
#include "text/decoder.h"

namespace rq::archive {
namespace {

constexpr std::size_t kKeyFileBytesMax = std::size_t{1} << 20;
constexpr const char* kCreateKey = "create a key with `age-keygen -o FILE`";

Result<std::string> read_key_file(const std::string& path) {
  const auto unreadable = [] {
    return fail(Errc::BadRequest, "cannot be read: " + std::generic_category().message(errno));
  };
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "re"), &std::fclose);
  if (!file) return unreadable();
  std::string bytes(kKeyFileBytesMax + 1, '\0');
  bytes.resize(std::fread(bytes.data(), 1, bytes.size(), file.get()));
  if (std::ferror(file.get()) != 0) return unreadable();
  if (bytes.size() > kKeyFileBytesMax) return fail(Errc::BadRequest, "is too large for a key file");
  // Keys are ASCII, so comments may be in any 8-bit encoding.
  return text::decode(bytes).value_or(bytes);
}

std::string why_not_a_key(std::string_view line) {
  if (line.starts_with("age-encryption.org/") || line.starts_with("-----BEGIN AGE ENCRYPTED FILE"))
    return "the file is protected by a passphrase, which is not supported; decrypt it with `age -d` and restrict the "
           "permissions of the result";
  if (line.starts_with("age1") || line.starts_with("Public key:"))
    return "this is a public key, but the archive is also read; use the file that `age-keygen -o FILE` wrote, which "
           "has a line that begins with AGE-SECRET-KEY-1";
  if (line.starts_with("AGE-SECRET-KEY-1"))
    return "the key is incomplete, mistyped or followed by other text; copy it again, on a line of its own";
  if (line.starts_with("AGE-") || line.starts_with("ssh-") || line.starts_with("-----BEGIN "))
    return std::string("SSH, plugin and post-quantum keys are not supported; ") + kCreateKey;
  return std::string("expected a key that begins with AGE-SECRET-KEY-1, or a # comment; ") + kCreateKey;
}

Result<AgeKeys> parse_age_keys(std::string_view text) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  const std::shared_ptr<rq_age_keys> keys(rq_age_keys_new(), rq_age_keys_free);
  bool found = false;
  for (int number = 1; !text.empty(); ++number) {
    if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());  // of concatenated files
    const std::size_t end = std::min(text.find_first_of("\r\n"), text.size());
    const std::string_view line = trimmed(text.substr(0, end), " \t");
    text.remove_prefix(std::min(end + (text.substr(end, 2) == "\r\n" ? 2 : 1), text.size()));
    if (line.empty() || line.starts_with('#')) continue;
    if (!rq_age_keys_add(keys.get(), line.data(), line.size()))
      return fail(Errc::BadRequest, "line " + std::to_string(number) + ": " + why_not_a_key(line));
    found = true;
  }
  if (!found) return fail(Errc::BadRequest, std::string("contains no secret key; ") + kCreateKey);
  return AgeKeys(keys);
}

struct KeyFile {
  std::string text;
  AgeKeys keys;
};

Result<KeyFile> read_and_parse(const std::string& path) {
  Result<std::string> text = read_key_file(path);
  Result<AgeKeys> keys = text ? parse_age_keys(*text) : fail(text.error());
  if (!keys) return fail(keys.error().code, "key_file " + path + " " + keys.error().detail);
  return KeyFile{*std::move(text), *std::move(keys)};
}

}  // namespace

Result<AgeKeys> read_age_keys(const std::string& path) {
  RQ_TRY(const KeyFile file, read_and_parse(path));
  return file.keys;
}

Result<std::string> read_age_key_text(const std::string& path) {
  RQ_TRY(const KeyFile file, read_and_parse(path));
  return file.text;
}

Result<std::string> generate_age_key_text() {
  std::string key(128, '\0');
  key.resize(rq_age_generate(key.data(), key.size()));
  if (key.empty()) return fail(Errc::Internal, "cannot generate a key: the system gave no random bytes");
  return "# The key of an rqlite archive. Keep a copy apart from the cluster.\n" + key + "\n";
}

}  // namespace rq::archive
