#include "cluster/member_probe.h"

#include <mutex>

#include "base/address.h"
#include "base/go_text.h"
#include "base/json_writer.h"
#include "cluster/replies.h"

namespace rq::cluster {

// What is known of one member, and what it says itself.
struct MemberProbe::Finding {
  replica::Member member;
  bool voter = false, reachable = false, leader = false;
  std::string version, error, api_addr;
  bool https = false;
  std::chrono::nanoseconds took{0};

  void append_json(std::string& out) const;
};

namespace {

http::TextReply json_reply(const std::string& body, bool pretty) {
  return {.status = 200, .body = pretty ? pretty_json(body) : body};
}

}  // namespace

void MemberProbe::Finding::append_json(std::string& out) const {
  JsonObject object;
  object.text("id", member.node_id);
  if (reachable) object.text("api_addr", http_url(https, api_addr));
  object.text("addr", member.raft_addr).text("version", version);
  object.flag("voter", voter).flag("reachable", reachable).flag("leader", reachable && leader);
  if (reachable) {
    std::string seconds;
    append_json_double(seconds, std::chrono::duration<double>(took).count());
    object.raw("time", seconds).text("time_s", go_duration_text(took));
  } else {
    object.text("error", error);
  }
  out += object.json();
}

// One question to each member. Keeps itself until all have answered.
class MemberProbe::Round : public std::enable_shared_from_this<Round> {
 public:
  using Done = std::function<void(const std::vector<Finding>&)>;
  Round(MemberProbe& probe, std::vector<Finding> findings, Done done)
      : probe_(probe), findings_(std::move(findings)), left_(findings_.size()), done_(std::move(done)) {}

  void run(std::chrono::nanoseconds timeout) {
    if (left_ == 0) return done_(findings_);
    const SteadyTime begun = probe_.clock_.now();
    const std::size_t count = findings_.size();
    for (std::size_t i = 0; i < count; ++i) {
      const replica::Member& member = findings_[i].member;
      if (member.raft_id == probe_.view_.self().raft_id) {
        probe_.metrics_.counter("cluster", "num_get_node_api_req_local").add();
        answered(i, begun, probe_.about_this_node());
        continue;
      }
      probe_.transport_.call(member.raft_addr, transport::CallType::NodeMeta, pb::NodeMetaRequest().SerializeAsString(),
                             begun + timeout, [self = shared_from_this(), i, begun](const Result<std::string>& answer) {
                               self->answered(i, begun, answer);
                             });
    }
  }

 private:
  void answered(std::size_t i, SteadyTime begun, const Result<std::string>& answer) {
    {
      const std::lock_guard lock(mutex_);
      Finding& finding = findings_[i];
      pb::NodeMetaResponse meta;
      if (answer && meta.ParseFromString(*answer)) {
        finding.reachable = true;
        finding.api_addr = meta.api_addr();
        finding.https = meta.https();
        finding.version = meta.version();
        finding.took = probe_.clock_.now() - begun;
      } else if (answer) {
        finding.error = "malformed RPC response";
      } else {
        finding.error = no_answer_text(answer.error());
      }
      if (--left_ > 0) return;
    }
    done_(findings_);
  }

  MemberProbe& probe_;
  std::mutex mutex_;  // guards findings_ and left_
  std::vector<Finding> findings_;
  std::size_t left_;
  const Done done_;
};

MemberProbe::MemberProbe(const View& view, std::string version, const replica::Replica& replica,
                         transport::Transport& transport, PeerDoor& door, const Clock& clock, Metrics& metrics)
    : view_(view), version_(std::move(version)), replica_(replica), transport_(transport), clock_(clock),
      metrics_(metrics) {
  door.add<pb::NodeMetaRequest>({.type = transport::CallType::NodeMeta,
                                 .counter = counted("num_get_node_api_req"),
                                 .serve = [this](pb::NodeMetaRequest&, const PeerDoor::Responder& responder) {
                                   metrics_.counter("cluster", "num_get_node_api_resp").add();
                                   responder->reply(about_this_node());
                                 }});
}

std::string MemberProbe::about_this_node() const {
  const replica::Member& self = view_.self();
  pb::NodeMetaResponse meta;
  meta.set_node_id(self.node_id);
  meta.set_api_addr(self.api_addr);
  meta.set_https(self.https);
  meta.set_version(version_);
  meta.set_commit_index(replica_.commit().value);
  meta.set_supports_secret(true);
  meta.set_leader(replica_.is_leader());
  return meta.SerializeAsString();
}

std::vector<MemberProbe::Finding> MemberProbe::members(bool non_voters) const {
  const raft::ConfState conf = view_.conf();
  const std::optional<View::Leader> leader = view_.leader();
  std::vector<Finding> findings;
  for (replica::Member& member : view_.members()) {
    const bool voter = conf.is_voter(member.raft_id);
    if (!voter && !non_voters) continue;
    const bool leads = leader && leader->member.raft_id == member.raft_id;
    findings.push_back({.member = std::move(member), .voter = voter, .leader = leads});
  }
  return findings;
}

void MemberProbe::nodes(const http::NodesQuery& query, http::ReplyFn reply) {
  const auto done = [reply = std::move(reply), version = query.version,
                     pretty = query.pretty](const std::vector<Finding>& findings) {
    std::string body = version == 2 ? "{\"nodes\":[" : "{";
    for (const Finding& finding : findings) {
      if (&finding != &findings.front()) body += ',';
      if (version != 2) {
        append_json_string(body, finding.member.node_id);
        body += ':';
      }
      finding.append_json(body);
    }
    reply(json_reply(body + (version == 2 ? "]}" : "}"), pretty));
  };
  std::make_shared<Round>(*this, members(query.non_voters), done)->run(query.timeout);
}

void MemberProbe::leader(bool pretty, std::chrono::nanoseconds timeout, http::ReplyFn reply) {
  std::vector<Finding> findings = members(true);
  std::erase_if(findings, [](const Finding& finding) { return !finding.leader; });
  if (findings.empty()) return reply(text_reply(503, "leader not found"));
  const auto done = [reply = std::move(reply), pretty](const std::vector<Finding>& answered) {
    std::string body;
    answered.front().append_json(body);
    reply(json_reply(body, pretty));
  };
  std::make_shared<Round>(*this, std::move(findings), done)->run(timeout);
}

}  // namespace rq::cluster
