#include "cluster/joiner.h"

#include <future>

#include "base/log.h"
#include "base/strings.h"
#include "cluster/peer_call.h"
#include "transport/frames.h"
#include "web/client.h"

namespace rq::cluster {
namespace {

constexpr auto kProbeTimeout = std::chrono::seconds(2);
constexpr auto kJoinTimeout = std::chrono::seconds(5);
constexpr auto kLeaderTimeout = std::chrono::seconds(5);  // until the first message of a leader that has let us in
constexpr int kHopsMax = 10;

// One attempt, on its way from node to node.
struct Attempt : std::enable_shared_from_this<Attempt> {
  transport::Transport& transport;
  const Clock& clock;
  const std::string payload;
  const std::chrono::nanoseconds timeout;
  const std::function<void(Result<std::uint64_t>)> done;
  int hops = 0;

  Attempt(transport::Transport& via, const Clock& time, std::string message, std::chrono::nanoseconds each,
          std::function<void(Result<std::uint64_t>)> then)
      : transport(via), clock(time), payload(std::move(message)), timeout(each), done(std::move(then)) {}

  void ask(const std::string& addr) {
    if (hops++ == kHopsMax) return done(fail(Errc::BadRequest, "max redirects exceeded"));
    transport.call(addr, transport::CallType::Join, payload, clock.now() + timeout,
                   [self = shared_from_this()](const Result<std::string>& answer) { self->answered(answer); });
  }
  void answered(const Result<std::string>& answer) {
    const auto response = parse_response<pb::JoinResponse>(answer);
    if (!response) return done(fail(response.error()));
    if (response->joined()) return done(response->cluster_id());
    if (response->leader_addr().empty()) return done(fail(Errc::BadRequest, "no leader"));
    ask(response->leader_addr());
  }
};

}  // namespace

void Joiner::ask(const std::string& addr, std::chrono::nanoseconds timeout,
                 std::function<void(Result<std::uint64_t>)> done) {
  pb::JoinRequest message;
  fill(*message.mutable_member(), view_.self());
  message.set_voter(!view_.self().read_replica);
  message.set_cluster_id(view_.cluster_id());
  message.set_supports_secret(true);
  message.set_supports_databases(true);
  message.set_supports_access(true);
  fill(*message.mutable_credentials(), credentials_);
  fill(*message.mutable_extensions(), *sql::own_extensions());
  std::make_shared<Attempt>(transport_, clock_, message.SerializeAsString(), timeout, std::move(done))->ask(addr);
}

// The leader has us as a member when it says so; that its first messages come in is awaited too, so that whoever saw
// "joined" finds a node that knows its leader.
Result<> Joiner::join_through(const std::string& addr, std::chrono::nanoseconds timeout) {
  auto promise = std::make_shared<std::promise<Result<std::uint64_t>>>();
  auto joined = promise->get_future();
  ask(addr, timeout, [promise](Result<std::uint64_t> result) { promise->set_value(std::move(result)); });
  while (joined.wait_for(std::chrono::milliseconds(20)) != std::future_status::ready)
    if (view_.stopping()) return fail(Errc::Canceled, "the node is stopping");
  RQ_TRY(const std::uint64_t cluster_id, joined.get());
  transport_.set_cluster_id(cluster_id);
  if (view_.wait_until(clock_.now() + kLeaderTimeout, [this] { return in_cluster(); })) return {};
  return view_.stopping() ? fail(Errc::Canceled, "the node is stopping")
                          : fail(Errc::Timeout,
                                 "joined, but the leader did not contact this node; check that the other nodes can "
                                 "reach its advertised Raft address");
}

Result<> Joiner::join(const JoinOptions& options) {
  const std::string failure = "failed to join cluster at [" + joined(options.addresses, " ") + "]";
  for (int attempt = 1;; ++attempt) {
    for (const std::string& addr : options.addresses) {
      const Result<> joined = join_through(addr, kJoinTimeout);
      if (joined) {
        log::info("rqlited", "successfully joined cluster at " + addr);
        return {};
      }
      if (view_.stopping()) return fail(Errc::Canceled, "failed to join cluster: join operation canceled");
      const bool hint = joined.error().code == Errc::Unauthorized && credentials_.username.empty();
      log::warn("cluster-join", "failed to join via node at " + addr + ": " + joined.error().text() +
                                    (hint ? " (did you forget to set -join-as?)" : ""));
    }
    if (in_cluster()) {  // a member that has found its leader needs no address to join through
      log::info("cluster-join", "this node is already a member and has a leader, continuing without joining");
      return {};
    }
    if (attempt >= options.attempts) break;
    log::warn("cluster-join", failure + ", sleeping before retry");
    (void)view_.wait_until(clock_.now() + options.interval, [this] { return in_cluster(); });
    if (view_.stopping()) return fail(Errc::Canceled, "failed to join cluster: join operation canceled");
  }
  log::error("cluster-join", failure + ", after " + std::to_string(options.attempts) + " attempt(s)");
  return fail(Errc::BadRequest, "failed to join cluster: failed to join cluster");
}

// All at once: an address that is silent costs its time. HTTPS servers answer a plain request with an HTTP 400, or
// close: the first counts as HTTP.
Result<> probe_addresses(const std::vector<std::string>& addresses, const View& view) {
  log::info("cluster-join", "checking that supplied join addresses don't serve HTTP(S)");
  const auto serves_http = [&view](const std::string& addr) {
    web::Client http({.canceled = [&view] { return view.stopping(); }});
    const Result<Address> to = parse_address(addr);
    const web::Request probe{
        .target = "/status", .headers = {{"User-Agent", std::string(transport::kJoinProbeAgent)}}, .only_head = true};
    return to && http.exchange({.address = *to}, probe, {.whole = kProbeTimeout});
  };
  std::vector<std::future<bool>> probes;
  probes.reserve(addresses.size());
  for (const std::string& addr : addresses) probes.push_back(std::async(std::launch::async, serves_http, addr));
  for (std::size_t i = 0; i < probes.size(); ++i)
    if (probes[i].get())
      return fail(Errc::BadRequest,
                  "join address " + addresses[i] + " appears to be serving HTTP when it should be Raft");
  return {};
}

}  // namespace rq::cluster
