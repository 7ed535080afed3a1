#include "discovery/consul_key.h"

#include <fstream>
#include <iterator>

#include "base/go_text.h"
#include "base/json_reader.h"
#include "discovery/store_client.h"
#include "web/url_text.h"

namespace rq::discovery {
namespace {

class ConsulKey final : public LeaderKey {
 public:
  ConsulKey(ConsulConfig config, std::string key, std::unique_ptr<StoreClient> http)
      : config_(std::move(config)), key_(std::move(key)), http_(std::move(http)) {}

  Result<std::optional<Found>> read(const net::Patience& patience) override;
  Result<bool> create(const LeaderNote& note, const net::Patience& patience) override {
    return put(note, "0", patience);  // 0: only if there is none
  }
  Result<bool> replace(const LeaderNote& note, const std::string& version, const net::Patience& patience) override {
    return put(note, version, patience);
  }
  std::string name() const override { return key_; }
  std::string removal_command() const override {
    std::string options;
    for (const auto& [name, value] :
         {std::pair(" -datacenter=", &config_.datacenter), std::pair(" -namespace=", &config_.space),
          std::pair(" -partition=", &config_.partition)})
      if (!value->empty()) options += name + shell_word(*value);
    return "consul kv delete" + options + " " + shell_word(key_);
  }

 private:
  Result<bool> put(const LeaderNote& note, const std::string& version, const net::Patience& patience);
  Result<web::Response> ask(std::string method, const std::string& query, std::string body,
                            const net::Patience& patience);

  const ConsulConfig config_;
  const std::string key_;
  const std::unique_ptr<StoreClient> http_;
};

Result<std::string> token_in(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return fail(Errc::Io, "token_file " + path + " can't be read");
  std::string token{std::istreambuf_iterator<char>(file), {}};
  token.erase(token.find_last_not_of(" \t\r\n") + 1);
  return token;
}

Result<web::Response> ConsulKey::ask(std::string method, const std::string& query, std::string body,
                                     const net::Patience& patience) {
  web::Request request{.method = std::move(method),
                       .target = "/v1/kv/" + web::url_escaped(key_, "/") + "?" + query,
                       .body = std::move(body)};
  for (const auto& [name, value] : {std::pair("&dc=", &config_.datacenter), std::pair("&ns=", &config_.space),
                                    std::pair("&partition=", &config_.partition)})
    if (!value->empty()) request.target += name + web::url_escaped(*value);
  std::string token = config_.token;
  if (!config_.token_file.empty()) {  // anew each time: what writes it renews it
    RQ_TRY(token, token_in(config_.token_file));
  }
  if (!token.empty()) request.headers.emplace_back("X-Consul-Token", token);
  if (!config_.user.empty()) request.headers.emplace_back("Authorization", web::basic_authorization(config_.user));
  return http_->exchange(config_.server, request, patience);
}

Result<std::optional<LeaderKey::Found>> ConsulKey::read(const net::Patience& patience) {
  RQ_TRY(const web::Response response, ask("GET", "consistent", {}, patience));
  if (response.status == 404) return std::optional<Found>();
  if (response.status != 200) return fail(refusal(config_.server, response, response.body));
  const JsonDocument document(response.body);
  const auto index = document.front()["ModifyIndex"].as<std::uint64_t>();
  const JsonValue value = document.front()["Value"];
  if (!index || !value)
    return fail(Errc::Internal,
                config_.server.name() + " sent a response that is not from Consul; check the address in -disco-config");
  RQ_TRY(LeaderNote note, decode_note(decode_base64(value.c_str()).value_or("")));
  return std::optional(Found{std::move(note), std::to_string(*index)});
}

Result<bool> ConsulKey::put(const LeaderNote& note, const std::string& version, const net::Patience& patience) {
  RQ_TRY(const web::Response response, ask("PUT", "cas=" + web::url_escaped(version), encode(note), patience));
  if (response.status != 200) return fail(refusal(config_.server, response, response.body));
  // Not starts_with(): GCC 12 takes the body for uninitialized there.
  if (response.body.compare(0, 4, "true") == 0) return true;
  if (response.body.compare(0, 5, "false") == 0) return false;
  return fail(Errc::Internal,
              config_.server.name() + " sent a response that is not from Consul; check the address in -disco-config");
}

}  // namespace

Result<std::unique_ptr<LeaderKey>> consul_key(const ConsulConfig& config, const std::string& folder) {
  if (folder.empty() || folder.starts_with('/'))
    return fail(Errc::BadRequest, "-disco-key must not be empty or begin with a slash");
  RQ_TRY(auto http, StoreClient::create(config.tls, config.server.tls));
  return std::make_unique<ConsulKey>(config, folder + "/leader", std::move(http));
}

}  // namespace rq::discovery
