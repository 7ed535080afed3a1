#include "database/image_exchange.h"

#include <algorithm>

#include "base/log.h"
#include "base/log_event.h"
#include "cluster/peer_call.h"
#include "database/client_transfers.h"
#include "replica/snapshot_data.h"
#include "store/data_version.h"

namespace rq::database {
namespace {

constexpr auto kHoldTime = std::chrono::seconds(30);
constexpr auto kInstallTime = std::chrono::seconds(30);  // for this member's log to reach a state that was fetched
constexpr auto kSpreadRetry = std::chrono::seconds(20);  // of one Stage call; made again until the load's deadline
// at least so long a load waits for those without it, once a majority has it
constexpr auto kStragglers = std::chrono::seconds(10);
constexpr auto kLeftOver = std::chrono::minutes(60);

// Equal only for one image of one member: a part of it is never continued by another's, whose rot it may not share.
std::string identity_of(const std::string& kind, Index index, const raft::MachineSnapshot& machine, RaftId source) {
  return kind + " " + std::to_string(index.value) + " of " + std::to_string(source.value) + " " +
         std::to_string(machine.id) + " " + std::to_string(machine.bytes);
}

bool majority(const std::vector<RaftId>& voters, const std::map<RaftId, Result<>>& staged) {
  if (voters.empty()) return true;
  const auto has = [&](RaftId id) {
    const auto found = staged.find(id);
    return found != staged.end() && found->second;
  };
  return static_cast<std::size_t>(std::ranges::count_if(voters, has)) > voters.size() / 2;
}

}  // namespace

// A load on its way to the members.
struct ImageExchange::Spread {
  pb::LoadImage image;
  std::uint64_t if_version = 0;
  std::string source_addr;
  SteadyTime deadline, begun;
  std::mutex mutex;  // guards the rest
  raft::ConfState conf;
  std::map<RaftId, Result<>> answers;  // of members that are done with it
  std::size_t expected = 0;
  SteadyTime patience = SteadyTime::max();  // with members that are not done; as of a majority that is
  bool proposed = false;
  Loaded done;
};

ImageExchange::ImageExchange(const cluster::View& view, store::Store& store, transport::Transport& transport,
                             cluster::PeerDoor& door, const Clock& clock, Metrics& metrics, ImageOptions options)
    : view_(view), store_(store), transport_(transport), clock_(clock), metrics_(metrics), options_(options),
      server_(store, clock, door) {
  door.add<pb::StageRequest>(
      {.type = transport::CallType::Stage,
       .serve = [this](pb::StageRequest& message, const cluster::PeerDoor::Responder& responder) {
         if (!is_staged_name(message.image().name()))
           return responder->reply(fail(Errc::BadRequest, "malformed RPC request"));
         stage_here(message.image(), message.source_addr(),
                    [responder](const Result<>& result) { cluster::answer(responder, result); });
       }});
}

ImageExchange::~ImageExchange() { stop(); }

void ImageExchange::stop() {
  std::vector<std::unique_ptr<ImageFetch>> fetches;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    fetches.push_back(std::move(install_));
    fetches.push_back(std::move(state_));
    for (auto& [name, fetch] : loads_) fetches.push_back(std::move(fetch));
    loads_.clear();
  }
  for (auto& fetch : fetches)
    if (fetch) fetch->stop();
  server_.stop();
}

ImageFetchOptions ImageExchange::fetch_options(std::uint64_t peer_key) const {
  return {.peer_key = peer_key,
          .self = view_.self().raft_id,
          .zstd = options_.zstd,
          .bytes_per_second_max = options_.bytes_per_second_max};
}

// ---- snapshots

void ImageExchange::receive(raft::Message&& snapshot) {
  const Result<replica::SnapshotData> data = replica::decode_snapshot_data(*snapshot.snapshot);
  if (!data) return log::warn("store", "snapshot message dropped: " + data.error().text());
  if (data->machine.id == 0) {
    std::vector<raft::Message> messages;
    messages.push_back(std::move(snapshot));
    return store_.replica().step(std::move(messages));
  }
  if (store_.applied() >= snapshot.snapshot->index && !store_.replica().wants_state()) {
    std::vector<raft::Message> messages;  // old news: Raft answers how far we are
    messages.push_back(std::move(snapshot));
    return store_.replica().step(std::move(messages));
  }
  const replica::Member* source = data->record.members.find(data->source);
  if (source == nullptr) return log::warn("store", "ignored a snapshot from an unknown node");
  start_install(std::move(snapshot),
                {.addr = source->raft_addr,
                 .image_id = data->machine.id,
                 .bytes = data->machine.bytes,
                 .identity = identity_of("snapshot", data->machine.index, data->machine, data->source)},
                replica::keys_of(data->record).peer_key);
}

