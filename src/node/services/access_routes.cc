// /access: lists and changes the users that the cluster keeps (docs/reference/http.md#access).
#include <memory>

#include "access/http_forms.h"
#include "base/go_text.h"
#include "cluster/peer_call.h"
#include "executor/settings.h"
#include "services/access_member.h"
#include "services/services.h"
#include "services/status_for.h"
#include "services/token_use_file.h"

namespace rq::services {
namespace {

// An expiry in the query would otherwise be ignored, and the token would be valid forever.
Result<> check_access_query(std::string_view query) {
  RQ_TRY(const http::QueryPairs pairs, http::parse_query(query));
  for (const auto& [key, value] : pairs)
    if (key == "expires" || key == "database" || key == "perms" || key == "grant" || key == "revoke" ||
        key == "time_limit")
      return fail(Errc::BadRequest, key + " belongs in the JSON body");
  return {};
}

class AccessRoutes final : public Part {
 public:
  void flags(config::FlagSet& flags) override {
    flags.topic("Authentication and TLS");
    flags.duration("access-max-age", max_age_,
                   "Refuse requests if the leader has not confirmed this node's users for so long. 0 means no limit");
  }
  Result<> prepare(io::Disk& disk) override {
    disk_ = &disk;
    if (max_age_.count() == 0 || max_age_ >= std::chrono::seconds(2)) return {};
    return fail(Errc::BadRequest, "-access-max-age must be 0 or at least 2s, because users are confirmed every second");
  }
  void start(const Surroundings& around) override {
    api_ = &around.api;
    node_ = &around.node;
    member_ = std::make_unique<AccessMember>(access::Replicator::Options{around.options.join_as, max_age_},
                                             around.node);
    if (auth::Authority* const users = api_->authority())
      uses_ = std::make_unique<TokenUseFile>(users->replicated(), *disk_, around.options.data_dir);
    const auto handler = [this](http::Call& call) { handle(call); };
    api_->add({"/access", http::Match::Exact, {"GET"}, {"all"}, handler});
    api_->add({"/access/", http::Match::Prefix, {"GET", "PUT", "PATCH", "DELETE", "POST"}, {"all"}, handler});
  }
  Result<> before_cluster(store::Store& store) override {
    member_->set_new(store.stored_record().cluster_id == 0);
    if (!uses_) return {};
    // The replica reports the stored users only when it starts.
    if (const replica::Attachment& stored = store.stored_record().access; stored.version != 0)
      api_->authority()->replicated().follow(stored.version, *stored.value);
    uses_->open();
    return {};
  }
  void stop() override {
    if (member_) member_->stop();
  }
  void finish() override {
    if (uses_) uses_->close();
  }

 private:
  void handle(const http::Call& call) {
    const http::Request& request = call.exchange->request;
    const bool lists = request.method == "GET" && (call.target.path == "/access" || call.target.path == "/access/");
    Result<access::Change> change = access::read_change({request.method, call.target.path, request.body},
                                                        node_->clock().wall());
    if (!lists && !change)
      return api_->respond_error(*call.exchange, change.error().code == Errc::Unsupported ? 405 : 400,
                                 change.error().text());
    if (const Result<> checked = check_access_query(call.target.raw_query); !checked)
      return refuse(call, checked.error());
    if (api_->authority() == nullptr)
      return api_->respond_error(
          *call.exchange, 409,
          "authentication is off: start all nodes with -auth and an administrator, as rqlited init does");
    const store::Store* const store = node_->store_if_open();
    if (store == nullptr) return refuse(call, {Errc::NotOpen, {}});
    // A leader of Release 5 would discard time limits. The shell adds a user in two steps after that release's 405.
    if (!lists && !store->has_feature_version(executor::kRowLocks)) {
      if (change->has_time_limit_ms())
        return refuse(call, {Errc::Unsupported, "a time limit cannot be set until all nodes have been upgraded"});
      if (change->kind() == access::Change::ADD_USER)
        return api_->respond_error(*call.exchange, 405, "use PUT until all nodes have been upgraded");
    }
    lists ? list(call) : submit(call, *std::move(change));
  }

  void list(const http::Call& call) {
    member_->post([this, call](access::Replicator& replicator) {
      replicator.probe_members([this, call](const access::Replicator::Versions& nodes) {
        auth::Authority& users = *api_->authority();
        respond(call, 200,
                access::users_json(*users.file(), users.replicated().current(), users.replicated().uses(), nodes,
                                   node_->clock().wall()));
      });
    });
  }

  // The secret of a new token goes only to the client.
  void submit(const http::Call& call, access::Change change) {
    SystemRng rng;
    change.set_id(rng.next());
    std::string secret;
    if (access::creates_token(change)) {
      secret = auth::new_token_secret(api_->authority()->replicated().current().number + 1, rng);
      change.set_token_hash(auth::token_hash(secret));
    }
    pb::Credentials user;
    cluster::fill(user, call.credentials);
    user.set_address(call.credentials.address);
    const auto done = [this, call, change, secret](const Result<access::Replicator::Outcome>& outcome) {
      if (!outcome) return refuse(call, outcome.error());
      respond(call, outcome->committed.created() || !secret.empty() ? 201 : 200,
              access::outcome_json(change, *outcome, secret));
    };
    member_->post([change, user, done](access::Replicator& replicator) { replicator.change(change, user, done); });
  }

  void respond(const http::Call& call, int status, const std::string& body) const {
    api_->respond(*call.exchange, status, http::kJson,
                  (call.target.parameters.pretty ? pretty_json(body) : body) + "\n", "Cache-Control: no-store\r\n");
  }
  void refuse(const http::Call& call, const Error& error) const {
    api_->respond_error(*call.exchange, error.code == Errc::Unauthorized ? 401 : status_for(error.code), error.text());
  }

  config::Duration max_age_{};
  io::Disk* disk_ = nullptr;
  http::Api* api_ = nullptr;
  database::Node* node_ = nullptr;
  std::unique_ptr<AccessMember> member_;
  std::unique_ptr<TokenUseFile> uses_;  // null without -auth
};

}  // namespace

std::unique_ptr<Part> make_access_routes() { return std::make_unique<AccessRoutes>(); }

}  // namespace rq::services
