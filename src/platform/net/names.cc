#include "net/names.h"

#include <ares.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <memory>
#include <mutex>
#include <sstream>
#include <system_error>
#include <thread>

#include "base/contain.h"
#include "base/letters.h"
#include "base/localhost.h"
#include "base/thread_name.h"
#include "net/search_list.h"
#include "net/system_files.h"

namespace rq::net {
namespace {

using std::chrono::milliseconds;
using Texts = std::vector<std::string>;

constexpr auto kGlance = milliseconds(50);        // how often `canceled` is asked
constexpr auto kOtherFamily = milliseconds(300);  // some servers never answer for IPv6: what is there then has to do
constexpr auto kNextAddress = milliseconds(300);
constexpr int kServerTime = 1000, kServerTries = 3;  // ms; the second try waits twice as long
constexpr std::size_t kAddressesMax = 32;
constexpr int kSystemLookupsMax = 32;

SteadyTime now() { return std::chrono::steady_clock::now(); }

struct FreeList {
  void operator()(addrinfo* list) const { ::freeaddrinfo(list); }
};
using List = std::unique_ptr<addrinfo, FreeList>;

List look_up(const std::string& host, const std::string& port, int flags) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags;
  addrinfo* list = nullptr;
  return List(::getaddrinfo(host.c_str(), port.empty() ? nullptr : port.c_str(), &hints, &list) == 0 ? list : nullptr);
}

Texts texts_of(const List& list) {
  Texts out;
  for (const addrinfo* one = list.get(); one != nullptr; one = one->ai_next) {
    char text[NI_MAXHOST];
    if (::getnameinfo(one->ai_addr, one->ai_addrlen, text, sizeof text, nullptr, 0, NI_NUMERICHOST) == 0)
      out.emplace_back(text);
  }
  return out;
}

// ---- files

// Each line's words without its comment.
template <class Take>
void read_lines(const char* path, Take take) {
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);)
    if (const Texts words = words_of(line, "#"); !words.empty()) take(words);
}

Texts in_hosts_file(const std::string& host) {
  Texts out;
  read_lines("/etc/hosts", [&](const Texts& words) {
    const bool named = std::any_of(words.begin() + 1, words.end(),
                                   [&](const std::string& name) { return lower_case(name) == host; });
    if (named && look_up(words.front(), {}, AI_NUMERICHOST) && std::ranges::find(out, words.front()) == out.end())
      out.push_back(words.front());
  });
  return out;
}

bool has_other_sources() {
  bool out = false;
  read_lines("/etc/nsswitch.conf", [&](const Texts& words) {
    if (words.front() != "hosts:") return;
    out = std::any_of(words.begin() + 1, words.end(),
                      [](const std::string& word) { return word != "files" && word != "dns" && word.front() != '['; });
  });
  return out;
}

SearchList read_search_list() {
  std::ostringstream file;
  file << std::ifstream("/etc/resolv.conf").rdbuf();
  char own_name[256] = {};
  (void)::gethostname(own_name, sizeof own_name - 1);
  return SearchList({.resolv_conf = file.str(),
                     .local_domain = std::getenv("LOCALDOMAIN"),
                     .res_options = std::getenv("RES_OPTIONS"),
                     .host_name = own_name});
}

// ---- DNS

struct Answer {
  bool done = false;
  int status = ARES_SUCCESS;
  Texts addresses;
};

template <int family>
void take_answer(void* to, int status, int, unsigned char* bytes, int size) {
  Answer& answer = *static_cast<Answer*>(to);
  answer.done = true;
  answer.status = status;
  if (status != ARES_SUCCESS) return;
  hostent* host = nullptr;
  answer.status = family == AF_INET ? ares_parse_a_reply(bytes, size, &host, nullptr, nullptr)
                                    : ares_parse_aaaa_reply(bytes, size, &host, nullptr, nullptr);
  if (answer.status != ARES_SUCCESS) return;
  for (char** address = host->h_addr_list; *address != nullptr && answer.addresses.size() < kAddressesMax; ++address) {
    char text[INET6_ADDRSTRLEN];
    if (ares_inet_ntop(family, *address, text, sizeof text) != nullptr) answer.addresses.emplace_back(text);
  }
  ares_free_hostent(host);
}

struct Services {
  bool done = false;
  int status = ARES_SUCCESS;
  std::vector<Service> found;
};

