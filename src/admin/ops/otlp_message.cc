#include "ops/otlp_message.h"

#include <malloc.h>

#include <optional>

#include "base/strings.h"
#include "base/this_process.h"
#include "ops/metrics_page.h"
#include "ops/otlp.pb.h"
#include "ops/stacks.h"

namespace rq::ops {
namespace {

constexpr const char* kScope = "github.com/rqlite/rqlite/v10/otlp";

std::string_view unit_of(std::string_view map, std::string_view key) {
  if (key.find("duration") != std::string_view::npos) return key.ends_with("_us") ? "us" : "ms";
  if (key.ends_with("_ratio")) return "1";
  if (key.ends_with("_bytes") || (map == "db" && (key == "precompact_wal_size" || key == "compacted_wal_size")) ||
      (map == "snapshot" && key == "persist_size"))
    return "By";
  return "";
}

std::uint64_t nanoseconds(WallTime time) { return static_cast<std::uint64_t>(time.time_since_epoch().count()); }

class Scope {
 public:
  Scope(otlp::ScopeMetrics& out, WallTime started, WallTime now)
      : out_(out), started_(nanoseconds(started)), now_(nanoseconds(now)) {}

  otlp::NumberDataPoint& add(std::string name, std::string_view unit, bool gauge, bool grows) {
    otlp::Metric& metric = *out_.add_metrics();
    metric.set_name(std::move(name));
    metric.set_unit(std::string(unit));
    if (!gauge) {
      metric.mutable_sum()->set_aggregation_temporality(otlp::CUMULATIVE);
      metric.mutable_sum()->set_is_monotonic(grows);
    }
    return add_point();
  }
  // To the metric that was added last.
  otlp::NumberDataPoint& add_point() {
    otlp::Metric& metric = *out_.mutable_metrics()->rbegin();
    const bool gauge = !metric.has_sum();
    otlp::NumberDataPoint& point = gauge ? *metric.mutable_gauge()->add_data_points()
                                         : *metric.mutable_sum()->add_data_points();
    if (!gauge) point.set_start_time_unix_nano(started_);
    point.set_time_unix_nano(now_);
    return point;
  }

 private:
  otlp::ScopeMetrics& out_;
  const std::uint64_t started_, now_;
};

void put_counters(Scope scope, const Metrics& metrics) {
  for (const auto& [map, counters] : metrics.maps())
    for (const auto& [key, counter] : counters) {
      const bool grows = only_grows(map, key);
      otlp::NumberDataPoint& point = scope.add("rqlite." + map + "." + key, unit_of(map, key), !grows, grows);
      if (key.ends_with("_ratio"))
        point.set_as_double(static_cast<double>(counter.value()));
      else
        point.set_as_int(counter.value());
    }
}

void set_attribute(auto& owner, const std::string& key, const std::string& value) {
  otlp::KeyValue& attribute = *owner.add_attributes();
  attribute.set_key(key);
  attribute.mutable_value()->set_string_value(value);
}

void put_databases(Scope scope, const health::Node& node) {
  if (node.databases_size() < 2) return;
  const auto put_family = [&](const DatabaseFamily& family) {
    const std::string name = "rqlite.database." + std::string(family.name);
    const std::string_view unit = name.ends_with("bytes") ? "By" : name.ends_with("seconds") ? "s" : "";
    bool first = true;
    for (const health::Database& database : node.databases()) {
      const std::optional<std::int64_t> value = family.value(database);
      if (!value) continue;
      otlp::NumberDataPoint& point = std::exchange(first, false)
                                         ? scope.add(name, unit, !family.counter, family.counter)
                                         : scope.add_point();
      point.set_as_int(*value);
      set_attribute(point, "database", database.name());
      if (family.name == "state") set_attribute(point, "state", database.state());
    }
  };
  put_family({.name = "state", .value = [](const health::Database&) { return std::optional<std::int64_t>(1); }});
  for (const DatabaseFamily& family : database_families()) put_family(family);
}

// Those of Go's runtime that a process without it has, too. All go up and down.
void put_process(Scope scope) {
  const struct mallinfo2 memory = ::mallinfo2();
  scope.add("go.memory.used", "By", false, false)
      .set_as_int(static_cast<std::int64_t>(memory.uordblks + memory.hblkhd));
  scope.add("go.goroutine.count", "{goroutine}", false, false).set_as_int(thread_count());
  scope.add("go.processor.limit", "{thread}", false, false).set_as_int(usable_cores());
}

}  // namespace

std::map<std::string, std::string> parse_pairs(std::string_view text) {
  std::map<std::string, std::string> out;
  for (const std::string_view pair : list_items(text, " ")) {
    const std::size_t equals = pair.find('=');
    if (equals == std::string_view::npos) continue;
    const auto key = percent_decode(trimmed(pair.substr(0, equals), " "));
    auto value = percent_decode(trimmed(pair.substr(equals + 1), " "));
    if (key && value && !key->empty()) out[*key] = *std::move(value);
  }
  return out;
}

Attributes resource_attributes(Attributes own, std::string_view from_environment, std::string_view service_name) {
  Attributes out = parse_pairs(from_environment);
  if (!service_name.empty()) out["service.name"] = service_name;
  out.merge(own);
  return out;
}

std::string otlp_message(const Metrics& metrics, const health::Node& node, const Attributes& resource,
                         const std::string& version, WallTime started, WallTime now) {
  otlp::ExportRequest request;
  otlp::ResourceMetrics& of_resource = *request.add_resource_metrics();
  for (const auto& [key, value] : resource) set_attribute(*of_resource.mutable_resource(), key, value);
  otlp::ScopeMetrics& scope = *of_resource.add_scope_metrics();
  scope.mutable_scope()->set_name(kScope);
  scope.mutable_scope()->set_version(version);
  put_counters(Scope(scope, started, now), metrics);
  put_databases(Scope(scope, started, now), node);
  put_process(Scope(scope, started, now));
  return request.SerializeAsString();
}

std::string rejected(std::string_view response) {
  otlp::ExportResponse answer;
  if (!answer.ParseFromArray(response.data(), static_cast<int>(response.size()))) return {};
  const auto& part = answer.partial_success();
  if (part.rejected_data_points() == 0) return {};
  return std::to_string(part.rejected_data_points()) + " values were rejected: " + part.error_message();
}

}  // namespace rq::ops
