#include "changes/sink.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <mutex>
#include <thread>
#include <vector>

#include "support/memory_disk.h"
#include "web/test_server.h"

namespace rq::changes {
namespace {

using namespace std::chrono_literals;

class FixedClock final : public Clock {
 public:
  SteadyTime now() const override { return {}; }
  WallTime wall() const override { return WallTime(1'795'417'025s); }
};

class SinkTest : public ::testing::Test {
 protected:
  std::unique_ptr<Sink> open(CdcConfig config) {
    config_ = std::move(config);
    auto sink = open_sink(
        config_,
        {.disk = disk_, .clock = clock_, .content_type = "application/json", .useless = {}, .standard_output = out_});
    EXPECT_TRUE(sink);
    return sink ? *std::move(sink) : nullptr;
  }
  std::unique_ptr<Sink> open(const std::string& endpoint, const std::string& key = {}) {
    return open(CdcConfig{.to = *parse_destination(endpoint), .signature_key = key});
  }
  FixedClock clock_;
  test::MemoryDisk disk_;
  CdcConfig config_;
  int out_ = 1;
};

// What the server was asked, and answers in order; the last one again and again.
class Hook {
 public:
  explicit Hook(std::vector<std::string> answers)
      : answers_(std::move(answers)), server_([this](web::Peer& peer) { talk(peer); }) {}
  std::string url(const std::string& path) const { return server_.endpoint().url() + path; }
  std::vector<std::string> requests() {
    const std::lock_guard lock(mutex_);
    return requests_;
  }

 private:
  void talk(web::Peer& peer) {
    for (std::string request; !(request = peer.request()).empty();) {
      const std::lock_guard lock(mutex_);
      peer.send("HTTP/1.1 " + answers_[std::min(requests_.size(), answers_.size() - 1)] +
                "\r\nContent-Length: 0\r\n\r\n");
      requests_.push_back(std::move(request));
    }
  }
  std::mutex mutex_;
  const std::vector<std::string> answers_;
  std::vector<std::string> requests_;
  web::TestServer server_;
};

TEST_F(SinkTest, EachAnswer2xxMeansDelivered) {
  Hook hook({"200 OK", "202 Accepted", "204 No Content", "201 Created", "404 Not Found"});
  const auto sink = open(hook.url("/cdc?a=b"), "0123456789abcdef");
  for (int i = 0; i < 4; ++i) EXPECT_TRUE(sink->send("{}"));
  const auto refused = sink->send("{}");
  ASSERT_FALSE(refused);
  EXPECT_TRUE(refused.error().text().ends_with(": HTTP status 404 Not Found"));
  const std::string request = hook.requests()[0];
  EXPECT_TRUE(request.starts_with("POST /cdc?a=b HTTP/1.1\r\n")) << request;
  EXPECT_NE(request.find("\r\nContent-Type: application/json\r\n"), request.npos);
  EXPECT_NE(request.find("\r\nContent-Length: 2\r\n"), request.npos);
  // printf '1795417025.{}' | openssl dgst -sha256 -hmac 0123456789abcdef
  EXPECT_NE(request.find("\r\nX-Rqlite-Signature: "
                         "t=1795417025,v1=b916cefec9538b00bd9140f9f7cfead5314015a8b95b351a1a7b1695269f66ef\r\n"),
            request.npos)
      << request;
}

TEST_F(SinkTest, FollowsRedirectsThatKeepTheBody) {
  Hook hook({"308 Moved\r\nLocation: /new", "200 OK", "302 Found\r\nLocation: /new"});
  const auto sink = open(hook.url("/old"));
  EXPECT_TRUE(sink->send("[1]"));
  EXPECT_TRUE(hook.requests()[1].starts_with("POST /new "));
  EXPECT_TRUE(hook.requests()[1].ends_with("[1]"));
  EXPECT_FALSE(sink->send("[2]"));
  EXPECT_EQ(hook.requests().size(), 3u);
}

TEST_F(SinkTest, FollowsRelativeRedirects) {
  Hook hook({"307 Moved\r\nLocation: ok", "200 OK", "307 Moved", "307 Moved\r\nLocation: again"});
  const auto sink = open(hook.url("/hooks/old?token=1"));
  EXPECT_TRUE(sink->send("[1]"));
  EXPECT_TRUE(hook.requests()[1].starts_with("POST /hooks/ok "));
  EXPECT_TRUE(sink->send("[2]").error().text().ends_with("without a Location header"));
  EXPECT_TRUE(sink->send("[2]").error().text().ends_with("too many redirects"));
}

TEST_F(SinkTest, TheStatusDecidesWhateverBecomesOfTheBody) {
  for (const std::string rest :
       {"Content-Length: 9\r\n\r\ncut", "Transfer-Encoding: chunked\r\n\r\nno chunk\r\n", "\r\n"}) {
    for (const bool hangs_up : {true, false}) {
      const web::TestServer server([&](web::Peer& peer) {
        peer.send((peer.request().ends_with("[1]") ? "HTTP/1.1 200 OK\r\n" : "HTTP/1.1 413 Large\r\n") + rest);
        if (!hangs_up) peer.wait_until_gone();
      });
      const auto sink = open(CdcConfig{.to = *parse_destination(server.endpoint().url()), .timeout = std::nullopt});
      EXPECT_TRUE(sink->send("[1]")) << rest;
      EXPECT_EQ(sink->send("[2]").error().code, Errc::TooLarge) << rest;
    }
  }
}

TEST_F(SinkTest, ReportsRetryAfterOfTheLastFailure) {
  Hook hook({"429 Slow\r\nRetry-After: 7", "503 Down\r\nRetry-After: 999999", "500 Failed"});
  const auto sink = open(hook.url("/"));
  for (const std::chrono::seconds wanted : {7s, 3600s, 0s}) {
    EXPECT_FALSE(sink->send("{}"));
    EXPECT_EQ(sink->retry_after(), wanted);
  }
}

// The password is for the server that it was given for.
TEST_F(SinkTest, ARedirectElsewhereGetsNoPassword) {
  Hook other({"200 OK"});
  Hook hook({"307 Elsewhere\r\nLocation: " + other.url("/there")});
  std::string url = hook.url("/here");
  const auto sink = open(url.insert(7, "joe:secret@"));
  EXPECT_TRUE(sink->send("{}"));
  EXPECT_NE(hook.requests()[0].find("Authorization: Basic am9lOnNlY3JldA=="), std::string::npos);
  EXPECT_EQ(other.requests()[0].find("Authorization"), std::string::npos);
}

TEST_F(SinkTest, AFileMayBeMovedAndAFullDiskLeavesNoPartOfALine) {
  const auto sink = open("file:/data/changes");
  EXPECT_TRUE(sink->send("1"));
  EXPECT_TRUE(disk_.rename("/data/changes", "/data/changes.1"));
  EXPECT_TRUE(sink->send("2"));
  EXPECT_EQ(*io::read_file(disk_, "/data/changes.1", 100), "1\n");
  EXPECT_EQ(*io::read_file(disk_, "/data/changes", 100), "2\n");
  disk_.set_capacity(6);
  disk_.leave_half_written();
  EXPECT_EQ(sink->send("345678").error().code, Errc::NoSpace);
  EXPECT_EQ(*io::read_file(disk_, "/data/changes", 100), "2\n");
  disk_.set_capacity(1000);
  EXPECT_TRUE(sink->send("345678"));
  EXPECT_EQ(*io::read_file(disk_, "/data/changes", 100), "2\n345678\n");
}

TEST_F(SinkTest, ALineThatACrashCutOffStaysALine) {
  EXPECT_TRUE(io::write_file_atomically(disk_, "/data/changes", "1\n{\"no"));
  const auto sink = open("file:/data/changes");
  EXPECT_TRUE(sink->send("2"));
  EXPECT_EQ(*io::read_file(disk_, "/data/changes", 100), "1\n{\"no\n2\n");
}

TEST_F(SinkTest, StandardOutputThatIsFullWaitsUntilCanceled) {
  int ends[2];
  ASSERT_EQ(::pipe2(ends, O_CLOEXEC), 0);
  out_ = ends[1];
  const auto sink = open("stdout");
  EXPECT_TRUE(sink->send("{}"));
  char read[3];
  EXPECT_EQ(::read(ends[0], read, 3), 3);
  EXPECT_EQ(std::string(read, 3), "{}\n");
  std::thread canceler([&] {
    while (::fcntl(ends[1], F_GETPIPE_SZ) < 0) {
    }
    sink->cancel();
  });
  const auto sent = sink->send(std::string(1 << 20, 'x'));  // more than a pipe holds
  canceler.join();
  EXPECT_EQ(sent.error().code, Errc::Canceled);
  ::close(ends[0]);
  ::close(ends[1]);
}

}  // namespace
}  // namespace rq::changes
