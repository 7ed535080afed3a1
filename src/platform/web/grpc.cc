// As in "gRPC over HTTP2": a message travels behind a byte that says whether it is compressed, and its length; the
// call's status is in the last headers of the answer.
#include "web/grpc.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "base/letters.h"
#include "web/connection.h"
#include "web/waiter.h"

namespace rq::web {
namespace {

constexpr std::size_t kPrefixBytes = 5;
constexpr std::size_t kAnswerMax = 4u << 20;
constexpr std::array<std::string_view, 17> kStatus = {
    "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
    "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
    "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
    "DataLoss", "Unauthenticated"};

std::string framed(std::string_view message) {
  std::string out(1, '\0');
  for (int shift = 24; shift >= 0; shift -= 8) out += static_cast<char>(message.size() >> shift & 0xff);
  return out.append(message);
}

// One call on one connection, while it runs.
class Call {
 public:
  Call(Connection& connection, std::string_view message) : connection_(connection), out_(framed(message)) {}
  ~Call() { nghttp2_session_del(session_); }
  Call(const Call&) = delete;

  Result<> run(const Endpoint& to, const std::string& method, const Headers& headers);
  Result<std::string> answer() const;

 private:
  void make_session();
  Result<> exchange();
  static ssize_t read_body(nghttp2_session*, int32_t, uint8_t* into, std::size_t size, uint32_t* flags,
                           nghttp2_data_source*, void* self);
  static int on_header(nghttp2_session*, const nghttp2_frame*, const uint8_t* name, std::size_t name_size,
                       const uint8_t* value, std::size_t value_size, uint8_t, void* self);
  static int on_data(nghttp2_session*, uint8_t, int32_t, const uint8_t* data, std::size_t size, void* self);
  static int on_close(nghttp2_session*, int32_t, uint32_t error, void* self);

  Connection& connection_;
  nghttp2_session* session_ = nullptr;
  const std::string out_;
  std::size_t sent_ = 0;
  std::string http_status_, status_, status_text_, body_;
  std::uint32_t error_ = 0;
  bool closed_ = false;
};

void Call::make_session() {
  nghttp2_session_callbacks* callbacks = nullptr;
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
  nghttp2_session_client_new(&session_, callbacks, this);
  nghttp2_session_callbacks_del(callbacks);
}

Result<> Call::run(const Endpoint& to, const std::string& method, const Headers& headers) {
  make_session();
  if (session_ == nullptr) return fail(Errc::Unreachable, "out of memory");
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, nullptr, 0);
  Headers all = {{":method", "POST"},       {":scheme", to.tls ? "https" : "http"}, {":path", method},
                 {":authority", to.name()}, {"content-type", "application/grpc"},   {"te", "trailers"},
                 {"user-agent", "rqlite"}};
  all.insert(all.end(), headers.begin(), headers.end());
  std::vector<nghttp2_nv> fields;
  for (auto& [name, value] : all) {
    name = lower_case(name);
    fields.push_back({reinterpret_cast<uint8_t*>(name.data()), reinterpret_cast<uint8_t*>(value.data()), name.size(),
                      value.size(), NGHTTP2_NV_FLAG_NONE});
  }
  nghttp2_data_provider body{.source = {.ptr = nullptr}, .read_callback = read_body};
  if (nghttp2_submit_request(session_, nullptr, fields.data(), fields.size(), &body, nullptr) < 0)
    return fail(Errc::BadRequest, "failed to submit the gRPC request");
  return exchange();
}

Result<> Call::exchange() {
  while (!closed_) {
    const uint8_t* bytes = nullptr;
    for (ssize_t size = 0; (size = nghttp2_session_mem_send(session_, &bytes)) != 0;) {
      if (size < 0) return fail(Errc::Closed, nghttp2_strerror(static_cast<int>(size)));
      RQ_CHECK(connection_.write({reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size)}));
    }
    // It has seen something that isn't HTTP/2, or was told to go.
    if (nghttp2_session_want_read(session_) == 0) return fail(Errc::Closed, "the server ended the HTTP/2 session");
    if (connection_.received().empty()) {
      RQ_TRY(const bool more, connection_.read());
      if (!more) return fail(Errc::Closed, "the server closed the connection");
    }
    const std::string in = std::exchange(connection_.received(), {});
    const ssize_t taken = nghttp2_session_mem_recv(session_, reinterpret_cast<const uint8_t*>(in.data()), in.size());
    if (taken < 0) return fail(Errc::Closed, nghttp2_strerror(static_cast<int>(taken)));
    if (body_.size() > kAnswerMax) return fail(Errc::TooLarge, "the response is too large");
  }
  return {};
}

