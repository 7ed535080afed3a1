#include "shell/client.h"

#include <algorithm>
#include <condition_variable>
#include <ctime>
#include <mutex>

#include "base/address.h"
#include "shell/effect.h"
#include "shell/files.h"
#include "shell/interrupt.h"
#include "shell/json.h"
#include "web/retry_after.h"
#include "web/url_text.h"

namespace rq::shell {
namespace {

constexpr int kRedirectsMax = 21;
constexpr std::chrono::seconds kListening{25};
constexpr std::chrono::seconds kRetryTime{30};
constexpr std::chrono::seconds kPollTime{10};
constexpr timespec kCancelPause{.tv_sec = 0, .tv_nsec = 100'000'000};

bool is_redirect(int status) { return status == 301 || status == 302 || status == 307 || status == 308; }

bool is_repeatable(const web::Request& request) { return request.repeatable || request.method == "GET"; }

bool may_resend(const web::Request& request, const web::Response& response) {
  return is_repeatable(request) || effect_of(response) == WriteEffect::None;
}

}  // namespace

Result<web::Endpoint> parse_host(std::string_view text, bool tls, std::uint16_t fallback) {
  const Result<Address> address = parse_address(text, fallback);
  if (!address) return fail(Errc::BadRequest, address.error().detail + " " + std::string(text));
  if (address->host.empty()) return fail(Errc::BadRequest, "no host in address " + std::string(text));
  return web::Endpoint{tls, *address};
}

std::string query_escaped(std::string_view text) {
  std::string out = web::url_escaped(text, " ");
  std::ranges::replace(out, ' ', '+');
  return out;
}

Client::Client(web::Client& http, Settings settings) : http_(http), settings_(std::move(settings)) {}

web::Limits Client::limits_for(Patience patience) const {
  web::Limits limits{.body_bytes = web::kAnySize};
  if (patience == Patience::Whole) limits.whole = settings_.timeout;
  if (patience == Patience::WhileBytesMove) limits.silence = settings_.timeout;
  if (patience == Patience::Listening) limits.silence = kListening;
  return limits;
}

Result<web::Response> Client::exchange(const web::Endpoint& to, const web::Request& request, const web::Limits& limits,
                                       const web::BodySink& sink) {
  using Blocked = InterruptScope::Blocked;
  const bool may_change = request.method != "GET";
  http_.resume();
  std::optional<InterruptScope> scope;
  if (settings_.interactive || ((may_change || !cancel_parameter_.empty()) && !ignores_interrupts()))
    scope.emplace(http_, is_repeatable(request) ? Blocked::Stays : Blocked::Delivered);
  gave_up_ = gave_up_ && interrupted();
  if (gave_up_ || (interrupted() && !is_repeatable(request))) return fail_without_effect(Errc::Canceled, "interrupted");
  web::Limits own = limits;
  if (!cancel_parameter_.empty())
    own.on_cancel = [&, first = true]() mutable {
      return std::exchange(first, false) && cancel_write(to, may_change ? "write" : "request");
    };
  Result<web::Response> response = http_.exchange(to, request, own, sink);
  if (response && response->header("X-Rqlite-Cause") == "token-expired" && !std::exchange(token_expired_, true))
    note_on_stderr("the token has expired; an administrator can issue a new one with .token create NAME");
  if (response) return response;
  Error& error = response.error();
  if (!may_change || error.code == Errc::Unreachable) error.effect = WriteEffect::None;
  if (error.code == Errc::Canceled && error.effect != WriteEffect::None)
    error.detail = "stopped waiting, but the request may still be running and take effect";
  return response;
}

// False: the write may still be running, and its response is not worth waiting for.
bool Client::cancel_write(const web::Endpoint& host, const std::string& what) {
  http_.resume();
  std::fputs(settings_.interactive ? "\n" : "", stderr);  // after the terminal's ^C
  note_on_stderr("canceling the " + what + "; press Ctrl-C again to stop waiting for its outcome");
  const web::Request request{.method = "POST",
                             .target = settings_.prefix + database_path() + "activity/interrupt?" + cancel_parameter_};
  const SystemClock clock;
  const SteadyTime deadline = clock.now() + kRetryTime;
  for (int attempt = 1; clock.now() < deadline; ++attempt) {
    const Result<web::Response> response = http_.exchange(host, request, {.whole = kPollTime});
    gave_up_ = !response && response.error().code == Errc::Canceled;
    if (!response || (response->status != 409 && response->status != 503)) return response && response->status == 200;
    const std::string reason = Json::parse(response->body).value_or(Json())["error"].text();
    if (attempt == 10) note_on_stderr("not canceled yet: " + reason);
    ::nanosleep(&kCancelPause, nullptr);
  }
  return false;
}

Result<web::Endpoint> Client::endpoint_of(std::string_view url) const {
  const bool whole = url.starts_with("http://") || url.starts_with("https://");
  RQ_TRY(web::Url parsed, web::parse_url(whole ? std::string(url) : http_url(current().tls, url)));
  return parsed.to;
}

Result<web::Response> Client::follow(web::Endpoint to, web::Request request, const web::Limits& limits,
                                     const web::BodySink& sink) {
  const web::Endpoint first = to;
  for (int redirects = 0; redirects <= kRedirectsMax; ++redirects) {
    RQ_TRY(web::Response response, exchange(to, request, limits, sink));
    const std::string location(response.header("Location"));
    if (!is_redirect(response.status) || location.empty() || !may_resend(request, response)) return response;
    if (location.starts_with('/')) {
      request.target = location;
      continue;
    }
    Result<web::Url> next = web::parse_url(location);
    if (!next) return fail_without_effect(Errc::Unreachable, "invalid redirect to '" + location + "'");
    to = std::move(next->to);
    request.target = std::move(next->target);
  }
  settings_.log("too many redirects from host: '" + first.name() + "'");
  return fail_without_effect(Errc::Unreachable, first.name() + ": too many redirects");
}

Result<web::Response> Client::retry_while_busy(const web::Request& request, const web::Limits& limits,
                                               const web::BodySink& sink) {
  const SystemClock clock;
  const SteadyTime deadline = clock.now() + kRetryTime;
  for (bool first = true;; first = false) {
    RQ_TRY(web::Response response, follow(current(), request, limits, sink));
    if (response.status != 503 || !may_resend(request, response)) return response;
    const std::chrono::seconds wait = web::retry_after(response, clock.wall());
    if (wait.count() == 0 || wait > kRetryTime || clock.now() + wait > deadline) return response;
    if (first) settings_.log("host '" + current().name() + "' is busy, retrying");
    if (!pause(wait)) return response;
  }
}

Result<web::Response> Client::send(web::Request request, Patience patience, const web::BodySink& sink) {
  request.target.insert(0, database_path());
  return send_to_cluster(std::move(request), patience, sink);
}

Result<web::Response> Client::send_write(web::Request request, Patience patience) {
  if (is_v10_) return send(std::move(request), patience);
  cancel_parameter_ = "cancel_key=" + std::to_string(std::max<std::uint64_t>(SystemRng().next(), 1));
  request.target += (request.target.find('?') == std::string::npos ? "?" : "&") + cancel_parameter_;
  Result<web::Response> response = send(std::move(request), patience);
  cancel_parameter_.clear();
  return response;
}

Result<web::Response> Client::send_to_cluster(web::Request request, Patience patience, const web::BodySink& sink) {
  request.target = settings_.prefix + request.target;
  WriteEffect earlier = WriteEffect::None;  // of the attempts at other hosts, which this one knows nothing about
  std::string causes;
  for (std::size_t tried = 0; tried < settings_.hosts.size(); ++tried) {
    bool delivered = false;
    web::BodySink watched;
    if (sink)
      watched = [&](std::string_view piece, std::uint64_t total) {
        delivered = true;
        return sink(piece, total);
      };
    auto response = retry_while_busy(request, limits_for(patience), watched);
    if (response) {
      if (tried > 0) settings_.log("continuing with host '" + current().name() + "'");
      if (earlier != WriteEffect::None)
        response->headers.emplace(response->headers.begin(), kEffectHeader, effect_name(earlier));
      return response;
    }
    Error& error = response.error();
    if (earlier != WriteEffect::None) error.effect = earlier;
    if (!is_server_gone(error) || delivered) return response;
    if (error.effect != WriteEffect::None && !is_repeatable(request))
      return fail(error.code, error.detail + " (the request may have been executed, so it was not retried)");
    earlier = error.effect;
    settings_.log("host '" + current().name() + "' is unavailable, retrying with the next available host");
    causes += (causes.empty() ? "" : "; ") + error.detail;
    current_ = (current_ + 1) % settings_.hosts.size();
  }
  settings_.log("none of the available hosts are responsive");
  return fail(Error{Errc::Unreachable, "no host available to perform the request: " + causes, earlier});
}

Result<web::Response> Client::send_once(web::Request request) {
  request.target = settings_.prefix + database_path() + request.target;
  return follow(current(), std::move(request), limits_for(Patience::Endless), {});
}

std::jthread Client::poll(const std::string& target, std::chrono::milliseconds interval,
                          std::function<void(const web::Response&)> received) const {
  if (!settings_.open_another) return {};
  auto opened = settings_.open_another();
  if (!opened) return {};
  return std::jthread([http = *std::move(opened), host = current(),
                       target = settings_.prefix + database_path() + target, interval,
                       received = std::move(received)](const std::stop_token& stop) {
    const std::stop_callback cancel(stop, [&] { http->cancel(); });
    std::mutex mutex;
    std::condition_variable_any stopped;
    std::unique_lock lock(mutex);
    while (!stopped.wait_for(lock, stop, interval, [&] { return stop.stop_requested(); })) {
      const Result<web::Response> response = http->exchange(host, {.target = target}, {.whole = kPollTime});
      if (response && response->status == 200) received(*response);
    }
  });
}

bool Client::pause(std::chrono::nanoseconds time) const {
  std::optional<InterruptScope> scope;
  if (settings_.interactive || !ignores_interrupts()) scope.emplace(http_, InterruptScope::Blocked::Stays);
  const auto seconds = std::chrono::floor<std::chrono::seconds>(time);
  timespec left{.tv_sec = seconds.count(), .tv_nsec = (time - seconds).count()};
  while (!interrupted())
    if (::nanosleep(&left, &left) == 0) return true;
  return false;
}

Result<web::Response> Client::ask(const web::Endpoint& host, const std::string& target) {
  return exchange(host, {.target = target}, limits_for(Patience::Whole));
}

Result<web::Response> Client::post_to(const web::Endpoint& host, const std::string& target) {
  return exchange(host, {.method = "POST", .target = target}, limits_for(Patience::Whole));
}

Result<web::Response> Client::look_at_cluster(const std::string& target, std::chrono::seconds patience) {
  return exchange(current(), {.target = settings_.prefix + target}, {.whole = patience, .body_bytes = web::kAnySize});
}

}  // namespace rq::shell
