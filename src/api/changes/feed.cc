// Invariants (thread `changes`)
//   1. A client gets what is behind its position, in order: next_chunk() passes over what it has, and a stream that it
//      joins either holds its position in the chain or stands before it.
//   2. A stream reads on only when one of its clients has all it holds: the journal is the buffer for all others.
//   3. The newest chunk of a chain is never thrown away: whoever waited for it gets it.
//   4. A stream is read or joined only while its position is valid, and only as far as retractions_ knows the entries.
//      So the stamp of an id is never older than its record, and never hides a retraction.
#include "changes/feed.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "base/contain.h"
#include "base/letters.h"
#include "base/log.h"
#include "base/log_scope.h"
#include "base/this_process.h"
#include "base/thread_name.h"

namespace rq::changes {
namespace {

using std::chrono::milliseconds;
using Verdict = journal::Retractions::Verdict;

constexpr double kShare = 0.05;  // of all processors
constexpr auto kLongestRest = milliseconds(1000);
constexpr int kRetryMs = 1000;                    // so soon a browser comes back
constexpr auto kOff = milliseconds(5000);         // so long capture is off for a moment: the database is exchanged
constexpr auto kTrouble = milliseconds(10'000);   // with a file that is damaged: one reset so often
constexpr auto kCheckAccessEvery = milliseconds(1000);
constexpr std::size_t kReadAtOnce = 8u << 20;     // of the journal, where little of it is told
constexpr std::uint64_t kNear = 10'000;           // whoever is so many indexes ahead of a stream may wait for it

}  // namespace

struct Feed::Door {
  struct Newcomer {
    std::unique_ptr<http::Outlet> outlet;
    Listener listener;
    std::shared_ptr<void> seat;
  };

  Door() : bell(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) { RQ_ASSERT(bell >= 0); }
  ~Door() { ::close(bell); }
  void ring() const {
    const std::uint64_t one = 1;
    (void)!::write(bell, &one, sizeof one);
  }

  const int bell;
  std::atomic<std::uint64_t> seats{0}, sent_bytes{0}, cut_off{0}, resets{0};
  std::mutex mutex;  // guards all below
  std::vector<Newcomer> newcomers;
  bool stopping = false;
};

class Feed::Room {
 public:
  Room(journal::Journal& journal, Clock& clock, const FeedOptions& options, std::shared_ptr<Door> door)
      : journal_(journal), clock_(clock), options_(options), shared_door_(std::move(door)), door_(*shared_door_),
        epoll_(::epoll_create1(EPOLL_CLOEXEC)) {
    RQ_ASSERT(epoll_ >= 0);
    watch(door_.bell, EPOLLIN, nullptr);
  }
  ~Room() { ::close(epoll_); }
  void run();

 private:
  // A reader of the journal, and what it brought lately.
  struct Stream {
    bool covers(const Position& at) const { return start() <= at && at <= position; }
    Position start() const { return chain.empty() ? position : chain.front()->from; }
    std::uint64_t end() const { return first + chain.size(); }

    Position position;
    journal::Stamp stamp = journal::Stamp::None;  // of its ids
    Verdict verdict = Verdict::Unknown;           // about its position
    std::unique_ptr<journal::Reader> reader;
    bool told_part = false;                          // of the record under way
    std::deque<std::shared_ptr<const Chunk>> chain;  // their numbers begin with `first`
    std::uint64_t first = 0;
    std::size_t bytes = 0;
    SteadyTime told;
    SteadyTime again;  // its file can't be read: not before then
    // of this round
    std::size_t clients = 0;
    std::uint64_t needed = 0;  // the first chunk that some client lacks
    bool wanted = false;       // a client has all
    Stream* into = nullptr;    // another one that goes on from here
  };
  struct Group {  // those who ask the same
    RenderOptions render;
    bool lines = false;
    std::vector<std::unique_ptr<Stream>> streams;
  };
  struct Client {
    bool has_all() const { return !sending && !reset && next >= stream->end(); }

    Door::Newcomer who;
    Group* group = nullptr;
    Stream* stream = nullptr;
    std::uint64_t next = 0;  // the chunk that follows
    Position position;
    std::shared_ptr<const Chunk> sending;
    std::shared_ptr<const Chunk> reset;  // follows `sending`, before any chunk of the stream
    std::size_t at = 0;  // so much of it was taken
    SteadyTime taken;    // when
    bool blocked = false, gone = false;
  };

