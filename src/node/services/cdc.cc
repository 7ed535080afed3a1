// -cdc-config: the leader sends what was changed to a web hook, standard output or a file (changes/delivery.h).
#include <atomic>
#include <functional>
#include <future>
#include <optional>

#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "base/loop.h"
#include "changes/delivery.h"
#include "executor/settings.h"
#include "services/change_source.h"
#include "services/services.h"

namespace rq::services {
namespace {

constexpr const char* kModule = "cdc-service";
constexpr auto kWatchEvery = std::chrono::seconds(2);
constexpr auto kLook = std::chrono::milliseconds(20);
constexpr auto kEntryTime = std::chrono::seconds(5);        // for one to be applied here
constexpr auto kLastTime = std::chrono::milliseconds(500);  // the same while the server stops

class ThisNode final : public changes::Leadership {
 public:
  ThisNode(const database::Node& node, store::Store& store, const Clock& clock, const std::atomic<bool>& stopping)
      : node_(node), store_(store), clock_(clock), stopping_(stopping) {}

  Term leads() const override {
    const Term term = store_.applied_term();  // who may serve has applied an entry of its own term
    return store_.may_serve_weak() && store_.ready() && node_.journal() != nullptr ? term : Term{};
  }
  // As all members together hold it, once the node is open.
  journal::Journal& journal() override { return node_.journal() != nullptr ? *node_.journal() : store_.journal(); }

  std::uint32_t history() const override { return public_history(store_).value_or(0); }

  Result<Index> note_delivered(const changes::DeliveryRules::Note& note) override {
    if (note.split && store_.apply_status().apply_rules < executor::kExactCapture)
      return fail(Errc::Unsupported, "a large transaction cannot be split until all nodes run this version");
    pb::JournalMark mark;
    mark.set_delivered(note.upto.value);
    mark.set_split(note.split);
    const auto answer = std::make_shared<std::promise<Result<Index>>>();
    store_.propose_journal(mark, [answer](Result<Index> index) { answer->set_value(std::move(index)); });
    return wait(answer->get_future());
  }

  UncapturedTables uncaptured_tables() override {
    const auto answer = std::make_shared<std::promise<UncapturedTables>>();
    find_uncaptured_tables(store_, [answer](UncapturedTables tables) { answer->set_value(std::move(tables)); });
    return wait(answer->get_future());
  }

  Result<std::unique_ptr<changes::PresentRows>> present_rows(const changes::TableFilter& tables) override {
    using Rows = Result<std::unique_ptr<changes::PresentRows>>;
    const auto answer = std::make_shared<std::promise<Rows>>();
    const auto open = [answer, tables, &store = store_, &clock = clock_] {
      const Index index{store.apply_status().applied};
      answer->set_value(
          changes::PresentRows::open(store.database_path(), clock, index, tables, {}, store.extensions()));
    };
    store_.on_apply_thread(open, [answer](const Error& error) { answer->set_value(fail(error)); });
    return wait(answer->get_future());
  }

 private:
  template <class T>
  T wait(std::future<T> answer) const {
    const SteadyTime begun = clock_.now();
    while (answer.wait_for(kLook) != std::future_status::ready)
      if (clock_.now() - begun > (stopping_ ? kLastTime : kEntryTime)) return fail(Errc::Timeout);
    return answer.get();
  }

  const database::Node& node_;
  store::Store& store_;
  const Clock& clock_;
  const std::atomic<bool>& stopping_;
};

class Cdc final : public Part {
 public:
  Result<> prepare(io::Disk& disk) override {
    disk_ = &disk;
    return {};
  }

  std::unique_ptr<Part> for_database(const DatabaseInfo& database) const override {
    if (value_.empty() || !config_.covers(database.name)) return nullptr;
    auto part = std::make_unique<Cdc>();
    part->database_ = database.name;
    part->config_ = config_;
    part->config_.remarks.clear();
    part->output_ = output_;
    return part;
  }

  void start(const Surroundings& around) override {
    value_ = around.options.cdc_config;
    node_ = &around.node;
    clock_ = &around.clock;
    metrics_ = &around.metrics;
    if (value_.empty() || !database_.empty()) return;
    Result<changes::CdcConfig> config = changes::read_cdc_config(value_, *disk_);
    if (config)
      config_ = *std::move(config);
    else
      unreadable_ = config.error();
  }