// On the transport's thread only.
void ImageExchange::start_install(raft::Message&& message, const ImageSource& source, std::uint64_t peer_key) {
  std::unique_ptr<ImageFetch> old;
  const Index index = message.snapshot->index;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_) return;
    const bool same = install_ && !install_->over() && install_->source().identity == source.identity &&
                      install_->source().addr == source.addr;
    if (same) {
      install_message_ = std::move(message);  // the newest: its term counts
      return;
    }
    old = std::move(install_);
    install_message_.reset();
  }
  if (old) old->stop();  // outside the lock: its end takes it
  const std::string path = store_.replica().staged_image(index);
  if (const Result<> room = make_room(path, source.bytes); !room)
    return log::error("store", "cannot receive a snapshot: " + room.error().text());
  log::info(log::Event::ReceivingSnapshot, "store",
            "receiving a snapshot from " + source.addr + ", index=" + std::to_string(index.value) +
                " bytes=" + std::to_string(source.bytes));
  const std::lock_guard lock(mutex_);
  if (stopped_) return;
  install_message_ = std::move(message);
  install_ = std::make_unique<ImageFetch>(transport_, store_.disk(), clock_, fetch_options(peer_key), source, path,
                                          [this](const Result<>& result) { installed(result); });
}

// Parts of other images of the kind are of no use any more: there is one fetch of each at a time. Errc::NoSpace: it
// would not fit.
Result<> ImageExchange::make_room(const std::string& path, std::uint64_t bytes) {
  const std::string dir = store_.staging_dir(), name = path.substr(dir.size() + 1),
                    kind = name.substr(0, name.find('-') + 1);
  RQ_TRY(const std::vector<std::string> names, store_.disk().list(dir));
  for (const std::string& other : names) {
    if (!other.starts_with(kind) || other.find(".part") == std::string::npos || other.starts_with(name + ".part"))
      continue;
    RQ_CHECK(store_.disk().remove(dir + "/" + other));
  }
  return room_for(path, bytes);
}

// Also for the rest of one that was begun.
Result<> ImageExchange::room_for(const std::string& path, std::uint64_t bytes) {
  std::uint64_t there = 0;
  if (const auto part = store_.disk().open(path + ".part", io::OpenMode::ReadOnly)) there = (*part)->size().value_or(0);
  RQ_TRY(const std::uint64_t free, store_.disk().free_bytes(store_.staging_dir()));
  if (free + there >= bytes) return {};
  return fail(Errc::NoSpace, "not enough disk space for a database file of " + std::to_string(bytes) +
                                 " bytes, free=" + std::to_string(free + there));
}

// On the thread of the fetch.
void ImageExchange::installed(const Result<>& result) {
  if (!result) return;  // the leader sends another one
  std::optional<raft::Message> message;
  {
    const std::lock_guard lock(mutex_);
    message = std::exchange(install_message_, std::nullopt);
  }
  if (!message) return;
  const std::string image = store_.replica().staged_image(message->snapshot->index);
  if (const Result<> noted = replica::Replica::write_staged_note(store_.disk(), image, *message->snapshot); !noted)
    return log::warn("store", "cannot accept the received snapshot: " + noted.error().text());
  metrics_.counter("store", "num_restores").add();
  std::vector<raft::Message> messages;
  messages.push_back(*std::move(message));
  store_.replica().step(std::move(messages));
}

// ---- states

