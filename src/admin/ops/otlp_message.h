// The counters of /debug/vars as an OpenTelemetry export request, with the names, kinds and units of rqlite v10.
#pragma once

#include <map>
#include <string>

#include "base/clock.h"
#include "base/metrics.h"
#include "ops/database_summary.h"

namespace rq::ops {

using Attributes = std::map<std::string, std::string>;

// Those in OTEL_RESOURCE_ATTRIBUTES ("team=db,zone=a%20b") and OTEL_SERVICE_NAME, before `own`; empty texts: unset.
// What can't be read is passed over, as the standard has it.
Attributes resource_attributes(Attributes own, std::string_view from_environment, std::string_view service_name);

// `key=value` pairs between commas, percent-encoded: also how OTEL_EXPORTER_OTLP_HEADERS is written.
std::map<std::string, std::string> parse_pairs(std::string_view text);

// Serialised. `started`: since when the counters count. The series of `node` have the attribute `database`.
std::string otlp_message(const Metrics& metrics, const health::Node& node, const Attributes& resource,
                         const std::string& version, WallTime started, WallTime now);

// Why the collector took some of it not; empty: it took all. `response` as it came.
std::string rejected(std::string_view response);

}  // namespace rq::ops
