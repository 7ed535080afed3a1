#include "database/foreign_keys.h"

#include <functional>

#include "base/log.h"
#include "cluster/peer_call.h"
#include "store/broken_keys.h"

namespace rq::database {
namespace {

constexpr auto kAgain = std::chrono::seconds(2);
constexpr auto kAnswerTime = std::chrono::seconds(10);

// The setting as a request of its own: then it is the cluster's.
class Enforce final : public store::SqlJob {
 public:
  explicit Enforce(std::function<void(const Result<>&)> done) : done_(std::move(done)) {
    request.set_kind(pb::Request::EXECUTE);
    request.add_statements()->set_sql("PRAGMA foreign_keys=ON");
  }
  void finished(Result<command::Outcome>&& result) override {
    if (!result) return done_(fail(result.error()));
    done_(result->error.empty() ? Result<>() : fail(Errc::Sql, result->error));
  }

 private:
  const std::function<void(const Result<>&)> done_;
};

void enforce(store::Store& store, Clock& clock, std::function<void(const Result<>&)> done) {
  if (store.foreign_keys()) return done({});
  auto job = std::make_shared<Enforce>(std::move(done));
  job->begun = clock.now();
  store.run(job);
}

}  // namespace

ForeignKeys::ForeignKeys(bool wanted, const cluster::View& view, store::Store& store, transport::Transport& transport,
                         cluster::PeerDoor& door, Clock& clock)
    : view_(view), store_(store), transport_(transport), clock_(clock), state_(wanted ? State::Wanted : State::None) {
  door.add<pb::EnforceRequest>({.type = transport::CallType::Enforce,
                                .serve = [this](pb::EnforceRequest&, const cluster::PeerDoor::Responder& responder) {
                                  enforce(store_, clock_,
                                          [responder](const Result<>& result) { cluster::answer(responder, result); });
                                }});
}

void ForeignKeys::look() {
  if (state_ != State::Wanted || !store_.ready() || clock_.now() < again_) return;
  if (store_.foreign_keys()) {
    state_ = State::None;
    return;
  }
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader) return;
  again_ = clock_.now() + kAgain;
  state_ = State::Asking;
  if (leader->self) return enforce(store_, clock_, [this](const Result<>& result) { answered(result); });
  pb::EnforceRequest request;
  fill(*request.mutable_reader(), view_);
  transport_.call(
      leader->member.raft_addr, transport::CallType::Enforce, request.SerializeAsString(), clock_.now() + kAnswerTime,
      [this](const Result<std::string>& response) { answered(response ? Result<>() : fail(response.error())); });
}

void ForeignKeys::answered(const Result<>& result) {
  if (!result) {
    // The leader may be of a version that doesn't know the question, or have just gone.
    if (!refused_.exchange(true))
      log::warn("store",
                "foreign keys are not enforced yet, although this node runs with -fk: " + result.error().text());
    state_ = State::Wanted;
    return;
  }
  state_ = State::None;
  log::info("store",
            "-fk enabled foreign key enforcement on all nodes of this cluster; existing violations are left unchanged");
  store::log_broken_keys(store_.read_pool(), clock_);
}

bool ForeignKeys::settled() const { return state_ == State::None || refused_ || store_.foreign_keys(); }

}  // namespace rq::database