void ImageExchange::state_wanted() {
  if (store_.integrity().copying()) return copy_baseline();
  const RaftId self = view_.self().raft_id;
  const std::optional<cluster::View::Leader> leader = view_.leader();
  const std::vector<replica::Member> all = view_.members();
  replica::Member source;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_ || asking_state_ || (state_ && !state_->over()) || clock_.now() < state_again_) return;
    if (clock_.now() - state_again_ > kStatePauseMax) state_pauses_.reset();  // another time
    state_again_ = clock_.now() + kStatePause;
    std::vector<const replica::Member*> others;
    for (const replica::Member& member : all) {
      if (member.raft_id == self) continue;
      if (leader && member.raft_id == leader->member.raft_id)
        others.insert(others.begin(), &member);
      else
        others.push_back(&member);
    }
    if (others.empty()) {
      state_again_ = clock_.now() + std::chrono::seconds(60);
      return log::error("store", "there is no other node to fetch a snapshot from; restore a backup");
    }
    source = *others[state_turn_++ % others.size()];
    asking_state_ = true;
  }
  fetch_state(source, view_.keys().peer_key);
}

// Apply is paused and this member's own database is valid, so any failure ends the attempt.
void ImageExchange::copy_baseline() {
  store::Integrity& integrity = store_.integrity();
  const std::vector<replica::Member> members = view_.members();
  std::unique_lock lock(mutex_);
  if (stopped_ || asking_state_ || (state_ && !state_->over())) return;
  const std::optional<store::CopyOrder> order = integrity.take_copy_order();
  if (!order) {
    if (clock_.now() - state_fetched_ > kInstallTime) integrity.abandon_copy("the copy could not be installed");
    return;
  }
  const auto source = std::ranges::find(members, order->source, &replica::Member::raft_id);
  if (source == members.end()) return integrity.abandon_copy("its source is no longer a member");
  asking_state_ = true;
  lock.unlock();
  fetch_state(*source, view_.keys().peer_key, order);
}

void ImageExchange::fetch_state(const replica::Member& member, std::uint64_t peer_key,
                                const std::optional<store::CopyOrder>& order) {
  const std::string addr = member.raft_addr;
  pb::HoldStateRequest request;
  fill(*request.mutable_reader(), view_);
  if (order) {
    request.set_min_index(store_.applied().value);
    request.set_checked(!order->trusted);
  }
  const auto failed = [&store = store_, ordered = order.has_value(), id = member.node_id](const Error& error) {
    if (ordered) store.integrity().abandon_copy("from node " + id + ": " + error.text());
  };
  transport_.call(
      addr, transport::CallType::HoldState, request.SerializeAsString(), clock_.now() + kHoldTime,
      [weak = weak_from_this(), addr, peer_key, failed, id = member.raft_id](const Result<std::string>& response) {
        const auto self = weak.lock();
        if (!self) return;
        pb::HoldStateResponse held;
        const std::lock_guard lock(self->mutex_);
        self->asking_state_ = false;
        if (self->stopped_) return;
        if (!response || !held.ParseFromString(*response)) {
          if (response || response.error().code != Errc::NotOpen) self->put_off_state();
          failed(response ? Error{Errc::Corrupt, "malformed RPC response"} : response.error());
          return log::warn("store", "cannot get a snapshot from " + addr + ": " +
                                        (response ? "malformed RPC response" : response.error().text()));
        }
        raft::MachineSnapshot snapshot{.index = Index{held.index()},
                                       .term = Term{held.term()},
                                       .id = held.image_id(),
                                       .bytes = held.bytes(),
                                       .data = held.machine(),
                                       .source = id};
        for (const std::uint64_t from : held.copied_from()) snapshot.copied_from.push_back(RaftId{from});
        const std::string path = self->store_.staging_dir() + "/state-" + std::to_string(held.index());
        ImageSource source{.addr = addr,
                           .image_id = held.image_id(),
                           .bytes = held.bytes(),
                           .identity = identity_of("state", snapshot.index, snapshot, id)};
        if (const Result<> room = self->make_room(path, held.bytes()); !room) {
          self->put_off_state();
          failed(room.error());
          return log::error("store", "cannot fetch a snapshot from " + addr + ": " + room.error().text());
        }
        log::info("store", "fetching a snapshot from " + addr + ", index=" + std::to_string(held.index()) +
                               " bytes=" + std::to_string(held.bytes()));
        if (self->state_) self->state_->stop();  // over
        self->state_ = std::make_unique<ImageFetch>(
            self->transport_, self->store_.disk(), self->clock_, self->fetch_options(peer_key), std::move(source),
            path, [raw = self.get(), snapshot, path, failed](const Result<>& result) {
              {
                const std::lock_guard inner(raw->mutex_);
                raw->put_off_state();  // asked again although it came: it can't be used
                raw->state_fetched_ = raw->clock_.now();
              }
              if (!result) return failed(result.error());
              const std::string unused = raw->store_.replica().adopt_state(snapshot, path);
              if (!unused.empty()) (void)raw->store_.disk().remove(unused);
            });
      });
}

