#include "shell/lines.h"

#include <utility>

#include "shell/statement.h"

namespace rq::shell {

Result<std::optional<TextInput::Line>> Lines::take() {
  ++number_;
  if (ahead_.empty()) return input_.line();  // which repeats an error that peek() has met
  TextInput::Line line = std::move(ahead_.front());
  ahead_.pop_front();
  return line;
}

const std::string* Lines::peek(std::size_t skipped, Wait wait) {
  while (ahead_.size() <= skipped) {
    if (wait == Wait::No && !input_.has_more({})) return nullptr;
    Result<std::optional<TextInput::Line>> line = input_.line();
    is_cut_ = !line;
    if (!line || !*line) return nullptr;
    ahead_.push_back(**std::move(line));
  }
  return &ahead_[skipped].text;
}

std::string Lines::next_code(Wait wait) {
  bool in_comment = false;
  for (std::size_t skipped = 0; const std::string* const line = peek(skipped, wait); ++skipped) {
    const std::string text = (in_comment ? "/* " : "") + *line;
    Tokenizer tokenizer(text);
    if (const std::optional<Token> token = tokenizer.next()) return text.substr(token->offset);
    in_comment = tokenizer.open_comment();
  }
  return {};
}

}  // namespace rq::shell
