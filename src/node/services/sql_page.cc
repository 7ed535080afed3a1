// GET and POST /db/sql: whether SQLite can parse a statement.
#include <optional>
#include <string>

#include "base/go_text.h"
#include "command/outcome.h"
#include "http/body_parser.h"
#include "services/services.h"
#include "sql/parser.h"

namespace rq::services {
namespace {

void show_sql(const http::Api& api, const Clock& clock, http::Call& call) {
  http::Exchange& exchange = *call.exchange;
  const http::Parameters& parameters = call.target.parameters;
  const SteadyTime begun = clock.now();
  pb::Request request;
  if (exchange.request.method == "GET") {
    if (!parameters.q) return api.respond_error(exchange, 400, "query not specified");
    request.add_statements()->set_sql(*parameters.q);
  } else {
    const Result<std::size_t> elements = http::parse_all_statements(exchange.request.body, request);
    if (!elements) return api.respond_error(exchange, 400, elements.error().text());
    if (*elements == 0) return api.respond_error(exchange, 400, "no statements");
  }
  command::Outcome outcome;
  for (const pb::Statement& statement : request.statements()) {
    std::string& out = outcome.results;
    out += out.empty() ? "{\"original\":" : ",{\"original\":";
    append_json_string(out, statement.sql());
    const std::optional<std::string> error = statement.sql().empty() ? "EOF" : sql::syntax_error(statement.sql());
    out += error ? ",\"error\":" : ",\"rewritten\":";
    append_json_string(out, error ? *error : statement.sql());
    out += '}';
  }
  outcome.elapsed = clock.now() - begun;
  api.respond(exchange, 200, http::kJson,
              command::render_body(outcome, render_of(parameters) & (command::kPretty | command::kTimings)));
}

class SqlPage final : public Part {
 public:
  [[nodiscard]] std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    return std::make_unique<SqlPage>();
  }
  void start(const Surroundings& around) override {
    const auto answer = [&api = around.api, &clock = around.clock, &metrics = around.metrics](http::Call& call) {
      metrics.counter("http", "sql_analyze").add();
      show_sql(api, clock, call);
    };
    around.api.add({"/db/sql", http::Match::Prefix, {"GET", "POST"}, {"query"}, answer, {.only_asks = true}});
  }
};

}  // namespace

std::unique_ptr<Part> make_sql_page() { return std::make_unique<SqlPage>(); }

}  // namespace rq::services
