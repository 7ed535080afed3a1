// Live: the state of all nodes once a second, for the console of this one (/console/api/live, history, events).
//
// Each node takes a sample of itself a second and keeps 15 minutes of them. A node on which somebody looks asks each
// member for its newest sample, by one call a second, however many browsers look; what it makes of the answers is
// rendered once. Nobody looks: nobody asks.
//
// A database other than `main` has a thread only while a console on any node shows it, and a minute longer. At other
// times it takes samples only while it is in use.
//
// Threads: the loop `console`, whose pass lasts as long as it takes samples; calls of other nodes come on the
// transport's, requests on net threads. stop() ends the streams, and may be called twice.
#pragma once

#include <condition_variable>
#include <deque>
#include <optional>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "activity/members.h"
#include "base/loop.h"
#include "base/workers.h"
#include "console/audience.h"
#include "console/event_log.h"
#include "console/log_feed.h"
#include "console/observer.h"
#include "console/sampler.h"
#include "console/state.h"
#include "database/node.h"
#include "http/api.h"

namespace rq::console {

using activity::Answer;
using activity::Members;

class Live {
 public:
  static constexpr std::size_t kSamples = 900;

  Live(database::Node& node, Members& members, http::Api& api, const http::Server& server, Workers& workers,
       LogFeed& feed, WallTime started);
  ~Live() { stop(); }
  void stop();
  void note_use();  // of the database: a sample is taken within a second

  // Puts more into the answers of this node. Before there are questions.
  using Teller = std::function<void(const pb::LookRequest&, pb::LookResponse&)>;
  void tell_also(Teller teller) { tellers_.push_back(std::move(teller)); }
  // What takes its time: files. One teller; it calls `done` once, on any thread.
  using Done = std::function<void(std::vector<pb::File>)>;
  void tell_later(std::function<void(const pb::LookRequest&, Done)> teller) { teller_of_files_ = std::move(teller); }
  // Calls `chore` on the thread `console`: soon, then every half minute. One chore.
  void now_and_then(std::function<void()> chore);
  Members& members() { return members_; }
  // Members::ask_all() for a handler: on a thread of the workers, where it may take its time. Answers 503 if there is
  // none.
  void ask_all_for(const http::Call& call, const pb::LookRequest& request,
                   std::function<void(http::Exchange&, std::vector<Answer>)> answer);
  EventLog& events() { return events_; }

 private:
  struct Heard;  // what the members said last: late answers still find it

  void wake();    // with mutex_ held
  bool sleeps();  // likewise; true: the thread must end
  void pass();
  void run();
  void serve(const pb::LookRequest& request, const Members::Reply& reply);
  void serve_waiting();
  void take_sample();
  void do_chore();
  void look();
  void ask_members();
  std::string newest_state();
  std::string new_events();
  void admit();
  pb::LookResponse answer(const pb::LookRequest& request) const;
  void answer_with_files(const pb::LookRequest& request, std::function<void(pb::LookResponse)> done) const;
  void listen(http::Call& call);
  void show_history(http::Call& call);
  void show_events(http::Call& call);

  database::Node& node_;
  Members& members_;
  http::Api& api_;
  const http::Server& server_;
  Workers& workers_;
  LogFeed& feed_;
  const bool on_demand_;
  const WallTime started_;
  std::vector<Teller> tellers_;
  std::function<void(const pb::LookRequest&, Done)> teller_of_files_ = [](const auto&, const Done& done) { done({}); };
  EventLog events_;
  // of the thread
  std::optional<Sampler> sampler_;
  std::optional<Observer> observer_;
  Audience audience_;
  std::string last_state_;
  SteadyTime last_looked_;
  std::uint64_t told_ = 0;  // up to this one of the node's own events
  const std::shared_ptr<Heard> heard_;

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  std::deque<pb::Sample> samples_;
  SteadyTime sampled_;
  std::vector<std::unique_ptr<http::Outlet>> newcomers_;
  std::size_t seats_ = 0;  // of the audience, with the newcomers
  std::function<void()> chore_;
  SteadyTime chore_done_;
  std::vector<std::function<void()>> waiting_;  // requests that wait for the first sample
  SteadyTime wanted_;                           // when a console last needed samples
  bool running_ = false, stopping_ = false;
  Loop loop_;
};

// The states of each second that the answers have samples of, oldest first, as a list without its brackets. Pure.
void append_history(std::string& out, const std::vector<Answer>& answers, std::int64_t now_ms,
                    Shapes* shapes = nullptr);

}  // namespace rq::console
