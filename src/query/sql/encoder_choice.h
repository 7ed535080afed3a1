// How the components that run SQL learn of result formats, without depending on any (sql/encoder.h).
#pragma once

#include <cstdint>

namespace rq::sql {

class Encoder;

// Returns the encoder that pb::Request::render asks for. Null stands for a server that has the API's JSON only.
using EncoderChoice = const Encoder& (*)(std::uint32_t render);

}  // namespace rq::sql