void take_services(void* to, int status, int, unsigned char* bytes, int size) {
  Services& answer = *static_cast<Services*>(to);
  answer.done = true;
  answer.status = status;
  ares_srv_reply* list = nullptr;
  if (status == ARES_SUCCESS) answer.status = ares_parse_srv_reply(bytes, size, &list);
  for (const ares_srv_reply* one = list; one != nullptr && answer.found.size() < kAddressesMax; one = one->next)
    answer.found.push_back({.host = one->host, .port = one->port});
  if (list != nullptr) ares_free_data(list);
}

// Why there is nothing in an answer.
Error problem_of(int status) {
  if (status == ARES_ETIMEOUT || status == ARES_ECANCELLED) return {Errc::Timeout, "the DNS servers did not respond"};
  if (status == ARES_SUCCESS || status == ARES_ENODATA || status == ARES_ENOTFOUND || status == ARES_EBADNAME)
    return {Errc::NotFound, "no such host"};
  return {Errc::Unreachable, std::string("DNS lookup failed: ") + ares_strerror(status)};
}

class Servers {
 public:
  ~Servers() {
    if (channel_ != nullptr) ares_destroy(channel_);
  }
  Result<> open();
  // Errors: NotFound; Unreachable: the servers don't know; Timeout: they are silent, or the patience is over; Canceled.
  Result<Texts> ask(const std::string& name, const Patience& patience);
  Result<std::vector<Service>> ask_services(const std::string& name, const Patience& patience);

 private:
  void wait(milliseconds most);

  ares_channel channel_ = nullptr;
};

Result<> Servers::open() {
  ares_options options{};
  options.timeout = kServerTime;
  options.tries = kServerTries;
  if (const int code = ares_init_options(&channel_, &options, ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES);
      code != ARES_SUCCESS)
    return fail(Errc::Unreachable, std::string("cannot initialize the DNS resolver: ") + ares_strerror(code));
  const char* servers = std::getenv("RQLITE_DNS_SERVERS");
  if (servers != nullptr && *servers != '\0' && ares_set_servers_ports_csv(channel_, servers) != ARES_SUCCESS)
    return fail(Errc::Unreachable,
                "RQLITE_DNS_SERVERS must be a comma-separated list of IP addresses: " + std::string(servers));
  return {};
}

void Servers::wait(milliseconds most) {
  ares_socket_t sockets[ARES_GETSOCK_MAXNUM];
  const int which = ares_getsock(channel_, sockets, ARES_GETSOCK_MAXNUM);
  std::vector<pollfd> polled;
  for (int i = 0; i < ARES_GETSOCK_MAXNUM; ++i) {
    const int events = (ARES_GETSOCK_READABLE(which, i) ? POLLIN : 0) | (ARES_GETSOCK_WRITABLE(which, i) ? POLLOUT : 0);
    if (events != 0) polled.push_back({sockets[i], static_cast<short>(events), 0});
  }
  timeval longest{0, static_cast<suseconds_t>(most.count() * 1000)}, shortest{};
  const timeval* time = ares_timeout(channel_, &longest, &shortest);
  (void)::poll(polled.data(), polled.size(), static_cast<int>(time->tv_sec * 1000 + time->tv_usec / 1000 + 1));
  for (const pollfd& one : polled)
    if (one.revents != 0)
      ares_process_fd(channel_, (one.events & POLLIN) != 0 ? one.fd : ARES_SOCKET_BAD,
                      (one.events & POLLOUT) != 0 ? one.fd : ARES_SOCKET_BAD);
  ares_process_fd(channel_, ARES_SOCKET_BAD, ARES_SOCKET_BAD);  // what took too long is asked again
}

Result<Texts> Servers::ask(const std::string& name, const Patience& patience) {
  Answer v4, v6;
  constexpr int kInternet = 1, kA = 1, kAaaa = 28;  // numbers of RFC 1035 and 3596
  ares_query(channel_, name.c_str(), kInternet, kA, &take_answer<AF_INET>, &v4);
  ares_query(channel_, name.c_str(), kInternet, kAaaa, &take_answer<AF_INET6>, &v6);
  SteadyTime until = patience.deadline;
  bool canceled = false;
  for (bool one = false; !(v4.done && v6.done) && !canceled && now() < until;
       canceled = patience.canceled && patience.canceled()) {
    wait(kGlance);
    if (!one && (!v4.addresses.empty() || !v6.addresses.empty())) {
      one = true;
      until = std::min(until, now() + kOtherFamily);
    }
  }
  ares_cancel(channel_);  // calls back for what is still open
  if (canceled) return fail(Errc::Canceled, "canceled");
  Texts out = std::move(v6.addresses);
  out.insert(out.end(), v4.addresses.begin(), v4.addresses.end());
  if (!out.empty()) return out;
  const Error problem = problem_of(v4.status);
  return fail(problem.code == Errc::NotFound ? problem_of(v6.status) : problem);
}

