#include <algorithm>
#include <ctime>

#include "base/log.h"
#include "base/thread_name.h"
#include "http/server_parts.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#pragma GCC diagnostic pop

namespace rq::http {
namespace {
constexpr auto kSweep = std::chrono::milliseconds(500);
constexpr auto kWakeWithin = std::chrono::microseconds(500);

// Asio would close the socket, which belongs to the caller of when().
struct BorrowedSocket : net::posix::stream_descriptor {
  using net::posix::stream_descriptor::stream_descriptor;
  ~BorrowedSocket() { release(); }
};

}  // namespace

void NetThread::run() {
  name_this_thread(name.c_str());
  id = std::this_thread::get_id();
  late_waker = this;
  bool resumed = false;
  const auto loop = [&] {
    resumed = false;
    resume();
    resumed = true;
    context.run();
  };
  while (!contained(name.c_str(), loop)) {
    if (!resumed) pause_after_exception();  // what fails at once would fail for ever
    end_served();
  }
  wake();
  late_waker = nullptr;
}

// Begins, or goes on with what an exception cut short.
void NetThread::resume() {
  serve(nullptr);
  if (!sweeping_) schedule_sweep();
  if (number == 0) server.open_doors();
  if (!taken_.empty()) drain();
}

void NetThread::end_served() {
  Http1Connection* const connection = std::exchange(served_, nullptr);
  if (connections.contains(connection)) (void)contained(name.c_str(), [&] { connection->shared_from_this()->reset(); });
}

// Wakes the sleeper when all requests that are ready now were served, at the latest after kWakeWithin. A thread that is
// woken for each request would find only one, and take the processor from this one, which brings the next.
void NetThread::wake_later(Sleeper& sleeper) {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (sleeper_ == &sleeper) return now < wake_by_ ? void() : wake();
  wake();
  net::post(context, [this] {
    serve(nullptr);
    if (Sleeper* const waiting = std::exchange(sleeper_, nullptr)) waiting->wake_or_substitute();
  });
  sleeper_ = &sleeper;
  wake_by_ = now + kWakeWithin;
}

void NetThread::wake() {
  if (Sleeper* const sleeper = std::exchange(sleeper_, nullptr)) sleeper->wake();
}

void NetThread::after(std::chrono::nanoseconds delay, std::function<void()> work) {
  delay = std::clamp<std::chrono::nanoseconds>(delay, {}, std::chrono::days(24));
  auto timer = std::make_shared<net::steady_timer>(context, delay);
  timer->async_wait([this, timer, work = std::move(work)](const error_code& error) {
    serve(nullptr);
    if (!error) work();
  });
}

// The handler owns the descriptor, so that it cannot outlive the context.
Reactor::Watch NetThread::when(int socket, Event event, std::function<void()> work) {
  const auto watched = std::make_shared<BorrowedSocket>(context);
  error_code refused;
  watched->assign(socket, refused);
  if (refused) return nullptr;
  watched->async_wait(event == Event::Readable ? BorrowedSocket::wait_read : BorrowedSocket::wait_write,
                      [this, watched, work = std::move(work)](const error_code& /*the work finds out*/) {
                        if (!watched->is_open()) return;
                        watched->release();
                        serve(nullptr);
                        work();
                      });
  return {this, [weak = std::weak_ptr(watched)](void* /*unused*/) {
            if (const auto waiting = weak.lock()) waiting->release();
          }};
}

void NetThread::update_date() {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  gmtime_r(&now, &parts);
  char text[64];
  date.assign(text, std::strftime(text, sizeof text, "Date: %a, %d %b %Y %H:%M:%S GMT\r\n", &parts));
}

void NetThread::schedule_sweep() {
  sweep.expires_after(kSweep);
  sweep.async_wait([this](const error_code& error) {
    sweeping_ = false;
    if (error) return;
    serve(nullptr);
    schedule_sweep();
    update_date();
    drain();  // who handed in may have failed to post
    if (number == 0) server.limits().budget->expire(std::chrono::steady_clock::now());
    sweep_connections();
  });
  sweeping_ = true;
}

std::vector<std::shared_ptr<Http1Connection>> NetThread::held_connections() const {
  std::vector<std::shared_ptr<Http1Connection>> held;
  held.reserve(connections.size());
  for (Http1Connection* connection : connections) held.push_back(connection->shared_from_this());
  return held;
}

void NetThread::sweep_connections() {
  const SteadyTime now = std::chrono::steady_clock::now();
  for (const auto& connection : held_connections()) connection->sweep(now, server.stopping());
}

void NetThread::hand_in(Handed&& handed) {
  bool wake = false;
  {
    const std::lock_guard lock(mutex_);
    wake = handed_.empty();
    handed_.push_back(std::move(handed));
  }
  if (wake) net::post(context, [this] { drain(); });
}

void NetThread::post(std::shared_ptr<HttpExchange> exchange, Response&& response) {
  hand_in({std::move(exchange), std::move(response), nullptr});
}
void NetThread::post(std::shared_ptr<HttpExchange> exchange, std::function<void()> work) {
  hand_in({std::move(exchange), {}, std::move(work)});
}
void NetThread::post(std::function<void()> work) { hand_in({nullptr, {}, std::move(work)}); }

void NetThread::drain() {
  if (taken_.empty()) {
    const std::lock_guard lock(mutex_);
    taken_.swap(handed_);
  }
  while (next_taken_ < taken_.size()) {
    Handed handed = std::move(taken_[next_taken_++]);
    serve(handed.exchange ? handed.exchange->connection.get() : nullptr);
    if (handed.work)
      handed.work();
    else
      handed.exchange->take(std::move(handed.response));
  }
  taken_.clear();
  next_taken_ = 0;
}

// Makes room for a new connection.
void NetThread::close_longest_idle() {
  serve(nullptr);
  Http1Connection* longest = nullptr;
  for (Http1Connection* connection : connections)
    if (connection->idle() && (longest == nullptr || connection->last_read() < longest->last_read()))
      longest = connection;
  if (longest != nullptr) longest->shared_from_this()->close();
}

void NetThread::handshake_failed(const std::string& who, const std::string& why) {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now - complained_ < std::chrono::seconds(1)) return;
  complained_ = now;
  log::warn("http", "TLS handshake error from " + who + ": " + why);
}

}  // namespace rq::http
