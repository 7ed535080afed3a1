#include "app/rqlited/discovery.h"

#include <algorithm>
#include <cstdlib>
#include <mutex>
#include <optional>

#include "base/address.h"
#include "base/expand.h"
#include "base/go_json.h"
#include "base/go_text.h"
#include "base/letters.h"
#include "base/log.h"
#include "base/strings.h"
#include "discovery/consul_key.h"
#include "discovery/etcd_key.h"
#include "text/decoder.h"

namespace rq::app {
namespace {

using discovery::DnsNames;
using discovery::LeaderKey;

constexpr auto kDoctorWaits = std::chrono::seconds(5);
constexpr std::size_t kConfigBytesMax = 1 << 20;
constexpr std::int64_t kRegisterEvery = 1'000'000'000, kReportEvery = 10'000'000'000;  // ns, for /status

// The JSON of -disco-config: a file's, or the text itself.
Result<std::string> json_of(const std::string& config, io::Disk& disk) {
  const std::size_t begin = config.find_first_not_of(" \t\r\n");
  if (begin == std::string::npos) return std::string();
  Result<std::string> text = config[begin] == '{' ? config : io::read_file(disk, config, kConfigBytesMax);
  if (!text)
    return fail(Errc::BadRequest,
                json_problem(config, rapidjson::kParseErrorValueInvalid, begin) + " (" + text.error().text() + ")");
  RQ_TRY(const std::string decoded, text::decode(*text));
  Expanded expanded = expand_variables(decoded, std::getenv);
  for (const std::string& name : expanded.unset)
    log::warn("disco", "-disco-config refers to the environment variable $" + name + ", which is not set");
  return std::move(expanded.json);
}

void name_unknown(const std::vector<std::string>& names) {
  for (const std::string& name : names)
    log::warn("disco", "-disco-config has an unknown key, which is ignored: " + name);
}

}  // namespace

// Notes when the store answered last.
class Discovery::WatchedKey final : public LeaderKey {
 public:
  WatchedKey(std::unique_ptr<LeaderKey> key, const Clock& clock) : key_(std::move(key)), clock_(clock) {}

  Result<std::optional<Found>> read(const net::Patience& patience) override { return noted(key_->read(patience)); }
  Result<bool> create(const discovery::LeaderNote& note, const net::Patience& patience) override {
    return noted(key_->create(note, patience));
  }
  Result<bool> replace(const discovery::LeaderNote& note, const std::string& version,
                       const net::Patience& patience) override {
    return noted(key_->replace(note, version, patience));
  }
  std::string name() const override { return key_->name(); }
  std::string removal_command() const override { return key_->removal_command(); }

  void status(JsonTree& tree) const {
    const std::lock_guard lock(mutex_);
    tree["last_contact"] = contact_ ? rfc3339_text(*contact_) : "0001-01-01T00:00:00Z";
    if (!error_.empty()) tree["last_error"] = error_;
  }

 private:
  template <class Answer>
  Answer noted(Answer answer) {
    if (!answer && answer.error().code == Errc::Canceled) return answer;
    const std::lock_guard lock(mutex_);
    error_ = answer ? "" : answer.error().text();
    if (answer) contact_ = clock_.wall();
    return answer;
  }

