#include "console/live.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/json_writer.h"
#include "cluster/peer_call.h"
#include "console/sign_in.h"

namespace rq::console {
namespace {

using std::chrono::milliseconds, std::chrono::seconds;
using transport::CallType;

constexpr auto kEvery = milliseconds(1000), kUntilOpen = milliseconds(100);
constexpr auto kAnswerTime = milliseconds(900),
               kPatience = milliseconds(400);  // later answers count in the next second
constexpr auto kOld = milliseconds(2500);      // a sample says nothing of now any more
constexpr auto kAgain = milliseconds(300);     // who comes right after a look gets what it brought
constexpr auto kHistoryTime = seconds(3);
constexpr auto kChoreEvery = seconds(30);
constexpr auto kLinger = seconds(60);
constexpr auto kHangs = seconds(10);  // a member that is silent for longer is down, though nobody refuses connections
constexpr std::string_view kLook = "ui", kStatus = "status";
constexpr std::string_view kStream =
    "Cache-Control: no-store\r\nX-Accel-Buffering: no\r\n";  // the second is for nginx, which would wait for more

std::string why(const std::optional<Error>& error) {
  if (!error || error->code == Errc::Timeout) return "is not responding";
  return error->code == Errc::Unsupported ? "runs a release without console support" : error->text();
}

JsonObject event_json(const std::string& node, const pb::Event& event) {
  JsonObject out;
  out.number("n", event.number()).number("at", event.wall_ms()).text("node", node);
  return out.text("kind", event.kind()).text("text", event.text());
}

}  // namespace

struct Live::Heard {
  struct Member {
    std::optional<pb::LookResponse> said;
    SteadyTime at;               // when
    std::optional<Error> error;  // of what was asked since then
    std::uint32_t took_us = 0;
    std::uint64_t events_after = UINT64_MAX;  // nothing but the newest number
    std::vector<pb::Event> news;
  };
  std::mutex mutex;  // guards all below
  std::condition_variable came;
  std::map<std::uint64_t, Member> members;  // by Raft id
  std::uint64_t round = 0;
  std::size_t waiting = 0;  // for answers of this round
};

Live::Live(database::Node& node, Members& members, http::Api& api, const http::Server& server, Workers& workers,
           LogFeed& feed, WallTime started)
    : node_(node), members_(members), api_(api), server_(server), workers_(workers), feed_(feed),
      on_demand_(api.database() != kMainDatabase), started_(started),
      events_(node.identity().node_id, node.clock(), [] {}), heard_(std::make_shared<Heard>()),
      loop_({"console"}, [this] { return pass(), Loop::kUntilWoken; }) {
  feed.add(api.database(), events_);
  events_.add("start", node.identity().node_id + (on_demand_ ? " opened the database " + api.database()
                                                             : " started, version " + node.identity().version));
  members.serve_console([this](const pb::LookRequest& request, const Members::Reply& reply) { serve(request, reply); });
  const auto add = [&api](const char* path, http::Handler handler) {
    api.add({path, http::Match::Exact, {"GET"}, {kLook, kStatus}, std::move(handler)});
  };
  add("/console/api/live", [this](http::Call& call) { listen(call); });
  add("/console/api/history", [this](http::Call& call) { show_history(call); });
  add("/console/api/events", [this](http::Call& call) { show_events(call); });
  const std::lock_guard lock(mutex_);
  if (!on_demand_) wake();
}

void Live::stop() {
  feed_.remove(events_);
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  loop_.stop();
  serve_waiting();
  const std::lock_guard lock(mutex_);
  newcomers_.clear();
}

// ---- the thread

void Live::wake() {
  wanted_ = node_.clock().now();
  if (running_ || stopping_) return;
  loop_.wake();
  running_ = true;
}

bool Live::sleeps() {
  if (!audience_.empty()) wanted_ = node_.clock().now();
  if (!on_demand_ || node_.clock().now() - wanted_ < kLinger) return false;
  observer_.reset();
  running_ = false;
  return true;
}

void Live::note_use() {
  if (on_demand_) loop_.wake_within(kEvery - milliseconds(50));
}

void Live::pass() {
  if (!sampler_) sampler_.emplace(node_, api_, server_);
  std::unique_lock lock(mutex_);
  const bool is_watched = running_;
  lock.unlock();
  is_watched ? run() : take_sample();
}

void Live::run() {
  SteadyTime next = node_.clock().now();
  observer_.emplace(node_, events_);
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    if (sleeps()) return;
    lock.unlock();
    const bool open = node_.store_if_open() != nullptr;  // before that there is little to tell
    if (open) {
      take_sample();
      do_chore();
    }
    serve_waiting();
    look();
    lock.lock();
    next = std::max(next + (open ? kEvery : kUntilOpen), node_.clock().now());
    while (changed_.wait_until(lock, next, [this] { return stopping_ || !newcomers_.empty(); }) && !stopping_) {
      lock.unlock();
      look();
      lock.lock();
    }
  }
  lock.unlock();
  audience_.end();
}

