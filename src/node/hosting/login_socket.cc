#include "hosting/login_socket.h"

#include <optional>

#include "hrana/protocol.h"
#include "hrana/steps.h"
#include "relay/inner_exchange.h"

namespace rq::hosting {
namespace {

// nullopt: it is no hello. Most messages need no parsing to tell.
std::optional<std::string> hello_token(const std::string& text) {
  if (text.find("hello") == std::string::npos && text.find("\\u006") == std::string::npos) return std::nullopt;
  Result<hrana::Message> message = hrana::parse_message(text);
  if (!message || message->type != hrana::Message::Type::Hello) return std::nullopt;
  return std::move(message->token);
}

// The client's socket for the handler of a local database, which must not be destroyed while the handler has work.
class PinningSocket final : public http::WebSocket {
 public:
  PinningSocket(std::shared_ptr<http::Service> service, std::shared_ptr<http::WebSocket> socket)
      : service_(std::move(service)), socket_(std::move(socket)) {}

  void send(Rope&& message) override { socket_->send(std::move(message)); }
  [[nodiscard]] bool congested() const override { return socket_->congested(); }
  void resume() override { socket_->resume(); }
  void close(http::CloseCode code, std::string_view reason) override { socket_->close(code, reason); }
  void abort(http::CloseCode code, std::string_view reason) override { socket_->abort(code, reason); }
  void post(std::function<void()> work) override {
    socket_->post([held = std::pair(service_, std::move(work))] { held.second(); });
  }

 private:
  const std::shared_ptr<http::Service> service_;
  const std::shared_ptr<http::WebSocket> socket_;
};

class LoginHandler final : public http::WebSocketHandler, public std::enable_shared_from_this<LoginHandler> {
 public:
  struct Context {
    relay::NetThread thread;
    LoginRouting routing;
    http::Request handshake;
    std::shared_ptr<http::Upgrade> of_main;
  };
  LoginHandler(Context context, std::shared_ptr<http::WebSocket> socket)
      : context_(std::move(context)), socket_(std::move(socket)) {}

  void receive(std::string&& message, MemoryBudget::Reservation memory) override {
    const std::optional<std::string> token = hello_token(message);
    const Result<std::string> name = token ? context_.routing.database_of(*token) : std::string();
    if (!name) return refuse(http::CloseCode::TryAgainLater, "SQLITE_BUSY", name.error().text());
    if (!database_) return choose(*name, std::move(message));
    if (token && *name != *database_)
      return refuse(http::CloseCode::PolicyViolation, "UNAUTHORIZED",
                    "unauthorized: the token is not for the database of this connection; open a new connection");
    if (handler_) handler_->receive(std::move(message), std::move(memory));
  }
  [[nodiscard]] bool wants_message() const override { return handler_ ? handler_->wants_message() : !database_; }
  [[nodiscard]] bool authenticated() const override { return handler_ && handler_->authenticated(); }
  [[nodiscard]] bool busy() const override { return handler_ && handler_->busy(); }
  void drained() override {
    if (handler_) handler_->drained();
  }
  void tick() override {
    if (service_ && service_->closed())
      return socket_->close(http::CloseCode::GoingAway, "the database was dropped or has moved to another node");
    if (handler_) handler_->tick();
  }
  void closed() override {
    closed_ = true;
    if (handler_) std::exchange(handler_, nullptr)->closed();
    service_.reset();
  }

 private:
  void choose(const std::string& database, std::string&& first) {
    database_ = database;
    first_ = std::move(first);
    if (database.empty()) return connect({.upgrade = context_.of_main}, nullptr);
    context_.routing.handle(
        database, std::make_shared<relay::InnerExchange>(context_.thread, context_.handshake,
                                                         relay::if_alive(weak_from_this(), &LoginHandler::connect)));
  }

  void connect(http::Response&& response, const std::shared_ptr<http::Service>& service) {
    if (closed_) return;
    if (!response.upgrade) {
      const std::string why = response.body.substr(0, response.body.find('\n'));
      return response.status >= 500 ? refuse(http::CloseCode::TryAgainLater, "SQLITE_BUSY", why)
                                    : refuse(http::CloseCode::PolicyViolation, "UNAUTHORIZED", why);
    }
    service_ = service;
    handler_ = response.upgrade->open(service ? std::make_shared<PinningSocket>(service, socket_) : socket_);
    handler_->receive(std::move(first_), {});
    socket_->post([socket = socket_] { socket->resume(); });
  }

  void refuse(http::CloseCode close, std::string_view code, std::string_view why) {
    socket_->send(R"({"type":"hello_error","error":)" + hrana::error_json(why, code) + "}");
    socket_->close(close, why);
  }

  const Context context_;
  const std::shared_ptr<http::WebSocket> socket_;
  std::optional<std::string> database_;     // from the first message on
  std::string first_;                       // until the database has accepted the handshake
  std::shared_ptr<http::Service> service_;  // null for `main`, and if it is relayed
  std::shared_ptr<http::WebSocketHandler> handler_;
  bool closed_ = false;
};

}  // namespace

// `main` checks the handshake and chooses the subprotocol, as every database would.
void accept_login_socket(relay::NetThread thread, std::shared_ptr<http::Exchange> exchange,
                         const LoginRouting& routing) {
  http::Request handshake = exchange->request;
  const auto checked = [thread, exchange = std::move(exchange), routing](http::Response&& response, const auto&) {
    if (response.upgrade) {
      const LoginHandler::Context context{thread, routing, exchange->request, response.upgrade};
      response.upgrade = std::make_shared<http::Upgrade>(
          http::Upgrade{context.of_main->subprotocol,
                        [context](auto socket) { return std::make_shared<LoginHandler>(context, std::move(socket)); }});
    }
    exchange->respond(std::move(response));
  };
  routing.handle("", std::make_shared<relay::InnerExchange>(thread, std::move(handshake), checked));
}

}  // namespace rq::hosting
