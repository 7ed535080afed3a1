#include "database/extension_change.h"

#include <functional>

#include "base/log.h"
#include "base/log_event.h"

namespace rq::database {
namespace {

using transport::CallType;

constexpr auto kEvery = std::chrono::seconds(1);
constexpr auto kAnswerTime = std::chrono::milliseconds(900);

// Makes the tables that extensions want to find.
class MakeTables final : public store::SqlJob {
 public:
  MakeTables(const std::vector<std::string>& statements, std::function<void(const std::string& error)> done)
      : done_(std::move(done)) {
    request.set_kind(pb::Request::EXECUTE);
    request.set_transaction(true);
    for (const std::string& statement : statements) request.add_statements()->set_sql(statement);
  }
  void finished(Result<command::Outcome>&& result) override {
    if (!result) return done_(result.error().text());
    done_(result->failed == 0 ? result->error : "cannot create a table");
  }

 private:
  const std::function<void(const std::string&)> done_;
};

}  // namespace

ExtensionChange::ExtensionChange(const cluster::View& view, store::Store& store, transport::Transport& transport,
                                 cluster::PeerDoor& door, Clock& clock)
    : view_(view), store_(store), transport_(transport), clock_(clock) {
  door.add<pb::ExtensionsRequest>(
      {.type = CallType::Extensions,
       .serve = [this](pb::ExtensionsRequest&, const cluster::PeerDoor::Responder& responder) {
         pb::ExtensionsResponse response;
         cluster::fill(*response.mutable_own(), *sql::own_extensions());
         cluster::fill(*response.mutable_in_use(), *store_.extensions());
         responder->reply(response.SerializeAsString());
       }});
}

void ExtensionChange::look() {
  if (clock_.now() < again_) return;
  again_ = clock_.now() + kEvery;
  if (const auto error = store_.apply_error(); error && error->code == Errc::Unsupported) return ask_leader();
  const sql::Extensions in_use = store_.extensions();
  const sql::Extensions own = store_.wanted_extensions();
  if (own->id == in_use->id) return;
  if (view_.leads()) return ask_members();
  tell("this node's SQLite extensions differ from the cluster's (" + sql::extension_difference(*in_use, *own) +
       "); it keeps using the cluster's until every node has been restarted with the same new extensions");
}

bool ExtensionChange::settled() const {
  return store_.wanted_extensions()->id == store_.extensions()->id || view_.members().size() > 1;
}

void ExtensionChange::ask_members() {
  const std::vector<replica::Member> members = view_.members();
  std::uint64_t round = 0;
  {
    const std::lock_guard lock(mutex_);
    round = round_.number + 1;
    round_ = {.number = round, .asked = members.size(), .waits_for = {}};
  }
  pb::ExtensionsRequest request;
  fill(*request.mutable_reader(), view_);
  const std::string payload = request.SerializeAsString();
  for (const replica::Member& member : members) {
    if (member.raft_id == view_.self().raft_id) {
      pb::ExtensionsResponse own;
      cluster::fill(*own.mutable_own(), *sql::own_extensions());
      heard(round, member.node_id, own.SerializeAsString());
    } else {
      transport_.call(
          member.raft_addr, CallType::Extensions, payload, clock_.now() + kAnswerTime,
          [this, round, id = member.node_id](const Result<std::string>& answer) { heard(round, id, answer); });
    }
  }
}

void ExtensionChange::heard(std::uint64_t round, const std::string& node_id, const Result<std::string>& answer) {
  pb::ExtensionsResponse response;
  std::string why;
  if (!answer || !response.ParseFromString(*answer))
    why = answer ? "malformed RPC response" : answer.error().text();
  else if (response.own().id() != sql::own_extensions()->id)
    why = sql::extension_difference(*sql::own_extensions(), cluster::extension_set(response.own()));
  Round whole;
  {
    const std::lock_guard lock(mutex_);
    if (round_.number != round) return;
    if (!why.empty()) round_.waits_for[node_id] = std::move(why);
    if (--round_.asked > 0) return;
    whole = round_;
  }
  conclude(whole);
}

void ExtensionChange::conclude(const Round& round) {
  if (round.waits_for.empty()) {
    log::info(log::Event::Upgrade, "cluster",
              "every node was started with the same new SQLite extensions; the cluster is switching to them");
    return go_over();
  }
  std::string text;
  for (const auto& [id, why] : round.waits_for) text += (text.empty() ? "" : "; ") + id + ": " + why;
  tell("this node's new SQLite extensions are not in use yet because not every node has them (" + text + ")");
}

void ExtensionChange::go_over() {
  const std::uint32_t set = sql::own_extensions()->id;
  if (sql::own_extensions()->tables.empty()) return store_.propose_extensions(set);
  auto job = std::make_shared<MakeTables>(sql::own_extensions()->tables, [this, set](const std::string& error) {
    if (error.empty()) return store_.propose_extensions(set);
    tell("cannot create the tables that this node's new SQLite extensions need: " + error);
  });
  job->begun = clock_.now();
  store_.run(job);
}

void ExtensionChange::ask_leader() {
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader || leader->self) return;
  pb::ExtensionsRequest request;
  fill(*request.mutable_reader(), view_);
  transport_.call(leader->member.raft_addr, CallType::Extensions, request.SerializeAsString(),
                  clock_.now() + kAnswerTime, [this](const Result<std::string>& answer) {
                    pb::ExtensionsResponse response;
                    if (!answer || !response.ParseFromString(*answer)) return;
                    const sql::ExtensionSet in_use = cluster::extension_set(response.in_use());
                    if (sql::find_extensions(in_use.id)) return;  // something else is missing
                    tell("this node cannot continue without the SQLite extensions that the cluster uses (" +
                         sql::extension_difference(in_use, *sql::own_extensions()) +
                         "); restart it with the same -extensions-path as the other nodes");
                  });
}

void ExtensionChange::tell(std::string text) {
  const std::lock_guard lock(mutex_);
  if (text == told_) return;
  log::warn("cluster", text);
  told_ = std::move(text);
}

}  // namespace rq::database
