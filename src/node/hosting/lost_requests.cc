#include "hosting/lost_requests.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <string>
#include <utility>

#include "base/strings.h"
#include "cluster/peer_call.h"
#include "executor/settings.h"

namespace rq::hosting {
namespace {

constexpr std::size_t kAskedRequestsMax = 200;
constexpr auto kSilentAfter = std::chrono::seconds(1);
constexpr auto kHeldRequestsCallTime = std::chrono::seconds(2);
constexpr auto kMembersWait = std::chrono::milliseconds(200);  // a driver makes its next attempt after 250 ms
// A node that reaches no majority may be the one that is cut off, so the driver's next attempts get to overtake it.
constexpr auto kMinorityWait = std::chrono::milliseconds(800);

std::optional<std::string> requests_parameter_of(const http::Request& request) {
  constexpr std::string_view kRoute = "/readyz?";
  if (!request.target.starts_with(kRoute) || request.method != "GET") return std::nullopt;
  for (auto& [name, value] : http::parse_query(request.target.substr(kRoute.size())).value_or(http::QueryPairs()))
    if (name == "requests") return std::move(value);
  return std::nullopt;
}

Result<std::set<std::uint64_t>> request_numbers_in(std::string_view list) {
  std::set<std::uint64_t> numbers;
  for (const auto part : std::views::split(list, ',')) {
    const auto number = to_number<std::uint64_t>(std::string_view(part.begin(), part.end()));
    if (!number || numbers.size() == kAskedRequestsMax)
      return fail(Errc::BadRequest, "requests must list at most " + std::to_string(kAskedRequestsMax) + " numbers");
    numbers.insert(*number);
  }
  return numbers;
}

bool is_no_response(const Result<std::string>& result) {
  if (result) return false;
  const Errc code = result.error().code;
  return code == Errc::Unreachable || code == Errc::Closed || code == Errc::Timeout;
}

}  // namespace

// One probe, while it waits for the other members. Any thread.
class LostRequests::Inquiry {
 public:
  Inquiry(const LostRequests& owner, std::shared_ptr<http::Exchange> exchange, Numbers numbers,
          const std::vector<replica::Member>& members)
      : owner_(owner), exchange_(std::move(exchange)), unclaimed_(std::move(numbers)) {
    for (const replica::Member& member : members) {
      const Unanswered calls = owner.unanswered(member.raft_id);
      missing_[member.raft_id] = {.since = calls.first,
                                  .is_awaited = calls.in_progress == 0 || begun_ - calls.first < kSilentAfter};
    }
  }

  void heard(RaftId member, const Result<std::string>& result) {
    {
      const Lock lock(mutex_);
      pb::HeldRequests held;
      if (is_no_response(result)) {
        missing_.at(member).is_awaited = false;
      } else {
        missing_.erase(member);
        if (!result || !held.ParseFromString(*result)) unclaimed_.clear();  // it may have any of them
      }
      for (const std::uint64_t number : held.numbers()) unclaimed_.erase(number);
    }
    respond_if_due();
  }

  void respond_if_due() {
    const SteadyTime now = owner_.clock_.now();
    const raft::ConfState conf = owner_.main_.node().view().conf();
    Lock lock(mutex_);
    const auto missing = std::views::values(missing_);
    if (!exchange_ || (now - begun_ < kMembersWait && std::ranges::any_of(missing, &Missing::is_awaited))) return;
    const auto is_silent = [now](const Missing& member) { return now - member.since >= kSilentAfter; };
    std::string header;
    if (!missing.empty() && std::ranges::all_of(missing, is_silent)) {
      const auto has_responded = [this](RaftId id) RQ_REQUIRES(mutex_) { return !missing_.contains(id); };
      const auto voters = std::ranges::count_if(conf.voters, has_responded);
      if (2 * voters <= std::ssize(conf.voters) && now - begun_ < kMinorityWait) return;
      for (const std::uint64_t number : unclaimed_) header += (header.empty() ? "" : ",") + std::to_string(number);
      header = "X-Rqlite-Lost: " + (header.empty() ? "none" : header) + "\r\n";
    }
    const std::shared_ptr<http::Exchange> exchange = std::exchange(exchange_, nullptr);
    lock.unlock();
    owner_.main_.api().respond(*exchange, 200, http::kPlainText, "[+]node ok", header);
  }

 private:
  struct Missing {
    SteadyTime since;
    bool is_awaited = true;  // false: its call has failed, or an earlier one already shows that it is silent
  };

