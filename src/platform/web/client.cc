#include "web/client.h"

#include <algorithm>
#include <array>
#include <map>

#include "base/go_text.h"
#include "base/letters.h"
#include "web/connection.h"
#include "web/response_parser.h"
#include "web/waiter.h"

namespace rq::web {
namespace {

constexpr std::size_t kPieceBytes = 64 * 1024;  // of a body that is sent; a shorter one goes out with its head
constexpr std::size_t kIdleMax = 16;            // servers whose connection is kept
constexpr auto kUnneededBodyWait = std::chrono::milliseconds(250);  // Request::status_suffices

bool is_control(char c) { return static_cast<unsigned char>(c) < ' ' || c == 0x7f; }

// A method, or the name of a header.
bool is_word(std::string_view text) {
  return !text.empty() && std::ranges::none_of(text, [](char c) { return is_control(c) || c == ' ' || c == ':'; });
}

bool is_target(std::string_view text) {
  return !text.empty() && std::ranges::none_of(text, [](char c) { return is_control(c) || c == ' '; });
}

bool is_value(std::string_view text) {
  return std::ranges::none_of(text, [](char c) { return is_control(c) && c != '\t'; });
}

struct Proxy {
  Address at;
  std::string authorization;
};

Result<std::optional<Proxy>> parse_proxy(std::string_view url) {
  if (url.empty()) return std::optional<Proxy>();
  if (const std::size_t scheme = url.find("://"); scheme != std::string_view::npos) url.remove_prefix(scheme + 3);
  url = url.substr(0, url.find('/'));
  Proxy proxy;
  if (const std::size_t at = url.rfind('@'); at != std::string_view::npos) {
    proxy.authorization = basic_authorization(url.substr(0, at));
    url.remove_prefix(at + 1);
  }
  const Result<Address> address = parse_address(url, std::uint16_t{80});
  if (!address) return fail(Errc::Unreachable, "proxy " + std::string(url) + ": " + address.error().detail);
  proxy.at = *address;
  return std::optional(std::move(proxy));
}

// The errors that are about a server say which.
Error named(const std::string& name, Error error) {
  if (error.code == Errc::Unreachable || error.code == Errc::Timeout || error.code == Errc::Closed)
    error.detail.insert(0, name + ": ");
  return error;
}

// Before a request is sent nobody can have acted on it, whatever goes wrong.
std::unexpected<Error> unreached(const std::string& name, Error error) {
  if (error.code != Errc::Canceled) error.code = Errc::Unreachable;
  return fail(without_effect(named(name, std::move(error))));
}

}  // namespace

std::string_view Response::header(std::string_view name) const {
  const auto found = std::ranges::find_if(headers,
                                          [&](const auto& header) { return equal_but_case(header.first, name); });
  return found == headers.end() ? std::string_view() : std::string_view(found->second);
}

std::string basic_authorization(std::string_view user) {
  std::string out = "Basic ";
  append_base64(out, user);
  return out;
}

class Client::Impl {
 public:
  explicit Impl(Settings settings) : settings_(std::move(settings)), waiter_(settings_.canceled) {}

  Result<> load_certificates();
  Result<Response> exchange(const Endpoint& to, const Request& request, const Limits& limits, const BodySink& sink);
  Waiter& waiter() { return waiter_; }

 private:
  using ConnectionPtr = std::unique_ptr<Connection>;
  enum class Body : std::uint8_t { Needed, Optional, None };  // of a response

  Result<ConnectionPtr> connect(const Endpoint& to, const std::optional<Proxy>& proxy);
  Result<> open_tunnel(Connection& connection, const Endpoint& to, const Proxy& proxy);
  Result<std::string> head_of(const Endpoint& to, const Request& request, const std::optional<Proxy>& proxy) const;
  Result<> send(Connection& connection, std::string head, const Request& request);
  Result<> send_source(Connection& connection, BodySource& source);
  // `keep`: the connection may be used again.
  Result<Response> receive(Connection& connection, const Limits& limits, const BodySink& sink, Body body, bool& keep);

