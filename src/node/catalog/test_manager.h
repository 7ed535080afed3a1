// For model_test.cc: hosting/manager.cc, function by function. It is all the volatile state of a node.
#pragma once

#include "catalog/test_coordinator.h"
#include "catalog/test_host.h"

namespace rq::catalog::model {

struct Flags {
  bool read_replica = false, database_host = false;
  std::uint32_t capacity = kDefaultCapacity;
};

class Manager {
 public:
  Manager(Environment& env, Replica& main, Flags flags)
      : host(env, main, [this] { wake(); }), coordinator(env, main, [this] { wake(); }), env_(env), world_(env.world),
        main_(main), flags_(flags) {
    main.start([this] { wake(); });
    tick();
  }

  void serve(const Call& call, const Reply& reply) {
    if (main_.record.find(call.sender_id) == nullptr) return reply(fail(Errc::Unauthorized));
    adopt(main_.record.catalog);
    adopt(call.catalog);
    if (call.kind == Call::Kind::Report) return coordinator.serve_report(catalog_, call, reply);
    if (call.kind == Call::Kind::Found) return host.found(facts(), call.database, reply);
    host.serve_applicant(facts(), call, reply);
  }
  [[nodiscard]] NodeFacts facts() const { return {*catalog_, status_.get(), main_.machine.name}; }

  Host host;
  Coordinator coordinator;

 private:
  void tick() {
    world_.after(main_.machine, 1'000, [this] { tick(); });
    report_due_ = true;
    wake();
  }
  void wake() {
    if (!std::exchange(woken_, true)) world_.after(main_.machine, world_.between(0, 20), [this] { pass(); });
  }
  void pass() {
    woken_ = false;
    adopt(main_.record.catalog);
    coordinator.pass(*catalog_);
    host.pass(facts());
    report();
  }

  void adopt(const CatalogPtr& catalog) {
    if (!catalog || catalog->version <= catalog_->version) return;
    if (main_.record.catalog && catalog->version > main_.record.catalog->version)
      world_.note(main_.machine.name, "ahead of its log", "v" + std::to_string(catalog->version));
    if (status_) {
      auto status = std::make_shared<Status>(*status_);
      for (const auto& [name, entry] : catalog->databases)
        if (const Entry* const old = catalog_->find(entry.id); old == nullptr || old->recovery != entry.recovery)
          status->groups.erase(entry.id);
      status_ = std::move(status);
    }
    catalog_ = catalog;
    wake();
  }
  void adopt(const Response& response) {
    adopt(response.catalog);
    if (response.catalog->version != catalog_->version || (status_ && !response.status->settled)) return;
    if (!status_ || *status_ != *response.status) wake();
    status_ = response.status;
    for (const auto& [id, node] : response.transfers) host.balance(id, node);
  }

  void report() {
    const auto& members = main_.record.members;
    const auto leader = std::ranges::find(members, main_.leader(), [](const auto& one) { return one.second.id; });
    if (catalog_->version == 0 || leader == members.end()) return;
    Report report{main_.machine.name, catalog_->version, flags_.database_host, flags_.capacity, host.copies()};
    report_due_ |= report != reported_ || leader->first != reported_to_;
    if (reporting_ || !std::exchange(report_due_, false)) return;
    reported_ = report;
    reported_to_ = leader->first;
    reporting_ = true;
    env_.send(main_, leader->first, {.report = std::move(report)}, 2'000, [this](const Result<Response>& response) {
      reporting_ = false;
      if (response) adopt(*response);
      if (report_due_) wake();
    });
  }

  Environment& env_;
  World& world_;
  Replica& main_;
  const Flags flags_;
  CatalogPtr catalog_ = std::make_shared<const Catalog>();
  std::shared_ptr<const Status> status_;
  Report reported_;
  NodeId reported_to_;
  bool woken_ = false, reporting_ = false, report_due_ = false;
};

}  // namespace rq::catalog::model