  const std::unique_ptr<LeaderKey> key_;
  const Clock& clock_;
  mutable std::mutex mutex_;  // guards all below
  std::optional<WallTime> contact_;
  std::string error_;
};

Discovery::Discovery(std::string mode) : mode_(std::move(mode)) {}
Discovery::~Discovery() = default;
LeaderKey* Discovery::key() const { return key_.get(); }

Result<std::unique_ptr<Discovery>> Discovery::create(const config::Options& options, io::Disk& disk,
                                                     const Clock& clock) {
  if (options.disco_mode.empty()) return nullptr;
  std::unique_ptr<Discovery> out(new Discovery(options.disco_mode));
  if (const Result<> prepared = out->prepare(options, disk, clock); !prepared)
    return fail(prepared.error().code, "clustering failure: " + prepared.error().text());
  log::info("rqlited", "discovery mode: " + options.disco_mode);
  return out;
}

Result<> Discovery::prepare(const config::Options& options, io::Disk& disk, const Clock& clock) {
  const auto failed = [](const std::string& what, const Error& error) {
    return fail(error.code, what + ": " + error.text());
  };
  const Result<std::string> json = json_of(options.disco_config, disk);
  if (mode_ == "dns" || mode_ == "dns-srv") {
    const auto problem = [&](const Error& error) { return failed("error reading DNS configuration", error); };
    if (!json) return problem(json.error());
    Result<discovery::DnsConfig> config = discovery::dns_config(*json);
    if (!config) return problem(config.error());
    name_unknown(config->unknown);
    if (config->port == 0) config->port = parse_address(options.raft_addr).value_or(Address()).port;
    const char* const fixed = std::getenv("RQLITE_DISCO_DNS_HOSTS");
    dns_ = std::make_shared<DnsNames>(*std::move(config),
                                      mode_ == "dns" ? DnsNames::Records::Addresses : DnsNames::Records::Services,
                                      mode_ == "dns" && fixed != nullptr ? fixed : "", clock);
    return {};
  }
  const bool consul = mode_ == "consul-kv";
  const std::string what = std::string("failed to start discovery service: create ") + (consul ? "Consul" : "etcd");
  if (!json) return failed(what + " config", json.error());
  const auto use = [&](const auto& config, auto make_key) -> Result<> {
    if (!config) return failed(what + " config", config.error());
    name_unknown(config->unknown);
    Result<std::unique_ptr<LeaderKey>> key = make_key(*config, options.disco_key);
    if (!key) return failed(what + " client", key.error());
    key_ = std::make_unique<WatchedKey>(*std::move(key), clock);
    return {};
  };
  if (!consul) return use(discovery::etcd_config(*json), discovery::etcd_key);
  return use(discovery::consul_config(*json, std::getenv), discovery::consul_key);
}

void Discovery::status(JsonTree& tree) const {
  if (dns_) return dns_->status(tree);
  tree["mode"] = mode_;
  tree["name"] = key_->name();
  tree["register_interval"] = kRegisterEvery;
  tree["report_interval"] = kReportEvery;
  key_->status(tree);
}

std::optional<ops::Finding> look_at_discovery(const config::Options& options, io::Disk& disk, const Clock& clock) {
  using Level = ops::Finding::Level;
  const auto found = [](Level level, const std::string& text, const char* advice = "") {
    return ops::Finding{level, "discovery", text, advice};
  };
  const Result<std::unique_ptr<Discovery>> discovery = Discovery::create(options, disk, clock);
  if (!discovery) return found(Level::Bad, discovery.error().text(), "correct -disco-config");
  if (!*discovery) return std::nullopt;
  const net::Patience patience{.deadline = clock.now() + kDoctorWaits, .canceled = {}};
  if (const auto names = (*discovery)->names()) {
    const Result<std::vector<std::string>> addresses = names->look_up(patience);
    if (!addresses)
      return found(addresses.error().code == Errc::NotFound ? Level::Warning : Level::Bad, addresses.error().text(),
                   "check the name in -disco-config, or add DNS records for the nodes");
    return found(Level::Ok, "discovered node addresses: " + joined(*addresses));
  }
  LeaderKey& key = *(*discovery)->key();
  const Result<std::optional<LeaderKey::Found>> leader = key.read(patience);
  if (!leader && leader.error().code == Errc::Corrupt)
    return found(Level::Bad, "key " + key.name() + " does not contain a valid leader record: " + leader.error().text(),
                 "use a different -disco-key, or delete the key");
  if (!leader)
    return found(Level::Bad, leader.error().text(),
                 "check -disco-config, and that the service is running and reachable");
  if (!*leader)
    return found(Level::Ok, "there is no key " + key.name() + " yet: the first new node bootstraps a cluster");
  return found(Level::Ok, "key " + key.name() + " names " + (*leader)->note.node_id + " at " +
                              (*leader)->note.raft_addr + " as the leader");
}

// Of a URL: the user's name and password, and what stands behind a question mark, where web hooks often have a token.
static std::string shown_url(std::string url, std::size_t host) {
  const std::size_t at = url.rfind('@', url.find_first_of("/?#", host));
  if (at != std::string::npos && at > host) url.replace(host, at - host, "...");
  const std::size_t query = url.find('?', host);
  if (query != std::string::npos) url.replace(query + 1, std::string::npos, "...");
  return url;
}

std::vector<std::string> without_secrets(std::vector<std::string> arguments) {
  for (std::string& argument : arguments) {
    const std::size_t json = argument.find('{');
    if (json == std::string::npos) {
      const std::size_t url = argument.find("://");
      if (url != std::string::npos) argument = shown_url(argument, url + 3);
      continue;
    }
    const std::string lower = lower_case(argument.substr(json));
    for (const char* word : {"password", "token", "key_pem"})
      if (lower.find(word) != std::string::npos) argument.replace(json, std::string::npos, "{...}");
  }
  return arguments;
}

}  // namespace rq::app
