#include "discovery/etcd_key.h"

#include <algorithm>
#include <charconv>

#include "base/assert.h"
#include "discovery/etcd_api.h"
#include "discovery/store_client.h"

namespace rq::discovery {
namespace {

using Type = EtcdRequest::Type;

constexpr std::chrono::nanoseconds kShareMin = std::chrono::seconds(1);  // of the time, for one of several servers

class EtcdKey final : public LeaderKey {
 public:
  EtcdKey(EtcdConfig config, std::string key, std::unique_ptr<StoreClient> http)
      : config_(std::move(config)), key_(std::move(key)), http_(std::move(http)) {}

  Result<std::optional<Found>> read(const net::Patience& patience) override;
  Result<bool> create(const LeaderNote& note, const net::Patience& patience) override {
    return put(note, std::nullopt, patience);
  }
  Result<bool> replace(const LeaderNote& note, const std::string& version, const net::Patience& patience) override {
    std::int64_t revision = 0;
    RQ_ASSERT(std::from_chars(version.data(), version.data() + version.size(), revision).ec == std::errc());
    return put(note, revision, patience);
  }
  std::string name() const override { return key_; }
  std::string removal_command() const override { return "etcdctl del " + shell_word(key_); }

 private:
  Result<bool> put(const LeaderNote& note, std::optional<std::int64_t> revision, const net::Patience& patience);
  Result<EtcdResponse> ask(const EtcdRequest& request, const net::Patience& patience);
  Result<EtcdResponse> ask_as_user(const EtcdCall& call, const EtcdRequest& request);
  Result<EtcdResponse> send(const EtcdCall& call, const EtcdRequest& request);

  const EtcdConfig config_;
  const std::string key_;
  const std::unique_ptr<StoreClient> http_;
  std::size_t server_ = 0;  // who answered last
  std::string token_;       // of the user; empty: not asked for yet, or no longer good
  bool grpc_ = false;       // server_'s gateway cannot be used
};

// One request to one server: through its gateway, or over gRPC if the gateway cannot serve this client.
Result<EtcdResponse> EtcdKey::send(const EtcdCall& call, const EtcdRequest& request) {
  if (grpc_) return call_grpc(call, request);
  Result<EtcdResponse> gateway = call_gateway(call, request);
  if (gateway || gateway.error().code != Errc::Unsupported) return gateway;
  grpc_ = true;
  Result<EtcdResponse> response = call_grpc(call, request);
  if (!response) response.error().detail += " (over gRPC, because " + gateway.error().detail + ")";
  return response;
}

Result<EtcdResponse> EtcdKey::ask_as_user(const EtcdCall& call, const EtcdRequest& request) {
  for (bool renewed = false;; renewed = true) {
    if (token_.empty() && !config_.username.empty()) {
      Result<EtcdResponse> answer = send(
          call, {.type = Type::Authenticate, .key = config_.username, .value = config_.password});
      if (answer)
        token_ = answer->value;
      else if (answer.error().detail.find("authentication is not enabled") == std::string::npos)
        return fail(
            answer.error().code == Errc::Canceled ? Errc::Canceled : Errc::Unreachable,  // nothing was asked yet
            answer.error().detail);
    }
    Result<EtcdResponse> answer = send(call, request);
    if (answer || answer.error().code != Errc::Unauthorized || token_.empty() || renewed) return answer;
    token_.clear();  // they end after five minutes of silence: refused, so nothing was done
  }
}

Result<EtcdResponse> EtcdKey::ask(const EtcdRequest& request, const net::Patience& patience) {
  Error last{Errc::Timeout, "timed out waiting for a response"};
  for (std::size_t tried = 0; tried < config_.servers.size(); ++tried) {
    const std::chrono::nanoseconds left = patience.deadline - std::chrono::steady_clock::now();
    if (left.count() <= 0) break;
    std::chrono::nanoseconds most = left;  // one that is silent leaves time for the others
    if (tried + 1 < config_.servers.size())
      most = config_.dial_timeout.count() > 0
                 ? config_.dial_timeout
                 : std::max(kShareMin, left / static_cast<int>(config_.servers.size() - tried));
    Result<EtcdResponse> answer = ask_as_user({*http_, config_.servers[server_], token_, patience, most}, request);
    if (answer) return answer;
    last = answer.error();
    if (last.code == Errc::Canceled || last.code == Errc::Unauthorized) break;
    server_ = (server_ + 1) % config_.servers.size();
    grpc_ = false;
    if (request.type == Type::Put && last.code != Errc::Unreachable) break;  // it may have been done
  }
  return fail(std::move(last));
}

Result<std::optional<LeaderKey::Found>> EtcdKey::read(const net::Patience& patience) {
  RQ_TRY(const EtcdResponse answer, ask({.type = Type::Range, .key = key_}, patience));
  if (!answer.succeeded) return std::optional<Found>();
  RQ_TRY(LeaderNote note, decode_note(answer.value));
  return std::optional(Found{std::move(note), std::to_string(answer.revision)});
}

Result<bool> EtcdKey::put(const LeaderNote& note, std::optional<std::int64_t> revision, const net::Patience& patience) {
  RQ_TRY(const EtcdResponse answer,
         ask({.type = Type::Put, .key = key_, .value = encode(note), .revision = revision}, patience));
  return answer.succeeded;
}

}  // namespace

Result<std::unique_ptr<LeaderKey>> etcd_key(const EtcdConfig& config, const std::string& folder) {
  const bool tls = std::ranges::any_of(config.servers, &web::Endpoint::tls);
  RQ_TRY(auto http, StoreClient::create(config.tls, tls));
  return std::make_unique<EtcdKey>(config, "/" + folder + "/leader", std::move(http));
}

}  // namespace rq::discovery
