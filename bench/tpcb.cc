// tpcb PORT MODE CLIENTS SCALE PAUSE_US WARMUP_SECONDS SECONDS: runs pgbench's TPC-B transaction against the node on
// 127.0.0.1:PORT, from one thread, and prints the result as JSON. bench/tpcb.py creates the tables.
//
// A transaction is seven requests: one that opens it with tx=MODE, five statements, and COMMIT. The client pauses for
// PAUSE_US between them. A concurrent transaction that conflicts (status 409) is retried with the same values as an
// immediate one; its latency includes both attempts. Any other unexpected response ends the program with exit code 1.
//
// The rate and the latencies cover the commits within SECONDS after the warm-up. Open transactions are then completed.
// `committed`, `conflicts` and `delta_sum` cover the whole run, so that they can be compared with the database.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace {

using Micros = std::int64_t;
constexpr Micros kSecond = 1'000'000, kResponseTimeout = 60 * kSecond;
constexpr std::int64_t kAccountsPerBranch = 100'000, kTellersPerBranch = 10, kDeltaMax = 5000;

enum Step { kBegin, kUpdateAccount, kSelectAccount, kUpdateTeller, kUpdateBranch, kInsertHistory, kCommit };

struct Options {
  std::uint16_t port;
  std::string mode;
  std::int64_t clients, scale;
  Micros pause, warmup, duration;
};

struct Client {
  enum class State { kPaused, kWaiting, kFinished };
  int socket = -1;
  State state = State::kPaused;
  Micros due = 0;  // the end of the pause, or the timeout of the response
  Step step = kBegin;
  bool retrying = false;
  std::string transaction, input;
  std::int64_t account = 0, teller = 0, branch = 0, delta = 0;
  Micros started = 0;
};

[[noreturn]] void fail(const std::string& message) {
  std::fprintf(stderr, "tpcb: %s\n", message.c_str());
  std::exit(1);
}

[[noreturn]] void fail_call(const char* name) { fail(std::string(name) + ": " + std::strerror(errno)); }

Micros now() {
  timespec time{};
  ::clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * kSecond + time.tv_nsec / 1000;
}

int connect_to(std::uint16_t port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const int fd = ::socket(AF_INET, SOCK_STREAM, 0), on = 1;
  if (fd < 0) fail_call("socket");
  if (::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) fail_call("setsockopt");
  if (::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) fail_call("connect");
  return fd;
}

bool contains(std::string_view text, std::string_view part) { return text.find(part) != std::string_view::npos; }

// `headers` ends with CRLF, and `prefix` is "\r\nName: ". Returns an empty string if the header is missing.
std::string_view header_value(std::string_view headers, std::string_view prefix) {
  const std::size_t at = headers.find(prefix);
  if (at == std::string_view::npos) return {};
  headers.remove_prefix(at + prefix.size());
  return headers.substr(0, headers.find('\r'));
}

template <typename... Values>
std::string statement(const char* sql, Values... values) {
  std::string body = std::string("[[\"") + sql + '"';
  ((body += ',', body += std::to_string(values)), ...);
  return body + "]]";
}

std::string request_body(const Client& c) {
  switch (c.step) {
    case kBegin:
      return "[]";
    case kUpdateAccount:
      return statement("UPDATE pgbench_accounts SET abalance = abalance + ? WHERE aid = ?", c.delta, c.account);
    case kSelectAccount:
      return statement("SELECT abalance FROM pgbench_accounts WHERE aid = ?", c.account);
    case kUpdateTeller:
      return statement("UPDATE pgbench_tellers SET tbalance = tbalance + ? WHERE tid = ?", c.delta, c.teller);
    case kUpdateBranch:
      return statement("UPDATE pgbench_branches SET bbalance = bbalance + ? WHERE bid = ?", c.delta, c.branch);
    case kInsertHistory:
      return statement(
          "INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (?, ?, ?, ?, CURRENT_TIMESTAMP)", c.teller,
          c.branch, c.account, c.delta);
    case kCommit:
      break;
  }
  return R"(["COMMIT"])";
}

// Whether a response with status 200 is what the step must return. Only COMMIT ends the transaction.
bool is_expected(Step step, std::string_view transaction, std::string_view body) {
  if (contains(body, "\"error\"") || transaction.empty() != (step == kCommit)) return false;
  if (step == kBegin || step == kCommit) return true;
  if (step == kSelectAccount) return contains(body, "\"values\":[[");
  return contains(body, "\"rows_affected\":1}") || contains(body, "\"rows_affected\":1,");
}

class Generator {
 public:
  explicit Generator(Options options) : options_(std::move(options)) {}
  void run();
  void print();

 private:
  void start_transaction(Client& client, Micros time);
  void send(Client& client, Micros time) const;
  void receive(Client& client);
  void advance(Client& client, std::string_view headers, std::string_view body);

  Options options_;
  Micros measured_from_ = 0, end_ = 0;
  std::int64_t committed_ = 0, conflicts_ = 0, delta_sum_ = 0;
  std::vector<Micros> latencies_;
};

void Generator::start_transaction(Client& client, Micros time) {
  const auto uniform = [](std::int64_t low, std::int64_t high) { return low + ::lrand48() % (high - low + 1); };
  client.state = time < end_ ? Client::State::kPaused : Client::State::kFinished;
  client.due = client.started = time;
  client.step = kBegin;
  client.retrying = false;
  client.account = uniform(1, kAccountsPerBranch * options_.scale);
  client.teller = uniform(1, kTellersPerBranch * options_.scale);
  client.branch = uniform(1, options_.scale);
  client.delta = uniform(-kDeltaMax, kDeltaMax);
}

