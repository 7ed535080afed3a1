// FoundingRules: how nodes that start empty come to be in one cluster (-bootstrap-expect N). Pure: times and messages
// come in, what is to be done comes out. formation.h is the shell; founding_rules_sim_test.cc runs whole networks.
//
// Each node looks around once a second: it asks all addresses that it knows of how it is with whoever is there. If a
// member of a cluster answers, the node joins through it. If N nodes that are free answer, the one with the smallest
// node id claims a cluster of those N and asks the others to promise themselves to it. With all promises it founds the
// cluster: it writes the first snapshot, and Raft feeds the others.
//
// At most one cluster is founded, because
// 1. a cluster is founded by the node that claimed it alone, with the promises of all its members;
// 2. a node is promised to one cluster at a time. The promise is on disk before it is told, and ends only when the
//    founder says that it has given that cluster up. An id that was given up is never claimed again;
// 3. N is more than half of all nodes that ever start empty: any two groups of N have a node in common.
// So that a new cluster doesn't rise beside an old one, who knows of a member, or of a running node that doesn't tell
// how it is with it, neither claims nor promises. Addresses where nobody answers hold up nobody.
//
// A founder's own claim is not on disk: it ends with its process, or is the first snapshot by then.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cluster/founding_file.h"
#include "replica/membership.h"

namespace rq::cluster {

// How it is with a node, in its own words.
struct Standing {
  enum class State : std::uint8_t {  // numbers as in cluster.proto
    Free = 1,                        // could found a cluster
    Promised,                        // takes part in the founding of one
    Joins,                           // founds none: it is a read replica, or knows of a cluster
    Member,
  };
  replica::Member node;
  State state = State::Free;
  std::uint64_t cluster_id = 0;  // Member
  bool has_leader = false;       // Member
};

struct FoundingQuestion {
  Standing from;
  std::uint64_t promised = 0;     // is this cluster still to be founded, or has it been given up? 0: not asked
  std::optional<Founding> claim;  // do you promise yourself to this one?
};

struct FoundingAnswer {
  enum class Verdict : std::uint8_t { None, Later, Granted, Refused };  // numbers as in cluster.proto
  Standing from;
  bool given_up = false;  // what was asked about in `promised`; counts from its founder only
  Verdict verdict = Verdict::None;
  std::string why;  // Refused
};

// What a member answers, or another node that founds no cluster.
FoundingAnswer answer_of_bystander(const Standing& self, const FoundingQuestion& question);

class FoundingRules {
 public:
  struct Settings {
    replica::Member self;
    std::size_t expect = 0;           // 0: founds none
    std::optional<Founding> promise;  // to another founder, from the disk
    std::uint64_t cluster_id = 0;     // this node belongs to it, with or without data. 0: to none
  };
  // Whoever didn't answer a question.
  enum class Silence : std::uint8_t {
    Nobody,     // nothing runs there
    Unknown,    // no answer: somebody may run there
    Unclear,    // a node runs there, and doesn't say how it is with it
    OlderNode,  // the same, of a version that doesn't know the question: it may lead into a cluster
  };
  struct Claim {
    std::uint64_t cluster_id = 0;
    std::vector<replica::Member> members;  // by node id; this node is the first
  };
  struct Work {
    struct Question {
      std::string addr;
      FoundingQuestion question;
    };
    std::vector<Question> questions;
    std::optional<Claim> found;  // write the first snapshot, then belongs_to() it. No going back
    std::string join;            // ask to be let in through this address, then belongs_to() or not_joined()
  };

  FoundingRules(Settings settings, Rng& rng);

  // ---- What happens. `now` never goes back. After each call promise() may be another: make it durable before the
  // answer, and what take_work() gives, leave this node.
  void addresses_are(SteadyTime now, std::vector<std::string> addresses);  // the latest answer of discovery::Names
  void addresses_unknown(std::string why);
  FoundingAnswer asked(SteadyTime now, const FoundingQuestion& question);
  void answered(SteadyTime now, const std::string& addr, const FoundingQuestion& question,
                const FoundingAnswer& answer);
  void unanswered(SteadyTime now, const std::string& addr, Silence how, std::string why);
  void not_joined(std::string why);
  void belongs_to(std::uint64_t cluster_id, bool has_leader);  // founded, joined, or fed by others; 0: to none
  void time_is(SteadyTime now);                                // at least twice a second

  // ---- What follows
  const std::optional<Founding>& promise() const { return promise_; }
  Work take_work() { return std::exchange(work_, {}); }
  // Where a member of this node's cluster says that it is; empty: it wasn't heard.
  std::string heard_at(RaftId member) const;
  std::string waiting() const;  // for whom or what, for people

 private:
  struct Peer {
    Standing said;
    SteadyTime heard;
  };
  struct Place {  // an address that is asked
    SteadyTime asked;
    bool told = false;               // an answer or a failure has come
    std::optional<Silence> silence;  // none: it answered
    std::string why;                 // the last question to it failed; unlike `silence`, kept when it calls this node
  };
  struct OwnClaim : Claim {
    std::set<RaftId> missing;  // promises
    SteadyTime ask_again, until;
  };

  void hear(const Standing& from);
  void look_around();
  void claim_if_possible();
  void ask_for_promises();
  void give_up(std::string why);
  void judge(const Founding& claim, FoundingAnswer& answer);
  std::string refusal(const Founding& claim) const;
  std::string join_target();

  Standing standing() const;
  bool fresh(const Peer& peer) const;
  bool knows_member() const;
  bool looked_around() const;
  std::vector<replica::Member> free_nodes() const;  // by node id, this one too
  std::size_t nodes_there() const;                  // that may start empty, as far as is known
  std::string obstacle() const;                     // why nothing may be founded at present; empty: none
  std::string silent_places() const;
  std::vector<std::string> reachable_nodes() const;  // IDs of those that can take part, this one too; sorted
  std::string waiting_for_founder() const;

  const Settings settings_;
  Rng& rng_;
  SteadyTime now_;
  std::uint64_t cluster_id_;
  bool has_leader_ = false;
  std::optional<Founding> promise_;
  std::optional<SteadyTime> founder_heard_;  // that of promise_
  std::optional<OwnClaim> claim_;
  bool founding_ = false;  // `found` was given out
  SteadyTime pause_until_;
  std::optional<std::vector<std::string>> addresses_;  // nullopt: never known
  std::string unknown_why_;
  std::map<RaftId, Peer> peers_;
  std::map<std::string, Place> places_;
  SteadyTime join_again_;
  bool joining_ = false;
  std::size_t turn_ = 0;
  std::string last_refusal_;  // of a claim or a join
  Work work_;
};

}  // namespace rq::cluster
