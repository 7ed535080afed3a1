#include "database/lost_responses.h"

#include <algorithm>
#include <utility>

#include "cluster/peer_call.h"
#include "executor/settings.h"
#include "replica/holds.h"
#include "routing/route.h"

namespace rq::database {
namespace {

constexpr auto kBarrierTime = std::chrono::seconds(1);  // of one attempt

}  // namespace

// Kept alive by what it waits for. If that is dropped, the outcome stays unknown.
class LostResponses::Inquiry : public std::enable_shared_from_this<Inquiry> {
 public:
  Inquiry(LostResponses& all, std::shared_ptr<Watch> watch, std::shared_ptr<session::SqlCall> call,
          std::function<void(Verdict)> done)
      : all_(all), watch_(std::move(watch)), call_(std::move(call)), done_(std::move(done)),
        deadline_(call_->begun + call_->routing.timeout), until_(all.clock_.now() + routing::kWaitMax) {}
  ~Inquiry() {
    if (done_) done_(Verdict::Unknown);
  }
  Inquiry(const Inquiry&) = delete;
  Inquiry& operator=(const Inquiry&) = delete;

  void ask() {
    const SteadyTime now = all_.clock_.now();
    if (now >= std::min(deadline_, until_) || call_->canceled()) return;
    all_.ask_leader(std::min(deadline_, now + 2 * kBarrierTime),
                    [self = shared_from_this()](const Result<executor::Barrier>& barrier) { self->heard(barrier); });
  }

 private:
  void heard(const Result<executor::Barrier>& barrier) {
    if (barrier) return pass(*barrier);
    // There is a leader, but it is still running an entry, which may be this write.
    if (barrier.error().code == Errc::Busy) until_ = all_.clock_.now() + routing::kWaitMax;
    ask_later();
  }

  void pass(const executor::Barrier& barrier) {
    all_.store_.wait_applied(barrier.commit, deadline_, [self = shared_from_this(), barrier](const Result<Index>& at) {
      if (!at) return;
      const Verdict verdict = self->watch_->verdict(barrier);
      verdict == Verdict::Pending ? self->ask_later() : std::exchange(self->done_, nullptr)(verdict);
    });
  }

  void ask_later() {
    all_.try_later_([self = shared_from_this()] { self->ask(); });
  }

  LostResponses& all_;
  const std::shared_ptr<Watch> watch_;
  const std::shared_ptr<session::SqlCall> call_;
  std::function<void(Verdict)> done_;  // null: it was called
  const SteadyTime deadline_;
  SteadyTime until_;  // it gives up then, unless a leader is making progress
};

LostResponses::LostResponses(const cluster::View& view, store::Store& store, transport::Transport& transport,
                             cluster::PeerDoor& door, const Clock& clock, cluster::LeaderCall::TryLater try_later)
    : view_(view), store_(store), transport_(transport), clock_(clock), try_later_(std::move(try_later)) {
  const auto serve = [this](pb::BarrierRequest& /*request*/, const cluster::PeerDoor::Responder& responder) {
    barrier_here(clock_.now() + kBarrierTime, [responder](const Result<executor::Barrier>& barrier) {
      if (!barrier) return responder->reply(fail(barrier.error()));
      pb::BarrierResponse response;
      response.set_term(barrier->term.value);
      response.set_applied(barrier->applied.value);
      response.set_commit(barrier->commit.value);
      responder->reply(response.SerializeAsString());
    });
  };
  door.add<pb::BarrierRequest>({.type = transport::CallType::Barrier, .serve = serve});
}

std::shared_ptr<LostResponses::Watch> LostResponses::watch(const pb::Request& request) {
  const Term term = store_.replica().term();
  if (!term) return nullptr;  // this node cannot append to its log, so it would never see the write
  if (request.kind() == pb::Request::QUERY || request.has_once() || request.relay_id() != 0 || request.load() ||
      !store_.has_feature_version(executor::kWritesBoundToTerm))
    return nullptr;
  return store_.forwarded_writes().watch(term);
}

void LostResponses::resolve(std::shared_ptr<Watch> watch, std::shared_ptr<session::SqlCall> call,
                            std::function<void(Verdict)> done) {
  std::make_shared<Inquiry>(*this, std::move(watch), std::move(call), std::move(done))->ask();
}

void LostResponses::ask_leader(SteadyTime deadline, BarrierDone done) {
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader) return done(fail(Errc::LeaderNotFound));
  if (leader->self) return barrier_here(deadline, std::move(done));
  pb::BarrierRequest request;
  cluster::fill(*request.mutable_reader(), view_);
  transport_.call(leader->member.raft_addr, transport::CallType::Barrier, request.SerializeAsString(), deadline,
                  [done = std::move(done)](const Result<std::string>& bytes) {
                    const auto reply = cluster::parse_response<pb::BarrierResponse>(bytes, Errc::Corrupt);
                    if (!reply) return done(fail(reply.error()));
                    done(executor::Barrier{Term{reply->term()}, Index{reply->applied()}, Index{reply->commit()}});
                  });
}

// Errc::Busy: this node is the leader, but has not applied its log in time.
void LostResponses::barrier_here(SteadyTime deadline, BarrierDone done) {
  store_.read_index(
      [this, term = store_.leader_term(), done = std::move(done)](const Result<Index>& index) {
        if (!index) return done(index.error().cause == Cause::NotApplied ? fail(Errc::Busy) : fail(index.error()));
        if (!term || term != store_.leader_term()) return done(fail(Errc::NotLeader));
        done(executor::Barrier{term, *index, std::max(*index, store_.replica().holds().commit())});
      },
      deadline);
}

}  // namespace rq::database
