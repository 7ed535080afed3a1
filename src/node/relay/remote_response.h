// Turns the head of a relayed response into an http::Response, whose body or WebSocket then uses the channel.
//
// If the session fails, a body ends with a connection reset and a WebSocket is closed. Threads: the channel's.
#pragma once

#include <memory>

#include "relay/channel.h"

namespace rq::relay {

http::Response response_of(wire::ResponseHead&& head, std::shared_ptr<Channel> channel);

}  // namespace rq::relay
