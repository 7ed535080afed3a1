#include "database/follower_reads.h"

#include <optional>
#include <utility>

#include "cluster/peer_call.h"
#include "database/sql_permission.h"
#include "replica/holds.h"
#include "routing/follower_read.h"
#include "sql/fixed_time.h"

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
  SteadyTime begun;
  std::vector<std::pair<std::shared_ptr<Read>, int>> reads;  // with their places among the clients
  routing::FollowerRead::Position leader;                    // from the response
  std::int64_t leader_time_ms = 0;                           // 0: the leader is of Release 4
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
    time_.emplace(round->leader_time_ms);
    all_.store_.read_here(*this);
  }

  void finished(Result<command::Outcome>&& result) override {
    const bool used_time = time_ && time_->was_used();
    time_.reset();
    if (!result || result->failed != 0) return take(Step::Forward);
    outcome_ = *std::move(result);
    const Step step = steps.has_read(all_.store_.replica().holds().position().visible);
    // A state that is newer than the round can have rows with a later time.
    const bool had_wrong_time = used_time && (step == Step::Confirm || round->leader_time_ms == 0);
    take(had_wrong_time ? Step::Forward : step);
  }

  FollowerReads& all_;
  const Call call_;
  command::Outcome outcome_;
  std::optional<sql::FixedTime> time_;  // while it runs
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
    // The query of a user with table grants is forwarded, so that the grants of the leader apply.
    return caller && caller->may("query") && may_run(*caller, client.kind());
  };
  pb::ReadRoundResponse response;
  for (const pb::ReadRoundRequest::Client& client : request.clients()) response.add_permitted(permits(client));
  auto respond = [this, term = store_.leader_term(), response = std::move(response),
                  linearizable = request.linearizable(), responder](const Result<Index>& confirmed) mutable {
    if (!confirmed) return responder->reply(fail(confirmed.error()));
    // The follower then forwards its reads, and this node decides which of them wait.
    if (linearizable && store_.replica().has_abandoned_writes()) response.clear_permitted();
    if (const Result<> serves = store_.check_weak_reads(); !serves) return responder->reply(fail(serves.error()));
    const replica::Holds::Position position = store_.replica().holds().position();
    if (!term || term != store_.leader_term()) return responder->reply(fail(Errc::NotLeader));
    response.set_term(term.value);
    response.set_applied(position.applied.value);
    response.set_visible(position.visible.value);
    response.set_stopped_entries(position.stopped_entries);
    response.set_unix_ms(unix_ms(clock_.wall()));
    responder->reply(response.SerializeAsString());
  };
  if (!request.linearizable()) return respond(Index{});
  store_.confirm_query(std::move(respond), clock_.now() + kRoundTime, RaftId{request.reader().raft_id()});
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
  std::unique_lock lock(mutex_);
  queue_of(level).waiting.push_back(std::move(read));
  schedule_round(level, std::move(lock));
}

void FollowerReads::round_ended(Level level, std::chrono::nanoseconds took) {
  std::unique_lock lock(mutex_);
  --queue_of(level).rounds;
  queue_of(level).overlap.round_took(took);
  schedule_round(level, std::move(lock));
}

// A round begins when the net thread has parsed the requests that it has now. Begun at once, it would serve only a few.
void FollowerReads::schedule_round(Level level, std::unique_lock<std::mutex> lock) {
  Queue& queue = queue_of(level);
  if (queue.waiting.empty() || queue.scheduled || queue.rounds >= queue.overlap.rounds_max()) return;
  queue.scheduled = true;
  ++queue.rounds;
  const unsigned thread = queue.waiting.front()->call().net_thread;
  lock.unlock();
  if (!node_.on_net_thread(thread, [this, level] { begin_round(level); })) begin_round(level);
}

void FollowerReads::begin_round(Level level) {
  Reads reads;
  {
    const std::lock_guard lock(mutex_);
    reads.swap(queue_of(level).waiting);
    queue_of(level).scheduled = false;
  }
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader || leader->self || clock_.now() < paused_until_.load()) {
    round_ended(level, {});
    for (const std::shared_ptr<Read>& read : reads) read->take(Step::Forward);
    return;
  }
  const auto round = std::make_shared<Round>(Round{.leader_address = leader->member.raft_addr, .begun = clock_.now()});
  pb::ReadRoundRequest request;
  cluster::fill(*request.mutable_reader(), view_);
  request.set_linearizable(level == Level::Linearizable);
  for (std::shared_ptr<Read>& read : reads) {
    const int client = add_client(request, read->call().routing.credentials, read->request.kind());
    round->reads.emplace_back(std::move(read), client);
  }
  transport_.call(round->leader_address, transport::CallType::ReadRound, request.SerializeAsString(),
                  round->begun + kRoundTime, std::bind_front(&FollowerReads::end_round, this, level, round));
}

void FollowerReads::end_round(Level level, const std::shared_ptr<Round>& round, const Result<std::string>& bytes) {
  pb::ReadRoundResponse response;
  // The leader may count on this comparison of terms for its quorum.
  if (!bytes || !response.ParseFromString(*bytes) || Term{response.term()} != store_.replica().term()) {
    paused_until_ = clock_.now() + kPauseAfterFailure;
    response.Clear();
  }
  round_ended(level, clock_.now() - round->begun);
  round->leader_time_ms = response.unix_ms();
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