// Each try has another member hold its database fast for a minute, and its WAL grow: whom none helps must not ask all
// the time.
void ImageExchange::put_off_state() {
  state_again_ = clock_.now() + state_pauses_.next();
}

// ---- images to be loaded, at each member

void ImageExchange::stage_here(const pb::LoadImage& image, const std::string& source_addr,
                               std::function<void(Result<>)> done) {
  const std::string path = store_.staging_dir() + "/" + image.name();
  const std::lock_guard lock(mutex_);
  if (stopped_) return done(fail(Errc::NotOpen));
  collect_over();
  if (const auto waiting = load_waiters_.find(image.name()); waiting != load_waiters_.end())
    return waiting->second.push_back(std::move(done));
  if (store_.disk().exists(path).value_or(false)) return done({});  // complete: it has this name only then
  if (loads_.contains(image.name())) return done(fail(Errc::Timeout, "the previous attempt is still being canceled"));
  // All that the members accept: one that refuses a file stops applying entries until it has a snapshot.
  if (loads_.size() >= ClientTransfers::kUploadsMax * view_.members().size())
    return done(fail(Errc::Busy, "too many database files are being loaded; retry later"));
  if (const Result<> room = room_for(path, image.size()); !room) return done(fail(room.error()));
  load_waiters_[image.name()].push_back(std::move(done));
  ImageSource source{.addr = source_addr,
                     .staged = image.name(),
                     .bytes = image.size(),
                     .identity = "load " + image.name() + " " + image.digest(),
                     .digest = image.digest()};
  loads_[image.name()] = std::make_unique<ImageFetch>(transport_, store_.disk(), clock_,
                                                      fetch_options(view_.keys().peer_key), std::move(source), path,
                                                      [this, name = image.name()](const Result<>& result) {
                                                        std::vector<std::function<void(Result<>)>> waiters;
                                                        {
                                                          const std::lock_guard inner(mutex_);
                                                          waiters = std::exchange(load_waiters_[name], {});
                                                          load_waiters_.erase(name);
                                                        }
                                                        for (const auto& waiter : waiters) waiter(result);
                                                      });
}

void ImageExchange::collect_over() {
  std::erase_if(loads_, [](const auto& item) { return item.second->over(); });
}

// ---- loads, at the leader

void ImageExchange::load(const pb::LoadImage& image, std::uint64_t if_version, const std::string& source_addr,
                         RaftId source, SteadyTime deadline, Loaded done) {
  if (const Result<> fits = store_.check_quota(image.size()); !fits) return done(fail(without_effect(fits.error())));
  // The store decides. This only saves copying a file that it would refuse.
  if (if_version != 0 && store_.may_serve_weak())
    if (const Result<> same = store::require_data_version(store_.apply_status(), if_version); !same)
      return done(fail(same.error()));
  const RaftId here = view_.self().raft_id;
  auto spread = std::make_shared<Spread>();
  spread->image = image;
  spread->if_version = if_version;
  spread->source_addr = source_addr;
  spread->deadline = deadline;
  spread->begun = clock_.now();
  spread->conf = view_.conf();
  spread->done = std::move(done);
  const std::vector<replica::Member> members = view_.members();
  spread->expected = members.size();
  spread->answers.emplace(source, Result<>());
  for (const replica::Member& member : members) {
    if (member.raft_id == source) continue;
    if (member.raft_id != here) {
      spread_to(spread, member.raft_id, member.raft_addr);
      continue;
    }
    stage_here(image, source_addr, [weak = weak_from_this(), spread, here](const Result<>& result) {
      if (const auto self = weak.lock()) self->spread_one(spread, here, result);
    });
  }
  spread_one(spread, source, {});
}

