// command::Options in the two messages that forward SQL to the leader. Freshness does not apply there. Pure.
#pragma once

#include "cluster/cluster.pb.h"
#include "command/options.h"

namespace rq::database {

template <class Message>
void put_options(const command::Options& options, Message& message) {
  message.set_linearizable_timeout_ns(options.linearizable_timeout.count());
  message.set_term(options.term.value);
  message.set_step(options.step);
  message.set_cancel_key(options.cancel_key);
  message.set_numbered(options.numbered);
  if constexpr (requires { message.request_number(); }) message.set_request_number(options.request_number);
  message.set_lease(static_cast<std::uint32_t>(options.lease));
  if constexpr (requires { message.min_index(); }) {
    message.set_min_index(options.min_index.value);
    if (options.min_index) message.set_min_index_timeout_ns(options.min_index_timeout.count());
    message.set_forward_timeout_ns(options.forward_timeout.count());
  }
}

template <class Message>
command::Options options_in(const Message& message) {
  command::Options options{.linearizable_timeout = std::chrono::nanoseconds(message.linearizable_timeout_ns()),
                           .term = Term{message.term()},
                           .step = message.step(),
                           .cancel_key = message.cancel_key(),
                           .lease = static_cast<command::Lease>(message.lease()),
                           .numbered = message.numbered()};
  if constexpr (requires { message.request_number(); }) options.request_number = message.request_number();
  if constexpr (requires { message.min_index(); }) {
    options.min_index = Index{message.min_index()};
    options.min_index_timeout = std::chrono::nanoseconds(message.min_index_timeout_ns());
    options.forward_timeout = std::chrono::nanoseconds(message.forward_timeout_ns());
  }
  return options;
}

}  // namespace rq::database
