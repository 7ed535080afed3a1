// LeaderKey: one key in a store that other systems run (-disco-mode consul-kv, etcd-kv), which names the leader of the
// cluster. Only create() decides anything: of all that try, one succeeds, ever, until somebody deletes the key.
//
// All calls block until the answer, the deadline, or `canceled`. An error leaves open whether a write took effect: who
// must know reads the key. What a read says was true after the call began. Errors: Errc::Corrupt: the key holds
// something else than a leader's note; Unauthorized; Canceled; all others: the store can't be used at present. One
// thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "net/names.h"

namespace rq::discovery {

// What the key holds, as JSON that rqlite's nodes read and write too:
//   {"id":"n1","api_addr":"http://h1:4001","addr":"h1:4002","cluster":"HEX16"}
struct LeaderNote {
  std::string node_id;
  std::string api_url;
  std::string raft_addr;
  std::uint64_t cluster_id = 0;  // 0: written by rqlite, which knows none
  bool operator==(const LeaderNote&) const = default;
};
std::string encode(const LeaderNote& note);
Result<LeaderNote> decode_note(std::string_view text);  // Errc::Corrupt: it names no address

class LeaderKey {
 public:
  struct Found {
    LeaderNote note;
    std::string version;  // of the key, for replace()
  };

  virtual ~LeaderKey() = default;
  virtual Result<std::optional<Found>> read(const net::Patience& patience) = 0;  // nullopt: there is no such key
  // False: the key exists already.
  virtual Result<bool> create(const LeaderNote& note, const net::Patience& patience) = 0;
  // False: the key was changed, or deleted, since that version.
  virtual Result<bool> replace(const LeaderNote& note, const std::string& version, const net::Patience& patience) = 0;

  virtual std::string name() const = 0;             // as in the store: rqlite/leader
  virtual std::string removal_command() const = 0;  // what an operator types: consul kv delete rqlite/leader
};

// For commands that people copy: quoted where a shell would take it apart.
std::string shell_word(const std::string& text);

}  // namespace rq::discovery
