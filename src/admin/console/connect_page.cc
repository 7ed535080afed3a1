#include "console/connect_page.h"

#include "base/json_writer.h"
#include "base/strings.h"
#include "connect/settings.h"

namespace rq::console {

void add_connect_page(const hosting::Surroundings& around) {
  const auto serve = [&api = around.api, &node = around.node](http::Call& call) {
    const cluster::View& view = node.view();
    connect::Application application{.uses_tls = view.self().https, .ca_path = "ca.pem", .database = api.database()};
    for (const auto& [name, value] : http::parse_query(call.target.raw_query).value_or(http::QueryPairs())) {
      if (name == "user") application.user = value;
      if (name == "edition") application.edition = value == "2" ? 2 : 1;
      if (name == "empty") application.origin = connect::Origin::Empty;
      if (name == "row_locks") application.has_row_locks = value == "1";
      if (name == "application_id") application.origin = connect::origin_of_data(to_number<int>(value).value_or(0));
    }
    for (const replica::Member& member : view.members())
      if (view.conf().is_voter(member.raft_id) && !member.api_addr.empty())
        application.hosts.push_back(member.api_addr);
    if (application.hosts.empty()) application.hosts.push_back(view.self().api_addr);
    JsonObject texts;
    for (const std::string_view name : connect::kStackNames)
      texts.text(name, settings_text(*connect::parse_stack(name), application));
    api.respond(*call.exchange, 200, http::kJson, texts.json() + "\n", "Cache-Control: no-store\r\n");
  };
  around.api.add({"/console/api/connect", http::Match::Exact, {"GET"}, {"status"}, serve});
}

}  // namespace rq::console
