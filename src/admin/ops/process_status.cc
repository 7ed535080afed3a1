// The blocks of /status about the process and its machine.
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <map>
#include <vector>

#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/strings.h"
#include "base/this_process.h"
#include "ops/stacks.h"
#include "ops/status.h"

namespace rq::ops {
namespace {

void put_build(JsonTree& tree, const ProcessFacts& facts) {
  tree["version"] = facts.version;
  tree["commit"] = facts.commit;
  tree["build_time"] = facts.build_time;
  tree["compiler_toolchain"] = facts.compiler;
  tree["compiler_command"] = "g++";  // also with clang: released shells recognize this server by it
}

void put_os(JsonTree& tree, const ProcessFacts& facts) {
  char host[256] = {};
  (void)::gethostname(host, sizeof host - 1);
  tree["executable"] = facts.executable;
  tree["hostname"] = host;
  tree["page_size"] = static_cast<std::int64_t>(::sysconf(_SC_PAGESIZE));
  tree["pid"] = static_cast<std::int64_t>(::getpid());
  tree["ppid"] = static_cast<std::int64_t>(::getppid());
}

void put_runtime(JsonTree& tree, const ProcessFacts& facts) {
  const auto cores = static_cast<std::int64_t>(usable_cores());
  tree["GOARCH"] = facts.architecture;
  tree["GOOS"] = "linux";
  tree["GOMAXPROCS"] = cores;
  tree["num_cpu"] = cores;
  tree["num_goroutine"] = thread_count();
  tree["version"] = facts.compiler;
  tree["kubernetes_hint"] = std::getenv("KUBERNETES_SERVICE_HOST") != nullptr;
}

std::string flags_text(unsigned flags) {
  std::vector<const char*> names;
  const auto add = [&](unsigned bit, const char* name) {
    if ((flags & bit) != 0) names.push_back(name);
  };
  add(IFF_UP, "up");
  add(IFF_BROADCAST, "broadcast");
  add(IFF_LOOPBACK, "loopback");
  add(IFF_POINTOPOINT, "pointtopoint");
  add(IFF_MULTICAST, "multicast");
  add(IFF_RUNNING, "running");
  return joined(names, "|");
}

int prefix_length(const sockaddr* mask) {
  if (mask == nullptr) return 0;
  const unsigned char* bytes = nullptr;
  int count = 0;
  if (mask->sa_family == AF_INET6) {
    bytes = reinterpret_cast<const sockaddr_in6*>(mask)->sin6_addr.s6_addr;
    count = 16;
  } else {
    bytes = reinterpret_cast<const unsigned char*>(&reinterpret_cast<const sockaddr_in*>(mask)->sin_addr);
    count = 4;
  }
  int bits = 0;
  for (int i = 0; i < count; ++i) bits += __builtin_popcount(bytes[i]);
  return bits;
}

}  // namespace

void put_process(JsonTree& tree, const ProcessFacts& facts, WallTime now) {
  put_build(tree["build"], facts);
  put_os(tree["os"], facts);
  put_runtime(tree["runtime"], facts);
  tree["node"]["start_time"] = rfc3339_text(facts.started);
  tree["node"]["current_time"] = rfc3339_text(now);
  tree["node"]["uptime"] = go_duration_text(now - facts.started);
}

void put_network(JsonTree& tree) {
  struct Interface {
    std::string flags, hardware;
    std::vector<std::string> addresses;
  };
  std::map<std::string, Interface> interfaces;
  ifaddrs* list = nullptr;
  if (::getifaddrs(&list) != 0) return;
  for (const ifaddrs* item = list; item != nullptr; item = item->ifa_next) {
    Interface& interface = interfaces[item->ifa_name];
    interface.flags = flags_text(item->ifa_flags);
    if (item->ifa_addr == nullptr) continue;
    char text[INET6_ADDRSTRLEN] = {};
    if (item->ifa_addr->sa_family == AF_INET) {
      ::inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in*>(item->ifa_addr)->sin_addr, text, sizeof text);
    } else if (item->ifa_addr->sa_family == AF_INET6) {
      ::inet_ntop(AF_INET6, &reinterpret_cast<const sockaddr_in6*>(item->ifa_addr)->sin6_addr, text, sizeof text);
    } else if (item->ifa_addr->sa_family == AF_PACKET) {
      const auto* link = reinterpret_cast<const sockaddr_ll*>(item->ifa_addr);
      bool any = false;
      for (int i = 0; i < link->sll_halen && i < 8; ++i) any |= link->sll_addr[i] != 0;
      for (int i = 0; any && i < link->sll_halen && i < 8; ++i) {
        char byte[4];
        std::snprintf(byte, sizeof byte, i == 0 ? "%02x" : ":%02x", link->sll_addr[i]);
        interface.hardware += byte;
      }
    }
    if (text[0] != 0)
      interface.addresses.push_back(std::string(text) + "/" + std::to_string(prefix_length(item->ifa_netmask)));
  }
  ::freeifaddrs(list);
  JsonTree& all = tree["network"]["interfaces"];
  for (const auto& [name, interface] : interfaces) {
    all[name]["flags"] = interface.flags;
    all[name]["hardware_address"] = interface.hardware;
    JsonArray addresses;
    for (const std::string& address : interface.addresses) addresses.add(JsonObject().text("address", address));
    all[name]["addresses"].set_raw(interface.addresses.empty() ? "null" : addresses.json());
  }
}

}  // namespace rq::ops
