#include "coordination/calls.h"

namespace rq::coordination {

void Calls::receive(Call call, const catalog::NodeId& sender, const Reply& reply) {
  loop_.post([this, call = std::move(call), sender, reply] { handler_(call, sender, reply); });
}

void Calls::send(const catalog::NodeId& node, Call call, std::chrono::nanoseconds timeout,
                 std::function<void(Result<Response>)> done) {
  const auto later = [&loop = loop_, done = std::move(done)](Result<Response> response) {
    loop.post([done, response = std::move(response)] { done(response); });
  };
  if (node == context_.main.self()) return receive(std::move(call), node, Reply(later));
  context_.network.send(node, std::move(call), timeout, later);
}

}  // namespace rq::coordination
