#include "database/follower_reads.h"

#include <algorithm>
#include <utility>

#include "cluster/peer_call.h"
#include "database/sql_permission.h"
#include "replica/holds.h"
#include "routing/follower_read.h"

namespace rq::database {
namespace {

using Step = routing::FollowerRead::Step;

constexpr auto kRoundTime = std::chrono::milliseconds(250);
constexpr auto kApplyTime = std::chrono::milliseconds(20);  // after that, the leader is quicker
constexpr auto kPauseAfterFailure = std::chrono::seconds(1);
constexpr auto kTimeoutMin = std::chrono::seconds(2);  // of a read: a failed attempt here does not count toward it
constexpr int kClientsMax = 64;                        // of a round

// Returns its place among the clients, or -1 if there are too many.
int add_client(pb::ReadRoundRequest& request, const session::Credentials& credentials, pb::Request::Kind kind) {
  for (int i = 0; i < request.clients_size(); ++i) {
    const pb::ReadRoundRequest::Client& client = request.clients(i);
    if (client.kind() == kind && client.credentials().username() == credentials.username &&
        client.credentials().password() == credentials.password)
      return i;
  }
  if (request.clients_size() == kClientsMax) return -1;
  pb::ReadRoundRequest::Client& client = *request.add_clients();
  cluster::fill(*client.mutable_credentials(), credentials);
  client.set_kind(kind);
  return request.clients_size() - 1;
}

}  // namespace

struct FollowerReads::Round {
  std::string leader_address;
  std::vector<std::pair<std::shared_ptr<Read>, int>> reads;  // with their places among the clients
  routing::FollowerRead::Position leader;                    // from the response
};

// It owns the call's request until it finishes or forwards the call.
class FollowerReads::Read final : public store::SqlJob {
 public:
  Read(FollowerReads& all, Call call) : steps(call->options.min_index), all_(all), call_(std::move(call)) {
    request.Swap(&call_->request);
    net_thread = static_cast<int>(call_->net_thread);
    user = call_->routing.credentials.username;
  }

  [[nodiscard]] const session::SqlCall& call() const { return *call_; }

  // All but Step::AskLeader and Step::CatchUp, which the reads of a round take together.
  void take(Step step) {
    if (step == Step::Confirm) return all_.enqueue(Level::Weak, shared());
    if (step == Step::Read && all_.node_.on_net_thread(call_->net_thread, [self = shared()] { self->run(); })) return;
    call_->request.Swap(&request);
    if (step != Step::Deliver) return all_.node_.decline(call_);
    all_.served_.add();
    all_.node_.deliver(call_, session::reply_with(std::move(outcome_), round->leader_address));
  }

  routing::FollowerRead steps;
  std::shared_ptr<const Round> round;  // after which it runs

 private:
  std::shared_ptr<Read> shared() { return std::static_pointer_cast<Read>(shared_from_this()); }

  void run() {
    begun = all_.clock_.now();
    all_.store_.read_here(*this);
  }

  void finished(Result<command::Outcome>&& result) override {
    if (!result || result->failed != 0) return take(Step::Forward);
    outcome_ = *std::move(result);
    take(steps.has_read(all_.store_.replica().holds().position().visible));
  }

