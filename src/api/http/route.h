// Route: a path, who may ask for it, and who answers. Whoever offers a path adds its route to the Api (api.h), which
// makes the checks of docs/reference/http.md#order-of-checks before it calls the handler.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "auth/authority.h"
#include "http/backend.h"
#include "http/body_parser.h"
#include "http/request_target.h"
#include "http/server.h"
#include "http/session_cookie.h"

namespace rq::http {

// A request that passed the checks, on its way to the handler. A handler that answers later keeps `exchange`.
struct Call {
  std::shared_ptr<Exchange> exchange;
  Target target;
  Credentials credentials;               // none where nobody has to log in
  std::optional<SessionCookie> session;  // the credentials are its own
  Packing packing = Packing::None;       // how the body has to be parsed to fit into memory
  std::optional<auth::Caller> caller = std::nullopt;  // of the credentials, if the checks have identified them
};

// Called on a net thread, which it must not block. It answers exactly once, from any thread.
using Handler = std::function<void(Call&)>;
// The head of a request is here: who takes the body (BodySink)? Null: answered already. Errors report that the request
// had no effect until the sink resets Exchange::effect, which it must do before it changes anything.
using Opener = std::function<std::shared_ptr<BodySink>(Call&)>;

enum class Match : std::uint8_t { Exact, Prefix };  // a prefix is literal: /db/queryX fits /db/query

struct RouteTraits {
  Opener opener = nullptr;  // takes the body piece by piece; then there is no handler
  bool typed = true;        // an empty refusal names a type
  bool only_asks = false;   // changes nothing, whatever the method: pages of other sites may send it
  bool has_levels = false;  // statistics are kept for each read level
  bool packs = false;       // the handler honors Call::packing
  bool any_thread = false;  // the handler of a large body may run on a worker thread
  bool logs_in = false;     // does nothing without the password in its body
  bool any = false;         // one of the permissions is enough
  bool dry_run = false;     // the handler honors dry_run; otherwise a request with it is refused, unless it only reads
  bool downloads = false;   // the audit log records each request
  // Takes only WebSocket handshakes, which no other route gets. The handler checks the permissions, against a token in
  // the first message; headers and cookies do not authenticate.
  bool web_socket = false;
  // For clients that read errors in a form of their own: answers what the checks refuse.
  std::function<void(Exchange&, int status, std::string_view why)> refuse = nullptr;
  // For clients in pages of any site, which have no password but the one that they are given: whole header lines, on
  // each answer (instead of those about other sites that the operator chose) and on that to OPTIONS.
  std::string_view cross_origin = {}, preflight = {};
};

struct Route {
  std::string path;
  Match match = Match::Exact;
  std::vector<std::string_view> methods;      // literals; empty: any, and none changes anything
  std::vector<std::string_view> permissions;  // literals; all of them are needed
  Handler handler;
  RouteTraits traits = {};
};

}  // namespace rq::http
