#include "web/grpc.h"

#include <gtest/gtest.h>
#include <nghttp2/nghttp2.h>

#include <cstring>
#include <map>

#include "tls/test_certificates.h"
#include "web/test_server.h"

namespace rq::web {
namespace {

using std::chrono_literals::operator""s;
using std::chrono_literals::operator""ms;

// One call as a server sees it, and what it answers.
struct Served {
  std::map<std::string, std::string> headers;
  std::string body;
  std::string answer;  // the message; sent with its prefix
  std::string status = "0", text;
  bool ended = false;

  // Talks until the client has gone.
  void talk(Peer& peer);
};

int on_header(nghttp2_session*, const nghttp2_frame*, const uint8_t* name, std::size_t name_size, const uint8_t* value,
              std::size_t value_size, uint8_t, void* self) {
  static_cast<Served*>(self)->headers[{reinterpret_cast<const char*>(name), name_size}] = {
      reinterpret_cast<const char*>(value), value_size};
  return 0;
}

int on_data(nghttp2_session*, uint8_t, int32_t, const uint8_t* data, std::size_t size, void* self) {
  static_cast<Served*>(self)->body.append(reinterpret_cast<const char*>(data), size);
  return 0;
}

nghttp2_nv field(const char* name, const std::string& value) {
  return {reinterpret_cast<uint8_t*>(const_cast<char*>(name)),
          reinterpret_cast<uint8_t*>(const_cast<char*>(value.data())), std::strlen(name), value.size(),
          NGHTTP2_NV_FLAG_NONE};
}

ssize_t read_answer(nghttp2_session* session, int32_t stream, uint8_t* into, std::size_t size, uint32_t* flags,
                    nghttp2_data_source*, void* self) {
  auto& served = *static_cast<Served*>(self);
  const std::size_t taken = served.answer.copy(reinterpret_cast<char*>(into), size);
  served.answer.erase(0, taken);
  if (served.answer.empty()) {
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    const nghttp2_nv trailers[] = {field("grpc-status", served.status), field("grpc-message", served.text)};
    nghttp2_submit_trailer(session, stream, trailers, std::size(trailers));
  }
  return static_cast<ssize_t>(taken);
}

int on_frame(nghttp2_session* session, const nghttp2_frame* frame, void* self) {
  if (frame->hd.type != NGHTTP2_DATA || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
  static const std::string good = "200", type = "application/grpc";
  const nghttp2_nv headers[] = {field(":status", good), field("content-type", type)};
  const nghttp2_data_provider body{.source = {.ptr = nullptr}, .read_callback = read_answer};
  static_cast<Served*>(self)->ended = true;
  return nghttp2_submit_response(session, frame->hd.stream_id, headers, std::size(headers), &body);
}

void Served::talk(Peer& peer) {
  nghttp2_session_callbacks* callbacks = nullptr;
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
  nghttp2_session* session = nullptr;
  nghttp2_session_server_new(&session, callbacks, this);
  nghttp2_session_callbacks_del(callbacks);
  nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, nullptr, 0);
  answer.insert(0, std::string{'\0', '\0', '\0', '\0', static_cast<char>(answer.size())});
  for (std::string in; !(in = peer.bytes()).empty();) {
    nghttp2_session_mem_recv(session, reinterpret_cast<const uint8_t*>(in.data()), in.size());
    const uint8_t* out = nullptr;
    for (ssize_t size = 0; (size = nghttp2_session_mem_send(session, &out)) > 0;)
      peer.send({reinterpret_cast<const char*>(out), static_cast<std::size_t>(size)});
  }
  nghttp2_session_del(session);
}

TEST(GrpcClient, SendsOneMessageAndReadsTheAnswer) {
  Served served{.answer = "fine"};
  const std::string message(300'000, 'm');  // more than the server's window
  TestServer server([&](Peer& peer) { served.talk(peer); });
  GrpcClient client({});
  const Result<std::string> answer = client.call(server.endpoint(), "/a.Service/Do", message, {{"Api-Key", "x"}}, 10s);
  ASSERT_TRUE(answer) << answer.error().text();
  EXPECT_EQ(*answer, "fine");
  EXPECT_EQ(served.headers[":path"], "/a.Service/Do");
  EXPECT_EQ(served.headers["content-type"], "application/grpc");
  EXPECT_EQ(served.headers["te"], "trailers");
  EXPECT_EQ(served.headers["api-key"], "x");
  EXPECT_EQ(served.body.substr(0, 5), (std::string{'\0', '\0', '\x04', '\x93', '\xe0'}));
  EXPECT_EQ(served.body.substr(5), message);
}

TEST(GrpcClient, TellsWhatTheServerSays) {
  Served served{.status = "16", .text = "no key"};
  TestServer server([&](Peer& peer) { served.talk(peer); });
  GrpcClient client({});
  const Result<std::string> answer = client.call(server.endpoint(), "/a.Service/Do", "m", {}, 10s);
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code, Errc::BadRequest);
  EXPECT_EQ(answer.error().detail, server.endpoint().name() + ": Unauthenticated: no key");
}

TEST(GrpcClient, SpeaksTls) {
  tls::TestCertificates files;
  files.issue("server");
  const auto config = tls::Config::server(
      {.cert_file = files.path("server.pem"), .key_file = files.path("server.key"), .protocol = "h2"});
  ASSERT_TRUE(config) << config.error().text();
  Served served{.answer = "fine"};
  TestServer server([&](Peer& peer) { served.talk(peer); }, *config);
  GrpcClient client({.ca_file = files.path("ca.pem")});
  const Result<std::string> answer = client.call(server.endpoint("localhost"), "/a.Service/Do", "m", {}, 10s);
  ASSERT_TRUE(answer) << answer.error().text();
  EXPECT_EQ(*answer, "fine");
  EXPECT_EQ(served.headers[":scheme"], "https");
}

TEST(GrpcClient, GivesUpOnServersOfAnotherKind) {
  TestServer http([](Peer& peer) {
    (void)peer.bytes();
    peer.send("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n");
    peer.wait_until_gone();
  });
  TestServer silent([](Peer& peer) { peer.wait_until_gone(); });
  GrpcClient client({});
  const Result<std::string> refused = client.call(http.endpoint(), "/a.Service/Do", "m", {}, 10s);
  ASSERT_FALSE(refused);
  EXPECT_NE(refused.error().detail.find("ended the HTTP/2 session"), std::string::npos) << refused.error().detail;
  const Result<std::string> late = client.call(silent.endpoint(), "/a.Service/Do", "m", {}, 100ms);
  ASSERT_FALSE(late);
  EXPECT_EQ(late.error().code, Errc::Timeout);
}

}  // namespace
}  // namespace rq::web
