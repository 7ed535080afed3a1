// Calls: the RPC by which the members of `main` talk about databases (catalog/catalog.proto). A node calls itself in
// the same way as any other.
//
// Threads: receive() on any; send() on the loop, where the handler and the callbacks run too.
#pragma once

#include <functional>

#include "base/loop.h"
#include "coordination/context.h"
#include "coordination/once.h"

namespace rq::coordination {

class Calls {
 public:
  using Call = pb::catalog::Call;
  using Response = pb::catalog::Response;
  using Reply = Once<Response>;
  using Handler = std::function<void(const Call& call, const catalog::NodeId& sender, const Reply& reply)>;

  Calls(const Context& context, Loop& loop, Handler handler)
      : context_(context), loop_(loop), handler_(std::move(handler)) {}

  // Errors: those of the handler and of Network::send().
  void send(const catalog::NodeId& node, Call call, std::chrono::nanoseconds timeout,
            std::function<void(Result<Response>)> done);
  void receive(Call call, const catalog::NodeId& sender, const Reply& reply);

 private:
  const Context& context_;
  Loop& loop_;
  const Handler handler_;
};

}  // namespace rq::coordination
