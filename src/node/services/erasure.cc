// POST /db/erase/responses and /db/erase/files: the steps of `.erase` that SQL cannot do (docs/operate/erasure.md).
#include <algorithm>
#include <array>
#include <atomic>
#include <string>

#include "base/json_writer.h"
#include "changes/cdc_config.h"
#include "database/client_transfers.h"
#include "executor/settings.h"
#include "hosting/databases.h"
#include "hosting/directory.h"
#include "hosting/trash_rules.h"
#include "ledger/recovery.h"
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

// The files that can have deleted data after Store::erase().
struct Leftovers {
  std::vector<std::string> copies;     // they may be the only copy of other data, so only the operator removes them
  std::vector<std::string> temporary;  // of work in progress
  std::vector<std::string> unknown;
};

// Each of these is erased, has no data, or is searched separately (docs/reference/files.md).
constexpr std::array kAccountedFor = {"activity",
                                      "apply.attempt",
                                      "backup-volume",
                                      "console-logouts",
                                      "copy-of",
                                      "database.json",
                                      "databases",
                                      "db.install",
                                      ledger::kLedgerFile,
                                      "extensions",
                                      "extensions-before",
                                      "founding.json",
                                      "history-verified",
                                      "history-volume",
                                      "journal",
                                      "lock",
                                      "lost+found",
                                      "maintenance.json",
                                      "node.json",
                                      "quarantine",
                                      "raft",
                                      "reserve",
                                      "retractions",
                                      "sqlite-temp",
                                      "staging",
                                      "token-uses",
                                      "trash"};
constexpr std::array kWorkDirectories = {"history-restore", "history-rewind", "history-undo",
                                         "history-verify",  "load-trial",     "restore"};
constexpr std::array kCopyPrefixes = {"before-upgrade-", ledger::kDatabaseFile, "import.", "pre-import", "quarantine-"};

Result<> find_in_directory(io::Disk& disk, const std::string& dir, Leftovers& found) {
  RQ_TRY(const std::vector<std::string> names, io::list_if_present(disk, dir));
  const ledger::Paths live = ledger::paths_in(dir);
  const std::string prefix = dir + "/", staging = prefix + "staging/";
  for (const std::string& name : names) {
    const auto is_it = [&name](const std::string& one) {
      return name == one || name == one + ".tmp" || name == one + ".new";
    };
    const std::string path = prefix + name;
    if (path == live.database || path == live.wal || path == live.shm || std::ranges::any_of(kAccountedFor, is_it))
      continue;
    if (std::ranges::count(kWorkDirectories, name) > 0) {
      RQ_TRY(const std::vector<std::string> files, io::list_if_present(disk, path));
      if (!files.empty()) found.temporary.push_back(path);
    } else {
      const bool is_copy = std::ranges::any_of(kCopyPrefixes,
                                               [&name](const char* one) { return name.starts_with(one); });
      (is_copy ? found.copies : found.unknown).push_back(path);
    }
  }
  RQ_TRY(const std::vector<std::string> staged, io::list_if_present(disk, staging));
  for (const std::string& name : staged)
    if (name != "disk-probe" && !name.ends_with(".note"))
      (database::ClientTransfers::keeps(name) ? found.temporary : found.copies).push_back(staging + name);
  return {};
}

// In the trash, and under another ID than that of `own`.
Result<> find_copies_of(io::Disk& disk, const DatabaseInfo& own, const std::string& database, Leftovers& found) {
  const std::string trash = own.node_dir + "/trash/";
  RQ_TRY(const std::vector<std::string> names, io::list_if_present(disk, trash));
  for (const std::string& name : names)
    if (hosting::may_have_data_of(database, name)) found.copies.push_back(trash + name);
  if (database == kMainDatabase) return {};
  hosting::DatabaseDirectory directory(disk, own.node_dir);
  RQ_TRY(const std::vector<catalog::DatabaseId> ids, directory.list());
  for (const catalog::DatabaseId id : ids)
    if (const Result<hosting::CopyFile> file = directory.read(id); id != own.id && (!file || file->name == database))
      (file ? found.copies : found.unknown).push_back(directory.path_of(id));
  return {};
}

// `waiting` is the result of Store::erase(). With `copies_of`, only the copies of that other database are reported.
Result<std::string> describe_files(const Surroundings& around, io::Disk& disk, const std::string& copies_of,
                                   Result<> waiting) {
  if (!waiting && waiting.error().code != Errc::Busy) return fail(waiting.error());
  const DatabaseInfo& own = around.database;
  Leftovers found;
  RQ_CHECK(find_copies_of(disk, own, copies_of.empty() ? own.name : copies_of, found));
  if (copies_of.empty()) RQ_CHECK(find_in_directory(disk, own.dir, found));
  const std::shared_ptr<const catalog::Status> status = around.databases.snapshot()->status;
  if (waiting && !found.temporary.empty())
    waiting = fail(Errc::Busy, "a backup, upload or restore still has the temporary copy " + found.temporary.front());
  if (waiting && !own.is_main() && !status) waiting = fail(Errc::Busy, "the members of main are not known yet");
  JsonObject body;
  body.text("node", around.node.view().self().node_id).text("database", own.name);
  body.raw("copies", json_strings(found.copies)).raw("unknown", json_strings(found.unknown));
  if (!own.is_main() && status) body.raw("cluster", json_strings(status->members));
  if (!waiting) body.text("waiting", waiting.error().text());
  return body.json() + "\n";
}

void erase_files(const Surroundings& around, const http::Call& call, journal::Undelivered undelivered) {
  store::Store* const store = around.node.store_if_open();
  const Index index = call.target.parameters.options.min_index;
  std::string copies_of;
  for (const auto& [key, value] : http::parse_query(call.target.raw_query).value_or(http::QueryPairs()))
    if (key == "copies_of" && around.database.is_main()) copies_of = value;
  if (!index == copies_of.empty())
    return around.api.respond_error(
        *call.exchange, 400,
        index ? "min_index and copies_of exclude each other" : "min_index must be the index of a write after VACUUM");
  if (store == nullptr) return around.api.respond_error(*call.exchange, 503, "store not open");
  const auto respond = [&around, store, copies_of, exchange = call.exchange](const Result<>& erased) {
    const Result<std::string> body = describe_files(around, store->disk(), copies_of, erased);
    if (!body) return around.api.respond_error(*exchange, 500, body.error().text());
    around.api.respond(*exchange, 200, http::kJson, *body);
  };
  if (!copies_of.empty()) {
    if (!around.workers.post([respond] { respond({}); })) respond(fail(Errc::NotOpen));
    return;
  }
  // This makes the history archive and CDC record their progress, for which all nodes wait.
  around.node.hurry_backlog();
  store->keeper().erase({index, undelivered, respond});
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
