#include "services/required_edition.h"

#include <sqlite3.h>

#include <memory>
#include <string>
#include <utility>

#include "executor/settings.h"
#include "session/permission.h"

namespace rq::services {
namespace {

std::string mismatch(std::uint32_t required) {
  const std::string wanted = std::to_string(required), actual = required == 1 ? "2" : "1";
  return "the connection requires edition " + wanted + ", but the database has edition " + actual +
         "; check the database's name, or run .edition " + wanted + " in the shell; nothing was executed";
}

class EditionQuery final : public session::SqlCall {
 public:
  EditionQuery(const Surroundings& around, std::shared_ptr<http::Exchange> exchange, std::function<void()> matched)
      : around_(around), exchange_(std::move(exchange)), matched_(std::move(matched)) {}

  [[nodiscard]] bool canceled() const override { return exchange_->client_gone(); }

  void done(session::SqlReply&& reply) override {
    if (reply.failure) return unavailable(*reply.failure);
    const command::Outcome& outcome = reply.outcome;
    const command::StatementResult result = outcome.statements.empty() ? command::StatementResult()
                                                                       : outcome.statements.front();
    const command::StatementError error = result.error.value_or(
        command::StatementError{.code = outcome.error_code, .message = outcome.error});
    if (!error.message.empty() && error.code != SQLITE_SCHEMA) return unavailable({Errc::NotReady, error.message});
    // A leader that does not know editions reports no error, and returns no column.
    const store::Store* const store = around_.node.store_if_open();
    const bool was_checked = result.columns.size != 0 ||
                             (store != nullptr && store->has_feature_version(executor::kEditions));
    if (error.message.empty() && was_checked) return around_.server.on_net_thread(net_thread, std::move(matched_));
    around_.api.respond_error(*exchange_, 412, mismatch(request.session().edition()));
  }

 private:
  void unavailable(const Error& error) const {
    if (error.code == Errc::Unauthorized) return around_.api.respond_error(*exchange_, 401, error.text());
    around_.api.respond(*exchange_, 503, http::kText, "cannot check the database's edition: " + error.text() + "\n",
                        "X-Rqlite-Cause: " + std::string(command::cause_name(error)) + "\r\n");
  }

  const Surroundings& around_;
  const std::shared_ptr<http::Exchange> exchange_;
  std::function<void()> matched_;
};

}  // namespace

void require_edition(const Surroundings& around, const http::Call& call, const http::May& may, std::uint32_t edition,
                     std::function<void()> matched) {
  const auto query = std::make_shared<EditionQuery>(around, call.exchange, std::move(matched));
  query->request.set_kind(session::may_run(may, pb::Request::QUERY) ? pb::Request::QUERY : pb::Request::EXECUTE);
  query->request.set_level(pb::Request::LINEARIZABLE);
  query->request.set_render(http::render_of(call.target.parameters, false));
  query->request.mutable_session()->set_edition(edition);
  query->request.add_statements()->set_sql("PRAGMA edition");
  query->routing = {.timeout = call.target.parameters.timeout, .credentials = call.credentials};
  query->net_thread = call.exchange->net_thread;
  around.node.sql(query);
}

}  // namespace rq::services