  bool wants_changes() const override {
    return !value_.empty() && (!database_.empty() || config_.covers(kMainDatabase));
  }

  Result<> before_cluster(store::Store& store) override {
    dir_ = store.data_dir() + "/journal";
    leadership_.emplace(*node_, store, *clock_, stopping_);
    if (value_.empty()) {
      loop_.wake_within(kWatchEvery);
      return {};
    }
    const auto failed = [](const std::string& why) {
      return fail(Errc::BadRequest, "failed to create CDC Service: " + why);
    };
    if (unreadable_) return failed(unreadable_->detail);
    for (const std::string& remark : config_.remarks) log::warn(kModule, value_ + ": " + remark);
    form_ = {.render = {.row_ids_only = config_.row_ids_only, .tables = config_.tables},
             .service_id = config_.service_id,
             .node_id = node_->identity().node_id,
             .database = database_,
             .cloud_events = config_.cloud_events,
             .alone = config_.batch_max == 1};
    auto sink = changes::open_sink(config_, {.disk = store.disk(),
                                             .clock = *clock_,
                                             .content_type = form_.content_type(),
                                             .useless = [this] { return !delivery_->goes_on(); },
                                             .output = output_});
    if (!sink) return failed(sink.error().detail);
    if (!wants_changes()) return {};  // the sink was opened only to report a wrong configuration at the start
    sink_ = *std::move(sink);
    delivery_.emplace(config_, form_, *sink_, *leadership_, *clock_, *metrics_);
    loop_.wake();
    return {};
  }

  void status(JsonTree& tree) const override {
    if (!delivery_) return;
    const changes::Delivery::Status status = delivery_->status();
    metrics_->counter("cdc.service", "fifo_size").set(static_cast<std::int64_t>(status.behind));
    JsonTree& out = tree["cdc"];
    out["node_id"] = form_.node_id;
    if (!config_.service_id.empty()) out["service_id"] = config_.service_id;
    out["dir"] = dir_;
    out["highwater_mark"] = status.delivered.value;
    out["is_leader"] = status.leads;
    out["sink"] = config_.to.shown;
    out["fifo"]["has_next"] = status.behind > 0;
    out["fifo"]["length"] = status.behind;
    out["failed_tries"] = status.failed;
    out["error"] = status.error;
    out["uncaptured_tables"].set_raw(json_strings(status.uncaptured));
  }

  void put_health(pb::health::Copy& copy) const override {
    if (delivery_) copy.mutable_cdc()->set_error(delivery_->status().error);
  }

  std::string backlog(Index index, cluster::Handover handover) override {
    const bool waits = delivery_ && handover == cluster::Handover::Membership && !delivery_->has_recorded(index);
    return waits ? "CDC has not delivered recent changes" : "";
  }

  void stop() override {
    stopping_ = true;
    if (delivery_) delivery_->stop();
    loop_.stop();
  }

 private:
  Pause deliver() {
    delivery_->run();
    return Loop::kUntilWoken;
  }

  // Without the flag: others may have it, and wonder where the changes are while this node leads.
  Pause watch() {
    const Index delivered = leadership_->leads() ? leadership_->journal().held().delivered : Index{};
    if (delivered != Index{} && !warned_)
      log::warn(kModule,
                "changes after index " + std::to_string(delivered.value) +
                    " are not being delivered: this node is the leader but has no -cdc-config; set it on all voters");
    warned_ = delivered != Index{};
    return kWatchEvery;
  }

  std::string value_, dir_;
  std::string database_;  // empty: `main`
  io::Disk* disk_ = nullptr;
  std::optional<Error> unreadable_;  // why there is no config_
  std::shared_ptr<changes::SharedOutput> output_ = std::make_shared<changes::SharedOutput>();
  database::Node* node_ = nullptr;  // these from start() on
  Clock* clock_ = nullptr;
  Metrics* metrics_ = nullptr;
  changes::CdcConfig config_;
  changes::BatchForm form_;
  std::atomic<bool> stopping_{false};
  bool warned_ = false;  // of the loop
  std::optional<ThisNode> leadership_;
  std::unique_ptr<changes::Sink> sink_;
  std::optional<changes::Delivery> delivery_;
  Loop loop_{{"cdc"}, [this] { return delivery_ ? deliver() : watch(); }};
};

}  // namespace

std::unique_ptr<Part> make_cdc() { return std::make_unique<Cdc>(); }

}  // namespace rq::services
