#include "services/token_use_file.h"

#include "access/token_uses.h"
#include "base/log.h"

namespace rq::services {
namespace {

constexpr auto kSaveUsesEvery = std::chrono::minutes(1);
constexpr std::size_t kUsesBytesMax = 4U << 20U;  // more than the users themselves can take

}  // namespace

void TokenUseFile::open() {
  const Result<std::string> file = io::read_file(disk_, path_, kUsesBytesMax);
  if (pb::access::TokenUses uses; file && uses.ParseFromString(*file))
    access::learn_uses(users_, uses);
  else if (file || file.error().code != Errc::NotFound)
    log::warn("auth", "cannot read the last uses of tokens: " + (file ? path_ + " is corrupt" : file.error().text()));
  saved_ = file.value_or("");
  is_open_ = true;
  loop_.wake_within(kSaveUsesEvery);
}

void TokenUseFile::close() {
  loop_.stop();
  if (is_open_.exchange(false)) save();
}

Pause TokenUseFile::save() {
  pb::access::TokenUses uses;
  access::report_uses(users_, uses);
  const std::string bytes = uses.SerializeAsString();
  if (bytes == saved_) return kSaveUsesEvery;
  if (const Result<> written = io::write_file_atomically(disk_, path_, bytes))
    saved_ = bytes;
  else
    log::warn("auth", "cannot save the last uses of tokens: " + written.error().text());
  return kSaveUsesEvery;
}

}  // namespace rq::services
