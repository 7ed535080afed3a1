#include "restore/storage_check.h"

#include <algorithm>
#include <utility>

#include "archive/directory.h"
#include "archive/locations.h"
#include "cluster/peer_call.h"
#include "history/format.h"

namespace rq::restore {
namespace {

using archive::PeerReport;
using SharingState = archive::Sharing::State;

constexpr Pause kStoragePoll = std::chrono::seconds(1), kConfirmPoll = std::chrono::milliseconds(20);
constexpr auto kProbeCallTime = std::chrono::seconds(5);

static_assert(static_cast<int>(SharingState::Missing) == pb::health::StorageCheck::MISSING);
static_assert(static_cast<int>(SharingState::Failing) == pb::health::StorageCheck::FAILING);

std::string encode_report(const PeerReport& report) {
  pb::health::ProbeResponse out;
  out.set_outcome(static_cast<std::uint32_t>(report.outcome));
  out.set_error(report.error);
  out.set_location(report.location);
  out.set_sharing(report.standing.sharing);
  out.set_was_shared(report.standing.was_shared);
  out.set_mount_depth(report.standing.mount_depth);
  out.set_complete(report.complete);
  return out.SerializeAsString();
}

std::optional<PeerReport> decode_report(const Result<std::string>& response) {
  if (!response && response.error().code == Errc::Unsupported) return PeerReport{PeerReport::Outcome::Exempt};
  pb::health::ProbeResponse in;
  if (!response || !in.ParseFromString(*response) ||
      in.outcome() > static_cast<std::uint32_t>(PeerReport::Outcome::Unreadable))
    return std::nullopt;
  return PeerReport{.outcome = static_cast<PeerReport::Outcome>(in.outcome()),
                    .error = in.error(),
                    .location = in.location(),
                    .standing = {in.sharing(), in.was_shared(), in.mount_depth()},
                    .complete = in.complete()};
}

const char* state_name(SharingState state) {
  switch (state) {
    case SharingState::Unchecked:
      return "unchecked";
    case SharingState::Checking:
      return "checking";
    case SharingState::Shared:
      return "shared";
    case SharingState::Unconfirmed:
      return "unconfirmed";
    case SharingState::NotShared:
      return "not_shared";
    case SharingState::Missing:
      return "missing";
    case SharingState::Failing:
      return "failing";
  }
  return "";
}

}  // namespace

std::shared_ptr<StorageCheck> StorageCheck::start(const archive::HistoryConfig& history, database::Node& node,
                                                  const config::Options& options) {
  return start({history.target, history.location(), std::string(history::kProbesDirectory) + "/",
                transport::CallType::HistoryProbe},
               archive::open_database_storage(history, {}, archive::Use::Write), node, options);
}

std::shared_ptr<StorageCheck> StorageCheck::start(const archive::BackupConfig& backups, database::Node& node,
                                                  const config::Options& options) {
  const archive::Target& target = backups.target;
  const std::string directory = target.name.substr(0, target.name.rfind('/') + 1);
  return start({target, target.shown(target.name), directory + std::string(archive::kBackupProbePrefix),
                transport::CallType::BackupProbe},
               archive::open_main_backups(target), node, options);
}

std::shared_ptr<StorageCheck> StorageCheck::start(Subject subject, std::unique_ptr<archive::Storage> storage,
                                                  database::Node& node, const config::Options& options) {
  if (subject.target.shared == false) return nullptr;
  std::shared_ptr<StorageCheck> self(new StorageCheck(std::move(subject), std::move(storage), node, options));
  const auto serve = [weak = self->weak_from_this()](const pb::health::ProbeRequest& request,
                                                     const cluster::PeerDoor::Responder& responder) {
    if (const auto check = weak.lock())
      check->loop_.post([&check = *check, probe = request.probe(), responder] { check.serve(probe, responder); });
  };
  node.door().add<pb::health::ProbeRequest>({.type = self->subject_.call, .serve = serve});
  self->loop_.wake();
  return self;
}

StorageCheck::StorageCheck(Subject subject, std::unique_ptr<archive::Storage> storage, database::Node& node,
                           const config::Options& options)
    : subject_(std::move(subject)), storage_(std::move(storage)), node_(node),
      is_read_replica_(options.raft_non_voter && !options.database_host),
      prober_({.prefix = subject_.probe_prefix,
               .location = subject_.location,
               .volume = subject_.target.volume.get(),
               .production = options.production,
               .required = subject_.target.shared.value_or(false)},
              *storage_, node.clock(), rng_) {}

void StorageCheck::stop() {
  loop_.request_stop();
  storage_->cancel();
  loop_.stop();
}

Result<> StorageCheck::confirm(const std::function<bool()>& canceled) {
  std::unique_lock lock(mutex_);
  const std::uint64_t wanted = ++passes_wanted_;
  lock.unlock();
  loop_.wake();
  const auto is_done = [&] { return passes_done_ >= wanted && sharing_.state != SharingState::Checking; };
  while (!canceled() && !loop_.stopping()) {
    lock.lock();
    const bool done = passed_.wait_for(lock, kConfirmPoll, is_done);
    lock.unlock();
    if (!done) continue;
    const std::optional<Error> error = refusal();
    return error ? fail(*error) : Result<>();
  }
  return fail(Errc::Canceled);
}

std::optional<Error> StorageCheck::refusal() const {
  const archive::Sharing now = sharing();
  if (now.state != SharingState::Missing) return std::nullopt;
  return Error{Errc::Io, "this node lacks the shared storage: " + now.detail + "; check that its volume is mounted"};
}

void StorageCheck::status(JsonTree& tree) const { tree["storage"] = state_name(sharing().state); }

void StorageCheck::describe(pb::health::Job& job) const {
  const archive::Sharing now = sharing();
  pb::health::StorageCheck& out = *job.mutable_storage();
  out.set_state(static_cast<pb::health::StorageCheck::State>(now.state));
  out.set_detail(now.detail);
  out.set_denied(now.denied);
}

archive::Sharing StorageCheck::sharing() const {
  const std::lock_guard lock(mutex_);
  return sharing_;
}

// A recovery can make a read replica a voter.
bool StorageCheck::can_lead() const {
  return !is_read_replica_ || node_.view().conf().is_voter(node_.identity().raft_id);
}

Pause StorageCheck::pass() {
  std::unique_lock lock(mutex_);
  const std::uint64_t wanted = passes_wanted_;
  lock.unlock();
  std::vector<replica::Member> others = can_lead() ? node_.view().members() : std::vector<replica::Member>();
  std::erase_if(others, [&self = node_.identity()](const replica::Member& member) {
    return member.raft_id == self.raft_id || member.node_id == self.node_id;
  });
  archive::Prober::Peers peers;
  for (const replica::Member& member : others) peers.emplace(member.raft_id, member.node_id);
  if (const std::optional<std::uint64_t> probe = prober_.step(peers))
    for (const replica::Member& member : others) ask(member, *probe);
  if (loop_.stopping()) return Loop::kUntilWoken;  // the storage was canceled
  lock.lock();
  sharing_ = prober_.sharing();
  passes_done_ = wanted;
  passed_.notify_all();
  const SteadyTime now = node_.clock().now(), due = prober_.due();
  return due <= now ? kStoragePoll : std::min<Pause>(due - now, kStoragePoll);
}

void StorageCheck::ask(const replica::Member& member, std::uint64_t probe) {
  pb::health::ProbeRequest request;
  cluster::fill(*request.mutable_reader(), node_.view());
  request.set_probe(probe);
  const auto done = [weak = weak_from_this(), peer = member.raft_id](const Result<std::string>& response) {
    const auto check = weak.lock();
    if (!check) return;
    check->loop_.post(
        [&prober = check->prober_, peer, report = decode_report(response)] { prober.heard(peer, report); });
  };
  node_.transport().call(member.raft_addr, subject_.call, request.SerializeAsString(),
                         node_.clock().now() + kProbeCallTime, done);
}

void StorageCheck::serve(std::uint64_t probe, const cluster::PeerDoor::Responder& responder) {
  const PeerReport report = can_lead() ? prober_.read_probe(probe) : PeerReport{PeerReport::Outcome::Exempt};
  responder->reply(loop_.stopping() ? fail(Errc::NotOpen) : Result<std::string>(encode_report(report)));
}

}  // namespace rq::restore
