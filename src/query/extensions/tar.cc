// The format: pax in POSIX.1-2017, and "GNU tar: Basic Tar Format".
#include "extensions/tar.h"

#include <algorithm>
#include <charconv>
#include <optional>

namespace rq::extensions {
namespace {

constexpr std::size_t kBlock = 512;
constexpr std::uint64_t kTextMax = 64 * 1024;  // of a name, of attributes

std::string_view field(std::string_view header, std::size_t at, std::size_t size) {
  const std::string_view bytes = header.substr(at, size);
  return bytes.substr(0, bytes.find('\0'));
}

std::optional<std::uint64_t> octal(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, 8);
  if (error != std::errc() || (end != text.data() + text.size() && *end != ' ')) return std::nullopt;
  return value;
}

bool has_its_checksum(std::string_view header) {
  std::uint64_t sum = 0;
  for (std::size_t i = 0; i < header.size(); ++i)
    sum += i >= 148 && i < 156 ? ' ' : static_cast<unsigned char>(header[i]);
  return octal(field(header, 148, 8)) == sum;
}

// Lines `LENGTH KEY=VALUE`; the length is that of the whole line.
std::string path_in(std::string_view attributes) {
  while (!attributes.empty()) {
    std::size_t length = 0;
    const auto [end, error] = std::from_chars(attributes.data(), attributes.data() + attributes.size(), length);
    if (error != std::errc() || length == 0 || length > attributes.size()) return {};
    std::string_view line = attributes.substr(0, length - 1);
    line.remove_prefix(std::min<std::size_t>(static_cast<std::size_t>(end - attributes.data()) + 1, line.size()));
    if (line.starts_with("path=")) return std::string(line.substr(5));
    attributes.remove_prefix(length);
  }
  return {};
}

}  // namespace

Result<> TarReader::add(std::string_view bytes) {
  while (!bytes.empty() && !ended_) {
    if (left_ > 0) {
      const std::string_view piece = bytes.substr(0, left_);
      left_ -= piece.size();
      bytes.remove_prefix(piece.size());
      RQ_CHECK(take_content(piece));
    } else if (padding_ > 0) {
      const std::size_t passed = std::min<std::uint64_t>(padding_, bytes.size());
      padding_ -= passed;
      bytes.remove_prefix(passed);
    } else {
      const std::size_t taken = std::min(kBlock - header_.size(), bytes.size());
      header_ += bytes.substr(0, taken);
      bytes.remove_prefix(taken);
      if (header_.size() < kBlock) return {};
      RQ_CHECK(take_header());
      header_.clear();
    }
  }
  return {};
}

Result<> TarReader::take_header() {
  if (header_.find_first_not_of('\0') == std::string::npos) return ended_ = true, Result<>();
  const std::optional<std::uint64_t> size = octal(field(header_, 124, 12));
  if (!has_its_checksum(header_) || !size)
    return fail(Errc::BadRequest, "not a tar archive, or the archive is corrupt");
  left_ = *size;
  padding_ = (kBlock - left_ % kBlock) % kBlock;
  const char type = header_[156];
  if (type == 'L' || type == 'x') {
    if (left_ > kTextMax) return fail(Errc::BadRequest, "a file name in the archive is too long");
    content_ = type == 'L' ? Content::Name : Content::Attributes;
    text_.clear();
    return {};
  }
  content_ = Content::Passed;
  std::string name = std::exchange(name_, {});
  if (name.empty()) {
    const bool posix = header_.compare(257, 6, std::string_view("ustar\0", 6)) == 0;
    const std::string_view prefix = posix ? field(header_, 345, 155) : std::string_view();
    name = std::string(prefix) + (prefix.empty() ? "" : "/") + std::string(field(header_, 0, 100));
  }
  if (type == '5' && !name.ends_with('/')) name += '/';
  if (type != '0' && type != '\0' && type != '7' && type != '5') return {};
  RQ_TRY(const bool wanted, begin_(name));
  if (wanted) content_ = Content::Wanted;
  return {};
}

Result<> TarReader::take_content(std::string_view bytes) {
  if (content_ == Content::Passed) return {};
  if (content_ == Content::Wanted) return add_(bytes);
  text_ += bytes;
  if (left_ > 0) return {};
  if (content_ == Content::Name) name_ = text_.substr(0, text_.find('\0'));
  if (content_ == Content::Attributes) {
    std::string path = path_in(text_);
    if (!path.empty()) name_ = std::move(path);
  }
  return {};
}

Result<> TarReader::end() const {
  if (ended_ || (header_.empty() && left_ == 0 && padding_ == 0)) return {};
  return fail(Errc::BadRequest, "the archive is truncated");
}

}  // namespace rq::extensions