void Live::now_and_then(std::function<void()> chore) {
  const std::lock_guard lock(mutex_);
  chore_ = std::move(chore);
}

void Live::do_chore() {
  const SteadyTime now = node_.clock().now();
  std::function<void()> chore;
  {
    const std::lock_guard lock(mutex_);
    if (!chore_ || node_.view().members().size() < 2) return;
    if (chore_done_ != SteadyTime() && now - chore_done_ < kChoreEvery) return;
    chore_done_ = now;
    chore = chore_;
  }
  chore();
}

void Live::take_sample() {
  pb::Sample sample = sampler_->take();
  if (observer_) observer_->look(sample);
  const std::lock_guard lock(mutex_);
  samples_.push_back(std::move(sample));
  if (samples_.size() > kSamples) samples_.pop_front();
  while (on_demand_ && milliseconds(samples_.back().wall_ms() - samples_.front().wall_ms()) > seconds(kSamples))
    samples_.pop_front();
  sampled_ = node_.clock().now();
}

void Live::admit() {
  std::vector<std::unique_ptr<http::Outlet>> newcomers;
  {
    const std::lock_guard lock(mutex_);
    newcomers.swap(newcomers_);
    seats_ = audience_.size() + newcomers.size();
  }
  if (audience_.empty()) {  // what happened while nobody looked is no news
    const std::lock_guard lock(heard_->mutex);
    heard_->members.clear();
    told_ = events_.newest();
  }
  const std::size_t count = newcomers.size();
  for (auto& newcomer : newcomers) audience_.add(std::move(newcomer));
  if (count > 0 && node_.clock().now() - last_looked_ < kAgain) audience_.send_newest(last_state_, count);
}

void Live::look() {
  admit();
  if (audience_.empty()) return;
  const SteadyTime now = node_.clock().now();
  if (now - last_looked_ < kAgain) return;
  ask_members();
  last_state_ = event_text("state", newest_state());
  last_looked_ = node_.clock().now();
  audience_.send(last_state_ + new_events());
}

void Live::ask_members() {
  const SteadyTime begun = node_.clock().now();
  std::vector<replica::Member> members = node_.view().members();
  std::erase_if(members, [this](const replica::Member& member) { return member.raft_id == node_.identity().raft_id; });
  std::unique_lock lock(heard_->mutex);
  const std::uint64_t round = ++heard_->round;
  heard_->waiting = members.size();
  for (const replica::Member& member : members) {
    pb::LookRequest request;
    cluster::fill(*request.mutable_reader(), node_.view());
    request.set_samples(1);
    request.set_events(true);
    request.set_events_after(heard_->members[member.raft_id.value].events_after);
    lock.unlock();
    const auto heard = [heard = heard_, &clock = node_.clock(), id = member.raft_id.value, round,
                        begun](Result<std::string> payload) {
      pb::LookResponse said;
      const bool readable = payload && said.ParseFromString(*payload);
      const std::lock_guard holder(heard->mutex);
      Heard::Member& known = heard->members[id];
      if (readable) {
        if (known.events_after != UINT64_MAX) std::ranges::copy(said.events(), std::back_inserter(known.news));
        known.events_after = said.newest_event();
        known.at = clock.now();
        known.took_us = static_cast<std::uint32_t>(
            std::chrono::duration_cast<std::chrono::microseconds>(known.at - begun).count());
        known.said = std::move(said);
        known.error.reset();
      } else {
        known.error = payload ? Error{Errc::Corrupt, "malformed response"} : payload.error();
      }
      if (round == heard->round) --heard->waiting;
      heard->came.notify_all();
    };
    node_.transport().call(member.raft_addr, CallType::Console, request.SerializeAsString(), begun + kAnswerTime,
                           heard);
    lock.lock();
  }
  heard_->came.wait_for(lock, kPatience, [this] { return heard_->waiting == 0; });
}