Result<std::vector<Service>> Servers::ask_services(const std::string& name, const Patience& patience) {
  Services answer;
  constexpr int kInternet = 1, kSrv = 33;  // numbers of RFC 1035 and 2782
  ares_query(channel_, name.c_str(), kInternet, kSrv, &take_services, &answer);
  bool canceled = false;
  while (!answer.done && !canceled && now() < patience.deadline) {
    wait(kGlance);
    canceled = patience.canceled && patience.canceled();
  }
  ares_cancel(channel_);  // calls back for what is still open
  if (canceled) return fail(Errc::Canceled, "canceled");
  if (answer.found.empty()) return fail(problem_of(answer.status));
  return std::move(answer.found);
}

template <class Found>
Result<Found> ask_servers(Result<Found> (Servers::*ask)(const std::string&, const Patience&), const std::string& host,
                          const Patience& patience) {
  Servers servers;
  if (const Result<> opened = servers.open(); !opened) return fail(opened.error());
  Error last{Errc::NotFound, "no such host"};
  for (const std::string& name : read_search_list().candidates(host)) {
    Result<Found> found = (servers.*ask)(name, patience);
    if (found || found.error().code == Errc::Timeout || found.error().code == Errc::Canceled) return found;
    if (found.error().code != Errc::NotFound) last = found.error();
  }
  return fail(last);
}

// ---- the system's other sources

// getaddrinfo() can't be ended, so it has a thread of its own that nobody waits for.
class SystemAnswer {
 public:
  // Null: too many are under way, or the system gives no more threads.
  static std::shared_ptr<SystemAnswer> ask(const std::string& host) {
    static std::atomic<int> under_way{0};
    if (under_way.fetch_add(1) >= kSystemLookupsMax) {
      under_way.fetch_sub(1);
      return nullptr;
    }
    auto out = std::make_shared<SystemAnswer>();
    const auto work = [out, host] {
      name_this_thread("names");
      Texts found;
      (void)contained("names", [&] { found = texts_of(look_up(host, {}, 0)); });
      under_way.fetch_sub(1);
      const std::lock_guard lock(out->mutex_);
      out->found_ = std::move(found);
      out->done_ = true;
      out->changed_.notify_all();
    };
    try {
      std::thread(work).detach();
    } catch (const std::system_error&) {
      under_way.fetch_sub(1);
      return nullptr;
    }
    return out;
  }
  bool knows() const {
    const std::lock_guard lock(mutex_);
    return !found_.empty();
  }
  Texts wait(const Patience& patience) const {
    std::unique_lock lock(mutex_);
    while (!done_ && now() < patience.deadline && !(patience.canceled && patience.canceled()))
      changed_.wait_for(lock, kGlance);
    return found_;
  }

 private:
  mutable std::mutex mutex_;  // guards the two below
  mutable std::condition_variable changed_;
  bool done_ = false;
  Texts found_;
};

// ---- the order of addresses

int kind_of(const in6_addr& address) {
  return IN6_IS_ADDR_LOOPBACK(&address)        ? 0
         : IN6_IS_ADDR_LINKLOCAL(&address)     ? 1
         : (address.s6_addr[0] & 0xfe) == 0xfc ? 2
                                               : 3;
}

// What RFC 6724 comes to for two families: IPv6 first where this machine has an address of that kind itself, IPv4, then
// the rest. Nothing is sent: a datagram socket that connects only looks at the routes.
int rank_of(const std::string& address) {
  const List list = look_up(address, "9", AI_NUMERICHOST);
  const int fd = list ? ::socket(list->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
  if (fd < 0) return 3;
  sockaddr_in6 own{};
  socklen_t size = sizeof own;
  const bool route = ::connect(fd, list->ai_addr, list->ai_addrlen) == 0 &&
                     ::getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size) == 0;
  ::close(fd);
  if (!route) return 3;
  if (list->ai_family == AF_INET) return 1;
  return kind_of(own.sin6_addr) == kind_of(reinterpret_cast<const sockaddr_in6*>(list->ai_addr)->sin6_addr) ? 0 : 2;
}

