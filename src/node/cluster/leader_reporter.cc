#include "cluster/leader_reporter.h"

#include <algorithm>
#include <utility>

#include "base/go_text.h"
#include "base/log.h"

namespace rq::cluster {
namespace {

constexpr auto kLeadershipPoll = std::chrono::milliseconds(50);
using discovery::LeaderKey;
using discovery::LeaderNote;
using std::chrono::seconds;

constexpr auto kAnswer = seconds(5);  // of the store
constexpr auto kEvery = seconds(10);
constexpr auto kAfterFailure = seconds(2);
constexpr auto kSayAgain = std::chrono::minutes(5);

LeaderNote note_of(const View& view) {
  const replica::Member& self = view.self();
  return {
      .node_id = self.node_id, .api_url = self.api_url(), .raft_addr = self.raft_addr, .cluster_id = view.cluster_id()};
}

}  // namespace

KeyDuty duty_of(const View& view, const std::optional<LeaderKey::Found>& key) {
  if (!key) return KeyDuty::Create;
  if (key->note == note_of(view)) return KeyDuty::Nothing;
  // Of whatever cluster it was: nobody else can be reached at this node's address.
  if (view.is_called(key->note.cluster_id) || key->note.raft_addr == view.self().raft_addr) return KeyDuty::Replace;
  // rqlite's nodes write no id: theirs is the key of a cluster that was upgraded.
  const std::vector<replica::Member> members = view.members();
  const bool ours = key->note.cluster_id == 0 &&
                    std::ranges::find(members, key->note.raft_addr, &replica::Member::raft_addr) != members.end();
  return ours ? KeyDuty::Replace : KeyDuty::Leave;
}

Result<> LeaderReporter::report() {
  const net::Patience patience{.deadline = clock_.now() + kAnswer,
                               .canceled = [this] { return loop_.stopping() || view_.stopping(); }};
  RQ_TRY(const std::optional<LeaderKey::Found> key, key_.read(patience));
  const LeaderNote note = note_of(view_);
  Result<bool> written = true;
  switch (duty_of(view_, key)) {
    case KeyDuty::Nothing:
      return {};
    case KeyDuty::Create:
      written = key_.create(note, patience);
      break;
    case KeyDuty::Replace:
      written = key_.replace(note, key->version, patience);
      break;
    case KeyDuty::Leave:
      return fail(
          Errc::AlreadyExists,
          "key " + key_.name() + " is of another cluster: it names " + key->note.node_id + " at " +
              key->note.raft_addr + " (cluster " + hex_text(key->note.cluster_id) + "), this one is " +
              hex_text(note.cluster_id) +
              ". Each cluster needs its own -disco-key; if the other cluster is permanently gone, remove the key: " +
              key_.removal_command());
  }
  if (!written) return fail(written.error());
  if (!*written) return fail(Errc::Busy, "key " + key_.name() + " was modified concurrently");
  log::info("disco", "updated Leader API address to " + note.api_url + " due to leadership change");
  return {};
}

void LeaderReporter::start() { loop_.wake(); }

Pause LeaderReporter::pass() {
  if (view_.stopping()) return Loop::kUntilWoken;
  const bool leads = view_.leads();
  if (std::exchange(led_, leads) == leads && clock_.now() < due_) return kLeadershipPoll;
  const Result<> reported = leads ? report() : Result<>();
  if (!reported && reported.error().code != Errc::Canceled) {
    const std::string text = "failed to update discovery service with Leader details: " + reported.error().text();
    if (text != logged_ || clock_.now() >= log_again_) {
      log::warn("disco", text);
      logged_ = text;
      log_again_ = clock_.now() + kSayAgain;
    }
  }
  if (reported) logged_.clear();
  due_ = clock_.now() + (reported ? kEvery : kAfterFailure);
  return kLeadershipPoll;
}

}  // namespace rq::cluster