  const LostRequests& owner_;
  const SteadyTime begun_ = owner_.clock_.now();
  Mutex mutex_;
  std::shared_ptr<http::Exchange> exchange_ RQ_GUARDED_BY(mutex_);  // null: it has its response
  Numbers unclaimed_ RQ_GUARDED_BY(mutex_);
  std::map<RaftId, Missing> missing_ RQ_GUARDED_BY(mutex_);  // the members that have not responded
};

LostRequests::LostRequests(Database& main, const http::RequestNumbers& here, const Clock& clock)
    : main_(main), here_(here), clock_(clock) {
  main.node().door().add<pb::HeldRequests>(
      {.type = transport::CallType::HeldRequests, .serve = std::bind_front(&LostRequests::serve, this)});
}

bool LostRequests::handle(const std::shared_ptr<http::Exchange>& exchange) {
  const std::optional<std::string> listed = requests_parameter_of(exchange->request);
  if (!listed || !is_from_user(exchange->request)) return false;
  main_.metrics().counter("http", "num_readyz").add();
  Result<Numbers> numbers = request_numbers_in(*listed);
  if (!numbers) return main_.api().respond_error(*exchange, 400, numbers.error().text()), true;
  for (const std::uint64_t number : here_.among(*numbers)) numbers->erase(number);
  // After a verdict, a driver sends a statement of a transaction again. A leader of Release 4 would run both copies.
  const store::Store* const store = main_.node().store_if_open();
  const bool counts_steps = store != nullptr && store->has_feature_version(executor::kRequestAges);
  const std::vector<replica::Member> members = counts_steps && !numbers->empty() ? others() : decltype(others())();
  const auto inquiry = std::make_shared<Inquiry>(*this, exchange, *numbers, members);
  if (members.empty()) return inquiry->respond_if_due(), true;
  for (const auto time : {kMembersWait, kMinorityWait}) exchange->after(time, [inquiry] { inquiry->respond_if_due(); });
  for (const replica::Member& member : members) call(member, *numbers, inquiry);
  return true;
}

// For a password whose hash is not known yet, the route /readyz responds and computes it.
bool LostRequests::is_from_user(const http::Request& request) const {
  auth::Authority* const authority = main_.api().authority();
  if (authority == nullptr || authority->anybody().users().everybody() != nullptr) return true;
  const http::Credentials claimed = main_.api().claimed_credentials(request);
  const std::optional<auth::Caller> caller = authority->identify(claimed.username, claimed.password);
  return caller && !caller->name().empty();
}

std::vector<replica::Member> LostRequests::others() const {
  const cluster::View& view = main_.node().view();
  std::vector<replica::Member> members = view.members();
  std::erase_if(members, [&view](const replica::Member& member) { return member.raft_id == view.self().raft_id; });
  return members;
}

void LostRequests::serve(const pb::HeldRequests& request, const cluster::PeerDoor::Responder& responder) {
  pb::HeldRequests held;
  for (const std::uint64_t number : here_.among({request.numbers().begin(), request.numbers().end()}))
    held.add_numbers(number);
  responder->reply(held.SerializeAsString());
  if (request.numbers().empty()) return;
  // The driver's next probe may come here, and should not have to begin the wait for a silent member again.
  for (const replica::Member& member : others())
    if (member.raft_id.value != request.reader().raft_id() && unanswered(member.raft_id).in_progress == 0)
      call(member, {}, nullptr);
}

void LostRequests::call(const replica::Member& member, const Numbers& numbers, std::shared_ptr<Inquiry> inquiry) {
  pb::HeldRequests request;
  cluster::fill(*request.mutable_reader(), main_.node().view());
  request.mutable_numbers()->Add(numbers.begin(), numbers.end());
  const SteadyTime first = unanswered(member.raft_id).first, now = clock_.now();
  {
    const Lock lock(mutex_);
    Unanswered& calls = unanswered_[member.raft_id];
    calls = {.first = first, .latest = now, .in_progress = calls.in_progress + 1};
  }
  const auto done = [this, id = member.raft_id, inquiry = std::move(inquiry)](const Result<std::string>& result) {
    {
      const Lock lock(mutex_);
      Unanswered& calls = unanswered_.at(id);
      RQ_ASSERT(calls.in_progress > 0);
      --calls.in_progress;
      calls.latest = clock_.now();
      if (!is_no_response(result)) calls.first = calls.latest;
      if (!is_no_response(result) && calls.in_progress == 0) unanswered_.erase(id);
    }
    if (inquiry) inquiry->heard(id, result);
  };
  main_.transport().call(member.raft_addr, transport::CallType::HeldRequests, request.SerializeAsString(),
                         now + kHeldRequestsCallTime, done);
}

// A failure that is older than kSilentAfter says nothing about the member's present state.
LostRequests::Unanswered LostRequests::unanswered(RaftId member) const {
  const SteadyTime now = clock_.now();
  const Lock lock(mutex_);
  const auto found = unanswered_.find(member);
  if (found == unanswered_.end() || (found->second.in_progress == 0 && now - found->second.latest > kSilentAfter))
    return {.first = now, .latest = now};
  return found->second;
}

}  // namespace rq::hosting