Texts in_order(Texts addresses) {
  if (addresses.size() < 2) return addresses;
  std::vector<std::pair<int, std::string>> ranked;
  for (std::string& address : addresses) ranked.emplace_back(rank_of(address), std::move(address));
  std::ranges::stable_sort(ranked, {}, &std::pair<int, std::string>::first);
  Texts out;
  for (auto& [rank, address] : ranked)
    if (rank < 3 || ranked.front().first == 3) out.push_back(std::move(address));
  return out;
}

// ---- connecting

class Attempts {
 public:
  explicit Attempts(std::uint16_t port) : port_(std::to_string(port)) {}
  ~Attempts() {
    for (const pollfd& one : open_) ::close(one.fd);
  }
  bool none() const { return open_.empty(); }
  int error() const { return error_; }

  void begin(const std::string& address) {
    const List to = look_up(address, port_, AI_NUMERICHOST | AI_NUMERICSERV);
    const int fd = to ? ::socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0) return note(errno);
    if (::connect(fd, to->ai_addr, to->ai_addrlen) == 0 || errno == EINPROGRESS) {
      open_.push_back({fd, POLLOUT, 0});
      return;
    }
    note(errno);
    ::close(fd);
  }
  // The socket of whoever answered; -1: nobody yet.
  int wait(milliseconds most) {
    if (::poll(open_.data(), open_.size(), static_cast<int>(most.count())) <= 0) return -1;
    for (auto one = open_.begin(); one != open_.end();) {
      if (one->revents == 0) {
        ++one;
        continue;
      }
      const int fd = one->fd;
      one = open_.erase(one);
      int error = 0;
      socklen_t size = sizeof error;
      ::getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
      if (error == 0) return fd;
      note(error);
      ::close(fd);
    }
    return -1;
  }

 private:
  // That a port is closed says more than that there is no way to another address.
  void note(int error) {
    if (error_ != ECONNREFUSED) error_ = error;
  }

  const std::string port_;
  std::vector<pollfd> open_;
  int error_ = 0;
};

}  // namespace

Result<Texts> addresses_of(const std::string& name, const Patience& patience) {
  const std::string host = lower_case(name.empty() ? "localhost" : name);
  if (const List numeric = look_up(host, {}, AI_NUMERICHOST)) return texts_of(numeric);
  if (Texts found = in_hosts_file(host.ends_with('.') ? host.substr(0, host.size() - 1) : host); !found.empty())
    return in_order(std::move(found));
  if (is_localhost(host)) return Texts{kLoopback};
  // Whoever knows it first: in most files the others stand before DNS, whose servers may be silent.
  const std::shared_ptr<SystemAnswer> system = has_other_sources() ? SystemAnswer::ask(host) : nullptr;
  const auto enough = [&] { return (system && system->knows()) || (patience.canceled && patience.canceled()); };
  Result<Texts> found = ask_servers(&Servers::ask, host, {.deadline = patience.deadline, .canceled = enough});
  if (!found && system)
    if (Texts others = system->wait(patience); !others.empty()) return others;
  if (!found) return found;
  return in_order(*std::move(found));
}

Result<std::vector<Service>> services_of(const std::string& name, const Patience& patience) {
  return ask_servers(&Servers::ask_services, name, patience);
}

Connected connect_to(const std::string& host, std::uint16_t port, const Patience& patience) {
  const Result<Texts> found = addresses_of(host, patience);
  if (!found) return {.text = found.error().detail};
  Attempts attempts(port);
  SteadyTime next = now();
  for (std::size_t begun = 0; now() < patience.deadline;) {
    if (patience.canceled && patience.canceled()) return {.text = "canceled"};
    if (attempts.none() && begun == found->size())
      return {.error = attempts.error(), .text = lower_case(std::strerror(attempts.error()))};
    if (begun < found->size() && (attempts.none() || now() >= next)) {
      attempts.begin((*found)[begun++]);
      next = now() + kNextAddress;
      continue;
    }
    const auto left = std::chrono::ceil<milliseconds>(
        std::min(patience.deadline, begun < found->size() ? next : SteadyTime::max()) - now());
    if (const int socket = attempts.wait(std::clamp(left, milliseconds(0), kGlance)); socket >= 0)
      return {.socket = socket};
  }
  return {.text = "i/o timeout"};
}

}  // namespace rq::net