  void watch(int file, std::uint32_t events, Client* client) const;
  void wait();
  bool take_what_came();
  void admit(Door::Newcomer&& newcomer);
  void attach(Client& client, journal::Stamp stamp);
  void check_positions();
  void retract(Client& client);
  ChunkWriter writer_for(const Group& group, journal::Stamp stamp, Position from) const {
    return {group.lines, id_suffix(options_.history, stamp), from};
  }
  void round();
  void rest();
  void count_clients();
  void advance(Group& group, Stream& stream, const journal::Held& held);
  void read(Group& group, Stream& stream, const journal::Held& held);
  void append(Stream& stream, std::shared_ptr<const Chunk> chunk);
  void forget_old(Stream& stream) const;
  bool next_chunk(Client& client);
  void send(Client& client);
  void drop_revoked();
  void part_with_those_gone();
  void end_all();

  journal::Journal& journal_;
  Clock& clock_;
  const FeedOptions& options_;
  const std::shared_ptr<Door> shared_door_;
  Door& door_;
  const int epoll_;
  std::map<std::pair<bool, std::vector<std::string>>, Group> groups_;
  std::vector<std::unique_ptr<Client>> clients_;
  std::size_t streams_ = 0;
  journal::Retractions retractions_;  // as of the last check_positions()
  SteadyTime now_, next_round_, access_checked_, captured_;
  SteadyTime woken_;                  // since when it works
  SteadyTime::duration worked_{0};    // before that, since the last rest
  std::chrono::nanoseconds used_{0};  // of the processors, by this thread
  const double share_ = std::clamp(usable_cores() * kShare, kShare, 1.0);  // of one processor
};

// ---- the door

Feed::Feed(journal::Journal& journal, Clock& clock, FeedOptions options)
    : options_(std::move(options)), door_(std::make_shared<Door>()) {
  thread_ = start_thread([this, &journal, &clock] {
    name_this_thread("changes");
    yield_to_requests();
    keep_running("changes", [&] { Room(journal, clock, options_, door_).run(); });
  });
}

Feed::~Feed() { stop(); }

std::shared_ptr<void> Feed::take_seat() {
  if (door_->seats.fetch_add(1) >= options_.listeners_max) {
    door_->seats.fetch_sub(1);
    return nullptr;
  }
  return {door_.get(), [door = door_](void*) { door->seats.fetch_sub(1); }};
}

void Feed::add(std::unique_ptr<http::Outlet> outlet, Listener listener, std::shared_ptr<void> seat) {
  const std::lock_guard lock(door_->mutex);
  if (door_->stopping) return;
  door_->newcomers.push_back({std::move(outlet), std::move(listener), std::move(seat)});
  door_->ring();
}

void Feed::stop() {
  {
    const std::lock_guard lock(door_->mutex);
    door_->stopping = true;
    door_->ring();
  }
  if (thread_.joinable()) thread_.join();
}

Feed::Facts Feed::facts() const { return {door_->seats, door_->sent_bytes, door_->cut_off, door_->resets}; }

// ---- the thread

void Feed::Room::run() {
  woken_ = clock_.now();
  for (;;) {
    wait();
    if (!take_what_came()) break;
    if (now_ >= next_round_ && !clients_.empty()) {
      round();
      rest();
    }
    part_with_those_gone();
  }
  end_all();
}

// As long as keeps the thread within its share of the processors. Where they are short it also rests twice as long as
// it took, waiting for one included: else listeners would take from the writes what little there is.
void Feed::Room::rest() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  const std::chrono::nanoseconds total = std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
  const std::chrono::duration<double, std::nano> used = total - std::exchange(used_, total);
  const SteadyTime now = clock_.now();
  const auto pause = std::max(std::chrono::duration_cast<SteadyTime::duration>(used * (1 / share_ - 1)),
                              2 * (now - woken_ + worked_));
  next_round_ = now + std::clamp<SteadyTime::duration>(pause, options_.pace, kLongestRest);
  worked_ = SteadyTime::duration(0);
  woken_ = now;
}

void Feed::Room::watch(int file, std::uint32_t events, Client* client) const {
  epoll_event event{.events = events, .data = {.ptr = client}};
  RQ_ASSERT(::epoll_ctl(epoll_, EPOLL_CTL_ADD, file, &event) == 0);
}

void Feed::Room::wait() {
  std::array<epoll_event, 256> events;
  const auto left = std::chrono::ceil<milliseconds>(next_round_ - clock_.now()).count();
  const int time = clients_.empty() ? -1 : static_cast<int>(std::max<std::int64_t>(left, 0));
  worked_ += clock_.now() - woken_;
  const int count = ::epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), time);
  now_ = woken_ = clock_.now();
  for (int i = 0; i < count; ++i) {
    const epoll_event& event = events[static_cast<std::size_t>(i)];
    auto* const client = static_cast<Client*>(event.data.ptr);
    if (client == nullptr) {
      std::uint64_t rung = 0;
      (void)!::read(door_.bell, &rung, sizeof rung);
      continue;
    }
    if ((event.events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0 && !client->who.outlet->drain())
      client->gone = true;
    if ((event.events & EPOLLOUT) == 0 || client->gone) continue;
    client->blocked = false;
    send(*client);
  }
}