std::string Live::newest_state() {
  const raft::ConfState conf = node_.view().conf();
  const SteadyTime now = node_.clock().now();
  std::vector<NodeNow> nodes;
  for (const replica::Member& member : node_.view().members()) {
    NodeNow node{.member = member, .voter = conf.is_voter(member.raft_id)};
    if (member.raft_id == node_.identity().raft_id) {
      const std::lock_guard lock(mutex_);
      if (!samples_.empty()) node.sample = samples_.back();
      if (samples_.empty()) node.error = "is starting";
      node.version = node_.identity().version;
      node.uptime_s = static_cast<std::uint64_t>(
          std::chrono::duration_cast<seconds>(node_.clock().wall() - started_).count());
    } else {
      const std::lock_guard lock(heard_->mutex);
      const Heard::Member& known = heard_->members[member.raft_id.value];
      const bool gone = known.error && known.error->code != Errc::Timeout;
      const bool fresh = known.said && now - known.at + milliseconds(known.said->newest_age_ms()) < kOld;
      if (fresh && !gone && known.said->samples_size() > 0) {
        node.sample = *known.said->samples().rbegin();
        node.version = known.said->version();
        node.uptime_s = known.said->uptime_s();
        node.rtt_us = known.took_us;
      } else {
        node.error = fresh && !gone ? "is starting" : why(known.error);
        node.ask_others = known.error && known.error->code == Errc::Unsupported;
        node.hangs = known.said && !gone && now - known.at < kHangs;
        if (known.said && known.said->samples_size() > 0) node.had = known.said->samples().rbegin()->last();
      }
    }
    nodes.push_back(std::move(node));
  }
  std::string out;
  append_state(out, unix_ms(node_.clock().wall()), nodes);
  return out;
}

std::string Live::new_events() {
  std::string out;
  const auto add = [&out](const std::string& node, const pb::Event& event) {
    out += event_text("log", event_json(node, event).json());
  };
  pb::LookRequest request;
  request.set_events(true);
  request.set_events_after(std::exchange(told_, events_.newest()));
  const pb::LookResponse own = answer(request);
  for (const pb::Event& event : own.events())
    if (event.number() <= told_) add(node_.identity().node_id, event);
  const std::lock_guard lock(heard_->mutex);
  for (const replica::Member& member : node_.view().members()) {
    const auto known = heard_->members.find(member.raft_id.value);
    if (known == heard_->members.end()) continue;
    for (const pb::Event& event : std::exchange(known->second.news, {})) add(member.node_id, event);
  }
  return out;
}

// ---- questions

// A response without a sample would show this node as starting.
void Live::serve(const pb::LookRequest& request, const Members::Reply& reply) {
  if (on_demand_ && request.samples() > 0) {
    const std::lock_guard lock(mutex_);
    wake();
    if ((samples_.empty() || node_.clock().now() - sampled_ > 2 * kEvery) && !stopping_) {
      waiting_.emplace_back([this, request, reply] { answer_with_files(request, reply); });
      return;
    }
  }
  answer_with_files(request, reply);
}

void Live::serve_waiting() {
  std::vector<std::function<void()>> waiting;
  {
    const std::lock_guard lock(mutex_);
    waiting.swap(waiting_);
  }
  for (const std::function<void()>& respond : waiting) respond();
}

pb::LookResponse Live::answer(const pb::LookRequest& request) const {
  pb::LookResponse out;
  out.set_version(node_.identity().version);
  out.set_uptime_s(
      static_cast<std::uint64_t>(std::chrono::duration_cast<seconds>(node_.clock().wall() - started_).count()));
  if (request.samples() > 0) {
    const std::lock_guard lock(mutex_);
    const std::size_t count = std::min<std::size_t>(request.samples(), samples_.size());
    for (auto sample = samples_.end() - static_cast<std::ptrdiff_t>(count); sample != samples_.end(); ++sample)
      *out.add_samples() = *sample;
    out.set_omits_idle(on_demand_);
    out.set_newest_age_ms(
        static_cast<std::uint32_t>(std::chrono::duration_cast<milliseconds>(node_.clock().now() - sampled_).count()));
  }
  if (request.events()) {
    out.set_newest_event(events_.newest());
    for (const Event& event : events_.after(request.events_after())) {
      pb::Event& told = *out.add_events();
      told.set_number(event.number);
      told.set_wall_ms(event.wall_ms);
      told.set_kind(event.kind);
      told.set_text(event.text);
      out.set_newest_event(event.number);
    }
  }
  for (const Teller& teller : tellers_) teller(request, out);
  return out;
}

void Live::answer_with_files(const pb::LookRequest& request, std::function<void(pb::LookResponse)> done) const {
  const auto said = std::make_shared<pb::LookResponse>(answer(request));
  teller_of_files_(request, [said, done = std::move(done)](const std::vector<pb::File>& files) {
    for (const pb::File& file : files) *said->add_files() = file;
    done(std::move(*said));
  });
}

