// Calls: the RPC by which the members of `main` talk about databases (catalog/catalog.proto). A node calls itself in
// the same way as any other.
//
// Threads: the constructor before the transport starts; the rest on the loop, where handlers and callbacks run too.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "base/loop.h"
#include "catalog/codec.h"
#include "database/node.h"

namespace rq::hosting {

// A callback that runs exactly once: with Errc::NotOpen if its last copy is destroyed first, as when the node stops.
template <class T>
class Once {
 public:
  explicit Once(std::function<void(Result<T>)> done) : state_(std::make_shared<State>()) {
    state_->done = std::move(done);
  }
  void operator()(Result<T> result) const {
    if (const auto done = std::exchange(state_->done, nullptr)) done(std::move(result));
  }

 private:
  struct State {
    ~State() {
      if (done) done(fail(Errc::NotOpen));
    }
    std::function<void(Result<T>)> done;
  };
  std::shared_ptr<State> state_;
};

class Calls {
 public:
  using Call = pb::catalog::Call;
  using Response = pb::catalog::Response;
  using Reply = Once<Response>;
  using Handler = std::function<void(const Call& call, const catalog::NodeId& sender, const Reply& reply)>;

  Calls(database::Node& main, Loop& loop, Handler handler);

  // Errors: those of the handler and of transport::Transport::call().
  void send(const catalog::NodeId& node, Call call, std::chrono::nanoseconds timeout,
            std::function<void(Result<Response>)> done);
  [[nodiscard]] std::optional<catalog::NodeId> coordinator() const;
  [[nodiscard]] const catalog::NodeId& self() const { return main_.identity().node_id; }

 private:
  void receive(Call& call, const cluster::PeerDoor::Responder& responder);

  database::Node& main_;
  Loop& loop_;
  const Handler handler_;
};

}  // namespace rq::hosting
