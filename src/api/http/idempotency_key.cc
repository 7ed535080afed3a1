#include "http/idempotency_key.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <span>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "command/outcome.h"
#include "command/packed_parameters.h"

namespace rq::http {
namespace {

constexpr std::size_t kKeyMax = 255;
constexpr std::size_t kHashBytes = 16;
constexpr std::uint32_t kFormOfResults = command::kAssociative | command::kBlobArray | command::kQualifyColumns;

bool is_printable(char c) { return c >= ' ' && c <= '~'; }
bool needs_quotes(char c) { return c == ' ' || c == '"' || c == '\'' || c == '\\' || c == ',' || c == ';'; }

// SHA-256, cut: others' keys and requests must not be met on purpose. OpenSSL's EVP interface would take longer to set
// up than to hash a short request. Small pieces are gathered first.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
class Hash {
 public:
  Hash() { RQ_ASSERT(SHA256_Init(&context_) == 1); }
  void add(std::uint64_t number) {
    static_assert(std::endian::native == std::endian::little, "the format is little endian");
    char bytes[sizeof number];
    std::memcpy(bytes, &number, sizeof number);
    add_bytes({bytes, sizeof bytes});
  }
  void add(std::string_view text) {
    add(static_cast<std::uint64_t>(text.size()));
    add_bytes(text);
  }
  std::string value() {
    pass_on({gathered_.data(), size_});
    unsigned char bytes[SHA256_DIGEST_LENGTH];
    RQ_ASSERT(SHA256_Final(bytes, &context_) == 1);
    return {reinterpret_cast<const char*>(bytes), kHashBytes};
  }

 private:
  void pass_on(std::string_view bytes) { RQ_ASSERT(SHA256_Update(&context_, bytes.data(), bytes.size()) == 1); }
  void add_bytes(std::string_view bytes) {
    if (bytes.size() > gathered_.size() - size_) {
      pass_on({gathered_.data(), std::exchange(size_, 0)});
      if (bytes.size() > gathered_.size()) return pass_on(bytes);
    }
    size_ += bytes.copy(gathered_.data() + size_, bytes.size());
  }
  SHA256_CTX context_;
  std::array<char, 1024> gathered_;  // its first size_ bytes
  std::size_t size_ = 0;
};
#pragma GCC diagnostic pop

void add(Hash& hash, const command::ParameterView& parameter) {
  hash.add(parameter.name);
  hash.add(static_cast<std::uint64_t>(parameter.kind));
  switch (parameter.kind) {
    case pb::Value::kInteger:
      return hash.add(static_cast<std::uint64_t>(parameter.integer));
    case pb::Value::kReal:
      return hash.add(std::bit_cast<std::uint64_t>(parameter.real));
    case pb::Value::kText:
    case pb::Value::kBlob:
      return hash.add(parameter.bytes);
    case pb::Value::KIND_NOT_SET:
      return;
  }
}

// Named ones sorted: libraries write the members of an object in any order.
void add(Hash& hash, std::span<const command::ParameterView> parameters) {
  std::vector<command::ParameterView> sorted;
  if (!std::ranges::is_sorted(parameters, {}, &command::ParameterView::name)) {
    sorted.assign(parameters.begin(), parameters.end());
    std::ranges::stable_sort(sorted, {}, &command::ParameterView::name);
    parameters = sorted;
  }
  hash.add(static_cast<std::uint64_t>(parameters.size()));
  for (const command::ParameterView& parameter : parameters) add(hash, parameter);
}

}  // namespace

Result<std::string> parse_idempotency_key(std::string_view value) {
  const auto refused = [] {
    return fail(Errc::BadRequest,
                "Idempotency-Key is not valid: use 1 to 255 printable ASCII characters, and quote the key if it "
                "contains spaces, quotes, commas or semicolons");
  };
  std::string key;
  if (!value.starts_with('"')) {
    key = value;
    if (std::ranges::any_of(key, needs_quotes)) return refused();
  } else {
    std::size_t at = 1;
    for (; at < value.size() && value[at] != '"'; ++at) {
      if (value[at] == '\\' && (++at == value.size() || (value[at] != '"' && value[at] != '\\'))) return refused();
      key += value[at];
    }
    if (at + 1 != value.size()) return refused();  // no end, or something behind it
  }
  if (key.empty() || key.size() > kKeyMax || !std::ranges::all_of(key, is_printable)) return refused();
  return key;
}

std::string hash_of(std::initializer_list<std::string_view> parts) {
  Hash hash;
  for (const std::string_view part : parts) hash.add(part);
  return hash.value();
}

pb::Once once_of(std::string_view user, std::string_view key, const pb::Request& request) {
  pb::Once once;
  once.set_key(hash_of({user, key}));
  Hash what;
  what.add(static_cast<std::uint64_t>(request.kind()));
  what.add(static_cast<std::uint64_t>(request.transaction() ? 1 : 0));
  what.add(static_cast<std::uint64_t>(request.render() & kFormOfResults));
  what.add(static_cast<std::uint64_t>(request.statements_size()));
  for (const pb::Statement& statement : request.statements()) {
    what.add(std::string_view(statement.sql()));
    add(what, command::ParameterList(statement).get());
  }
  if (request.has_session()) what.add(static_cast<std::uint64_t>(request.render()));  // its record is of another kind
  once.set_digest(what.value());
  return once;
}

bool may_be_resend(const std::optional<std::string>& key, const Parameters& parameters) {
  return key && (parameters.repeat || !parameters.request_number);
}

}  // namespace rq::http