  const Settings settings_;
  Waiter waiter_;
  std::shared_ptr<tls::Config> tls_;
  std::map<std::string, ConnectionPtr> idle_;  // by URL of the endpoint
};

Result<> Client::Impl::load_certificates() {
  if (tls_) return {};
  RQ_TRY(tls_, tls::Config::client(settings_.tls));
  return {};
}

Result<Client::Impl::ConnectionPtr> Client::Impl::connect(const Endpoint& to, const std::optional<Proxy>& proxy) {
  if (to.tls) RQ_CHECK(load_certificates());
  const Address& first = proxy ? proxy->at : to.address;
  auto connection = to.unix_socket.empty() ? Connection::open(first, waiter_)
                                           : Connection::open_unix(to.unix_socket, waiter_);
  if (!connection) return unreached(proxy ? to_string(first) : to.name(), connection.error());
  if (!to.tls) return connection;
  if (proxy) RQ_CHECK(open_tunnel(**connection, to, *proxy));
  if (const Result<> secured = (*connection)->secure(*tls_, to.address.host); !secured)
    return unreached(to.name(), secured.error());
  return connection;
}

Result<> Client::Impl::open_tunnel(Connection& connection, const Endpoint& to, const Proxy& proxy) {
  std::string head = "CONNECT " + to.name() + " HTTP/1.1\r\nHost: " + to.name() + "\r\n";
  if (!proxy.authorization.empty()) head += "Proxy-Authorization: " + proxy.authorization + "\r\n";
  const std::string what = "proxy " + to_string(proxy.at);
  if (const Result<> sent = connection.write(head + "\r\n"); !sent) return unreached(what, sent.error());
  bool keep = false;
  const Result<Response> answer = receive(connection, {}, {}, Body::None, keep);
  if (!answer) return unreached(what, answer.error());
  if (answer->status != 200) return fail(Errc::Unreachable, what + ": " + answer->status_text());
  return {};
}

Result<std::string> Client::Impl::head_of(const Endpoint& to, const Request& request,
                                          const std::optional<Proxy>& proxy) const {
  const bool absolute = proxy && !to.tls;
  std::string out = request.method + " " + (absolute ? to.url() : "") + request.target + " HTTP/1.1\r\n";
  bool good = is_word(request.method) && is_target(request.target) && is_target(to.address.host);
  const auto add = [&](std::string_view name, std::string_view value) {
    good = good && is_word(name) && is_value(value);
    out.append(name).append(": ").append(value).append("\r\n");
  };
  const auto add_own = [&](std::string_view name, std::string_view value) {
    const auto same = [&](const auto& header) { return equal_but_case(header.first, name); };
    if (!value.empty() && std::ranges::none_of(request.headers, same)) add(name, value);
  };
  add_own("Host", to_string(to.address));
  add_own("User-Agent", "rqlite");
  if (absolute) add_own("Proxy-Authorization", proxy->authorization);
  add_own("Authorization", settings_.authorization);
  for (const auto& [name, value] : request.headers) add(name, value);
  const std::uint64_t size = request.source != nullptr ? request.source->size() : request.body.size();
  if (size > 0 || request.source != nullptr || request.method != "GET") add("Content-Length", std::to_string(size));
  if (!good) return fail(Errc::BadRequest, "the request's URL and headers must not contain control characters");
  return out + "\r\n";
}

Result<> Client::Impl::send(Connection& connection, std::string head, const Request& request) {
  if (request.source == nullptr && request.body.size() <= kPieceBytes) return connection.write(head += request.body);
  RQ_CHECK(connection.write(head));
  return request.source != nullptr ? send_source(connection, *request.source) : connection.write(request.body);
}

Result<> Client::Impl::send_source(Connection& connection, BodySource& source) {
  std::array<char, kPieceBytes> piece;
  for (std::uint64_t left = source.size(); left > 0;) {
    RQ_CHECK(waiter_.check());
    const auto most = static_cast<std::size_t>(std::min<std::uint64_t>(left, piece.size()));
    RQ_TRY(const std::size_t size, source.read(piece.data(), most));
    if (size == 0) return fail(Errc::Io, "the file was truncated while it was being sent");
    left -= size;
    RQ_CHECK(connection.write({piece.data(), size}));
  }
  return {};
}

Result<Response> Client::Impl::receive(Connection& connection, const Limits& limits, const BodySink& sink, Body body,
                                       bool& keep) {
  for (;;) {
    Response response;
    ResponseParser parser(response, limits, sink, body == Body::None);
    bool suffices = false;
    const auto read_all = [&]() -> Result<> {
      for (;;) {
        const Result<> taken = parser.take(connection.received());
        if (body == Body::Optional && parser.is_header_done() && !std::exchange(suffices, true) && !parser.is_done())
          waiter_.begin(kUnneededBodyWait, std::nullopt);
        if (!taken || parser.is_done()) return taken;
        const Result<bool> more = connection.read();
        if (!more && more.error().code == Errc::Canceled && limits.on_cancel && limits.on_cancel()) {
          waiter_.begin(limits.whole, limits.silence);
          continue;
        }
        RQ_CHECK(more);
        if (!*more) RQ_CHECK(parser.end());
        if (parser.is_done()) return {};
      }
    };
    if (const Result<> read = read_all(); !read) return suffices ? Result<Response>(response) : fail(read.error());
    if (response.status < 200 && response.status != 101) continue;  // "100 Continue": the answer is still to come
    keep = parser.keep_alive() && connection.received().empty();
    return response;
  }
}

Result<Response> Client::Impl::exchange(const Endpoint& to, const Request& request, const Limits& limits,
                                        const BodySink& sink) {
  waiter_.begin(limits.whole, limits.silence);
  RQ_CHECK(waiter_.check());
  RQ_TRY(const std::optional<Proxy> proxy, parse_proxy(settings_.proxy_of ? settings_.proxy_of(to) : std::string()));
  if (request.source != nullptr) RQ_CHECK(request.source->rewind());
  RQ_TRY(std::string head, head_of(to, request, proxy));
  ConnectionPtr connection;
  if (auto kept = idle_.extract(to.url())) {
    connection = std::move(kept.mapped());
    connection->reused = true;
    if (connection->is_stale()) connection = nullptr;
  }
  if (!connection) {
    RQ_TRY(connection, connect(to, proxy));
  }
  // A server that refuses answers before it has read all; its answer says more than the broken pipe. After any other
  // error the request is incomplete, so no server executes it.
  const Result<> sent = send(*connection, std::move(head), request);
  if (!sent && sent.error().code != Errc::Closed) return fail(without_effect(named(to.name(), sent.error())));
  bool keep = false;
  const Body body = request.method == "HEAD" || request.only_head ? Body::None
                    : request.status_suffices                     ? Body::Optional
                                                                  : Body::Needed;
  Result<Response> response = receive(*connection, limits, sink, body, keep);
  if (!response) {
    const bool says_less = !sent && response.error().code == Errc::Closed;
    return fail(named(to.name(), says_less ? sent.error() : response.error()));
  }
  if (keep && sent && !request.only_head) {
    if (idle_.size() >= kIdleMax) idle_.clear();
    idle_[to.url()] = std::move(connection);
  }
  return response;
}

Client::Client(Settings settings) : impl_(std::make_unique<Impl>(std::move(settings))) {}
Client::~Client() = default;

Result<> Client::load_certificates() { return impl_->load_certificates(); }
Result<Response> Client::exchange(const Endpoint& to, const Request& request, const Limits& limits,
                                  const BodySink& sink) {
  return impl_->exchange(to, request, limits, sink);
}
void Client::cancel() noexcept { impl_->waiter().cancel(); }
void Client::resume() { impl_->waiter().resume(); }

}  // namespace rq::web
