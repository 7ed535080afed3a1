#include "changes/sink.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <climits>
#include <cstring>
#include <limits>

#include "base/hex.h"
#include "web/client.h"
#include "web/retry_after.h"

namespace rq::changes {
namespace {

constexpr int kRedirectsMax = 5;
constexpr std::chrono::seconds kRetryAfterMax = std::chrono::hours(1);
constexpr int kLookMs = 50;  // so often standard output is asked whether it takes something, and we whether we go on

class WebHook final : public Sink {
 public:
  WebHook(const CdcConfig& config, SinkWorld world)
      : config_(config), world_(std::move(world)), client_({.tls = config.tls, .canceled = world_.useless}) {}
  Result<> begin() {
    if (!config_.to.url.to.tls) return {};
    const Result<> loaded = client_.load_certificates();
    if (loaded) return {};
    return fail(Errc::BadRequest, "failed to create sink: failed to build TLS config: " + loaded.error().text());
  }

  Result<> send(const std::string& batch) override {
    web::Request request{.method = "POST",
                         .target = config_.to.url.target,
                         .headers = headers(batch),
                         .body = batch,
                         .repeatable = true,
                         .status_suffices = true};
    retry_after_ = {};
    web::Endpoint to = config_.to.url.to;
    if (!config_.to.authorization.empty()) request.headers.emplace_back("Authorization", config_.to.authorization);
    for (int redirects = 0;; ++redirects) {
      const auto drop = [](std::string_view, std::uint64_t) { return Result<>(); };
      RQ_TRY(const web::Response response, client_.exchange(to, request, {.whole = config_.timeout}, drop));
      if (response.status / 100 == 2) return {};
      const bool goes_on = (response.status == 307 || response.status == 308) && redirects < kRedirectsMax;
      if (!goes_on) {
        retry_after_ = std::min(web::retry_after(response, world_.clock.wall()), kRetryAfterMax);
        return refused(to, response);
      }
      RQ_CHECK(follow(std::string(response.header("Location")), to, request));
    }
  }
  void cancel() noexcept override { client_.cancel(); }
  std::chrono::nanoseconds retry_after() const override { return retry_after_; }

 private:
  web::Headers headers(const std::string& batch) const {
    web::Headers out{{"Content-Type", world_.content_type}};
    if (!config_.signature_key.empty())
      out.emplace_back("X-Rqlite-Signature", signature_of(batch, config_.signature_key, world_.clock.wall()));
    return out;
  }
  static std::unexpected<Error> refused(const web::Endpoint& to, const web::Response& response) {
    std::string why = to.name() + ": HTTP status " + response.status_text();
    if (response.status == 301 || response.status == 302 || response.status == 303)
      why +=
          ": this redirect drops the request body (only 307 and 308 are followed); configure the new URL as the "
          "endpoint";
    if (response.status == 307 || response.status == 308) why += ": too many redirects";
    return fail(response.status == 413 ? Errc::TooLarge : Errc::BadRequest, why);
  }
  // The user's name and password are for the server that they were given for.
  static Result<> follow(const std::string& location, web::Endpoint& to, web::Request& request) {
    if (location.empty()) return fail(Errc::BadRequest, to.name() + ": redirect without a Location header");
    const Result<web::Url> url = web::resolve_url({to, request.target}, location);
    if (!url) return fail(Errc::BadRequest, to.name() + ": redirect to a location that is not an http or https URL");
    if (to.tls && !url->to.tls) return fail(Errc::BadRequest, to.name() + ": refusing a redirect from https to http");
    if (url->to != to)
      std::erase_if(request.headers, [](const auto& header) { return header.first == "Authorization"; });
    to = url->to;
    request.target = url->target;
    return {};
  }

  const CdcConfig& config_;
  const SinkWorld world_;
  web::Client client_;
  std::chrono::seconds retry_after_{0};
};

class StandardOutput final : public Sink {
 public:
  StandardOutput(int fd, std::shared_ptr<SharedOutput> output) : fd_(fd), output_(std::move(output)) {}
  // A line that was begun is finished first: nobody can take back a part of one.
  Result<> send(const std::string& batch) override {
    std::unique_lock lock(output_->mutex);
    RQ_CHECK(flush(lock));
    output_->line = batch + "\n";
    return flush(lock);
  }
  void cancel() noexcept override { canceled_ = true; }

