#include "ops/findings_page.h"

#include <algorithm>
#include <utility>

#include "base/database_name.h"
#include "base/go_text.h"

namespace rq::ops {

health::Findings findings_for(health::Findings findings, const Viewer& viewer, std::string_view database,
                              bool with_ok) {
  std::erase_if(findings, [&](const health::Finding& finding) {
    if (finding.level == health::Finding::Level::Ok && !with_ok) return true;
    if (finding.database.empty()) return !viewer.sees_cluster();
    return (database != kMainDatabase && finding.database != database) || !viewer.sees(finding.database);
  });
  return findings;
}

void add_findings_page(http::Api& api, Survey survey) {
  const auto respond = [&api](const http::Call& call, const Viewer& viewer, const Result<health::Cluster>& cluster) {
    if (!cluster) return api.respond_error(*call.exchange, 503, cluster.error().text());
    const http::Parameters& parameters = call.target.parameters;
    const health::Findings findings = findings_for(diagnose(*cluster), viewer, api.database(), parameters.all);
    const auto worst = std::ranges::max_element(findings, {}, &health::Finding::level);
    std::string body = R"({"severity":")";
    body.append(health::severity_of(worst == findings.end() ? health::Finding::Level::Ok : worst->level));
    body += R"(","complete":)" + std::string(viewer.sees_cluster() ? "true" : "false");
    body += R"(,"findings":)" + health::findings_json(findings) + "}";
    api.respond(*call.exchange, 200, http::kJson, (parameters.pretty ? pretty_json(body) : body) + "\n");
  };
  api.add({"/findings",
           http::Match::Exact,
           {"GET"},
           {"status"},
           [&api, survey = std::move(survey), respond](http::Call& call) {
             identify_viewer(api, call, [=](const Viewer& viewer) {
               survey([=](const Result<health::Cluster>& cluster) { respond(call, viewer, cluster); });
             });
           }});
}

}  // namespace rq::ops