void ImageExchange::spread_to(const std::shared_ptr<Spread>& spread, RaftId member, const std::string& addr) {
  pb::StageRequest request;
  fill(*request.mutable_reader(), view_);
  *request.mutable_image() = spread->image;
  request.set_source_addr(spread->source_addr);
  // A member that works at it for longer is asked again: it goes on meanwhile.
  transport_.call(
      addr, transport::CallType::Stage, request.SerializeAsString(),
      std::min(spread->deadline, clock_.now() + kSpreadRetry),
      [weak = weak_from_this(), spread, member, addr](const Result<std::string>& response) {
        const auto self = weak.lock();
        if (!self) return;
        const SteadyTime until = [&] {
          const std::lock_guard lock(spread->mutex);
          return std::min(spread->deadline, spread->patience);
        }();
        const bool again = !response &&
                           (response.error().code == Errc::Timeout || response.error().code == Errc::Closed) &&
                           self->clock_.now() < until;
        if (again) return self->spread_to(spread, member, addr);
        self->spread_one(spread, member, response ? Result<>() : Result<>(fail(response.error())));
      });
}

// Proposed when a majority has it and all others have it too, or can't. A member that hangs must not put it off for
// long: what others write meanwhile will be replaced.
void ImageExchange::spread_one(const std::shared_ptr<Spread>& spread, RaftId member, const Result<>& result) {
  Loaded done;
  Error why;
  bool propose = false;
  {
    const std::lock_guard lock(spread->mutex);
    if (spread->proposed) return;
    spread->answers.insert_or_assign(member, result);
    propose = majority(spread->conf.voters, spread->answers) && majority(spread->conf.voters_outgoing, spread->answers);
    const SteadyTime now = clock_.now();
    if (propose)
      spread->patience = std::min(spread->patience,
                                  now + std::max<std::chrono::nanoseconds>(kStragglers, now - spread->begun));
    if (spread->answers.size() < spread->expected) return;
    spread->proposed = true;
    done = std::move(spread->done);
    for (const auto& [id, answer] : spread->answers)
      if (!answer) why = answer.error();
  }
  if (!propose)
    return done(
        fail_without_effect(Errc::Unreachable, "cannot copy the database file to a quorum of nodes: " + why.text()));
  if (why.code != Errc::Internal || !why.detail.empty())
    log::warn("store",
              "some nodes did not receive the database file to load and will fetch a snapshot instead: " + why.text());
  store_.load_image(spread->image, spread->if_version, std::move(done));
}

// ---- left over

void ImageExchange::tidy() {
  const Result<std::vector<std::string>> names = store_.disk().list(store_.staging_dir());
  if (!names) return;
  const Index applied = store_.applied();
  const SteadyTime now = clock_.now();
  const std::lock_guard lock(mutex_);
  collect_over();
  std::map<std::string, SteadyTime> seen;
  for (const std::string& name : *names) {
    if (ClientTransfers::keeps(name)) continue;
    bool remove = false;
    const bool installing = install_ && !install_->over();
    const bool fetching = state_ && !state_->over();
    for (const std::string_view kind : {"snapshot-", "state-"}) {
      if (!name.starts_with(kind)) continue;
      const std::uint64_t index = std::strtoull(name.c_str() + kind.size(), nullptr, 10);
      remove |= index <= applied.value && !store_.replica().wants_state() &&
                !(kind == "snapshot-" ? installing : fetching);
    }
    const auto since = seen_.contains(name) ? seen_[name] : now;
    const bool loading = loads_.contains(name.substr(0, name.find('.')));
    remove |= now - since > kLeftOver && !loading && !installing && !fetching && store_.ready() &&
              !store_.apply_error();
    if (!remove) {
      seen[name] = since;
      continue;
    }
    log::info("store", "removing an unused staged database file: " + name);
    if (const Result<> removed = store_.disk().remove(store_.staging_dir() + "/" + name); !removed)
      log::warn("store", removed.error().text());
  }
  seen_ = std::move(seen);
}

std::vector<ImageExchange::Progress> ImageExchange::progress() const {
  const std::lock_guard lock(mutex_);
  std::vector<Progress> out;
  const auto add = [&](const char* what, const std::unique_ptr<ImageFetch>& fetch) {
    if (fetch && !fetch->over()) out.push_back({what, fetch->source().addr, fetch->source().bytes, fetch->received()});
  };
  add("snapshot", install_);
  add("state", state_);
  for (const auto& [name, fetch] : loads_) add("load", fetch);
  return out;
}

}  // namespace rq::database
