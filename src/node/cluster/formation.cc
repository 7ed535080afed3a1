#include "cluster/formation.h"

#include <variant>

#include "base/log.h"
#include "base/loop.h"
#include "base/mailbox.h"

namespace rq::cluster {
namespace {

using namespace std::chrono_literals;
using transport::CallType;

constexpr auto kLookUpEvery = 1s;
constexpr auto kLookUpTimeout = 5s;
constexpr auto kAnswerTimeout = 2s;
constexpr auto kJoinTimeout = 2s;
constexpr auto kTurn = 50ms;    // so soon a stop, or a leader, is noticed
constexpr auto kSayFirst = 2s;  // for whom this node waits
constexpr auto kSayEvery = 10s;
constexpr std::size_t kEventsMax = 10'000;

constexpr std::string_view kComponent = "cluster-bootstrap";

struct Asked {
  FoundingQuestion question;
  FoundingCalls::Reply reply;
};
struct Answered {
  std::string addr;
  FoundingQuestion question;
  Result<std::string> answer;
};
struct JoinEnded {
  std::string addr;
  Result<std::uint64_t> cluster_id;
};
struct LookedUp {
  Result<std::vector<std::string>> addresses;
};

// Only a refused connection proves that nobody is there. Any answer, also one that says nothing, comes from a node.
FoundingRules::Silence silence_of(const Error& error) {
  switch (error.code) {
    case Errc::Unreachable:
      return error.cause == Cause::ConnectionRefused ? FoundingRules::Silence::Nobody : FoundingRules::Silence::Unknown;
    case Errc::Timeout:
    case Errc::Closed:
    case Errc::Canceled:
      return FoundingRules::Silence::Unknown;
    case Errc::Unsupported:
      return FoundingRules::Silence::OlderNode;
    default:
      return FoundingRules::Silence::Unclear;
  }
}

std::string silence_text(const Error& error, bool anonymous) {
  if (error.code == Errc::Unsupported)
    return "runs an older version, which cannot bootstrap a cluster with this one; upgrade it";
  if (error.code == Errc::NotOpen) return "still starting";
  if (error.code == Errc::Unauthorized && anonymous) return "unauthorized (did you forget to set -join-as?)";
  const std::string text = error.text();  // dial tcp ADDRESS: connect: connection refused
  const std::size_t last = text.rfind(": ");
  return error.code == Errc::Unreachable && last != std::string::npos ? text.substr(last + 2) : text;
}

}  // namespace

struct Formation::Event : std::variant<Asked, Answered, JoinEnded, LookedUp> {
  using variant::variant;
};

struct Formation::Inbox {
  Mailbox<Event> events{kEventsMax};
};

// Asks the names again and again, on a loop of its own: DNS may take its time.
class Formation::LookUps {
 public:
  LookUps(discovery::Names& names, View& view, const Clock& clock, std::shared_ptr<Inbox> inbox)
      : names_(names), view_(view), clock_(clock), inbox_(std::move(inbox)) {
    loop_.wake();
  }

 private:
  Pause pass() {
    const auto over = [this] { return loop_.stopping() || view_.stopping(); };
    auto addresses = names_.look_up({.deadline = clock_.now() + kLookUpTimeout, .canceled = over});
    if (over()) return Loop::kUntilWoken;
    (void)inbox_->events.post(Event(LookedUp{std::move(addresses)}));
    return kLookUpEvery;
  }

