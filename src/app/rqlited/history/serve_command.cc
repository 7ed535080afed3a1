// history serve: an ordinary node with -history-restore and -history-read-only, in a scratch directory. It is a child
// process so that the directory is removed however the node ends.
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdio>

#include "app/rqlited/history/command.h"
#include "restore/child.h"

namespace rq::app {
namespace {

// A node needs a Raft address even if it has no peers.
Result<std::string> free_loopback_address() {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  const bool bound = fd >= 0 && ::bind(fd, generic, size) == 0 && ::getsockname(fd, generic, &size) == 0;
  if (fd >= 0) ::close(fd);
  if (!bound) return fail(Errc::Io, "cannot find a free port on 127.0.0.1");
  return "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
}

}  // namespace

Result<int> history_serve(HistoryCommand& command) {
  const HistoryFlags& flags = command.flags;
  RQ_TRY(const restore::Located located, command.locate(flags.at.value_or(history::Point())));
  const auto& [timeline, mark] = located;
  RQ_TRY(const std::string dir, command.make_scratch());
  RQ_TRY(const std::string raft_addr, free_loopback_address());
  std::vector<std::string> arguments = {"-node-id=history",
                                        "-http-addr=" + flags.http_addr,
                                        "-raft-addr=" + raft_addr,
                                        "-auth=" + flags.auth,
                                        "-extensions-path=" + flags.extensions_path,
                                        "-auto-optimize-int=0",
                                        "-history=" + flags.config,
                                        "-history-database=" + flags.database,
                                        "-history-timeline=" + id_text(timeline.id),
                                        "-history-restore=" + std::to_string(mark.index.value),
                                        "-history-read-only"};
  // A node refuses to advertise the wildcard address.
  if (const std::size_t colon = flags.http_addr.rfind(':'); colon != std::string::npos) {
    const std::string host = flags.http_addr.substr(0, colon);
    if (host.empty() || host == "0.0.0.0" || host == "[::]")
      arguments.push_back("-http-adv-addr=localhost" + flags.http_addr.substr(colon));
  }
  if (flags.unproven) arguments.emplace_back("-history-unproven");
  if (flags.extensions_trust) arguments.emplace_back("-extensions-trust");
  arguments.push_back(dir);
  RQ_CHECK(command.print("serving " + describe(mark) + " of timeline " + id_text(timeline.id) + " on " +
                         flags.http_addr + " once it is restored; press Ctrl-C to stop"));
  (void)std::fflush(stdout);
  RQ_TRY(const int status, restore::run_node(arguments, command.canceled()));
  return status == 0 ? 0 : 1;
}

}  // namespace rq::app
