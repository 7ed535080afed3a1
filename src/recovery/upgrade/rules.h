// Rules: how the stopped nodes of an rqlite cluster become one new cluster, whenever any of them crashes, is late or is
// gone for good (docs/design/0009-import.md#a-cluster).
//
// The node with the newest log imports it; a majority of the old voters takes a copy of the result; only then does
// anybody start. To have the copy on disk is the vote: there is one at most in each directory, so two new clusters
// can't come of one old one, and of any majority the newest log has every entry that was acknowledged.
//
// Pure: no clock, disk or socket. Time, what others said and what was done come in; next() says what is to be done
// now. Who asks tells of itself, and may offer a claim; the answer tells whether this node is reserved for it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "import/raft_log.h"
#include "replica/membership.h"

namespace rq::upgrade {

// How new a log is, as Raft's elections compare them: term before index. A long tail of an old term was never
// acknowledged.
struct Position {
  Term term;
  Index index;
  auto operator<=>(const Position&) const = default;
};

// A future cluster: one import of one old log. What it says never changes.
struct Claim {
  std::uint64_t cluster_id = 0;          // random
  Position at;                           // the end of the log that was imported
  std::vector<replica::Member> members;  // all of the old cluster, with new Raft ids; api_addr is empty
  bool named = false;                    // they come from raft/peers.json
  std::uint64_t database_bytes = 0, ledger_bytes = 0;

  const replica::Member* find(std::string_view node_id) const;
  bool votes(std::string_view node_id) const;
  std::size_t voters() const;
  bool operator==(const Claim&) const = default;
};

// What a node says of itself.
struct Answer {
  enum class Kind : std::uint8_t {
    Empty,   // has neither rqlite's data nor a cluster
    Old,     // has rqlite's data
    Member,  // of a cluster of ours
  };
  Kind kind = Kind::Empty;
  std::string node_id, raft_addr;
  std::uint64_t process = 0;  // random, another one in each process
  Position at;                // Old: the end of its log. Member: the newest entry that it has applied
  // Old
  bool damaged = false;            // can't be imported
  std::string named;               // the voters that raft/peers.json names (voters_text()); empty: no such file
  std::uint64_t reserved_for = 0;  // the claim that it takes a copy of next, or has
  std::optional<Claim> copy;       // is on its disk
  // Member
  std::uint64_t cluster_id = 0;
  bool works = false;                    // this cluster has committed an entry of its own
  std::vector<replica::Member> members;  // of this cluster, as far as it knows them
  bool operator==(const Answer&) const = default;
};

// What is on the disk of this node.
struct Directory {
  replica::Member self;  // as it was started
  Position at;
  std::vector<import::Server> servers;  // of the newest configuration, or of raft/peers.json
  bool named = false;                   // of raft/peers.json
  std::optional<Claim> copy;
  Position copied_at;  // where the old log ended when the copy was taken
};

std::string voters_text(const std::vector<import::Server>& servers);

class Rules {
 public:
  struct Step {
    enum class What : std::uint8_t {
      Wait,
      Import,  // the old log into the staging folder; then imported()
      Keep,    // what was imported becomes the copy of `claim`: begin_copy(), the disk, copied()
      Pull,    // the copy of `claim` from `from`; then the same
      Start,   // as a member: a majority has the copy, or the cluster is there
      Enter,   // the cluster of `claim`, which is there, with an empty database and the Raft id that it lists for us
    };
    What what = What::Wait;
    Claim claim;           // Enter: only cluster_id and members
    replica::Member from;  // Pull, Enter: who told of it
  };

  // A copy that rqlite has outdated is void, and one of before the operator named the voters: see copy_is_void().
  Rules(Directory directory, std::uint64_t process, Rng& rng);
  bool copy_is_void() const { return void_; }

  void heard(SteadyTime now, const Answer& answer);
  void silent(SteadyTime now, const std::string& addr, std::string why);
  // Somebody offers a claim that it carries: reserves this node for it, or not. answer() tells.
  void offered(SteadyTime now, const Claim& claim);

  void imported(std::uint64_t database_bytes, std::uint64_t ledger_bytes);
  // Others don't wait for this node; `why` empty: it is to try again, as when the disk was full.
  void not_imported(std::string why) { damage_ = std::move(why); }
  void discarded();  // what was imported makes room for a copy
  // From now on this node is bound to the claim. False: it may not be any more.
  bool begin_copy(SteadyTime now, const Claim& claim);
  void copied();

  Step next(SteadyTime now);
  Answer answer(SteadyTime now) const;
  const Claim* carried(SteadyTime now) const;  // what is offered to others; null: nothing
  std::vector<std::string> addresses() const;  // whom to ask, besides those that the operator names
  // For the log.
  std::string waits_for(SteadyTime now) const;
  std::string holders(SteadyTime now, const Claim& claim) const;  // of a copy

 private:
  struct Heard {
    Answer answer;
    SteadyTime at;
    SteadyTime twice_until;  // two processes say that they are this node
  };
  struct Silence {
    std::string why;
    SteadyTime at;
  };
  struct Reservation {
    Claim claim;
    SteadyTime until;
  };

  const Answer* fresh(SteadyTime now, std::string_view node_id) const;
  template <class Condition>
  const Answer* find(SteadyTime now, Condition condition) const;
  bool fits(const Claim& claim) const;
  bool reserved_elsewhere(SteadyTime now, std::uint64_t cluster_id) const;
  const replica::Member* place_in(const Answer& member) const;
  bool has(SteadyTime now, const Claim& claim, std::string_view node_id) const;
  std::size_t count(SteadyTime now, const Claim& claim, bool with_reserved) const;
  bool may_found(SteadyTime now) const;
  Claim make_claim(SteadyTime now);
  Step with_copy(SteadyTime now);
  Step offer_own(SteadyTime now);
  std::string missing_voters(SteadyTime now) const;
  std::string why_not_in(const Answer& member) const;

  const Directory directory_;
  const std::string named_;
  const std::uint64_t process_;
  Rng& rng_;
  bool void_ = false;
  std::optional<Claim> copy_;
  bool binding_ = false;  // the copy is being written
  std::optional<Reservation> reserved_;
  std::map<std::string, Heard, std::less<>> heard_;  // by node id
  std::map<std::string, Silence> silences_;          // by address, of the last seconds
  std::string damage_;
  bool imported_ = false;
  std::uint64_t database_bytes_ = 0, ledger_bytes_ = 0;
  std::optional<Claim> own_;  // made of what was imported
  SteadyTime own_until_;      // it is offered until then, then others have their turn
  SteadyTime own_again_;
  std::optional<SteadyTime> majority_since_;
};

}  // namespace rq::upgrade
