// -otlp-endpoint: the counters of /debug/vars go to an OpenTelemetry collector, every -otlp-interval and once more at
// the end.
//
// What the collector doesn't take is not sent again: values are cumulative, the next message has them too.
#pragma once

#include <memory>

#include "hosting/part.h"

namespace rq::ops {

std::unique_ptr<hosting::Part> make_telemetry();

}  // namespace rq::ops
