// The limits of the relay RPC (docs/formats/relay.md), and the conversion of a request's head. Pure.
#pragma once

#include <chrono>
#include <cstddef>

#include "http/server.h"
#include "relay/relay.pb.h"

namespace rq::relay {

namespace wire = pb::relay;

inline constexpr std::size_t kPartBytes = std::size_t{256} << 10;  // that one call carries, roughly
// The receiver replies to Open and Read after this time at the latest, and a sender that does not read pings as often.
inline constexpr auto kHeartbeat = std::chrono::seconds(2);
inline constexpr auto kCallTimeout = std::chrono::seconds(10);
inline constexpr auto kSessionTimeout = std::chrono::seconds(15);  // without any call

void fill(wire::RequestHead& out, const http::Request& request);
http::Request request_of(const wire::RequestHead& head);

}  // namespace rq::relay