// False: the end.
bool Feed::Room::take_what_came() {
  std::vector<Door::Newcomer> newcomers;
  {
    const std::lock_guard lock(door_.mutex);
    if (door_.stopping) return false;
    newcomers.swap(door_.newcomers);
  }
  if (!newcomers.empty()) check_positions();
  for (Door::Newcomer& newcomer : newcomers) admit(std::move(newcomer));
  return true;
}

void Feed::Room::admit(Door::Newcomer&& newcomer) {
  auto client = std::make_unique<Client>();
  const Listener& listener = newcomer.listener;
  if (clients_.empty()) captured_ = now_;
  Group& group = groups_[{listener.wish.lines, listener.wish.tables}];
  group.lines = listener.wish.lines;
  group.render.schema = true;
  if (!listener.wish.tables.empty()) {
    group.render.named_tables = true;
    group.render.tables = [tables = listener.wish.tables](std::string_view name) {
      return std::ranges::binary_search(tables, lower_case(name));
    };
  }
  const journal::Stamp stamp = listener.stamp.value_or(retractions_.stamp(listener.after));
  // The first bytes tell where it is, also to who asked for what is new only.
  ChunkWriter first = writer_for(group, stamp, {listener.after});
  first.add_retry(kRetryMs);
  if (listener.reset.empty())
    first.add_id(listener.after);
  else
    first.add({.index = listener.after, .committed = clock_.wall(), .reset = listener.reset}, {});
  client->sending = first.finish({listener.after});
  client->position = {listener.after};
  client->group = &group;
  client->taken = now_;
  client->who = std::move(newcomer);
  attach(*client, stamp);
  watch(client->who.outlet->socket(), EPOLLIN | EPOLLRDHUP | EPOLLOUT | EPOLLET, client.get());
  clients_.push_back(std::move(client));
}

// To a stream that has what is behind its position, or will have it soon; else it gets one of its own.
// `stamp` belongs to its position. Until that is known to be valid, it shares a stream only with its equals.
void Feed::Room::attach(Client& client, journal::Stamp stamp) {
  const bool valid = retractions_.check(client.position.index, stamp) == Verdict::Valid;
  Stream* found = nullptr;
  for (const auto& stream : client.group->streams) {
    if (stream->verdict != (valid ? Verdict::Valid : Verdict::Unknown)) continue;
    if (!valid) {
      if (stream->position == client.position && stream->stamp == stamp) found = stream.get();
      continue;
    }
    if (stream->covers(client.position)) {
      found = stream.get();
      break;
    }
    if (stream->position < client.position && client.position.index.value - stream->position.index.value <= kNear)
      found = stream.get();
  }
  if (found == nullptr) {
    found = client.group->streams.emplace_back(std::make_unique<Stream>()).get();
    ++streams_;
    found->position = client.position;
    found->stamp = stamp;
    found->verdict = valid ? Verdict::Valid : Verdict::Unknown;
    found->reader = journal_.read(client.position.whole());
    found->told = now_;
  }
  client.stream = found;
  client.next = found->first;
}

