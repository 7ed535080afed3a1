#include "discovery/dns.h"

#include <algorithm>
#include <atomic>
#include <condition_variable>

#include "base/address.h"
#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "base/strings.h"

namespace rq::discovery {
namespace {

using std::chrono::milliseconds;

constexpr unsigned kLookUpsAtOnce = 8;
constexpr auto kGlance = milliseconds(20);          // how often `canceled` is asked
constexpr auto kOtherTargets = milliseconds(1000);  // they may take this much longer than the first one did

// The addresses of several names, asked for at the same time.
class Targets {
 public:
  Targets(const std::vector<net::Service>& services, SteadyTime deadline, const Clock& clock)
      : clock_(clock), left_(services.size()) {
    for (const net::Service& service : services) asked_.push_back({service, {}});
    patience_ = {.deadline = deadline, .canceled = [this] { return over_.load(); }};
  }
  // The workers have ended what they do here when it returns.
  Result<> ask(Workers& workers, const net::Patience& patience) {
    for (Asked& one : asked_)
      if (!workers.post([this, &one] { answer(one); })) answer(one);
    SteadyTime until = patience.deadline;
    bool canceled = false;
    for (std::optional<SteadyTime> first; wait(first);) {
      if (first) until = std::min(until, *first + kOtherTargets);
      canceled = canceled || (patience.canceled && patience.canceled());
      if (canceled || clock_.now() >= until) over_ = true;
    }
    if (canceled) return fail(Errc::Canceled, "canceled");
    if (!first_) return fail(error_);
    return {};
  }
  std::vector<std::string> addresses() const {
    std::vector<std::string> out;
    for (const Asked& one : asked_)
      for (const std::string& address : one.addresses) out.push_back(to_string(Address{address, one.service.port}));
    return out;
  }

 private:
  struct Asked {
    net::Service service;
    std::vector<std::string> addresses;
  };
  // False: all have ended.
  bool wait(std::optional<SteadyTime>& first) {
    std::unique_lock lock(mutex_);
    if (left_ > 0) changed_.wait_for(lock, kGlance);
    first = first_;
    return left_ > 0;
  }
  void answer(Asked& one) {
    // the dot: it is complete, no search domain belongs to it
    Result<std::vector<std::string>> found = net::addresses_of(one.service.host + ".", patience_);
    const std::lock_guard lock(mutex_);
    if (found)
      one.addresses = *std::move(found);
    else
      error_ = {found.error().code, one.service.host + ": " + found.error().detail};
    if (!first_ && !one.addresses.empty()) first_ = clock_.now();
    --left_;
    changed_.notify_all();
  }

  const Clock& clock_;
  std::vector<Asked> asked_;
  net::Patience patience_;
  std::atomic<bool> over_{false};
  std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  std::size_t left_;
  std::optional<SteadyTime> first_;  // when one was found
  Error error_;
};

}  // namespace

DnsNames::DnsNames(DnsConfig config, Records records, std::string fixed, const Clock& clock)
    : config_(std::move(config)), records_(records), fixed_(std::move(fixed)), clock_(clock),
      look_ups_("names", kLookUpsAtOnce) {}

std::string DnsNames::name() const {
  return records_ == Records::Addresses ? config_.name : "_" + config_.service + "._tcp." + config_.name;
}

Result<DnsNames::Texts> DnsNames::look_up(const net::Patience& patience) {
  const std::vector<std::string_view> fixed = list_items(fixed_, "");
  Result<Texts> found = fixed_.empty() ? ask(patience) : Texts(fixed.begin(), fixed.end());
  if (found) {
    std::ranges::sort(*found);
    found->erase(std::ranges::unique(*found).begin(), found->end());
  }
  const std::lock_guard lock(mutex_);
  error_ = found ? "" : found.error().detail;
  if (!found) return found;
  contact_ = clock_.wall();
  if (*found != last_)
    log::info(records_ == Records::Addresses ? "disco-dns" : "disco-dnssrv",
              "resolved addresses: [" + joined(*found, " ") + "]");
  last_ = *found;
  return found;
}

Result<DnsNames::Texts> DnsNames::ask(const net::Patience& patience) {
  Result<Texts> found = records_ == Records::Services ? ask_for_services(patience)
                                                      : net::addresses_of(config_.name, patience);
  if (!found) {
    const bool nothing = found.error().code == Errc::NotFound;
    return fail(found.error().code,
                name() + ": " + found.error().detail +
                    (nothing ? " (on Kubernetes its service needs publishNotReadyAddresses: true)" : ""));
  }
  if (records_ == Records::Addresses)
    for (std::string& address : *found) address = to_string(Address{address, config_.port});
  return found;
}

Result<DnsNames::Texts> DnsNames::ask_for_services(const net::Patience& patience) {
  RQ_TRY(const std::vector<net::Service> services, net::services_of(name(), patience));
  Targets targets(services, patience.deadline, clock_);
  RQ_CHECK(targets.ask(look_ups_, patience));
  return targets.addresses();
}

void DnsNames::status(JsonTree& tree) const {
  tree["mode"] = records_ == Records::Addresses ? "dns" : "dns-srv";
  tree["name"] = config_.name;
  if (records_ == Records::Addresses) {
    tree["port"] = static_cast<std::uint64_t>(config_.port);
  } else {
    tree["service"] = config_.service;
    tree["dns_name:"] = name();  // with that colon, as rqlite has it
  }
  const std::lock_guard lock(mutex_);
  if (!error_.empty()) tree["last_error"] = error_;
  if (!contact_) return;
  tree["last_contact"] = rfc3339_text(*contact_);
  tree["last_addresses"].set_raw(json_strings(last_));
}

}  // namespace rq::discovery
