#include "sim/session.h"

#include "sql/table_use.h"
#include "transaction/conflict.h"

namespace rq::sim {
namespace {

constexpr Instant kStatementTakes{30};
constexpr Instant kSilence = seconds(3);  // of a client: then its transaction is rolled back

pb::Request request_of(const std::string& sql) {
  pb::Request request;
  request.set_kind(pb::Request::REQUEST);
  request.add_statements()->set_sql(sql);
  return request;
}

class ConcurrentCommit final : public transaction::Committer::Commit {
 public:
  ConcurrentCommit(World& world, Session::Answer answer) : world_(world), answer_(std::move(answer)) {}
  void rejected(const Error& why) override { respond(fail(why)); }
  void applied(command::Outcome&& outcome) override { respond(std::move(outcome)); }
  void failed(const Error& error) override { respond(fail(error)); }

 private:
  void respond(Result<command::Outcome> result) {
    if (!answer_) return world_.violated("the committer has responded twice to one COMMIT");
    world_.after(kStatementTakes,
                 [answer = std::exchange(answer_, nullptr), result = std::move(result)] { answer(result); });
  }

  World& world_;
  Session::Answer answer_;
};

}  // namespace

Session::Session(Shared& shared, Node& node, Kind kind, std::string key)
    : shared_(shared), node_(node), life_(node.life()), kind_(kind), key_(std::move(key)), gate_(node.gate()) {}

Session::~Session() {
  if (turn_) turn_->end();
}

void Session::let_go() {
  over_ = Error{Errc::Closed, {}};
  view_.reset();
  reader_.reset();
  if (const auto turn = std::exchange(turn_, nullptr)) turn->end();
  if (answer_) soon([self = shared_from_this()] { self->answer(fail(*self->over_)); });
}

// In an event of its own, if the process lives until then.
void Session::soon(std::function<void()> work, Instant later) {
  shared_.world.after(kStatementTakes + later, [self = shared_from_this(), work = std::move(work)] {
    if (self->alive()) work();
  });
}

void Session::over(const Error& why) {
  if (!std::exchange(over_, why)) {
    view_.reset();
    reader_.reset();
  }
  if (const auto turn = std::exchange(turn_, nullptr)) turn->end();
  answer(fail(why));
}

void Session::answer(const Result<command::Outcome>& result) {
  if (const Answer told = std::exchange(answer_, nullptr)) told(result);
}

void Session::watch_client() {
  shared_.world.after(kSilence, [self = shared_from_this(), request = ++requests_] {
    if (self->alive() && self->requests_ == request && !self->over_) self->over({Errc::Timeout, "silent"});
  });
}

void Session::run(std::string sql, Answer answer) {
  if (!alive()) return;  // nobody answers
  if (over_) return answer(fail(*over_));
  if (requests_ == 0) node_.connect(weak_from_this());
  watch_client();
  sql_ = std::move(sql);
  answer_ = std::move(answer);
  if (kind_ == Kind::Immediate && !turn_) return take_turn();
  view_ ? find_uses() : know_leadership();
}

void Session::know_leadership() {
  node_.input([self = shared_from_this()] {
    replica::Driver& driver = self->node_.driver();
    if (!driver.leads()) return self->over({Errc::NotLeader, {}});
    self->term_ = driver.engine().term();
    driver.confirm_query(
        [self](const Result<Index>& index) {
          if (!index) return self->over(index.error());
          self->since_ = *index;
          // It is asked when the transaction begins; the first statement comes later.
          const Instant later = self->shared_.world.around(self->shared_.settings.think / 2);
          self->soon(
              [self] {
                if (self->over_) return;
                if (const Result<> begun = self->renew_view(); !begun) return self->over(begun.error());
                self->find_uses();
              },
              later);
        },
        self->node_.clock().now() + seconds(2));
  });
}

Result<> Session::renew_view() {
  mark_ = gate_->mark();
  RQ_TRY(auto reader, node_.new_reader());
  RQ_CHECK(reader->begin_snapshot());
  auto view = executor::PrivateView::make({.clock = &node_.clock()});
  RQ_CHECK(view->begin(*reader, {.settings = node_.settings(), .counters = {}}));
  view_ = std::move(view);
  reader_ = std::move(reader);
  return {};
}

void Session::find_uses() {
  if (over_) return;
  const sql::TableUse uses = sql::TableUses(view_->connection()).of(sql_);
  uses_.add(node_.seen_by_gate(uses));
  if (has_turn_) return hold();
  const bool concurrently = kind_ == Kind::Concurrent && !uses.written.is_all() && !uses.returns_new_key;
  uses.written.empty() || concurrently ? execute() : take_turn();
}

void Session::take_turn() {
  turn_ = gate_->turn([weak = weak_from_this()](const Error& why) {
    if (const auto self = weak.lock()) self->soon([self, why] { self->over(why); });
  });
  turn_->take([self = shared_from_this()](const Result<>& taken) {
    self->soon([self, taken] {
      if (self->over_) return;
      if (!taken) return self->over(taken.error());
      self->has_turn_ = true;
      if (self->kind_ == Kind::Concurrent) {
        self->kind_ = Kind::Deferred;
        self->fell_back_ = true;
        ++self->shared_.concurrent[ConcurrentCounts::Fallback];
      }
      self->view_ ? self->hold() : self->know_leadership();
    });
  });
}

void Session::hold() {
  turn_->hold(uses_, mark_, [self = shared_from_this()](const Result<transaction::Gate::View>& held) {
    self->soon([self, held] {
      if (self->over_) return;
      if (!held) return self->over(held.error());
      const bool stays = *held == transaction::Gate::View::Good || self->shared_.is(Mutant::StayInOldView);
      stays ? self->execute() : self->move();
    });
  });
}

void Session::move() {
  const auto earlier_reader = std::move(reader_);
  const auto earlier = std::move(view_);
  if (const Result<> begun = renew_view(); !begun) return over(begun.error());
  // The tables that its earlier writes reach through triggers were found in the earlier schema.
  if (fell_back_ && view_->schema() != earlier->schema()) return over(transaction::schema_conflict());
  const Result<bool> same = view_->repeat(*earlier, {});
  if (!same) return over(same.error());
  if (!*same) return over({Errc::Busy, "others have changed what it has read"});
  find_uses();
}

Result<executor::PrivateView::Ran> Session::run_in_view(const std::string& sql) {
  const std::int64_t wall = unix_ms(node_.clock().wall());
  std::string seed;
  for (int i = 0; i < 16; ++i) seed += static_cast<char>(shared_.world.below(256));
  return view_->run(request_of(sql), {.wall_ms = wall, .seed = seed, .concurrent = kind_ == Kind::Concurrent}, {});
}

void Session::execute() {
  Result<executor::PrivateView::Ran> ran = run_in_view(sql_);
  if (!ran) return over(ran.error());
  // As the product does: it may have met pages that were lost meanwhile.
  if (node_.executor().stopped() || node_.quarantined()) return over({Errc::Busy, "nothing is served here"});
  if (ran->went == executor::PrivateView::Went::Lost) return over({Errc::Sql, ran->outcome.results});
  answer(std::move(ran->outcome));
}

void Session::commit(Answer answer) {
  if (!alive()) return;
  if (over_) return answer(fail(*over_));
  if (!view_ || !view_->changed()) {
    roll_back();
    return answer(command::Outcome{});
  }
  if (kind_ == Kind::Concurrent) return commit_concurrently(std::move(answer));
  Result<transaction::Gate::Pass> pass = turn_->commit();
  if (!pass) {
    over(pass.error());
    return answer(fail(pass.error()));
  }
  const auto call = std::make_shared<Call>();
  call->request = view_->unit(term_, key_);
  call->gate = gate_;
  call->pass = *std::move(pass);
  call->done = [answer = std::move(answer)](const Result<command::Outcome>& result) { answer(result); };
  if (shared_.is(Mutant::EndTurnEarly)) turn_->end();
  node_.enter_log(call);
  turn_->end();
  over({Errc::Canceled, "committed"});
}

void Session::commit_concurrently(Answer answer) {
  using View = executor::PrivateView;
  if (const Result<View::Ran> ran = run_in_view("COMMIT"); !ran) {
    over(ran.error());
    return answer(fail(ran.error()));
  }
  const auto commit = std::make_shared<ConcurrentCommit>(shared_.world, std::move(answer));
  commit->transcript = view_->take_transcript();
  commit->uses = uses_;
  commit->key = key_;
  std::erase_if(commit->transcript.texts, [this](const View::Transcript::Text& text) {
    return (shared_.is(Mutant::SkipReads) && text.request.statements(0).sql().starts_with("SELECT")) ||
           (shared_.is(Mutant::SkipFailedStatements) && text.went == View::Went::Failed);
  });
  over({Errc::Canceled, "committed"});
  node_.committer().submit(commit);
}

}  // namespace rq::sim