// Streams with a retracted position lose their clients, and are then removed with the chunks that they keep.
void Feed::Room::check_positions() {
  retractions_ = options_.retractions ? options_.retractions() : journal::Retractions(journal_.held().newest);
  const auto retracted = [](const Stream& stream) {
    return stream.verdict != Verdict::Valid && stream.verdict != Verdict::Unknown;
  };
  bool any = false;
  for (auto& [wish, group] : groups_) {
    for (const auto& stream : group.streams) {
      stream->verdict = retractions_.check(stream->position.index, stream->stamp);
      if (stream->verdict == Verdict::Valid) stream->stamp = retractions_.stamp(stream->position.index);
      any = any || retracted(*stream);
    }
  }
  if (!any) return;
  for (const auto& client : clients_)
    if (retracted(*client->stream)) retract(*client);
}

void Feed::Room::retract(Client& client) {
  const Index index = retractions_.applied();
  const journal::Stamp stamp = retractions_.stamp(index);
  ChunkWriter writer = writer_for(*client.group, stamp, {index});
  writer.add({.index = index,
              .committed = clock_.wall(),
              .reset = client.stream->verdict == Verdict::StoppedWrite
                           ? "earlier events may include a write that the cluster stopped"
                           : "earlier events may be wrong, because this node has diverged and resynchronized"},
             {});
  client.reset = writer.finish({index});
  client.position = {index};
  attach(client, stamp);
  ++door_.resets;
}

// ---- what is new

void Feed::Room::round() {
  check_positions();
  journal::Held held = journal_.held();
  held.newest = std::min(held.newest, retractions_.applied());
  if (held.on) captured_ = now_;
  if (now_ - captured_ > kOff) return end_all();
  count_clients();
  for (auto group = groups_.begin(); group != groups_.end();) {
    auto& streams = group->second.streams;
    streams_ -= std::erase_if(streams, [](const auto& stream) { return stream->clients == 0; });
    for (const auto& stream : streams) advance(group->second, *stream, held);
    group = streams.empty() ? groups_.erase(group) : std::next(group);
  }
  std::size_t own = 0;
  for (const auto& client : clients_) {
    if (client->stream->into != nullptr && client->has_all()) {
      client->stream = client->stream->into;
      client->next = client->stream->first;
    }
    if (!client->blocked) send(*client);
    if (client->blocked && client->sending.use_count() == 1) own += client->sending->bytes.size();
    if (client->blocked && (now_ - client->taken > options_.stall || own > options_.own_bytes)) {
      client->gone = true;
      ++door_.cut_off;
    }
  }
  if (now_ - access_checked_ >= kCheckAccessEvery) drop_revoked();
}

void Feed::Room::count_clients() {
  for (auto& [wish, group] : groups_) {
    for (const auto& stream : group.streams) {
      stream->clients = 0;
      stream->needed = stream->end();
      stream->wanted = false;
      stream->into = nullptr;
    }
  }
  for (const auto& client : clients_) {
    Stream& stream = *client->stream;
    ++stream.clients;
    stream.needed = std::min(stream.needed, client->next);
    stream.wanted = stream.wanted || client->has_all();
  }
}

void Feed::Room::advance(Group& group, Stream& stream, const journal::Held& held) {
  const bool valid = stream.verdict == Verdict::Valid;
  for (const auto& other : group.streams) {
    if (!valid || other->verdict != Verdict::Valid) continue;
    const bool first = other->position > stream.position ||
                       (other->position == stream.position && other.get() < &stream);
    if (other.get() != &stream && first && other->covers(stream.position)) stream.into = other.get();
  }
  if (stream.into != nullptr) return;
  if (valid && stream.wanted && stream.position < Position{held.newest} && now_ >= stream.again)
    read(group, stream, held);
  if (now_ - stream.told >= options_.heartbeat) {
    ChunkWriter writer = writer_for(group, stream.stamp, stream.position);
    writer.add_id(stream.position.whole());
    append(stream, writer.finish(stream.position));
  }
  forget_old(stream);
}

