#include "shell/text_input.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "shell/files.h"
#include "text/line_ends.h"

namespace rq::shell {

Result<std::unique_ptr<TextInput>> TextInput::open(const std::string& path, Options options) {
  const int fd = path == "-" ? ::dup(STDIN_FILENO) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return fail(Errc::Io, open_problem(path, errno));
  std::unique_ptr<TextInput> input(new TextInput(fd, path == "-" ? "standard input" : path, std::move(options)));
  RQ_CHECK(input->restart());
  struct stat info {};
  if (::fstat(fd, &info) == 0 && S_ISREG(info.st_mode)) {
    input->file_size_ = static_cast<std::uint64_t>(info.st_size);
    if (input->options_.sql)
      if (const Result<> read = input->look_through(); !read)
        return fail(read.error().code, input->name_ + ": " + read.error().text());
  }
  return input;
}

std::unique_ptr<TextInput> TextInput::of_text(std::string text) {
  std::unique_ptr<TextInput> input(new TextInput(-1, {}, {}));
  input->buffer_ = std::move(text);
  input->ended_ = true;
  return input;
}

TextInput::~TextInput() {
  if (fd_ >= 0) ::close(fd_);
}

Result<> TextInput::restart() {
  unpacker_ = std::make_unique<text::Unpacker>();
  RQ_TRY(decoder_, text::Decoder::create({.encoding = options_.encoding, .sql = options_.sql}));
  buffer_.clear();
  at_ = searched_ = 0;
  bytes_ = 0;
  ended_ = false;
  return {};
}

Result<> TextInput::look_through() {
  const off_t begin = ::lseek(fd_, 0, SEEK_CUR);  // standard input may be at a later place than its beginning
  text::SqlLineEnds ends;
  std::uint64_t size = 0;
  for (; fill(); buffer_.clear()) {
    size += buffer_.size();
    ends.add(buffer_);
  }
  if (problem_) return fail(*problem_);
  cr_lines_ = options_.lines_may_end_with_cr && ends.cr_alone();
  text_size_ = size;
  plain_ = !unpacker_->packed() && decoder_->encoding() == "UTF-8" && size == bytes_ && !*cr_lines_;
  if (begin < 0 || ::lseek(fd_, begin, SEEK_SET) != begin) return fail(Errc::Io, std::strerror(errno));
  return restart();
}

bool TextInput::fill() {
  if (at_ > 0) {
    buffer_.erase(0, at_);
    searched_ -= std::min(searched_, at_);
    at_ = 0;
  }
  const std::size_t before = buffer_.size();
  const text::Sink append = [this](std::string_view text) -> Result<> {
    buffer_ += text;
    return {};
  };
  const text::Sink decode = [&](std::string_view bytes) { return decoder_->add(bytes, append); };
  std::array<char, 16 * 1024> piece;  // gzip makes up to a thousand times as much of it
  while (!ended_ && !problem_ && buffer_.size() == before) {
    const ssize_t got = ::read(fd_, piece.data(), piece.size());
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) {
      problem_ = Error{Errc::Io, std::strerror(errno)};
      break;
    }
    bytes_ += static_cast<std::uint64_t>(got);
    ended_ = got == 0;
    Result<> taken = ended_ ? unpacker_->end(decode)
                            : unpacker_->add({piece.data(), static_cast<std::size_t>(got)}, decode);
    if (taken && ended_) taken = decoder_->end(append);
    if (!taken) problem_ = taken.error();
  }
  return buffer_.size() > before;
}

// While a program writes line after line there is an LF in what is here already, so that nothing is waited for.
void TextInput::find_line_ends() {
  constexpr std::size_t kEnough = 64 * 1024;
  text::SqlLineEnds ends;
  std::size_t looked_at = at_;
  do {
    ends.add(std::string_view(buffer_).substr(looked_at));
    looked_at = buffer_.size();
  } while (options_.lines_may_end_with_cr && !ends.settled() && looked_at < kEnough && fill());
  cr_lines_ = options_.lines_may_end_with_cr && ends.cr_alone();
}

Result<std::optional<TextInput::Line>> TextInput::line() {
  if (!cr_lines_) find_line_ends();
  searched_ = std::max(searched_, at_);
  while (true) {
    const std::size_t end = buffer_.find(*cr_lines_ ? '\r' : '\n', searched_);
    if (end != std::string::npos) {
      Line line{buffer_.substr(at_, end - at_), buffer_.substr(end, 1)};
      if (!*cr_lines_ && line.text.ends_with('\r')) {
        line.text.pop_back();
        line.end = "\r\n";
      }
      at_ = searched_ = end + 1;
      return line;
    }
    searched_ = buffer_.size();
    if (fill()) continue;
    // What came before it may be half a line.
    if (problem_) return fail(*problem_);
    if (at_ == buffer_.size()) return std::nullopt;
    Line line{buffer_.substr(at_), {}};
    at_ = buffer_.size();
    return line;
  }
}

bool TextInput::has_more(std::chrono::milliseconds wait) const {
  pollfd readable{.fd = fd_, .events = POLLIN};
  return at_ < buffer_.size() || ended_ || ::poll(&readable, 1, static_cast<int>(wait.count())) > 0;
}

int TextInput::get() {
  if (at_ == buffer_.size() && !fill()) return kEnd;
  return static_cast<unsigned char>(buffer_[at_++]);
}

std::string_view TextInput::peek(std::size_t size) {
  while (buffer_.size() - at_ < size && fill()) {
  }
  return std::string_view(buffer_).substr(at_, size);
}

}  // namespace rq::shell
