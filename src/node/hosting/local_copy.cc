#include "hosting/local_copy.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/peer_call.h"
#include "store/recover.h"
#include "transaction/transactions.h"

namespace rq::hosting {
namespace {

constexpr auto kRequestsFinish = std::chrono::seconds(5);
constexpr auto kDrainWarning = std::chrono::seconds(30);

bool has_requests(const http::Api& api) {
  return std::ranges::any_of(api.stats(), [](const auto& route) { return route->in_flight != 0; });
}

}  // namespace

void LocalCopy::begin(Step step, const catalog::Entry& entry, coordination::Done done) {
  workers_.post([this, step, entry, done = std::move(done)] {
    const Result<> outcome = run(step, entry);
    note(outcome);
    done(outcome);
  });
}

Result<> LocalCopy::run(Step step, const catalog::Entry& entry) {
  switch (step) {
    case Step::Create:
      return create(entry, /*found=*/false);
    case Step::Found:
      return create(entry, /*found=*/true);
    case Step::Open:
      return open(entry);
    case Step::Recover:
      return recover(entry);
    case Step::Close:
      return close();
    case Step::Trash:
      return trash();
    case Step::Delete:
      return remove();
  }
  return fail(Errc::Internal);
}

Result<> LocalCopy::load() {
  last_term_ = {};
  last_index_ = {};
  RQ_TRY(file_, context_.directory.read(id_));
  if (file_.recovering) RQ_CHECK(finish_recovery());
  RQ_TRY(const std::optional<store::NodeFile> node, store::read_node_file(context_.process.disk, dir()));
  if (!node) return fail(Errc::Corrupt, dir() + "/node.json is missing");
  raft_id_ = node->raft_id;
  return {};
}

Result<> LocalCopy::create(const catalog::Entry& entry, bool found) {
  const std::string& self = context_.process.options.node_id;
  file_ = {.name = entry.name, .recovery = entry.recovery, .learner = entry.learners.contains(self)};
  raft_id_ = RaftId{context_.process.rng.next() | 1};
  RQ_CHECK(context_.directory.create(id_, file_, raft_id_, self));
  return start(entry, found);
}

Result<> LocalCopy::open(const catalog::Entry& entry) {
  RQ_CHECK(load());
  // The step was chosen without knowing this if the file could not be read before.
  return file_.recovery == entry.recovery ? start(entry, /*found=*/false) : Result<>();
}

Result<> LocalCopy::start(const catalog::Entry& entry, bool found) {
  const DatabaseInfo info{.name = entry.name,
                          .id = id_,
                          .dir = dir(),
                          .node_dir = context_.main.info().dir,
                          .foreign_keys = entry.foreign_keys,
                          .restore_from = entry.restore_from,
                          .learner = file_.learner};
  std::vector<std::unique_ptr<Part>> parts;
  for (const auto& part : context_.main.parts())
    if (std::unique_ptr<Part> own = part->for_database(info)) parts.push_back(std::move(own));
  database_ = std::make_unique<Database>(context_.process, info, std::move(parts));
  Database& database = *database_;
  database.connect(
      transport::Transport::for_database(context_.main.transport(), id_.value, raft_id_, database.metrics()), raft_id_,
      context_.users);
  database.node().set_observer(context_.changed);
  database.transport().start(database.node().handlers());
  database.serve(context_.server, context_.databases, nullptr);
  const auto start_store = [&]() -> Result<> {
    const auto& blameless = context_.process.program.blameless;
    RQ_CHECK(
        database.open_store(blameless.contains(id_.value) ? blameless.at(id_.value) : Index{}, context_.main.store()));
    RQ_CHECK(database.before_cluster());
    if (found) RQ_CHECK(database.found(id_.value));
    return database.start({});
  };
  if (Result<> begun = start_store(); !begun) {
    RQ_CHECK(shut_down());
    return begun;
  }
  open_ = true;
  caught_up_ = redirected_ = false;
  return {};
}

Result<> LocalCopy::recover(const catalog::Entry& entry) {
  RQ_CHECK(context_.directory.write(id_, {.name = entry.name, .recovery = entry.recovery, .recovering = true}));
  return open(entry);
}

Result<> LocalCopy::finish_recovery() {
  log::warn("databases", "recovering from quorum loss with this node's copy, which has the newest log");
  const config::Options& options = context_.process.options;
  store::NodeFile node{.node_id = options.node_id};
  RQ_CHECK(store::settle_at(context_.process.disk, dir(), {{options.node_id, options.raft_adv_addr}}, file_.recovery));
  RQ_CHECK(store::recover_membership(context_.process.disk, dir(), node));
  file_.recovering = false;
  return context_.directory.write(id_, file_);
}

// The files may be moved only when SQLite has closed them.
Result<> LocalCopy::shut_down() {
  if (!database_) return {};
  open_ = false;
  (void)database_->flush_queue(Database::kBriefFlush);
  database_->interrupt();
  database_->close();
  cluster::View& view = context_.main.node().view();
  while (!view.wait_until(context_.process.clock.now() + kDrainWarning, [this] { return database_->is_drained(); })) {
    if (view.stopping()) return fail(Errc::Canceled);
    log::warn("databases", "the database is closed, but a request still refers to it");
  }
  database_.reset();
  return {};
}

Result<> LocalCopy::close() {
  RQ_CHECK(shut_down());
  RQ_CHECK(load());
  RQ_TRY(const store::LogPosition position, store::look_at_log(context_.process.disk, dir()));
  last_term_ = position.last_term;
  last_index_ = position.last;
  return {};
}

Result<> LocalCopy::trash() {
  RQ_CHECK(shut_down());
  const std::string name = is_database_name(file_.name) ? file_.name : "unknown";
  RQ_TRY(const std::string path, context_.directory.trash(id_, name, context_.process.clock.wall()));
  log::info("databases", std::string(damaged_ ? "replacing the damaged copy; " : "") + "moved the files to " + path +
                             ", where they are kept for 24 hours");
  return {};
}

Result<> LocalCopy::remove() {
  if (open_)
    (void)context_.main.node().view().wait_until(context_.process.clock.now() + kRequestsFinish,
                                                 [this] { return !has_requests(database_->api()); });
  RQ_CHECK(shut_down());
  RQ_CHECK(context_.directory.remove(id_));
  log::info("databases", "deleted this node's copy, which is no longer a member");
  return {};
}

// A group records new addresses through its leader. If most of its members have moved, it cannot elect one by itself.
void LocalCopy::follow_addresses(const catalog::Status* status) {
  if (!open_) return;
  const replica::MemberTable current = context_.main.node().record().members;
  std::vector<std::pair<RaftId, std::string>> peers;
  for (const replica::Member& other : database_->node().view().members()) {
    if (other.raft_id == raft_id_) continue;
    const bool relocated = status != nullptr && status->relocated.contains(other.raft_id);
    const replica::Member* const node = current.find_node(relocated ? status->relocated.at(other.raft_id)
                                                                    : other.node_id);
    peers.emplace_back(other.raft_id, node != nullptr ? node->raft_addr : other.raft_addr);
    redirected_ |= peers.back().second != other.raft_addr;
  }
  // Repeated from then on, because the group sets its own table after each change, perhaps at this very moment.
  if (redirected_) database_->transport().set_peers(std::move(peers));
}

void LocalCopy::note(const Result<>& outcome) {
  const std::string error = outcome || outcome.error().code == Errc::Canceled ? "" : outcome.error().text();
  if (!error.empty() && error != error_)
    log::error("databases", "this node's copy in " + dir() + " is unavailable: " + error);
  error_ = error;
  if (!outcome || open_) damaged_ = !outcome && outcome.error().code == Errc::Corrupt;
  exists_ = database_ || context_.process.disk.exists(dir()).value_or(true);
}

replica::Member LocalCopy::member() const {
  replica::Member member = context_.main.node().view().self();
  member.raft_id = raft_id_;
  member.read_replica = file_.learner;
  return member;
}

pb::Member LocalCopy::applicant() const {
  pb::Member out;
  cluster::fill(out, member());
  return out;
}

catalog::Copy LocalCopy::facts() {
  catalog::Copy copy{.recovery = file_.recovery, .learner = file_.learner, .open = open_, .error = error_};
  if (!open_) {
    copy.damaged = damaged_;
    copy.last_term = last_term_;
    copy.last_index = last_index_;
    return copy;
  }
  store::Store& store = *database_->store();
  const replica::View view = store.raft_view();
  for (const replica::Member& other : view.record.members.all()) {
    (view.conf.is_voter(other.raft_id) ? copy.voters : copy.learners).insert(other.node_id);
    if (other.read_replica) copy.read_replicas.insert(other.node_id);
    copy.admitted |= other == member();
    if (other.raft_id == raft_id_ && other != member()) copy.relocated = raft_id_;
    if (view.role == raft::Role::Leader && other.raft_id != raft_id_ &&
        database_->transport().heard_at(other.raft_id).empty())
      copy.silent.insert(other.node_id);
  }
  if (view.role == raft::Role::Leader && view.own_term_committed) copy.leads = view.term;
  caught_up_ |= view.leader && view.last_term == view.term && store.applied() >= view.commit;
  copy.complete = file_.learner ? copy.admitted && caught_up_ : view.conf.is_voter(raft_id_);
  if (const std::optional<Error> error = store.apply_error()) copy.error = error->text();
  if (store.integrity().quarantined())
    copy.error = "quarantined, because it differs from the other copies or is damaged";
  copy.bytes = store.database_bytes();
  copy.max_bytes = store.quota();
  return copy;
}

void LocalCopy::release_requests() {
  if (database_) database_->release_requests();
}

std::string LocalCopy::backlog(Index index) const { return database_->backlog(index, cluster::Handover::Membership); }

bool LocalCopy::is_easy_to_transfer(const catalog::NodeId& to) const {
  store::Store& store = *database_->store();
  if (store.held() || store.transactions().stats().open != 0 || store.running_entry()) return false;
  const replica::View view = store.raft_view();
  const replica::Member* const successor = view.record.members.find_node(to);
  if (successor == nullptr || database_->transport().heard_at(successor->raft_id).empty()) return false;
  const auto peer = std::ranges::find(view.peers, successor->raft_id, &raft::PeerStatus::id);
  if (peer == view.peers.end() || !replica::has_caught_up(*peer, {.last_index = view.last_index})) return false;
  // Only this node may be able to archive the entries from before the last member joined.
  return database_->backlog(view.conf_index, cluster::Handover::Leadership).empty();
}

void LocalCopy::add_member(const pb::Member& member, coordination::Done done) {
  Result<replica::Member> decoded = replica::decode_member(member.SerializeAsString());
  if (!decoded) return done(fail(decoded.error()));
  database_->add_member(*std::move(decoded), std::move(done));
}

void LocalCopy::remove_member(const catalog::NodeId& node, coordination::Done done) {
  database_->remove_member(node, std::move(done));
}

void LocalCopy::check_membership(RaftId raft_id, std::function<void(const Result<bool>&)> done) {
  database_->node().attach(
      {}, [done = std::move(done), &view = database_->node().view(), raft_id](const Result<>& committed) {
        if (!committed) return done(fail(committed.error()));
        done(view.conf().contains(raft_id));
      });
}

void LocalCopy::set_quota(std::uint64_t bytes, std::function<void()> ended) {
  database_->store()->propose_quota(bytes, [ended = std::move(ended)](const Result<Index>& /*index*/) { ended(); });
}

void LocalCopy::transfer_leadership(const catalog::NodeId& to, std::function<void()> ended) {
  const bool wait = ended != nullptr;
  database_->node().step_down(to, wait, {}, [ended = std::move(ended)](http::TextReply&& /*reply*/) {
    if (ended) ended();
  });
}

}  // namespace rq::hosting