void Generator::send(Client& client, Micros time) const {
  if (client.step == kBegin) client.transaction = client.retrying ? "immediate" : options_.mode;
  const std::string body = request_body(client);
  const std::string request = "POST /db/request?tx=" + client.transaction +
                              " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: " +
                              std::to_string(body.size()) + "\r\n\r\n" + body;
  if (::send(client.socket, request.data(), request.size(), MSG_NOSIGNAL) != std::ssize(request)) fail_call("send");
  client.state = Client::State::kWaiting;
  client.due = time + kResponseTimeout;
}

void Generator::receive(Client& client) {
  char buffer[4096];
  const ssize_t size = ::recv(client.socket, buffer, sizeof buffer, 0);
  if (size < 0) fail_call("recv");
  if (size == 0) fail("the server closed the connection");
  const std::string_view input = client.input.append(buffer, static_cast<std::size_t>(size));
  const std::size_t blank_line = input.find("\r\n\r\n");
  if (blank_line == std::string_view::npos) return;
  const std::string_view headers = input.substr(0, blank_line + 2), body = input.substr(blank_line + 4);
  const std::string length(header_value(headers, "\r\nContent-Length: "));
  if (length.empty()) fail("response without Content-Length: " + client.input);
  if (body.size() < std::strtoul(length.c_str(), nullptr, 10)) return;
  advance(client, headers, body);
  client.input.clear();
}

void Generator::advance(Client& client, std::string_view headers, std::string_view body) {
  const Micros time = now();
  client.state = Client::State::kPaused;
  client.due = time + options_.pause;
  if (headers.starts_with("HTTP/1.1 409") && options_.mode == "concurrent" && !client.retrying) {
    ++conflicts_;
    client.retrying = true;
    client.step = kBegin;
    return;
  }
  const std::string_view transaction = header_value(headers, "\r\nX-Rqlite-Transaction: ");
  if (!headers.starts_with("HTTP/1.1 200") || !is_expected(client.step, transaction, body))
    fail("unexpected response to " + request_body(client) + ": " + client.input);
  if (client.step != kCommit) {
    client.transaction = transaction;
    client.step = static_cast<Step>(client.step + 1);
    return;
  }
  ++committed_;
  delta_sum_ += client.delta;
  if (time >= measured_from_ && time < end_) latencies_.push_back(time - client.started);
  start_transaction(client, time);
}

void Generator::run() {
  ::srand48(now());  // like pgbench: a fixed seed would revisit the cached accounts of the previous run
  std::vector<Client> clients(static_cast<std::size_t>(options_.clients));
  for (Client& client : clients) client.socket = connect_to(options_.port);
  measured_from_ = now() + options_.warmup;
  end_ = measured_from_ + options_.duration;
  for (Client& client : clients) start_transaction(client, now());
  std::vector<pollfd> sockets(clients.size());
  for (;;) {
    const Micros time = now();
    Micros next = INT64_MAX;
    for (std::size_t i = 0; i < clients.size(); ++i) {
      Client& client = clients[i];
      if (client.state == Client::State::kWaiting && client.due <= time) fail("no response to " + request_body(client));
      if (client.state == Client::State::kPaused && client.due <= time) send(client, time);
      if (client.state != Client::State::kFinished) next = std::min(next, client.due);
      sockets[i] = {.fd = client.state == Client::State::kWaiting ? client.socket : -1, .events = POLLIN, .revents = 0};
    }
    if (next == INT64_MAX) return;
    const Micros wait = std::max<Micros>(0, next - now());
    const timespec timeout{.tv_sec = wait / kSecond, .tv_nsec = wait % kSecond * 1000};
    if (::ppoll(sockets.data(), sockets.size(), &timeout, nullptr) < 0 && errno != EINTR) fail_call("ppoll");
    for (std::size_t i = 0; i < clients.size(); ++i)
      if (sockets[i].revents != 0) receive(clients[i]);
  }
}

void Generator::print() {
  if (latencies_.empty()) fail("no transaction committed during the measurement");
  std::sort(latencies_.begin(), latencies_.end());
  const auto percentile_ms = [&](std::size_t percent) {
    return static_cast<double>(latencies_[(latencies_.size() - 1) * percent / 100]) / 1000;
  };
  std::printf(R"({"rate":%.2f,"p50_ms":%.3f,"p99_ms":%.3f,"longest_ms":%.3f,)"
              R"("committed":%lld,"conflicts":%lld,"delta_sum":%lld})"
              "\n",
              static_cast<double>(latencies_.size()) * kSecond / static_cast<double>(options_.duration),
              percentile_ms(50), percentile_ms(99), percentile_ms(100), static_cast<long long>(committed_),
              static_cast<long long>(conflicts_), static_cast<long long>(delta_sum_));
}

std::int64_t number(const char* text, std::int64_t low, std::int64_t high) {
  char* end = nullptr;
  const std::int64_t value = std::strtoll(text, &end, 10);
  if (end == text || *end != '\0' || value < low || value > high)
    fail("expected a number from " + std::to_string(low) + " to " + std::to_string(high) + ", got " + text);
  return value;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 8) fail("usage: tpcb PORT MODE CLIENTS SCALE PAUSE_US WARMUP_SECONDS SECONDS");
  Generator generator({.port = static_cast<std::uint16_t>(number(argv[1], 1, UINT16_MAX)),
                       .mode = argv[2],
                       .clients = number(argv[3], 1, 1000),
                       .scale = number(argv[4], 1, 1000),
                       .pause = number(argv[5], 0, kSecond),
                       .warmup = number(argv[6], 0, 3600) * kSecond,
                       .duration = number(argv[7], 1, 86'400) * kSecond});
  generator.run();
  generator.print();
}
