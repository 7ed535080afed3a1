#include "ops/telemetry.h"

#include <atomic>
#include <cstdlib>
#include <future>
#include <mutex>
#include <optional>

#include "base/address.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/loop.h"
#include "hosting/monitor.h"
#include "ops/counters.h"
#include "ops/otlp_message.h"
#include "web/client.h"
#include "web/grpc.h"

namespace rq::ops {
namespace {

constexpr const char* kModule = "otlp-metrics";
constexpr const char* kMethod = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";
constexpr auto kTime = std::chrono::seconds(10);     // for one message: the standard's default
constexpr auto kLastTime = std::chrono::seconds(5);  // for the one at the end, beside the stop of the server;
constexpr auto kLastWait = std::chrono::seconds(1);  // and so long it may hold up the process behind that
constexpr auto kTellAgain = std::chrono::hours(1);

// The variables of the standard; one for metrics alone counts more.
std::string variable(const std::string& end) {
  for (const char* begin : {"OTEL_EXPORTER_OTLP_METRICS_", "OTEL_EXPORTER_OTLP_"})
    if (const char* value = std::getenv((begin + end).c_str()); value != nullptr && *value != '\0') return value;
  return {};
}

std::string_view environment(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? std::string_view() : std::string_view(value);
}

// How messages get to the collector.
class Exporter {
 public:
  Exporter(const config::Options& options, bool by_grpc)
      : to_{.tls = !options.otlp_insecure, .address = *parse_address(options.otlp_endpoint)}, by_grpc_(by_grpc),
        headers_(headers()), grpc_(tls_of(options)), http_({.tls = tls_of(options)}) {}

  // The error's detail is for the log.
  Result<> send(const std::string& message, std::chrono::nanoseconds time) {
    RQ_TRY(const std::string response,
           by_grpc_ ? grpc_.call(to_, kMethod, message, headers_, time) : post(message, time));
    const std::string rejected = ops::rejected(response);
    return rejected.empty() ? Result<>() : fail(Errc::BadRequest, to_.name() + ": " + rejected);
  }
  void cancel() {
    grpc_.cancel();
    http_.cancel();
  }

 private:
  static tls::ClientOptions tls_of(const config::Options& options) {
    return {.cert_file = options.otlp_cert,
            .key_file = options.otlp_key,
            .ca_file = options.otlp_ca_cert,
            .verify_server = !options.otlp_no_verify};
  }
  static web::Headers headers() {
    const auto pairs = parse_pairs(variable("HEADERS"));
    return {pairs.begin(), pairs.end()};
  }
  Result<std::string> post(const std::string& message, std::chrono::nanoseconds time) {
    web::Request request{.method = "POST", .target = "/v1/metrics", .headers = headers_, .body = message};
    request.headers.emplace_back("Content-Type", "application/x-protobuf");
    RQ_TRY(const web::Response response, http_.exchange(to_, request, {.whole = time}));
    if (response.status / 100 == 2) return response.body;
    return fail(Errc::BadRequest, to_.name() + ": HTTP status " + response.status_text());
  }

  const web::Endpoint to_;
  const bool by_grpc_;
  const web::Headers headers_;
  web::GrpcClient grpc_;
  web::Client http_;
};

class Telemetry final : public hosting::Part {
 public:
  void start(const hosting::Surroundings& around) override {
    if (around.options.otlp_endpoint.empty()) return;
    around_.emplace(around);
    std::string protocol = variable("PROTOCOL");
    if (!protocol.empty() && protocol != "grpc" && protocol != "http/protobuf") {
      log::warn(kModule, "OTEL_EXPORTER_OTLP_PROTOCOL: " + protocol + " is not supported; using grpc");
      protocol.clear();
    }
    exporter_.emplace(around.options, protocol != "http/protobuf");
    log::info(kModule, "reporting metrics to " + around.options.otlp_endpoint + " every " +
                           go_duration_text(around.options.otlp_interval));
    loop_.wake_within(around.options.otlp_interval);
  }

  void process_status(JsonTree& tree) const override {
    if (!around_) return;
    JsonTree& own = tree["otlp_metrics"];
    own["endpoint"] = around_->options.otlp_endpoint;
    own["interval"] = go_duration_text(around_->options.otlp_interval);
    own["insecure"] = around_->options.otlp_insecure;
    own["no_verify"] = around_->options.otlp_no_verify;
    own["running"] = true;
  }

  void stop() override {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    if (around_) loop_.wake();
  }

  void finish() override {
    if (!around_) return;
    if (sent_last_.get_future().wait_for(kLastWait) != std::future_status::ready) exporter_->cancel();
    loop_.stop();
  }

 private:
  Pause pass() {
    const bool last = stopping_;
    report(exporter_->send(message(), last ? kLastTime : kTime));
    if (!last) return around_->options.otlp_interval;
    loop_.request_stop();
    sent_last_.set_value();
    return Loop::kUntilWoken;
  }

  // The databases close before the last message is sent.
  health::Node summary() {
    const std::lock_guard lock(mutex_);
    return stopping_ ? health::Node() : *around_->monitor.recent({}).self().status;
  }

  std::string message() {
    refresh_counters(around_->metrics, around_->node);
    const Attributes resource = resource_attributes(
        {{"service.name", "rqlite"},
         {"service.version", around_->program.version},
         {"service.instance.id", around_->node.identity().node_id},
         {"telemetry.sdk.name", "rqlite"},
         {"telemetry.sdk.language", "cpp"},
         {"telemetry.sdk.version", around_->program.version}},
        environment("OTEL_RESOURCE_ATTRIBUTES"), environment("OTEL_SERVICE_NAME"));
    return otlp_message(around_->metrics, summary(), resource, around_->program.version, around_->started,
                        around_->clock.wall());
  }

  // The same trouble is told once, and again after an hour.
  void report(const Result<>& sent) {
    const SteadyTime now = around_->clock.now();
    const std::string trouble = sent ? std::string() : sent.error().text();
    if (trouble == trouble_ && (sent || now - told_ < kTellAgain)) return;
    if (!sent)
      log::warn(kModule, "error exporting metrics: " + trouble);
    else
      log::info(kModule, "metrics export has resumed");
    trouble_ = trouble;
    told_ = now;
  }

  std::optional<hosting::Surroundings> around_;  // none: off
  std::optional<Exporter> exporter_;
  std::string trouble_;  // of the loop, like the next
  SteadyTime told_;
  std::mutex mutex_;  // held while stopping_ is set, and while the databases are read
  std::atomic<bool> stopping_{false};
  std::promise<void> sent_last_;
  Loop loop_{{"telemetry"}, [this] { return pass(); }};
};

}  // namespace

std::unique_ptr<hosting::Part> make_telemetry() { return std::make_unique<Telemetry>(); }

}  // namespace rq::ops
