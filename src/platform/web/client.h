// Client: the one HTTP client of this source. One request and its answer, over a kept connection, plain or TLS. Blocks
// the caller's thread until the answer is there, a time is over, or cancel() was called. Knows servers, not clusters:
// whoever calls decides what to try next, and whether to follow a redirect.
//
//   Client http({.authorization = basic_authorization("user:password")});
//   RQ_TRY(const Url url, parse_url("https://consul:8501/v1/kv/members?raw"));
//   RQ_TRY(const Response response, http.exchange(url.to, {.target = url.target}, {.whole = 10s}));
//
// One thread exchanges; cancel() may come from any. Names are looked up by net/names. No text of a user can smuggle a
// header in: a request with a line end in its method, target or headers isn't sent (Errc::BadRequest).
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "tls/tls.h"
#include "web/endpoint.h"

namespace rq::web {

using Headers = std::vector<std::pair<std::string, std::string>>;

// A request body that doesn't fit into memory.
class BodySource {
 public:
  virtual ~BodySource() = default;
  virtual std::uint64_t size() const = 0;
  virtual Result<> rewind() = 0;                                       // so that it can be sent again
  virtual Result<std::size_t> read(char* into, std::size_t size) = 0;  // 0: the end
};

struct Request {
  std::string method = "GET";
  std::string target = "/";
  Headers headers;  // take the place of those that the client makes itself
  std::string body;
  BodySource* source = nullptr;  // instead of body
  bool repeatable = false;       // done twice is as good as once; a GET always is. For who tries again
  bool only_head = false;        // the answer's body isn't waited for
  // The exchange succeeds once the response headers are there, whatever becomes of the body. The body is awaited only
  // briefly, so that the connection can be reused.
  bool status_suffices = false;
};

struct Response {
  int status = 0;
  std::string reason;
  Headers headers;   // as they came, in their order
  std::string body;  // empty when it went into a sink
  // The value of the first header of that name, in any case; empty: there is none.
  std::string_view header(std::string_view name) const;
  std::string status_text() const { return std::to_string(status) + (reason.empty() ? "" : " " + reason); }
};

// Takes the body of an answer with status 200 or 206 piece by piece; `total` is 0 when the server didn't say. An error
// of it ends the exchange.
using BodySink = std::function<Result<>(std::string_view piece, std::uint64_t total)>;

struct Limits {
  std::optional<std::chrono::nanoseconds> whole;    // from the first byte out to the last one in
  std::optional<std::chrono::nanoseconds> silence;  // without a byte either way
  std::size_t head_bytes = 64 * 1024;               // of the answer
  std::uint64_t body_bytes = 64ull << 20;           // of an answer that goes into no sink
  // Called if the exchange is canceled after the request was sent; may be unset. It may resume() and make other
  // exchanges. True: the wait for the response continues, and its time limits start again.
  std::function<bool()> on_cancel = {};
};
constexpr std::uint64_t kAnySize = UINT64_MAX;

class Client {
 public:
  struct Settings {
    tls::ClientOptions tls;
    std::string authorization;                             // value of the header; empty: none
    std::function<bool()> canceled;                        // asked 20 times a second, as well as cancel(); may be unset
    std::function<std::string(const Endpoint&)> proxy_of;  // URL of the proxy to use, or empty; may be unset
  };
  explicit Client(Settings settings);
  ~Client();

  // Reads the certificates now. Without this they are read when the first HTTPS server is asked, and what is wrong with
  // them is told then.
  Result<> load_certificates();

  // Errors; the detail begins with the address that it is about, but for the last three.
  // Unreachable: the request surely was not acted on (name, connection, TLS).
  // Timeout, Closed: it may have been. Closed also: the answer isn't HTTP, or has a head beyond the limit.
  // TooLarge: the body is.
  // Canceled. BadRequest: the request can't be sent as it is. Or what the source or the sink failed with.
  Result<Response> exchange(const Endpoint& to, const Request& request, const Limits& limits,
                            const BodySink& sink = {});

  // Ends the exchange that is under way, and all that come, until resume(). From any thread, and from signal handlers.
  void cancel() noexcept;
  void resume();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

// For Settings::authorization. `user`: name:password.
std::string basic_authorization(std::string_view user);

}  // namespace rq::web
