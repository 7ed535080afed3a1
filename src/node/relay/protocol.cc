#include "relay/protocol.h"

#include "base/uptime.h"

namespace rq::relay {

void fill(wire::RequestHead& out, const http::Request& request) {
  // A structured binding stops compiling when a field is added, which would otherwise be lost on the way.
  const auto& [method, target, body, host, content_type, content_encoding, authorization, accept, accept_encoding,
               origin, min_index, idempotency_key, last_event_id, fetch_site, cookies, csrf_token, by_console,
               has_content_length, websocket, proxied, owns_connection, rare_headers, client] = request;
  out.set_method(method);
  out.set_target(target);
  out.set_host(host);
  out.set_content_type(content_type);
  out.set_content_encoding(content_encoding);
  out.set_authorization(authorization);
  out.set_accept(accept);
  out.set_accept_encoding(accept_encoding);
  if (origin) out.set_origin(*origin);
  if (min_index) out.set_min_index(*min_index);
  if (idempotency_key) out.set_idempotency_key(*idempotency_key);
  if (last_event_id) out.set_last_event_id(*last_event_id);
  out.set_fetch_site(fetch_site);
  out.set_cookies(cookies);
  out.set_csrf_token(csrf_token);
  out.set_by_console(by_console);
  out.set_has_content_length(has_content_length);
  out.set_websocket(websocket);
  out.set_proxied(proxied);
  out.set_client_address(request.address());
  out.set_uptime_ms(static_cast<std::uint64_t>(uptime().count()));
  if (!rare_headers) return;
  const auto& [if_none_match, range, wanted_headers, websocket_key, websocket_version, websocket_protocols,
               libsql_namespace, relay_uptime, relay, relayed] = *rare_headers;
  wire::RareHeaders& rare = *out.mutable_rare();
  rare.set_if_none_match(if_none_match);
  rare.set_range(range);
  rare.set_wanted_headers(wanted_headers);
  rare.set_websocket_key(websocket_key);
  rare.set_websocket_version(websocket_version);
  rare.set_websocket_protocols(websocket_protocols);
  rare.set_libsql_namespace(libsql_namespace);
}

http::Request request_of(const wire::RequestHead& head) {
  http::Request out{.method = head.method(),
                    .target = head.target(),
                    .host = head.host(),
                    .content_type = head.content_type(),
                    .content_encoding = head.content_encoding(),
                    .authorization = head.authorization(),
                    .accept = head.accept(),
                    .accept_encoding = head.accept_encoding(),
                    .fetch_site = head.fetch_site(),
                    .cookies = head.cookies(),
                    .csrf_token = head.csrf_token(),
                    .by_console = head.by_console(),
                    .has_content_length = head.has_content_length(),
                    .websocket = head.websocket(),
                    .proxied = head.proxied(),
                    .client = std::make_shared<const std::string>(head.client_address())};
  if (head.has_origin()) out.origin = head.origin();
  if (head.has_min_index()) out.min_index = head.min_index();
  if (head.has_idempotency_key()) out.idempotency_key = head.idempotency_key();
  if (head.has_last_event_id()) out.last_event_id = head.last_event_id();
  if (const wire::RareHeaders& rare = head.rare(); head.has_rare())
    out.mutable_rare() = {.if_none_match = rare.if_none_match(),
                          .range = rare.range(),
                          .wanted_headers = rare.wanted_headers(),
                          .websocket_key = rare.websocket_key(),
                          .websocket_version = rare.websocket_version(),
                          .websocket_protocols = rare.websocket_protocols(),
                          .libsql_namespace = rare.libsql_namespace()};
  if (head.uptime_ms() != 0) out.mutable_rare().relay_uptime = std::chrono::milliseconds(head.uptime_ms());
  return out;
}

}  // namespace rq::relay