void Live::ask_all_for(const http::Call& call, const pb::LookRequest& request,
                       std::function<void(http::Exchange&, std::vector<Answer>)> answer) {
  members_.ask_all(
      request, kHistoryTime, [this, exchange = call.exchange, answer = std::move(answer)](std::vector<Answer> answers) {
        const auto holder = std::make_shared<std::vector<Answer>>(std::move(answers));
        const bool posted = workers_.post([exchange, answer, holder] { answer(*exchange, std::move(*holder)); });
        if (!posted) respond_error(api_, *exchange, 503, "this node is overloaded; retry");
      });
}

void Live::listen(http::Call& call) {
  {
    const std::lock_guard lock(mutex_);
    if (stopping_ || seats_ >= Audience::kMost)
      return respond_error(api_, *call.exchange, 503,
                         stopping_ ? "this node is stopping" : "too many consoles are open; close one");
    ++seats_;
  }
  api_.respond_head(*call.exchange, "Content-Type: text/event-stream; charset=utf-8\r\n", kStream,
                    [this](std::unique_ptr<http::Outlet> outlet) {
                      const std::lock_guard lock(mutex_);
                      if (stopping_) return;
                      newcomers_.push_back(std::move(outlet));
                      wake();
                      changed_.notify_all();
                    });
}

void Live::show_events(http::Call& call) {
  pb::LookRequest request;
  request.set_events(true);
  ask_all_for(call, request, [this](http::Exchange& exchange, std::vector<Answer> answers) {
    std::vector<std::pair<const std::string*, const pb::Event*>> events;
    for (const Answer& answer : answers)
      if (answer.said)
        for (const pb::Event& event : answer.said->events()) events.emplace_back(&answer.member.node_id, &event);
    std::ranges::stable_sort(events, {}, [](const auto& event) { return event.second->wall_ms(); });
    JsonArray list;
    for (const auto& [node, event] : events) list.add(event_json(*node, *event));
    api_.respond(exchange, 200, http::kJson, "{\"events\":" + list.json() + "}\n", "Cache-Control: no-store\r\n");
  });
}

// With `fmt=packed` the names of objects are told once (Shapes): two fifths of the bytes.
void Live::show_history(http::Call& call) {
  pb::LookRequest request;
  request.set_samples(kSamples);
  const bool packed = call.target.parameters.fmt == "packed";
  ask_all_for(call, request, [this, packed](http::Exchange& exchange, std::vector<Answer> answers) {
    std::string body = packed ? "{\"rows\":[" : "{\"states\":[";
    Shapes shapes;
    append_history(body, answers, unix_ms(node_.clock().wall()), packed ? &shapes : nullptr);
    body += ']';
    if (packed) {
      body += ",\"shapes\":";
      shapes.append(body);
    }
    api_.respond(exchange, 200, http::kJson, body + "}\n", "Cache-Control: no-store\r\n");
  });
}

// The nodes' clocks may differ: what counts is how long ago a sample was taken. A node remembers nothing of before its
// start: what it was then is what the others say.
void append_history(std::string& out, const std::vector<Answer>& answers, std::int64_t now_ms, Shapes* shapes) {
  std::map<std::int64_t, std::vector<const pb::Sample*>> by_second;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i].said || answers[i].said->samples_size() == 0) continue;
    const auto& samples = answers[i].said->samples();
    const std::int64_t newest = samples.rbegin()->wall_ms() + answers[i].said->newest_age_ms();
    for (const pb::Sample& sample : samples) {
      std::vector<const pb::Sample*>& of = by_second[(now_ms - (newest - sample.wall_ms())) / 1000];
      of.resize(answers.size());
      of[i] = &sample;
    }
  }
  std::vector<NodeNow> nodes;
  for (const Answer& answer : answers)
    nodes.push_back({.member = answer.member,
                     .voter = answer.voter,
                     .error = {},
                     .version = answer.said ? answer.said->version() : std::string()});
  std::vector<std::int64_t> last(answers.size(), 0);
  bool first = true;
  for (const auto& [second, samples] : by_second) {
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      if (samples[i] != nullptr) {
        nodes[i].sample = *samples[i];
        last[i] = second;
      } else if (second - last[i] > 1) {  // two samples may fall into one second, and none into the next
        nodes[i].sample.reset();
      }
      nodes[i].ask_others = last[i] == 0 || (!nodes[i].sample && answers[i].said->omits_idle());
      nodes[i].hangs = !nodes[i].sample && !nodes[i].ask_others && seconds(second - last[i]) < kHangs;
      nodes[i].error = nodes[i].sample ? "" : "no data for this time";
    }
    if (!std::exchange(first, false)) out += ',';
    append_state(out, second * 1000, nodes, shapes);
  }
}

}  // namespace rq::console
