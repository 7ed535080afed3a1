// Invariants (per connection, on its net thread)
//   1. exchanges_ holds the requests under way in the order they came; only the front's answer may be written.
//   2. At most one read and one write are under way.
//   3. While writer_ is streaming, the answer before exchanges_.front() is not complete; its pieces go out before
//      anything else.
//   4. After close() nothing is read or written; exchanges still running find client_gone().
#include <netinet/tcp.h>

#include <algorithm>

#include "http/server_parts.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/post.hpp>
#pragma GCC diagnostic pop

namespace rq::http {

namespace {
constexpr std::size_t kDrained = 64u << 20;  // of what a refused client still sends
constexpr auto kParting = std::chrono::seconds(2);

// A socket that listens on both protocols reports IPv4 clients as ::ffff:A.B.C.D.
std::string address_text(const net::ip::address& address) {
  if (!address.is_v6() || !address.to_v6().is_v4_mapped()) return address.to_string();
  return net::ip::make_address_v4(net::ip::v4_mapped, address.to_v6()).to_string();
}
}  // namespace

// ---- exchange

void HttpExchange::respond(Response&& response) {
  NetThread& owner = connection->owner();
  if (std::this_thread::get_id() != owner.id) return owner.post(shared_from_this(), std::move(response));
  take(std::move(response));
}

void HttpExchange::bind(const std::shared_ptr<Service>& to) {
  Exchange::bind(to);
  connection->hold(to);
}

void HttpExchange::take(Response&& response) {
  responded = true;
  answer = std::move(response);
  connection->set_on_disconnect(keep_alive ? std::move(on_disconnect) : nullptr);
  connection->answered();
}

void HttpExchange::after(std::chrono::nanoseconds time, std::function<void()> work) {
  std::shared_ptr<Service> held = service.lock();
  if (bound && !held) return;
  NetThread& owner = connection->owner();
  owner.after(time, [held = std::move(held), &owner, weak = weak_from_this(), work = std::move(work)] {
    if (const std::shared_ptr<HttpExchange> self = weak.lock()) owner.serve(self->connection.get());
    work();
  });
}

void HttpExchange::on_net_thread(std::function<void()> work) {
  if (!bound) return connection->owner().post(shared_from_this(), std::move(work));
  if (std::shared_ptr<Service> held = service.lock())
    connection->owner().post(shared_from_this(), [held = std::move(held), work = std::move(work)] { work(); });
}

// ---- connection

// Behind close() on any thread: an exchange that is answered late may hold the last reference.
Http1Connection::~Http1Connection() {
  if (!closed_) forget();
  owner_.server.connection_count.fetch_sub(1);
}

// What the net thread knows of it.
void Http1Connection::forget() {
  handshake_over();
  reader_.discharge();
  owner_.connections.erase(this);
}

// A client whose machine is gone says nothing, and its statement would run on: within three minutes the kernel finds
// out.
void notice_silent_ends(int socket) {
  const auto set = [socket](int level, int option, int value) {
    ::setsockopt(socket, level, option, &value, sizeof value);
  };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 60);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 20);
  set(IPPROTO_TCP, TCP_KEEPCNT, 6);
}

void Http1Connection::start() {
  owner_.serve(this);
  owner_.connections.insert(this);
  error_code ignored;
  stream_.socket().set_option(Tcp::no_delay(true), ignored);
  stream_.socket().non_blocking(true, ignored);
  notice_silent_ends(stream_.socket().native_handle());
  if (const Tcp::endpoint remote = stream_.socket().remote_endpoint(ignored); !ignored)
    address_ = std::make_shared<const std::string>(address_text(remote.address()));
  if (stream_.handshaking()) {
    handshake_ = owner_.handshaking.insert(owner_.handshaking.end(), this);
    if (owner_.handshaking.size() > limits_.handshakes) owner_.handshaking.front()->shared_from_this()->close();
  }
  reader_.read();
}

void Http1Connection::hold(const std::shared_ptr<Service>& service) {
  if (!closed_ && std::ranges::find(services_, service) == services_.end()) services_.push_back(service);
}

bool Http1Connection::uses(const std::shared_ptr<Service>& service) const {
  const auto bound_to_it = [&service](const auto& exchange) { return exchange->service.lock() == service; };
  return (reader_.in_body() && bound_to_it(reader_.incoming())) || std::ranges::any_of(exchanges_, bound_to_it) ||
         ((writer_.streaming() || writer_.leaving()) && written_for_.lock() == service);
}

