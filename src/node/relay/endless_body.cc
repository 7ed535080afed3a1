#include "relay/endless_body.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <system_error>

#include "base/assert.h"

namespace rq::relay {
namespace {

using Event = http::Reactor::Event;

constexpr std::string_view kCrlf = "\r\n";
constexpr int kHex = 16;
constexpr auto kClientCheck = std::chrono::milliseconds(500);

class OutletReader final : public ByteSource, public std::enable_shared_from_this<OutletReader> {
 public:
  OutletReader(NetThread thread, int socket) : thread_(thread), socket_(socket) {}
  ~OutletReader() override {
    watch_.reset();
    ::close(socket_);
    if (done_) done_(fail(Errc::Canceled));
  }
  OutletReader(const OutletReader&) = delete;
  OutletReader& operator=(const OutletReader&) = delete;

  void next(std::function<void(Result<Piece>)> done) override {
    done_ = std::move(done);
    read();
  }

 private:
  void read() {
    if (!done_) return;
    std::array<char, std::size_t{64} << 10> buffer;
    const ssize_t size = ::recv(socket_, buffer.data(), buffer.size(), 0);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
      watch_ = thread_.when(socket_, Event::Readable, if_alive(weak_from_this(), &OutletReader::read));
      if (watch_) return;
    }
    const auto done = std::exchange(done_, nullptr);
    if (size <= 0) return done(fail(Errc::Closed, "the stream was interrupted"));
    Piece piece;
    decoder_.add({buffer.data(), static_cast<std::size_t>(size)}, piece.bytes);
    piece.last = decoder_.complete();
    done(std::move(piece));
  }

  const NetThread thread_;
  const int socket_;
  http::Reactor::Watch watch_;
  ChunkDecoder decoder_;
  std::function<void(Result<Piece>)> done_;
};

// The timer of check_client() owns it.
class OutletWriter final : public std::enable_shared_from_this<OutletWriter> {
 public:
  OutletWriter(NetThread thread, std::shared_ptr<ByteSource> source, std::unique_ptr<http::Outlet> outlet)
      : thread_(thread), source_(std::move(source)), outlet_(std::move(outlet)) {}

  void check_client() {
    if (!outlet_) return;
    const bool stalled = blocked_ && steady_now() - progress_at_ > http::Limits().write_stall;
    if (stalled || outlet_->revoked() || !outlet_->drain()) return stop();
    thread_.after(kClientCheck, [self = shared_from_this()] { self->check_client(); });
  }

  void pull() { source_->next(on_thread<Result<Piece>>(thread_, if_alive(weak_from_this(), &OutletWriter::take))); }

 private:
  void take(Result<Piece> piece) {
    if (!outlet_) return;
    if (!piece) return stop();
    last_ = piece->last;
    unsent_ = std::move(piece->bytes);
    if (outlet_->chunked() && !unsent_.empty()) {
      std::array<char, kHex> digits{};
      const std::string size(digits.data(), std::to_chars(digits.begin(), digits.end(), unsent_.size(), kHex).ptr);
      unsent_.insert(0, size + "\r\n").append(kCrlf);
    }
    if (outlet_->chunked() && last_) unsent_ += "0\r\n\r\n";
    blocked_ = true;
    progress_at_ = steady_now();
    write();
  }

  void write() {
    if (!outlet_ || !blocked_) return;
    const Result<std::size_t> taken = outlet_->write(unsent_);
    if (!taken) return stop();
    if (*taken > 0) progress_at_ = steady_now();
    unsent_.erase(0, *taken);
    blocked_ = !unsent_.empty() || outlet_->unsent() > 0;
    if (blocked_) {
      watch_ = thread_.when(outlet_->socket(), Event::Writable, if_alive(weak_from_this(), &OutletWriter::write));
      if (!watch_) stop();
      return;
    }
    std::string().swap(unsent_);
    if (!last_) return pull();
    outlet_->finish();
    stop();
  }

  void stop() {
    watch_.reset();
    outlet_.reset();
    source_.reset();
  }

  const NetThread thread_;
  std::shared_ptr<ByteSource> source_;
  std::unique_ptr<http::Outlet> outlet_;  // null once it has stopped
  http::Reactor::Watch watch_;
  std::string unsent_;
  bool last_ = false, blocked_ = false;
  SteadyTime progress_at_;
};

}  // namespace

void ChunkDecoder::add(std::string_view in, std::string& out) {
  while (!in.empty() && !complete_) {
    if (left_ > 0) {
      const std::size_t used = std::min(left_, in.size());
      out += in.substr(0, std::min(used, left_ - std::min(left_, kCrlf.size())));
      in.remove_prefix(used);
      left_ -= used;
      continue;
    }
    size_line_ += in.front();
    in.remove_prefix(1);
    if (!size_line_.ends_with(kCrlf)) continue;
    RQ_ASSERT(std::from_chars(size_line_.data(), size_line_.data() + size_line_.size(), left_, kHex).ec == std::errc());
    size_line_.clear();
    complete_ = left_ == 0;
    left_ += kCrlf.size();
  }
}

Result<std::shared_ptr<ByteSource>> read_outlet(NetThread thread,
                                                const std::function<void(std::unique_ptr<http::Outlet>)>& rest,
                                                std::function<bool()> revoked) {
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return fail(Errc::Io, "cannot create a socket pair: " + std::generic_category().message(errno));
  auto reader = std::make_shared<OutletReader>(thread, ends[0]);
  rest(std::make_unique<http::Outlet>(ends[1], nullptr, /*chunked=*/true, std::move(revoked)));
  return reader;
}

void write_outlet(NetThread thread, std::shared_ptr<ByteSource> source, std::unique_ptr<http::Outlet> outlet) {
  const auto writer = std::make_shared<OutletWriter>(thread, std::move(source), std::move(outlet));
  writer->pull();
  writer->check_client();
}

}  // namespace rq::relay