  discovery::Names& names_;
  View& view_;
  const Clock& clock_;
  const std::shared_ptr<Inbox> inbox_;
  Loop loop_{{"look-up"}, [this] { return pass(); }};
};

Formation::Formation(View& view, transport::Transport& transport, FoundingCalls& calls, io::Disk& disk, Clock& clock,
                     Rng& rng, FormationOptions options, FoundingStore store)
    : view_(view), transport_(transport), calls_(calls), disk_(disk), clock_(clock), rng_(rng),
      options_(std::move(options)), store_(std::move(store)), joiner_(view, transport, clock, options_.credentials),
      inbox_(std::make_shared<Inbox>()) {}

Formation::~Formation() { calls_.set_handler(nullptr); }

Result<Formation::End> Formation::run(discovery::Names* names) {
  RQ_TRY(stored_, read_founding(disk_, options_.data_dir));
  if (stored_ && stored_->founder == view_.self().raft_id) {  // a claim of its own ended with the process that made it
    RQ_CHECK(remove_founding(disk_, options_.data_dir));
    stored_.reset();
  }
  const std::uint64_t home = view_.cluster_id() != 0 ? view_.cluster_id() : options_.cluster_id;
  rules_.emplace(
      FoundingRules::Settings{.self = view_.self(), .expect = options_.expect, .promise = stored_, .cluster_id = home},
      rng_);
  if (home != 0 || stored_) transport_.set_cluster_id(home != 0 ? home : stored_->cluster_id);
  calls_.set_handler([inbox = inbox_](FoundingQuestion question, FoundingCalls::Reply reply) {
    (void)inbox->events.post(Event(Asked{std::move(question), std::move(reply)}));
  });
  std::optional<LookUps> look_ups;
  if (names != nullptr) look_ups.emplace(*names, view_, clock_, inbox_);
  const SteadyTime deadline = clock_.now() + options_.timeout;
  SteadyTime say_at = clock_.now() + kSayFirst;
  std::vector<Event> events;
  while (!view_.stopping()) {
    const SteadyTime now = clock_.now();
    rules_->belongs_to(view_.cluster_id(), view_.has_leader());
    rules_->time_is(now);
    RQ_CHECK(settle());
    if (done()) {
      log::info(kComponent, "boot operation marked done");
      RQ_CHECK(remove_founding(disk_, options_.data_dir));
      return End::Member;
    }
    reach_moved_members();
    if (names == nullptr && home == 0 && !rules_->promise()) return End::Free;
    if (now >= say_at || now >= deadline) log::info(kComponent, rules_->waiting());
    if (now >= say_at) say_at = now + kSayEvery;
    if (now >= deadline && home == 0) return fail(Errc::Timeout, "boot timeout");
    if (now >= deadline) return End::Waiting;
    (void)inbox_->events.take(events, now + kTurn);
    for (Event& event : events) RQ_CHECK(handle(event));
  }
  return fail(Errc::Canceled, "boot canceled");
}

bool Formation::done() const { return joiner_.in_cluster() && (!stored_ || store_.durable()); }

// When all members have moved at once, as pods do, no address in the member table leads anywhere, and without a leader
// nobody can change the table.
void Formation::reach_moved_members() {
  if (view_.has_leader()) return;
  std::vector<std::pair<RaftId, std::string>> peers;
  bool moved = false;
  for (const replica::Member& member : view_.members()) {
    if (member.raft_id == view_.self().raft_id) continue;
    const std::string heard = rules_->heard_at(member.raft_id);
    moved |= !heard.empty() && heard != member.raft_addr;
    peers.emplace_back(member.raft_id, heard.empty() ? member.raft_addr : heard);
  }
  if (!moved || peers == reached_) return;
  reached_ = peers;
  transport_.set_peers(std::move(peers));
}

// ---- what happens

Result<> Formation::handle(Event& event) {
  const SteadyTime now = clock_.now();
  if (auto* asked = std::get_if<Asked>(&event)) {
    const FoundingAnswer answer = rules_->asked(now, asked->question);
    RQ_CHECK(store_promise());  // before anybody hears of it
    asked->reply(answer);
  } else if (auto* answered = std::get_if<Answered>(&event)) {
    const Result<FoundingAnswer> answer = answered->answer ? decode_founding_answer(*answered->answer)
                                                           : fail(answered->answer.error());
    if (answer)
      rules_->answered(now, answered->addr, answered->question, *answer);
    else
      rules_->unanswered(now, answered->addr, silence_of(answer.error()),
                         silence_text(answer.error(), options_.credentials.username.empty()));
  } else if (auto* joined = std::get_if<JoinEnded>(&event)) {
    if (!joined->cluster_id) {
      rules_->not_joined(joined->addr + ": " + joined->cluster_id.error().text());
    } else {
      log::info(kComponent, "succeeded directly joining cluster via node at " + joined->addr + " as " +
                                (view_.self().read_replica ? "NON-VOTER" : "VOTER"));
      transport_.set_cluster_id(*joined->cluster_id);
      rules_->belongs_to(*joined->cluster_id, false);
    }
  } else if (auto* looked_up = std::get_if<LookedUp>(&event)) {
    if (looked_up->addresses)
      rules_->addresses_are(now, *std::move(looked_up->addresses));
    else
      rules_->addresses_unknown(looked_up->addresses.error().text());
  }
  return settle();
}

// ---- what follows

Result<> Formation::settle() {
  RQ_CHECK(store_promise());
  const FoundingRules::Work work = rules_->take_work();
  if (work.found) RQ_CHECK(found(*work.found));
  for (const auto& question : work.questions) ask(question);
  if (!work.join.empty()) join_through(work.join);
  return {};
}

Result<> Formation::store_promise() {
  const std::optional<Founding>& promise = rules_->promise();
  if (promise == stored_) return {};
  RQ_CHECK(promise ? write_founding(disk_, options_.data_dir, *promise) : remove_founding(disk_, options_.data_dir));
  stored_ = promise;
  transport_.set_cluster_id(promise ? promise->cluster_id : 0);
  return {};
}

Result<> Formation::found(const FoundingRules::Claim& claim) {
  log::info(kComponent, "reached expected bootstrap count of " + std::to_string(claim.members.size()) +
                            ", starting cluster bootstrap");
  replica::MembershipRecord record{.cluster_id = claim.cluster_id};
  raft::ConfState conf;
  std::string servers;
  for (const replica::Member& member : claim.members) {
    record.members.put(member);
    conf.voters.push_back(member.raft_id);
    servers += (servers.empty() ? "" : " ") + member.node_id + "@" + member.raft_addr;
  }
  RQ_CHECK(store_.found(std::move(record), std::move(conf)));
  rules_->belongs_to(claim.cluster_id, false);
  log::info(kComponent, "cluster bootstrap successful, servers: [" + servers + "]");
  return {};
}

void Formation::ask(const FoundingRules::Work::Question& question) {
  transport_.call(question.addr, CallType::Founding, encode(question.question, options_.credentials),
                  clock_.now() + kAnswerTimeout, [inbox = inbox_, question](Result<std::string> answer) {
                    (void)inbox->events.post(Event(Answered{question.addr, question.question, std::move(answer)}));
                  });
}

void Formation::join_through(const std::string& addr) {
  joiner_.ask(addr, kJoinTimeout, [inbox = inbox_, addr](Result<std::uint64_t> cluster_id) {
    (void)inbox->events.post(Event(JoinEnded{addr, std::move(cluster_id)}));
  });
}

}  // namespace rq::cluster