void Http1Connection::handshake_over() {
  if (handshake_) owner_.handshaking.erase(*handshake_);
  handshake_.reset();
}

std::string Http1Connection::client() const {
  error_code error;
  const Tcp::endpoint remote = const_cast<Stream&>(stream_).socket().remote_endpoint(error);
  return error ? "unknown" : remote.address().to_string() + ":" + std::to_string(remote.port());
}

void Http1Connection::on_read(const error_code& error, std::size_t size) {
  owner_.serve(this);
  reader_.read_ended();
  if (closed_) return;
  if (parting_) {
    drained_ += size;
    return error || drained_ > kDrained ? close() : reader_.drain();
  }
  if (error && reader_.watching()) {
    // A client that shuts its sending side down does so right after its request, and still waits for the response.
    constexpr auto kShutdownTime = std::chrono::milliseconds(200);
    if (std::chrono::steady_clock::now() - reader_.last_read() > kShutdownTime)
      for (const auto& exchange : exchanges_) exchange->gone.store(true, std::memory_order_relaxed);
    return reader_.end_of_input();
  }
  const std::function<void()> on_disconnect = std::exchange(on_disconnect_, nullptr);
  if (error) {
    if (on_disconnect) on_disconnect();
    if (stream_.handshaking() && !stream_.failure().empty()) owner_.handshake_failed(client(), stream_.failure());
    for (const auto& exchange : exchanges_) exchange->gone.store(true, std::memory_order_relaxed);
    // A client that only shut its sending side down still waits for its answers.
    if (error != net::error::eof || !busy() || reader_.in_body()) return close();
    reader_.end_of_input();
    return parse();
  }
  handshake_over();
  reader_.arrived(size);
  parse();
  if (!closed_ && !parting_) reader_.read();
}

void Http1Connection::set_on_disconnect(std::function<void()> work) {
  if (std::exchange(has_responded_, true)) on_disconnect_ = std::move(work);
}

void Http1Connection::on_sink(bool lost) {
  owner_.serve(this);
  if (closed_) return;
  if (!reader_.sink_took(lost)) return flush();
  parse();
  reader_.read();
}

void Http1Connection::parse() {
  parsing_ = true;
  reader_.parse();
  parsing_ = false;
  flush();
}

void Http1Connection::answered() {
  if (parsing_) return;
  if (!owner_.has_more_work()) return flush();
  // The other requests go first. Each send would otherwise wake its client, and take the caches or the processor.
  net::post(owner_.context, [self = shared_from_this()] {
    self->owner_.serve(self.get());
    self->flush();
  });
}

void Http1Connection::add_answers() {
  while (!writer_.streaming() && !writer_.leaving() && !exchanges_.empty() && exchanges_.front()->answer) {
    if (exchanges_.front()->answer->upgrade) return;
    const std::shared_ptr<HttpExchange> exchange = std::move(exchanges_.front());
    exchanges_.pop_front();
    Response answer = *std::exchange(exchange->answer, std::nullopt);
    exchange->connection.reset();
    if ((answer.more || answer.rest) && exchange->http10) {  // its end is the end of the connection
      exchange->keep_alive = false;
      reader_.finish();
    }
    // A stopping server is about to close the connection, and the client's next request could cross that.
    if (!owner_.server.accepts() && exchanges_.empty() && !reader_.in_request() && !reader_.has_bytes()) {
      exchange->keep_alive = false;
      on_disconnect_ = nullptr;  // the client continues its transaction through another node
      reader_.finish();
    }
    written_for_ = exchange->service;
    writer_.add(*exchange, std::move(answer));
  }
}

void Http1Connection::flush() {
  // while nothing is read, the exchange that is written may hold the last reference
  const auto self = shared_from_this();
  while (!closed_ && !upgraded_ && !writer_.writing()) {
    const bool held_back = reader_.must_wait();
    if (writer_.revoked() || (writer_.piece_waits() && !writer_.add_piece())) return reset();
    add_answers();
    if (!writer_.streaming() && !writer_.leaving() && reader_.continue_due()) writer_.add_continue();
    if (writer_.streaming()) writer_.pull();
    const bool next_may_begin = held_back && reader_.has_bytes() && !reader_.must_wait() && !parsing_;
    if (!writer_.send()) return close();
    if (writer_.leaving() && !writer_.writing()) return leave();
    if (!writer_.unfinished() && !exchanges_.empty() && exchanges_.front()->answer &&
        exchanges_.front()->answer->upgrade)
      return upgrade();
    if (reader_.finished() && !busy() && !reader_.in_body()) return part();
    if (next_may_begin) {  // not from in here: each request would take some of the stack
      owner_.post([self] {
        self->owner_.serve(self.get());
        if (self->closed_ || self->parting_ || self->upgraded_) return;
        self->parse();
        self->reader_.read();
      });
    }
    if (!writer_.piece_waits()) return;
  }
}