void Feed::Room::read(Group& group, Stream& stream, const journal::Held& held) {
  ChunkWriter writer = writer_for(group, stream.stamp, stream.position);
  const std::size_t most = std::min(options_.batch_bytes, options_.round_bytes / stream.clients);
  for (std::size_t bytes = 0; bytes < kReadAtOnce && writer.size() < most && stream.position < Position{held.newest};) {
    Result<journal::Piece> piece = stream.reader->next(milliseconds(0));
    if (!piece && (piece.error().code == Errc::DeadlineExceeded || piece.error().code == Errc::Canceled)) break;
    if (!piece) {
      log::warn("changes", "subscribers must reload their tables: " + piece.error().text());
      ++door_.resets;
      if (piece.error().code != Errc::NotFound) stream.again = now_ + kTrouble;
      stream.position = {std::max(held.newest, stream.position.whole())};
      stream.reader = journal_.read(stream.position.index);
      stream.told_part = false;
      writer.add({.index = stream.position.index, .committed = clock_.wall(), .reset = piece.error().text()}, {});
      break;
    }
    if (piece->missing) {
      piece->committed = clock_.wall();
      ++door_.resets;
    }
    bytes += piece->bytes ? piece->bytes->size() : 0;
    const Position position = position_of(*piece);
    if (position <= stream.position) continue;  // of a record that was told in part
    const bool told = writer.add(*piece, group.render, piece->last && stream.told_part);
    stream.told_part = !piece->last && (told || stream.told_part);
    stream.position = position;
  }
  if (!writer.empty()) append(stream, writer.finish(stream.position));
}

void Feed::Room::append(Stream& stream, std::shared_ptr<const Chunk> chunk) {
  stream.bytes += chunk->bytes.size();
  stream.chain.push_back(std::move(chunk));
  stream.told = now_;
}

// What all have stays for a while, for those who come back a little later.
void Feed::Room::forget_old(Stream& stream) const {
  const std::size_t most = std::max(options_.kept_bytes / std::max<std::size_t>(streams_, 1), options_.batch_bytes);
  while (stream.chain.size() > 1 &&
         (stream.bytes > most || (stream.first < stream.needed && stream.bytes > options_.batch_bytes))) {
    stream.bytes -= stream.chain.front()->bytes.size();
    stream.chain.pop_front();
    ++stream.first;
  }
}

// ---- clients

bool Feed::Room::next_chunk(Client& client) {
  client.sending = std::move(client.reset);
  if (client.sending) return true;
  if (client.next < client.stream->first) {
    const bool valid = client.stream->verdict == Verdict::Valid;
    attach(client, valid ? retractions_.stamp(client.position.index) : client.stream->stamp);
  }
  const Stream& stream = *client.stream;
  while (client.next < stream.end()) {
    const auto& chunk = stream.chain[client.next++ - stream.first];
    client.sending = chunk->only_id ? (chunk->to < client.position ? nullptr : chunk) : rest_of(chunk, client.position);
    if (client.sending) return true;
  }
  return false;
}

void Feed::Room::send(Client& client) {
  while (!client.gone) {
    if (!client.sending) {
      if (!next_chunk(client)) return;
      client.taken = now_;
    }
    http::Outlet& outlet = *client.who.outlet;
    const std::string_view bytes = outlet.chunked() ? client.sending->framed() : client.sending->body();
    const std::size_t unsent = outlet.unsent();
    const Result<std::size_t> taken = outlet.write(bytes.substr(client.at));
    if (!taken) {
      client.gone = true;
      return;
    }
    client.at += *taken;
    door_.sent_bytes += *taken;
    if (*taken > 0 || outlet.unsent() < unsent) client.taken = now_;
    client.blocked = client.at < bytes.size() || outlet.unsent() > 0;
    if (client.blocked) return;
    client.position = std::max(client.position, client.sending->to);
    client.sending.reset();
    client.at = 0;
  }
}

// For idle listeners: a write checks for itself.
void Feed::Room::drop_revoked() {
  access_checked_ = now_;
  for (const auto& client : clients_) client->gone = client->gone || client->who.outlet->revoked();
}

void Feed::Room::part_with_those_gone() {
  std::erase_if(clients_, [](const auto& client) { return client->gone; });
  if (!clients_.empty()) return;
  groups_.clear();
  streams_ = 0;
}

// A client that is in the midst of something sees a broken connection.
void Feed::Room::end_all() {
  for (const auto& client : clients_) {
    http::Outlet& outlet = *client->who.outlet;
    if (client->gone || client->at > 0 || outlet.unsent() > 0) continue;
    if (outlet.chunked() && !outlet.write("0\r\n\r\n")) continue;
    outlet.finish();
  }
  clients_.clear();
}

}  // namespace rq::changes
