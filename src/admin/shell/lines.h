// Lines: the lines of a TextInput, with a view of those that follow. Used by one thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "shell/text_input.h"

namespace rq::shell {

class Lines {
 public:
  // A program at the other end of a pipe may wait for a result before it writes its next line.
  enum class Wait : bool { No, Yes };

  explicit Lines(TextInput& input) : input_(input) {}  // which must outlive it

  Result<std::optional<TextInput::Line>> take();                  // as TextInput::line()
  [[nodiscard]] std::uint64_t number() const { return number_; }  // of the line that was taken last
  [[nodiscard]] bool has_more(std::chrono::milliseconds wait) const { return !ahead_.empty() || input_.has_more(wait); }

  // The next line, valid until it is taken. Null at the end, and if it is not available or cannot be read.
  const std::string* next(Wait wait) { return peek(0, wait); }
  // The same for the next line that has more than comments, from its first token on. Empty if there is none.
  std::string next_code(Wait wait);
  // Whether one of these two has met an error, so that the lines before it are not all of the input.
  [[nodiscard]] bool is_cut() const { return is_cut_; }

 private:
  const std::string* peek(std::size_t skipped, Wait wait);

  TextInput& input_;
  std::deque<TextInput::Line> ahead_;
  std::uint64_t number_ = 0;
  bool is_cut_ = false;
};

}  // namespace rq::shell