void Http1Connection::on_written(const error_code& error, std::size_t size) {
  owner_.serve(this);
  if (closed_) return;
  writer_.written(error ? 0 : size);
  if (error) return close();
  flush();
}

void Http1Connection::on_piece(Result<Piece>&& piece) {
  owner_.serve(this);
  if (closed_) return;
  writer_.take(std::move(piece));
  flush();
}

// The head of an answer is out whose rest somebody else sends. What the client asked for behind it is never answered.
void Http1Connection::leave() {
  const std::shared_ptr<Service> held = written_for_.lock();
  const auto rest = writer_.take_rest();
  std::unique_ptr<Outlet> outlet = stream_.leave(writer_.chunked(), writer_.take_revocation_check());
  close();
  if (outlet) rest(std::move(outlet));
}

// All earlier responses have been sent, and the next one accepts a WebSocket.
void Http1Connection::upgrade() {
  const std::shared_ptr<HttpExchange> exchange = exchanges_.front();
  // A read is still pending only if the handshake was pipelined after a request that had to finish first.
  if (reader_.reading() || exchange->http10)
    return exchange->take({.status = 400,
                           .headers = std::string(kPlainText),
                           .body = "a WebSocket handshake requires HTTP/1.1 and must not be pipelined\n"});
  exchanges_.pop_front();
  exchange->connection.reset();
  upgraded_ = UpgradedConnection::accept(shared_from_this(), stream_, *exchange, std::move(*exchange->answer->upgrade),
                                         std::string(reader_.bytes()));
  reader_.forget();
}

// All answers are out. Who was refused in the midst of sending must be able to read why: closing at once would be a
// reset, which takes the answer away. So what still comes is thrown away for a while.
void Http1Connection::part() {
  if (!reader_.refused() || parting_) return close();
  parting_ = true;
  parting_since_ = std::chrono::steady_clock::now();
  stream_.finish_sending();
  reader_.forget();
  reader_.drain();
}

// An end that no client takes for a good one.
void Http1Connection::reset() {
  if (closed_) return;
  stream_.reset();
  close();
}

void Http1Connection::close() {
  if (closed_) return;
  closed_ = true;
  for (const auto& exchange : exchanges_) exchange->gone.store(true, std::memory_order_relaxed);
  forget();
  if (writer_.unfinished()) stream_.reset();  // in HTTP/1.0 a quiet end is that of the body
  stream_.close();
  for (const auto& exchange : exchanges_) exchange->answer.reset();
  exchanges_.clear();
  reader_.drop();
  writer_.drop();
  if (const auto upgraded = std::exchange(upgraded_, nullptr)) upgraded->disconnected();
  services_.clear();
}

void Http1Connection::sweep(SteadyTime now, bool stopping) {
  owner_.serve(this);
  if (closed_) return;
  std::erase_if(services_, [this](const std::shared_ptr<Service>& service) { return !uses(service); });
  if (std::ranges::any_of(services_, &Service::closed)) return reset();
  if (const std::shared_ptr<UpgradedConnection> upgraded = upgraded_) return upgraded->sweep(now, stopping);
  // An exception ended the work for it: nobody is left who could answer.
  if (!exchanges_.empty() && !exchanges_.front()->responded && exchanges_.front().use_count() == 1)
    exchanges_.front()->respond(
        {.status = 500, .headers = std::string(kPlainText), .body = "500 Internal Server Error\n"});
  if (writer_.revoked()) return reset();
  if (stopping && !busy()) return close();
  if (parting_ && now - parting_since_ > kParting) return close();
  if (stream_.handshaking() && now - last_read() > limits_.handshake_time) return close();
  if (writer_.writing() && now - writer_.last_write() > limits_.write_stall) return close();
  if (reader_.overdue(now, busy())) close();
}

}  // namespace rq::http
