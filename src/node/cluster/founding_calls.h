// How the questions and answers of founding_rules.h travel, and who answers: the formation of this node while one is at
// work, else the node as what it is, a member or one that only joins.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <string>

#include "cluster/founding_rules.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "session/backend.h"

namespace rq::cluster {

std::string encode(const FoundingQuestion& question, const session::Credentials& credentials);  // a pb::FoundingRequest
Result<FoundingAnswer> decode_founding_answer(std::string_view bytes);

// Threads: any.
class FoundingCalls {
 public:
  using Reply = std::function<void(const FoundingAnswer&)>;                     // once, from any thread
  using Handler = std::function<void(FoundingQuestion question, Reply reply)>;  // must not block
  FoundingCalls(PeerDoor& door, const View& view);
  void set_handler(Handler handler);  // null: none; no call is in the last one when it returns
  // This node takes part in no founding, and belongs to no cluster yet. Until it says so, or has data, others wait for
  // its word.
  void only_joins() { only_joins_ = true; }

 private:
  void serve(const pb::FoundingRequest& message, const PeerDoor::Responder& responder);

  const View& view_;
  std::atomic<bool> only_joins_{false};
  std::mutex mutex_;  // held while the handler runs
  Handler handler_;
};

}  // namespace rq::cluster
