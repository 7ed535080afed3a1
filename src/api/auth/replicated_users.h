// ReplicatedUsers: the newest committed version of the cluster's users that this process knows, and how current it is.
//
// Threads: any. Crash behavior: nothing is stored here; the Raft log of `main` has the users.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string_view>
#include <utility>

#include "auth/access.h"

namespace rq::auth {

enum class Freshness : std::uint8_t {
  Current,      // the leader of `main` has recently confirmed this version
  Starting,     // not since the process started; requests wait
  Unconfirmed,  // not recently; requests are authorized by this version
  Refused,      // requests are refused, because this version may be too old
};

class ReplicatedUsers {
 public:
  struct Version {
    std::uint64_t number = 0;  // 0: the cluster has never changed a user
    std::shared_ptr<const Access> access = std::make_shared<const Access>();
  };

  // `changed` is called by follow(), without a lock.
  explicit ReplicatedUsers(std::function<void()> changed) : changed_(std::move(changed)) {}

  // The version must be committed. An older one is ignored. One that cannot be decoded is logged, and the freshness is
  // Refused until another arrives.
  void follow(std::uint64_t number, std::string_view encoded);
  [[nodiscard]] Version current() const;

  void set_freshness(Freshness freshness) { freshness_ = freshness; }
  [[nodiscard]] Freshness freshness() const { return unreadable_ != 0 ? Freshness::Refused : freshness_.load(); }
  // Whether an unknown password may be a token that was created after the current version.
  [[nodiscard]] bool may_lack(std::string_view password) const;

  // A use on this node or another. An earlier one is ignored, and so is a token that the current version lacks.
  void note_use(const std::string& token_id, std::int64_t unix_ms);
  [[nodiscard]] TokenUses uses() const;  // without the tokens of which none is known

 private:
  const std::function<void()> changed_;
  std::atomic<Freshness> freshness_{Freshness::Current};
  std::atomic<std::uint64_t> unreadable_{0};  // the number of such a version
  mutable std::mutex mutex_;                  // guards the members below
  Version version_;
  TokenUses uses_;  // of all tokens of version_; 0: none is known
};

}  // namespace rq::auth