Result<std::string> Call::answer() const {
  if (http_status_ != "200" && status_.empty())
    return fail(
        error_ == 0 ? Errc::BadRequest : Errc::Closed,
        http_status_.empty() ? "the server closed the gRPC stream without a response" : "HTTP status " + http_status_);
  std::size_t number = kStatus.size();
  std::from_chars(status_.data(), status_.data() + status_.size(), number);
  if (number != 0)
    return fail(Errc::BadRequest, (number < kStatus.size() ? std::string(kStatus[number]) : "gRPC status " + status_) +
                                      (status_text_.empty() ? "" : ": " + status_text_));
  return body_.size() < kPrefixBytes ? std::string() : body_.substr(kPrefixBytes);
}

ssize_t Call::read_body(nghttp2_session*, int32_t, uint8_t* into, std::size_t size, uint32_t* flags,
                        nghttp2_data_source*, void* self) {
  auto& call = *static_cast<Call*>(self);
  const std::size_t taken = call.out_.copy(reinterpret_cast<char*>(into), size, call.sent_);
  call.sent_ += taken;
  if (call.sent_ == call.out_.size()) *flags |= NGHTTP2_DATA_FLAG_EOF;
  return static_cast<ssize_t>(taken);
}

int Call::on_header(nghttp2_session*, const nghttp2_frame*, const uint8_t* name, std::size_t name_size,
                    const uint8_t* value, std::size_t value_size, uint8_t, void* self) {
  auto& call = *static_cast<Call*>(self);
  const std::string_view key(reinterpret_cast<const char*>(name), name_size);
  const std::string_view text(reinterpret_cast<const char*>(value), value_size);
  if (key == ":status") call.http_status_ = text;
  if (key == "grpc-status") call.status_ = text;
  if (key == "grpc-message") call.status_text_ = text;
  return 0;
}

int Call::on_data(nghttp2_session*, uint8_t, int32_t, const uint8_t* data, std::size_t size, void* self) {
  static_cast<Call*>(self)->body_.append(reinterpret_cast<const char*>(data), size);
  return 0;
}

int Call::on_close(nghttp2_session*, int32_t, uint32_t error, void* self) {
  auto& call = *static_cast<Call*>(self);
  call.closed_ = true;
  call.error_ = error;
  return 0;
}

}  // namespace

class GrpcClient::Impl {
 public:
  Impl(tls::ClientOptions tls, std::function<bool()> canceled)
      : options_(std::move(tls)), waiter_(std::move(canceled)) {
    options_.protocol = "h2";
  }

  Result<std::string> call(const Endpoint& to, const std::string& method, std::string_view message,
                           const Headers& headers, std::chrono::nanoseconds time) {
    waiter_.begin(time, std::nullopt);
    RQ_CHECK(waiter_.check());
    if (to.tls && !tls_) {
      RQ_TRY(tls_, tls::Config::client(options_));
    }
    RQ_TRY(const auto connection, Connection::open(to.address, waiter_));
    if (to.tls) RQ_CHECK(connection->secure(*tls_, to.address.host));
    Call call(*connection, message);
    RQ_CHECK(call.run(to, method, headers));
    return call.answer();
  }
  Waiter& waiter() { return waiter_; }

 private:
  tls::ClientOptions options_;
  Waiter waiter_;
  std::shared_ptr<tls::Config> tls_;
};

GrpcClient::GrpcClient(tls::ClientOptions tls, std::function<bool()> canceled)
    : impl_(std::make_unique<Impl>(std::move(tls), std::move(canceled))) {}
GrpcClient::~GrpcClient() = default;

Result<std::string> GrpcClient::call(const Endpoint& to, const std::string& method, std::string_view message,
                                     const Headers& headers, std::chrono::nanoseconds time) {
  Result<std::string> answer = impl_->call(to, method, message, headers, time);
  if (answer || answer.error().code == Errc::Canceled) return answer;
  Error error = answer.error();
  error.detail.insert(0, to.name() + ": ");
  return fail(std::move(error));
}

void GrpcClient::cancel() noexcept { impl_->waiter().cancel(); }
void GrpcClient::resume() { impl_->waiter().resume(); }

}  // namespace rq::web
