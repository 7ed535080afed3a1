#include "hrana/streams.h"

#include <utility>

#include "base/random_bytes.h"

namespace rq::hrana {
namespace {

Stream stream_of(const pb::Baton& baton) {
  Stream stream{.session = session::load(baton)};
  if (baton.undone() && baton.aborted().empty()) {
    stream.session.aborted = "the transaction was rolled back after a statement failed";
    stream.session.nesting = session::Nesting(std::vector<std::string>());
  }
  return stream;
}

// While its node was down, the client may have failed to send further statements and a ROLLBACK. A pool then hands the
// connection to its next user, whose COMMIT would store half a transaction.
void abandon_transaction(Stream& stream) {
  if (!stream.session.ticket.empty())
    stream.session.aborted = "the transaction cannot continue, because its node has restarted";
}

}  // namespace

Streams::Taken Streams::fresh(const EntryNode& entry) {
  const std::lock_guard lock(mutex_);
  return {.id = random_bytes16(rng_), .stream = {}, .entry_node = entry.id};
}

Result<Streams::Taken> Streams::take(const pb::Baton& baton, const std::string& user, Ends ends,
                                     const EntryNode& entry) {
  const std::lock_guard lock(mutex_);
  Taken out{.id = baton.stream(), .turn = baton.turn(), .stream = {}, .entry_node = entry.id};
  auto at = records_.find(baton.stream());
  // The stream went on elsewhere, since this node had it.
  const bool left = at != records_.end() && RaftId{baton.node()} != self_ && at->second.last != baton.turn();
  // It was closed during the request with this baton, perhaps because a node between us and the client died.
  const bool reopens = at != records_.end() && at->second.closed && at->second.last == baton.turn() &&
                       at->second.user == user && ends == Ends::Rollback;
  if ((left || reopens) && !at->second.busy) {
    forget(at);
    at = records_.end();
  }
  if (at == records_.end()) {
    if (baton.bound() && (baton.transaction().empty() || ends == Ends::No))
      return fail_without_effect(Errc::NotFound,
                                 "the stream has expired: it was idle for too long, or its node restarted");
    out.stream = stream_of(baton);
    out.may_be_resent = true;
    if (baton.bound() || RaftId{baton.node()} == self_) abandon_transaction(out.stream);
    Record& record = record_of(out.id);
    record.user = user;
    record.last = baton.turn();
    record.busy = true;
    return out;
  }
  Record& record = at->second;
  if (record.user != user) return fail_without_effect(Errc::BadRequest, "the baton belongs to another user");
  if (record.busy) return fail(Errc::BadRequest, "the baton is in use: a stream accepts one request at a time");
  const bool previous = record.last == baton.turn();
  if (previous && ends == Ends::Commit && record.committed && !baton.transaction().empty()) {
    out.stream = stream_of(baton);
    out.repeats = out.may_be_resent = true;
    return out;
  }
  // A client that did not get the last response can only roll back.
  if (record.closed || (record.turn != baton.turn() && !(previous && ends == Ends::Rollback)))
    return fail(Errc::BadRequest, "the baton was already used; send the baton from the latest response");
  record.busy = true;
  record.last = baton.turn();
  out.stream = std::move(record.stream);
  record.stream = {};
  // The request whose response was lost has ended the transaction. Only the log knows how.
  if (record.turn != baton.turn() && out.stream.session.ticket.empty() && !baton.transaction().empty()) {
    out.stream.session = stream_of(baton).session;
    out.may_be_resent = true;
  }
  // A proxy that chose another node last time is a load balancer, which has bypassed this node while it was down.
  const bool is_balanced = entry.id && record.entry_node && entry.id != record.entry_node;
  const bool has_restarted = entry.uptime.count() != 0 && entry.uptime < clock_.now() - record.used;
  if (has_restarted && !is_balanced) abandon_transaction(out.stream);
  return out;
}

pb::Baton Streams::give_back(const Taken& taken, Stream&& stream, const std::string& user, bool commits, Turn turn) {
  pb::Baton baton;
  baton.set_node(self_.value);
  baton.set_stream(taken.id);
  baton.set_bound(!stream.texts.empty());
  baton.set_undone(!stream.session.aborted.empty());
  session::save(stream.session, baton);
  const std::lock_guard lock(mutex_);
  baton.set_turn(turn == Turn::Same ? taken.turn : rng_.next() | 1);
  Record& record = record_of(taken.id);
  record.user = user;
  record.turn = baton.turn();
  record.entry_node = taken.entry_node;
  record.last = taken.turn;
  record.busy = false;
  record.committed = commits;
  text_bytes_ -= record.text_bytes;
  record.text_bytes = stream.texts.bytes();
  text_bytes_ += record.text_bytes;
  record.stream = std::move(stream);
  make_room();
  return baton;
}

void Streams::close(const Taken& taken, const std::string& user, bool commits) {
  const std::lock_guard lock(mutex_);
  if (taken.turn == 0) return;  // nobody has a baton of it
  Record& record = record_of(taken.id);
  record.user = user;
  record.last = taken.turn;
  record.busy = false;
  record.closed = true;
  record.committed = commits;
  record.stream = {};
  text_bytes_ -= std::exchange(record.text_bytes, 0);
  make_room();
}

std::size_t Streams::count() const {
  const std::lock_guard lock(mutex_);
  return records_.size();
}

// Of this id, made if there is none; it is the one that was used last.
Streams::Record& Streams::record_of(const std::string& id) {
  const auto [at, made] = records_.try_emplace(id);
  Record& record = at->second;
  if (made)
    record.place = order_.insert(order_.end(), id);
  else
    order_.splice(order_.end(), order_, record.place);
  record.used = clock_.now();
  return record;
}

void Streams::forget(Table::iterator at) {
  text_bytes_ -= at->second.text_bytes;
  order_.erase(at->second.place);
  records_.erase(at);
}

// The oldest go; one that is in use is never among them for long.
void Streams::make_room() {
  const SteadyTime now = clock_.now();
  while (!order_.empty()) {
    const auto oldest = records_.find(order_.front());
    const bool full = records_.size() > limits_.count || text_bytes_ > limits_.text_bytes;
    if (!full && now - oldest->second.used < limits_.idle) return;
    forget(oldest);
  }
}

}  // namespace rq::hrana
