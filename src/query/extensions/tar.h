// TarReader: the plain files of a tar archive (POSIX ustar and pax, GNU), from bytes that come in pieces. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::extensions {

class TarReader {
 public:
  // `begin` is told the name of a file or folder (this one ends with '/'), and says whether it wants the content. Its
  // errors, and those of `add`, end the reading.
  using Begin = std::function<Result<bool>(std::string_view name)>;
  using Add = std::function<Result<>(std::string_view bytes)>;
  TarReader(Begin begin, Add add) : begin_(std::move(begin)), add_(std::move(add)) {}

  Result<> add(std::string_view bytes);  // Errc::BadRequest: this is no tar archive
  Result<> end() const;                  // Errc::BadRequest: its end is missing

 private:
  enum class Content : std::uint8_t { Passed, Wanted, Name, Attributes };
  Result<> take_header();
  Result<> take_content(std::string_view bytes);

  const Begin begin_;
  const Add add_;
  std::string header_;  // until it is whole
  std::string text_;    // a long name, or attributes, until they are whole
  std::string name_;    // of the next file, when it came before its header
  Content content_ = Content::Passed;
  std::uint64_t left_ = 0;     // of the content
  std::uint64_t padding_ = 0;  // behind it
  bool ended_ = false;
};

}  // namespace rq::extensions