  FollowerReads& all_;
  const Call call_;
  command::Outcome outcome_;
};

FollowerReads::FollowerReads(const cluster::View& view, store::Store& store, transport::Transport& transport,
                             cluster::PeerDoor& door, const Clock& clock, Metrics& metrics, Node node)
    : view_(view), store_(store), transport_(transport), authority_(door.authority()), clock_(clock),
      served_(metrics.counter("proxy", "follower_reads")), node_(std::move(node)) {
  door.add<pb::ReadRoundRequest>(
      {.type = transport::CallType::ReadRound, .serve = std::bind_front(&FollowerReads::serve, this)});
}

// ---- on the leader

void FollowerReads::serve(const pb::ReadRoundRequest& request, const cluster::PeerDoor::Responder& responder) {
  const auto permits = [this](const pb::ReadRoundRequest::Client& client) {
    if (authority_ == nullptr) return true;
    const auto caller = authority_->identify(client.credentials().username(), client.credentials().password());
    return caller && may_run(*caller, client.kind());
  };
  pb::ReadRoundResponse response;
  for (const pb::ReadRoundRequest::Client& client : request.clients()) response.add_permitted(permits(client));
  auto respond = [this, term = store_.leader_term(), response = std::move(response),
                  responder](const Result<Index>& confirmed) mutable {
    if (!confirmed) return responder->reply(fail(confirmed.error()));
    if (const Result<> serves = store_.check_weak_reads(); !serves) return responder->reply(fail(serves.error()));
    const replica::Holds::Position position = store_.replica().holds().position();
    if (!term || term != store_.leader_term()) return responder->reply(fail(Errc::NotLeader));
    response.set_term(term.value);
    response.set_applied(position.applied.value);
    response.set_visible(position.visible.value);
    response.set_stopped_entries(position.stopped_entries);
    responder->reply(response.SerializeAsString());
  };
  if (!request.linearizable()) return respond(Index{});
  store_.read_index(std::move(respond), clock_.now() + kRoundTime);
}

// ---- on a follower

bool FollowerReads::accepts(const session::SqlCall& call) const {
  const bool has_time = call.routing.timeout >= kTimeoutMin && call.options.linearizable_timeout >= kTimeoutMin;
  return !stopped_ && !call.routing.redirect && has_time && call.begun >= paused_until_.load() &&
         store_.applied() >= missed_.load();
}

void FollowerReads::read(const Call& call) {
  const Level level = call->request.level() == pb::Request::LINEARIZABLE ? Level::Linearizable : Level::Weak;
  enqueue(level, std::make_shared<Read>(*this, call));
}

void FollowerReads::enqueue(Level level, std::shared_ptr<Read> read) {
  {
    const std::lock_guard lock(mutex_);
    Queue& queue = queues_.at(static_cast<std::size_t>(level));
    queue.waiting.push_back(std::move(read));
    if (std::exchange(queue.asking, true)) return;
  }
  schedule_round(level);
}

// A round begins when the net thread has parsed the requests that it has now. Begun at once, it would serve only a few.
void FollowerReads::schedule_round(Level level) {
  unsigned thread = 0;
  {
    const std::lock_guard lock(mutex_);
    Queue& queue = queues_.at(static_cast<std::size_t>(level));
    queue.asking = !queue.waiting.empty();
    if (!queue.asking) return;
    thread = queue.waiting.front()->call().net_thread;
  }
  if (!node_.on_net_thread(thread, [this, level] { begin_round(level); })) begin_round(level);
}

void FollowerReads::begin_round(Level level) {
  Reads reads;
  {
    const std::lock_guard lock(mutex_);
    reads.swap(queues_.at(static_cast<std::size_t>(level)).waiting);
  }
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader || leader->self || clock_.now() < paused_until_.load()) {
    schedule_round(level);
    for (const std::shared_ptr<Read>& read : reads) read->take(Step::Forward);
    return;
  }
  const auto round = std::make_shared<Round>(Round{.leader_address = leader->member.raft_addr});
  pb::ReadRoundRequest request;
  cluster::fill(*request.mutable_reader(), view_);
  request.set_linearizable(level == Level::Linearizable);
  for (std::shared_ptr<Read>& read : reads) {
    const int client = add_client(request, read->call().routing.credentials, read->request.kind());
    round->reads.emplace_back(std::move(read), client);
  }
  transport_.call(round->leader_address, transport::CallType::ReadRound, request.SerializeAsString(),
                  clock_.now() + kRoundTime, std::bind_front(&FollowerReads::end_round, this, level, round));
}

void FollowerReads::end_round(Level level, const std::shared_ptr<Round>& round, const Result<std::string>& bytes) {
  pb::ReadRoundResponse response;
  if (!bytes || !response.ParseFromString(*bytes) || Term{response.term()} != store_.replica().term()) {
    paused_until_ = clock_.now() + kPauseAfterFailure;
    response.Clear();
  }
  schedule_round(level);
  round->leader = {Index{response.applied()}, Index{response.visible()},
                   static_cast<std::uint16_t>(response.stopped_entries())};
  Reads to_run;
  for (auto& [read, client] : std::exchange(round->reads, {})) {
    const bool permitted = client >= 0 && client < response.permitted_size() && response.permitted(client);
    const Step step = permitted ? read->steps.heard(round->leader) : Step::Forward;
    step == Step::CatchUp ? to_run.push_back(std::move(read)) : read->take(step);
  }
  if (!to_run.empty()) run_when_applied(std::move(to_run), round);
}

void FollowerReads::run_when_applied(Reads reads, const std::shared_ptr<const Round>& round) {
  const auto applied = [this, reads = std::move(reads), round](const Result<Index>& index) {
    if (!index) missed_ = round->leader.visible;
    const std::uint16_t stopped_entries = store_.replica().holds().position().stopped_entries;
    for (const std::shared_ptr<Read>& read : reads) {
      read->round = round;
      read->take(index ? read->steps.caught_up(stopped_entries) : Step::Forward);
    }
  };
  store_.wait_applied(round->leader.visible, clock_.now() + kApplyTime, applied);
}

}  // namespace rq::database
