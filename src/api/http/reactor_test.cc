#include "http/reactor.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <future>

#include "http/server.h"

namespace rq::http {
namespace {

struct NoService final : Service {
  void handle(std::shared_ptr<Exchange> /*exchange*/) override {}
};

class ReactorTest : public ::testing::Test {
 protected:
  ReactorTest() {
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends_.data()), 0);
    server_->start(service_);
  }
  void TearDown() override {
    server_.reset();
    watch_.reset();
    for (const int end : ends_) EXPECT_EQ(::close(end), 0) << "the reactor has closed a socket";
  }

  // Returns after the net thread has also handled the events that `work` has caused.
  void run(const std::function<void()>& work) {
    const auto done = std::make_shared<std::promise<void>>();
    server_->on_net_thread(0, [&, done] {
      work();
      server_->reactor(0).after(std::chrono::milliseconds(1), [done] { done->set_value(); });
    });
    done->get_future().wait();
  }
  void watch(Reactor::Event event) {
    watch_ = server_->reactor(0).when(ends_[0], event, [this] { ++events_; });
  }
  void send() { EXPECT_EQ(::write(ends_[1], "x", 1), 1); }

  NoService service_;
  std::unique_ptr<Server> server_ = *Server::listen("127.0.0.1:0", 1, {});
  std::array<int, 2> ends_{};
  Reactor::Watch watch_;
  std::atomic<int> events_{0};
};

TEST_F(ReactorTest, EachWatchRunsOnceWhenItsSocketIsReady) {
  run([&] { watch(Reactor::Event::Readable); });
  EXPECT_EQ(events_, 0);
  run([&] { send(); });
  run([&] { send(); });
  EXPECT_EQ(events_, 1);
  run([&] { watch(Reactor::Event::Readable); });
  run([&] { watch(Reactor::Event::Writable); });
  EXPECT_EQ(events_, 3);
}

TEST_F(ReactorTest, DestroyingAWatchEndsTheWait) {
  run([&] {
    watch(Reactor::Event::Readable);
    send();
    watch_.reset();
  });
  EXPECT_EQ(events_, 0);
}

TEST_F(ReactorTest, AWatchMayOutliveTheServer) {
  run([&] { watch(Reactor::Event::Readable); });
  EXPECT_NE(watch_, nullptr);
  server_.reset();
  EXPECT_EQ(events_, 0);
}

}  // namespace
}  // namespace rq::http
