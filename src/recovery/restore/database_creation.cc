#include "restore/database_creation.h"

#include <algorithm>
#include <future>
#include <map>

#include "base/log.h"
#include "base/strings.h"
#include "database/attached_catalog.h"
#include "restore/first_load.h"
#include "store/store.h"

namespace rq::restore {
namespace {

constexpr const char* kRestoreLog = "databases";
constexpr std::size_t kRequestsAtOnce = 8;
constexpr auto kCreationTime = std::chrono::seconds(70);  // more than the coordinator allows
constexpr auto kBetweenRounds = std::chrono::milliseconds(200);
constexpr int kAttemptsMax = 25;  // of one request: the nodes of a new cluster need a moment to report

catalog::Request creation_of(const PlannedDatabase& planned) {
  const archive::ListedDatabase& listed = planned.listed;
  return {.kind = catalog::Request::Kind::Create,
          .name = listed.name,
          .foreign_keys = listed.foreign_keys,
          .max_bytes = listed.max_bytes,
          .replicas = listed.nodes.empty() ? listed.replicas : static_cast<std::uint32_t>(listed.nodes.size()),
          .nodes = listed.nodes,
          .restore = true,
          .restore_from = planned.source};
}

class Creation {
 public:
  Creation(const std::vector<PlannedDatabase>& plan, database::Node& node, catalog::Service& databases,
           const std::atomic<bool>& stopping)
      : node_(node), databases_(databases), stopping_(stopping) {
    for (const PlannedDatabase& planned : plan) wanted_.emplace(planned.listed.name, creation_of(planned));
  }

  // True: nothing is left to do.
  Result<bool> round() {
    RQ_TRY(const catalog::Catalog catalog, database::catalog_in(node_.record()));
    RQ_TRY(std::vector<catalog::Request> requests, next_requests(catalog));
    if (requests.empty() && std::ranges::all_of(catalog.databases, [](const auto& one) {
          return one.second.state != catalog::State::Creating && one.second.state != catalog::State::Dropping;
        })) {
      report_fewer_replicas(catalog);
      return true;
    }
    requests.resize(std::min(requests.size(), kRequestsAtOnce));
    RQ_TRY(const bool progress, send(requests));
    if (!progress)
      (void)node_.view().wait_until(node_.clock().now() + kBetweenRounds, [this] { return stopping_.load(); });
    return false;
  }

 private:
  static void report_fewer_replicas(const catalog::Catalog& catalog) {
    for (const auto& [name, entry] : catalog.databases)
      if (entry.voters.size() < entry.replicas)
        log::warn(kRestoreLog, "database " + name + " is restored with " + std::to_string(entry.voters.size()) +
                                   " of its " + std::to_string(entry.replicas) +
                                   " replicas; it gets the others when more nodes join");
  }

  Result<std::vector<catalog::Request>> next_requests(const catalog::Catalog& catalog) const {
    std::vector<catalog::Request> requests;
    for (const auto& [name, entry] : catalog.databases) {
      const auto wanted = wanted_.find(name);
      const bool as_wanted = wanted != wanted_.end() && wanted->second.restore_from == entry.restore_from;
      // Only a database that waits for its data is certain to have none from clients.
      if (entry.restore_from.empty() && wanted != wanted_.end() && !as_wanted)
        return fail(Errc::Io, "database " + name + " already exists; drop it to let the restore continue");
      if (!entry.restore_from.empty() && (!as_wanted || entry.state == catalog::State::Lost))
        requests.push_back({.kind = catalog::Request::Kind::Drop, .name = name, .force = true});
    }
    if (!requests.empty()) return requests;
    for (const auto& [name, request] : wanted_)
      if (catalog.find(name) == nullptr) requests.push_back(request);
    return requests;
  }

  // True: one of them has succeeded.
  Result<bool> send(const std::vector<catalog::Request>& requests) {
    std::vector<std::future<Result<catalog::Service::Outcome>>> outcomes;
    for (const catalog::Request& request : requests) {
      const auto promise = std::make_shared<std::promise<Result<catalog::Service::Outcome>>>();
      outcomes.push_back(promise->get_future());
      databases_.request(request, kCreationTime, [promise](Result<catalog::Service::Outcome> outcome) {
        promise->set_value(std::move(outcome));
      });
    }
    bool progress = false;
    Result<> result;
    for (std::size_t i = 0; i < requests.size(); ++i) {
      while (outcomes[i].wait_for(std::chrono::milliseconds(20)) != std::future_status::ready)
        if (stopping_) return fail(Errc::Canceled);
      const Result<catalog::Service::Outcome> outcome = outcomes[i].get();
      progress |= outcome.has_value();
      if (!outcome && result) result = after_failure(requests[i], outcome.error());
    }
    RQ_CHECK(result);
    return progress;
  }

  Result<> after_failure(const catalog::Request& request, const Error& error) {
    const bool refused = error.code == Errc::BadRequest || error.code == Errc::AlreadyExists;
    if (!refused && ++attempts_[request.name] < kAttemptsMax) return {};
    if (request.nodes.empty()) return fail(Errc::Io, "cannot create database " + request.name + ": " + error.text());
    log::warn(kRestoreLog, "database " + request.name + " is restored without being pinned to the nodes " +
                               joined(request.nodes) + ": " + error.text() + "; PATCH /databases/" + request.name +
                               " can pin it again");
    wanted_.at(request.name).nodes.clear();
    attempts_.erase(request.name);
    return {};
  }

  database::Node& node_;
  catalog::Service& databases_;
  const std::atomic<bool>& stopping_;
  std::map<std::string, catalog::Request> wanted_;
  std::map<std::string, int> attempts_;
};

}  // namespace

Result<> create_databases(const std::vector<PlannedDatabase>& plan, database::Node& node, store::Store& store,
                          catalog::Service& databases, const std::atomic<bool>& stopping) {
  Creation creation(plan, node, databases, stopping);
  for (bool done = false; !done;) {
    if (stopping || node.view().stopping()) return fail(Errc::Canceled);
    if (!store.is_leader() || !store.is_untouched()) return fail(Errc::NotLeader);
    RQ_TRY(done, creation.round());
  }
  for (const PlannedDatabase& planned : plan)
    if (planned.source.empty())
      log::warn(kRestoreLog, "database " + planned.listed.name +
                                 " is restored empty, because it has no backup: it was never written, its first "
                                 "writes were not saved yet, or its files were deleted");
  return {};
}

}  // namespace rq::restore
