// Logouts: sessions that were ended end on all nodes, and stay ended after a restart.
//
// The node on which somebody logs out tells all others before it answers. One that was out of reach learns of it from
// the others, whom each node asks soon after its start and every half minute. What has ended is in a file of the data
// directory, too: LookRequest with nothing but `ended` (console.proto).
//
// Threads: end() from any. Must outlive the Api's server.
#pragma once

#include <functional>
#include <string>

#include "auth/sessions.h"
#include "base/workers.h"
#include "console/live.h"
#include "http/session_cookie.h"
#include "io/disk.h"

namespace rq::console {

class Logouts {
 public:
  Logouts(auth::Sessions& sessions, Live& live, io::Disk& disk, Workers& workers, std::string path);
  // `time`: that a session lasts at most. `done` is called once, on any thread, when all nodes in reach know.
  void end(const http::SessionCookie& session, std::chrono::seconds time, std::function<void()> done);

 private:
  void exchange(std::chrono::nanoseconds within, std::function<void()> done);
  void learn(const google::protobuf::RepeatedPtrField<pb::Logout>& ended);
  void save() const;

  auth::Sessions& sessions_;
  Live& live_;
  io::Disk& disk_;
  Workers& workers_;
  const std::string path_;
};

}  // namespace rq::console
