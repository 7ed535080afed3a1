// POST /db/erase/responses and /db/erase/files: the steps of `.erase` that SQL cannot do (docs/operate/erasure.md).
#include <atomic>
#include <string>

#include "base/json_writer.h"
#include "changes/cdc_config.h"
#include "executor/settings.h"
#include "hosting/trash_rules.h"
#include "services/services.h"

namespace rq::services {
namespace {

class ResponseErasure final : public session::SqlCall {
 public:
  ResponseErasure(const http::Api& api, const http::Call& call) : api_(api), exchange_(call.exchange) {
    request.set_erases_responses(true);
    request.add_statements()->set_sql("SELECT 1");
    routing.credentials = call.credentials;
    net_thread = exchange_->net_thread;
  }
  void done(session::SqlReply&& reply) override {
    if (reply.failure) return api_.respond_error(*exchange_, 503, reply.failure->text());
    if (reply.rendered_error || !reply.outcome.error.empty())
      return api_.respond_error(*exchange_, 500, reply.rendered + reply.outcome.error);
    api_.respond(*exchange_, 200, http::kJson, "{}\n");
  }
  [[nodiscard]] bool canceled() const override { return false; }

 private:
  const http::Api& api_;
  const std::shared_ptr<http::Exchange> exchange_;
};

void erase_responses(const Surroundings& around, const http::Call& call) {
  const store::Store* const store = around.node.store_if_open();
  if (store == nullptr || !store->has_feature_version(executor::kErasedResponses))
    return around.api.respond_error(*call.exchange, 503, "the node is starting, or not all nodes have been upgraded");
  around.api.audit(call);
  around.node.sql(std::make_shared<ResponseErasure>(around.api, call));
}

// They may be the only copy of other data, so only the operator removes them.
Result<std::vector<std::string>> earlier_copies(io::Disk& disk, const DatabaseInfo& database) {
  const std::string trash = database.node_dir + "/trash/";
  std::vector<std::pair<std::string, std::string>> places{{trash, database.name},
                                                          {database.dir + "/staging/", "load-"},
                                                          {database.dir + "/staging/", "state-"},
                                                          {database.dir + "/staging/", "snapshot-"}};
  for (const char* const prefix : {"quarantine-", "before-upgrade-", "pre-import", "import."})
    places.emplace_back(database.dir + "/", prefix);
  std::vector<std::string> paths;
  for (const auto& [dir, prefix] : places) {
    const Result<std::vector<std::string>> names = disk.list(dir);
    if (!names && names.error().code == Errc::NotFound) continue;
    RQ_CHECK(names);
    for (const std::string& name : *names) {
      const bool matches = dir == trash ? hosting::may_have_data_of(prefix, name) : name.starts_with(prefix);
      if (matches && !name.ends_with(".note")) paths.push_back(dir + name);
    }
  }
  return paths;
}

void erase_files(const Surroundings& around, const http::Call& call, journal::Undelivered undelivered) {
  store::Store* const store = around.node.store_if_open();
  const Index index = call.target.parameters.options.min_index;
  if (!index)
    return around.api.respond_error(*call.exchange, 400, "min_index must be the index of a write after VACUUM");
  if (store == nullptr) return around.api.respond_error(*call.exchange, 503, "store not open");
  // This makes the history archive and CDC record their progress, for which all nodes wait.
  around.node.hurry_backlog();
  const auto respond = [&around, store, exchange = call.exchange](const Result<>& erased) {
    if (!erased && erased.error().code != Errc::Busy)
      return around.api.respond_error(*exchange, 500, erased.error().text());
    const Result<std::vector<std::string>> copies = earlier_copies(store->disk(), around.database);
    if (!copies) return around.api.respond_error(*exchange, 500, copies.error().text());
    JsonObject body;
    body.text("node", around.node.view().self().node_id).raw("copies", json_strings(*copies));
    if (!erased) body.text("waiting", erased.error().text());
    around.api.respond(*exchange, 200, http::kJson, body.json() + "\n");
  };
  store->erase({index, undelivered, respond});
}

class ErasureRoutes final : public Part {
 public:
  [[nodiscard]] std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    return std::make_unique<ErasureRoutes>();
  }
  void start(const Surroundings& around) override {
    cdc_config_ = around.options.cdc_config;
    database_ = around.database.name;
    const auto add = [&around](const char* path, http::Handler handler) {
      around.api.add({path, http::Match::Exact, {"POST"}, {"execute", "snapshot"}, std::move(handler)});
    };
    add("/db/erase/responses", [around](const http::Call& call) { erase_responses(around, call); });
    add("/db/erase/files", [this, around](const http::Call& call) { erase_files(around, call, undelivered_); });
  }
  Result<> before_cluster(store::Store& store) override {
    if (cdc_config_.empty()) return {};
    const Result<changes::CdcConfig> config = changes::read_cdc_config(cdc_config_, store.disk());
    if (!config || config->covers(database_)) undelivered_ = journal::Undelivered::Keep;
    return {};
  }

 private:
  std::string cdc_config_, database_;
  std::atomic<journal::Undelivered> undelivered_{journal::Undelivered::Remove};
};

}  // namespace

std::unique_ptr<Part> make_erasure() { return std::make_unique<ErasureRoutes>(); }

}  // namespace rq::services
