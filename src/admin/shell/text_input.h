// TextInput: the text of a file, a pipe or an argument, as UTF-8, whatever it is packed and written in (text/). Line by
// line or byte by byte, of any size. Used by one thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "text/decoder.h"
#include "text/unpack.h"

namespace rq::shell {

class TextInput {
 public:
  struct Options {
    std::string encoding;  // as --encoding names it
    bool sql = true;       // see text::DecoderOptions
    bool lines_may_end_with_cr = true;
  };
  // "-" is standard input. SQL in a regular file (also behind "<") is looked through first: when something in it can't
  // be read, nothing of it is run. Errors of this and the functions below: Errc::Io, or BadRequest with line and
  // column.
  static Result<std::unique_ptr<TextInput>> open(const std::string& path, Options options);
  static std::unique_ptr<TextInput> of_text(std::string text);  // UTF-8
  ~TextInput();
  TextInput(const TextInput&) = delete;
  TextInput& operator=(const TextInput&) = delete;

  struct Line {
    std::string text;
    std::string end;  // "\n", "\r\n", "\r"; empty: the last line, without one
  };
  // Nothing: the end.
  Result<std::optional<Line>> line();
  // Whether more input, or its end, is available or arrives within `wait`.
  bool has_more(std::chrono::milliseconds wait) const;
  static constexpr int kEnd = -1;
  int get();  // the next byte; kEnd: the end, or problem()
  // What get() would give next, as much of `size` bytes as there is before the end or problem(). Valid until the next
  // call.
  std::string_view peek(std::size_t size);
  void pass(std::size_t peeked) { at_ += peeked; }
  const std::optional<Error>& problem() const { return problem_; }

  // The file has this text as it is: UTF-8 without mark, not packed. Only known of SQL in a regular file.
  bool is_plain() const { return plain_; }
  std::uint64_t text_size() const { return text_size_; }  // as UTF-8; known in the same case
  const std::string& name() const { return name_; }  // for messages
  std::uint64_t bytes() const { return bytes_; }     // read of the file
  // 0: unknown, or no file
  std::uint64_t file_size() const { return file_size_; }

 private:
  TextInput(int fd, std::string name, Options options)
      : fd_(fd), name_(std::move(name)), options_(std::move(options)) {}
  Result<> restart();
  Result<> look_through();
  void find_line_ends();
  bool fill();  // more text in buffer_; false: the end, or problem_

  const int fd_;  // -1: none, all is in buffer_
  const std::string name_;
  const Options options_;
  std::unique_ptr<text::Unpacker> unpacker_;
  std::unique_ptr<text::Decoder> decoder_;
  std::string buffer_;
  std::size_t at_ = 0;        // behind what was given
  std::size_t searched_ = 0;  // no line ends before it
  bool ended_ = false, plain_ = false;
  std::optional<bool> cr_lines_;  // lines end with CR alone
  std::optional<Error> problem_;
  std::uint64_t bytes_ = 0, file_size_ = 0, text_size_ = 0;
};

}  // namespace rq::shell
