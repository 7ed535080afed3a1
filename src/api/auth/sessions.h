// Sessions: who has logged in gets a token that stands for the password until it ends. No node keeps a list of them.
//
// A token is signed with a key that is made of the credentials file and of a key from the cluster secret. So it is
// good on every node of the cluster that has the same file, after restarts too, and no more when the file was changed.
// The cluster's key is random and never disclosed, so a token cannot be used to test guesses at the file's contents.
//
// Who logs out ends the session itself: all tokens that were ever made for it, also those that somebody copied. What
// has ended is remembered as long as one of them could be good; the owner of a Sessions tells the other nodes.
//
//   session.UNTIL.ID.MAC    UNTIL: seconds since 1970; ID: random, the same for all tokens of a session;
//                           MAC: HMAC-SHA256 of UNTIL, ID, the user's name and the ID of the access token that the
//                           user logged in with, if any, in base64
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "auth/authority.h"
#include "base/clock.h"

namespace rq::auth {

struct EndedSession {
  std::string id;
  std::int64_t until = 0;  // seconds since 1970: no token of it is good behind that
};

// The part of an Authority that knows sessions. Its identify() then takes a token for a password, also one that another
// node made. Threads: as there.
class Sessions {
 public:
  static Sessions& of(Authority& authority);
  virtual ~Sessions() = default;

  // Before there are questions. `cluster_key` is called from any thread; 0: none yet, and no sessions.
  virtual void allow(const Clock& clock, std::function<std::uint64_t()> cluster_key) = 0;
  // For a user who gave the right password, or a token `before`, whose session goes on. Errc::Busy: not now.
  virtual void open(const std::string& username, std::string_view before, std::chrono::seconds time,
                    std::function<void(Result<std::string> token)> done) = 0;
  // Ends the session of a good token. `time`: as open() gave at most. False: the token isn't good.
  virtual bool end(std::string_view username, std::string_view token, std::chrono::seconds time) = 0;
  virtual std::vector<EndedSession> ended() const = 0;
  // What another node knows to have ended. True: some were new.
  virtual bool learn(const std::vector<EndedSession>& ended) = 0;
  // Who this is: nullopt is nobody that the file knows. Errc::Busy as identify().
  virtual void who(const std::string& username, const std::string& password,
                   std::function<void(Result<std::optional<User>>)> done) = 0;
  virtual User everybody() const = 0;  // what nobody needs a name for
};

class SessionKey {
 public:
  // Slow on purpose, as is a password's hash: a tenth of a second. White space of the file doesn't count.
  static SessionKey derive(std::string_view file, std::uint64_t cluster_key);

  std::string token(std::string_view username, std::string_view id, WallTime until) const;
  bool is_good(std::string_view token, std::string_view username, WallTime now) const;

 private:
  std::string sign(std::string_view username, std::string_view until_and_id) const;
  std::array<unsigned char, 32> key_{};
};

// Whether it has the form of a token.
bool is_session(std::string_view password);
std::string_view id_of_session(std::string_view token);  // empty if it is none
// When it ends, whoever made it; the epoch if it is none.
WallTime end_of_session(std::string_view token);

}  // namespace rq::auth
