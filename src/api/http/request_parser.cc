#include "http/request_parser.h"

#include <algorithm>
#include <string_view>

#include "base/strings.h"
#include "http/session_cookie.h"

namespace rq::http {

namespace beast = boost::beast;

namespace {
constexpr std::size_t kLineEnds = 4;   // ": " and CRLF
constexpr std::size_t kLastChunk = 5;  // "0", CRLF, CRLF

std::string trimmed(beast::string_view text) { return std::string(rq::trimmed({text.data(), text.size()}, " \t")); }
}  // namespace

RequestParser::RequestParser(std::size_t head_bytes) : head_bytes_(head_bytes) {
  eager(true);
  header_limit(static_cast<std::uint32_t>(std::min<std::size_t>(head_bytes, UINT32_MAX)));
  body_limit(boost::none);  // whoever takes the body bounds it
}

void RequestParser::count(std::size_t bytes, error_code& error) {
  head_ += bytes;
  if (head_ > head_bytes_) error = beast::http::error::header_limit;
}

// The rest of a body in chunks has kLastChunk bytes at least; Beast relies on it when it looks at the last chunk again.
std::size_t RequestParser::take(std::string_view bytes, error_code& error) {
  error = {};
  if (held_ > 0 && (bytes.size() <= held_ || (is_header_done() && bytes.size() < kLastChunk))) return 0;
  const std::size_t used = put(boost::asio::buffer(bytes), error);
  held_ = 0;
  if (error != beast::http::error::need_more) return used;
  held_ = bytes.size() - used;
  error = head_ + held_ > head_bytes_ ? beast::http::error::header_limit : error_code();
  return used;
}

void RequestParser::on_request_impl(beast::http::verb, Text method, Text target, int version, error_code& error) {
  http11_ = version >= 11;
  request_.method.assign(method.data(), method.size());
  request_.target.assign(target.data(), target.size());
  count(method.size() + target.size() + sizeof " HTTP/1.1 \r\n" - 1, error);
}

void RequestParser::on_field_impl(Field field, Text name, Text value, error_code& error) {
  if (std::max(name.size(), value.size()) > kFieldBytes) {
    error = beast::http::error::header_limit;
    return;
  }
  count(name.size() + value.size() + kLineEnds, error);
  if (!in_head_) return;                       // a trailer says nothing that is believed
  const auto keep = [&](std::string& place) {  // of several the first counts
    if (place.empty()) place = trimmed(value);
  };
  switch (field) {
    case Field::host:
      has_host_ = true;
      return keep(request_.host);
    case Field::origin:
      if (!request_.origin) request_.origin = trimmed(value);
      return;
    case Field::content_type:
      return keep(request_.content_type);
    case Field::content_encoding:
      return keep(request_.content_encoding);
    case Field::authorization:
      return keep(request_.authorization);
    case Field::access_control_request_headers:
      return keep(request_.mutable_rare().wanted_headers);
    case Field::accept:
      return keep(request_.accept);
    case Field::accept_encoding:
      return keep(request_.accept_encoding);
    case Field::cookie:
      return keep(request_.cookies);
    case Field::sec_fetch_site:
      return keep(request_.fetch_site);
    case Field::if_none_match:
      return keep(request_.mutable_rare().if_none_match);
    case Field::range:
      return keep(request_.mutable_rare().range);
    case Field::upgrade:
      request_.websocket = request_.websocket || beast::iequals(trimmed(value), "websocket");
      return;
    case Field::sec_websocket_key:
      return keep(request_.mutable_rare().websocket_key);
    case Field::sec_websocket_version:
      return keep(request_.mutable_rare().websocket_version);
    case Field::sec_websocket_protocol: {  // several are one list
      std::string& protocols = request_.mutable_rare().websocket_protocols;
      protocols += (protocols.empty() ? "" : ",") + trimmed(value);
      return;
    }
    case Field::keep_alive:
      request_.owns_connection = value == "rqlite-session";
      return;
    case Field::connection:
      has_drivers_connection_ = value == "keep-alive, rqlite";
      return;
    case Field::forwarded:
      request_.proxied = true;
      return;
    case Field::content_length:
      request_.has_content_length = true;
      return;
    case Field::expect:
      expects_continue_ = expects_continue_ || beast::iequals(trimmed(value), "100-continue");
      return;
    case Field::unknown:
      if (!request_.min_index && beast::iequals(name, kMinIndex)) request_.min_index = trimmed(value);
      if (!request_.last_event_id && beast::iequals(name, kLastEventId)) request_.last_event_id = trimmed(value);
      if (beast::iequals(name, "x-namespace")) {  // different ones are a list, which names no database
        std::string& names = request_.mutable_rare().libsql_namespace;
        if (names != trimmed(value)) names += (names.empty() ? "" : ", ") + trimmed(value);
      }
      if (beast::iequals(name, "X-Forwarded-For")) request_.proxied = true;
      if (beast::iequals(name, "X-Rqlite-Hop")) expects_drivers_connection_ = true;
      if (beast::iequals(name, kCsrfToken)) keep(request_.csrf_token);
      if (beast::iequals(name, "X-Requested-With") && beast::iequals(trimmed(value), "console"))
        request_.by_console = true;
      // several are a list, which no key is
      if (beast::iequals(name, kIdempotencyKey) || beast::iequals(name, kIdempotencyKeyToo)) {
        if (request_.idempotency_key)
          *request_.idempotency_key += ", " + trimmed(value);
        else
          request_.idempotency_key = trimmed(value);
      }
      return;
    default:
      return;
  }
}

std::size_t RequestParser::on_body_impl(Text bytes, error_code&) {
  body_.append(bytes.data(), bytes.size());
  return bytes.size();
}

}  // namespace rq::http
