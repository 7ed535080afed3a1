// Coordinator: the work of the leader of `main` for all databases. It collects the nodes' reports, and commits what
// catalog/request_rules.h and coordinator_rules.h decide, one version of the catalog at a time.
//
// Threads: the loop.
// Crash behavior: it keeps nothing. The call that founds a new database is repeated only after a refusal without
// effect; if it is lost, the rules abandon the database.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <optional>
#include <string>

#include "coordination/calls.h"

namespace rq::coordination {

class Coordinator {
 public:
  Coordinator(const Context& context, Calls& calls, Loop& loop)
      : context_(context), main_(context.main), calls_(calls), loop_(loop) {}

  // `catalog`: the newest that this node knows.
  void serve(const catalog::Catalog& catalog, const Calls::Call& call, const catalog::NodeId& sender,
             const Calls::Reply& reply);
  void pass(const catalog::Catalog& catalog);
  void drop_requests() { waiters_.clear(); }  // after the loop has stopped; their outcome is unknown
  [[nodiscard]] const catalog::Observed& observed() const { return observed_; }

 private:
  struct Waiter {
    catalog::Request request;
    std::uint64_t version = 0;  // of the sender's catalog
    SteadyTime deadline;
    Calls::Reply reply;
    enum class Stage : std::uint8_t { Queued, Committing, Granted } stage = Stage::Queued;
    bool changed = false;
    catalog::DatabaseId id;
  };
  struct Seen {
    std::uint64_t changed = 0;
    SteadyTime since;
    std::optional<SteadyTime> leaderless_since;
  };

  bool leads();
  void observe(const catalog::Catalog& catalog);
  void note_leaderless(const catalog::Catalog& catalog);  // after observe()
  [[nodiscard]] Calls::Response response(const catalog::Catalog& catalog, std::uint64_t version) const;
  bool finish(const catalog::Catalog& catalog, const Waiter& waiter);
  [[nodiscard]] bool awaits_election(const catalog::Catalog& catalog, const catalog::Request& request) const;
  void change_catalog(const catalog::Catalog& catalog);
  Result<catalog::Catalog> decide(const catalog::Catalog& catalog, const catalog::Request& request);
  void commit(const catalog::Catalog& before, const catalog::Catalog& next);
  void committed(const catalog::Catalog& before, const catalog::Catalog& next, const Result<>& result);
  void found(const catalog::Catalog& catalog, const catalog::Entry& entry);
  void repeat_refused_foundings(const catalog::Catalog& catalog);
  void remove_nodes(const catalog::Catalog& catalog);
  [[nodiscard]] SteadyTime now() const { return context_.clock.now(); }

  const Context& context_;
  MainGroup& main_;
  Calls& calls_;
  Loop& loop_;
  Term term_;  // in which the members below were collected; 0: this node is not the leader
  SteadyTime collecting_since_, spread_at_, remove_at_, commit_at_;
  catalog::Observed observed_;
  std::map<catalog::NodeId, SteadyTime> reported_;
  std::map<catalog::DatabaseId, Seen> seen_;
  std::map<catalog::DatabaseId, catalog::NodeId> transfers_;  // that their leaders have yet to be told
  std::map<catalog::DatabaseId, std::string> unfounded_;      // why
  std::map<catalog::DatabaseId, SteadyTime> found_again_at_;
  std::list<Waiter> waiters_;
  bool committing_ = false;
};

}  // namespace rq::coordination
