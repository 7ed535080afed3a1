#include "activity/members.h"

#include <memory>
#include <mutex>
#include <string>

#include "cluster/peer_call.h"

namespace rq::activity {
namespace {

using transport::CallType;

// The responses to one request.
class Round {
 public:
  Round(std::vector<Answer> answers, std::function<void(std::vector<Answer>)> done,
        std::function<bool(const pb::LookResponse&)> suffices)
      : done_(std::move(done)), suffices_(std::move(suffices)), answers_(std::move(answers)),
        waiting_(answers_.size()) {}

  void heard(std::size_t member, Result<pb::LookResponse> said) {
    {
      const std::lock_guard lock(mutex_);
      if (waiting_ == 0) return;
      waiting_ = said && suffices_ && suffices_(*said) ? 0 : waiting_ - 1;
      answers_[member].said = std::move(said);
      if (waiting_ > 0) return;
    }
    done_(std::move(answers_));
  }

 private:
  const std::function<void(std::vector<Answer>)> done_;
  const std::function<bool(const pb::LookResponse&)> suffices_;
  std::mutex mutex_;  // guards all below
  std::vector<Answer> answers_;
  std::size_t waiting_;
};

}  // namespace

Members::Members(database::Node& node) : node_(node) {
  node.door().add<pb::LookRequest>(
      {.type = CallType::Console, .serve = [this](pb::LookRequest& request, const auto& responder) {
         serve(request, [responder](const Result<pb::LookResponse>& said) {
           responder->reply(said ? Result<std::string>(said->SerializeAsString()) : fail(said.error()));
         });
       }});
}

void Members::serve(const pb::LookRequest& request, Reply reply) const {
  const bool is_activity = request.statements() || !request.cancel().empty() || request.has_period() ||
                           request.has_workload() || request.has_slow_log_ns();
  const Server& server = is_activity ? activity_ : console_;
  if (!server) return reply(fail(Errc::Unsupported));
  server(request, std::move(reply));
}

void Members::ask_all(const pb::LookRequest& request, std::chrono::nanoseconds within,
                      std::function<void(std::vector<Answer>)> done,
                      std::function<bool(const pb::LookResponse&)> suffices) {
  const std::vector<replica::Member> members = node_.view().members();
  if (members.empty()) return done({});
  const raft::ConfState conf = node_.view().conf();
  std::vector<Answer> answers;
  answers.reserve(members.size());
  for (const replica::Member& member : members)
    answers.push_back({.member = member, .voter = conf.is_voter(member.raft_id)});
  const auto round = std::make_shared<Round>(std::move(answers), std::move(done), std::move(suffices));
  pb::LookRequest sent = request;
  cluster::fill(*sent.mutable_reader(), node_.view());
  const std::string payload = sent.SerializeAsString();
  const SteadyTime begun = node_.clock().now();
  for (std::size_t i = 0; i < members.size(); ++i) {
    if (members[i].raft_id == node_.identity().raft_id) {
      serve(request, [round, i](Result<pb::LookResponse> said) { round->heard(i, std::move(said)); });
      continue;
    }
    node_.transport().call(members[i].raft_addr, CallType::Console, payload, begun + within,
                           [round, i](const Result<std::string>& got) {
                             round->heard(i, cluster::parse_response<pb::LookResponse>(got, Errc::Corrupt));
                           });
  }
}

}  // namespace rq::activity
