// authorize(): checks a user whom another node has already accepted, because that node's users file may be out of date.
//
// Threads: any. `done` is called once, as by Authority::identify().
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "auth/authority.h"

namespace rq::auth {

// Errc::Unauthorized if `may` returns false; Errc::Busy if too many passwords wait to be checked.
inline void authorize(Authority& users, const std::string& username, const std::string& password,
                      std::function<bool(const Caller&)> may, std::function<void(Result<>)> done) {
  users.identify(username, password, [may = std::move(may), done = std::move(done)](const Result<Caller>& caller) {
    if (!caller) return done(fail(caller.error()));
    done(may(*caller) ? Result<>() : fail_without_effect(Errc::Unauthorized));
  });
}

}  // namespace rq::auth