 private:
  // Waits for the reader without the lock, so that every sink notices when it is canceled.
  Result<> flush(std::unique_lock<std::mutex>& lock) {
    for (;;) {
      if (output_->line.empty()) return {};
      if (canceled_) return fail(Errc::Canceled);
      RQ_CHECK(write_what_fits());
      if (output_->line.empty()) return {};
      lock.unlock();
      (void)is_writable(kLookMs);
      lock.lock();
    }
  }
  Result<> write_what_fits() {
    std::string& line = output_->line;
    Result<> done;
    while (output_->written < line.size() && done && !canceled_ && is_writable(0)) {
      const std::size_t size = std::min<std::size_t>(line.size() - output_->written, PIPE_BUF);  // does not block
      const ssize_t wrote = ::write(fd_, line.data() + output_->written, size);
      if (wrote > 0) output_->written += static_cast<std::size_t>(wrote);
      if (wrote < 0 && errno != EINTR && errno != EAGAIN)
        done = fail(Errc::Io, std::string("standard output: ") + std::strerror(errno));
    }
    if (output_->written < line.size()) return done;
    line.clear();
    output_->written = 0;
    return done;
  }
  bool is_writable(int wait_ms) const {
    pollfd poller{fd_, POLLOUT, 0};
    const int ready = ::poll(&poller, 1, wait_ms);
    return ready > 0 || (ready < 0 && errno != EINTR);
  }

  const int fd_;
  const std::shared_ptr<SharedOutput> output_;
  std::atomic<bool> canceled_{false};
};

class LineFile final : public Sink {
 public:
  LineFile(std::string path, io::Disk& disk, std::shared_ptr<SharedOutput> output)
      : path_(std::move(path)), disk_(disk), output_(std::move(output)) {}
  Result<> begin() {
    const auto file = open();
    if (file) return {};
    return fail(Errc::BadRequest, "failed to create sink: " + file.error().text());
  }

  Result<> send(const std::string& batch) override {
    const std::lock_guard lock(output_->mutex);
    if (canceled_) return fail(Errc::Canceled);
    RQ_TRY(const auto file, open());
    RQ_TRY(const std::uint64_t end, file->size());
    std::string line = batch + "\n";
    if (end > 0) {
      RQ_TRY(const std::string last, file->read_at(end - 1, 1));
      if (!last.ends_with('\n')) line.insert(0, 1, '\n');
    }
    Result<> written = file->write_at(end, line);
    if (written) written = file->sync();
    if (!written) (void)file->truncate(end);
    return written;
  }
  void cancel() noexcept override { canceled_ = true; }

 private:
  Result<std::unique_ptr<io::File>> open() {
    RQ_TRY(const bool there, disk_.exists(path_));
    RQ_TRY(auto file, disk_.open(path_, io::OpenMode::CreateOrOpen));
    const std::size_t slash = path_.rfind('/');
    if (!there) RQ_CHECK(disk_.sync_dir(slash == std::string::npos ? "." : slash == 0 ? "/" : path_.substr(0, slash)));
    return file;
  }

  const std::string path_;
  io::Disk& disk_;
  const std::shared_ptr<SharedOutput> output_;
  std::atomic<bool> canceled_{false};
};

template <class T>
Result<std::unique_ptr<Sink>> begun(std::unique_ptr<T> sink) {
  RQ_CHECK(sink->begin());
  return std::unique_ptr<Sink>(std::move(sink));
}

}  // namespace

Result<std::unique_ptr<Sink>> open_sink(const CdcConfig& config, SinkWorld world) {
  switch (config.to.kind) {
    case Destination::Kind::Http:
      return begun(std::make_unique<WebHook>(config, std::move(world)));
    case Destination::Kind::StandardOutput:
      return std::make_unique<StandardOutput>(world.standard_output, world.output);
    case Destination::Kind::File:
      return begun(std::make_unique<LineFile>(config.to.path, world.disk, world.output));
  }
  return fail(Errc::Internal);
}

std::string signature_of(std::string_view body, std::string_view key, WallTime now) {
  const std::string seconds = std::to_string(std::chrono::floor<std::chrono::seconds>(now.time_since_epoch()).count());
  const std::string text = seconds + "." + std::string(body);
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest;
  unsigned size = 0;
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), reinterpret_cast<const unsigned char*>(text.data()),
       text.size(), digest.data(), &size);
  return "t=" + seconds + ",v1=" + hex_of({reinterpret_cast<const char*>(digest.data()), size});
}

}  // namespace rq::changes
