#include "catalog/reports.h"

namespace rq::catalog {

Status status_of(const Catalog& catalog, const Observed& observed) {
  Status status{.settled = observed.settled};
  for (const auto& [node, member] : observed.members) status.members.insert(node);
  for (const auto& [node, report] : observed.reports) status.live.insert(node);
  for (const auto& [name, entry] : catalog.databases) {
    Term newest;
    for (const auto& [node, report] : observed.reports) {
      const auto found = report.copies.find(entry.id);
      if (found == report.copies.end()) continue;
      const Copy& copy = found->second;
      if (copy.recovery != entry.recovery || copy.leads <= newest) continue;
      newest = copy.leads;
      status.groups[entry.id] = {node, copy.voters, copy.learners, copy.bytes, copy.max_bytes};
    }
  }
  return status;
}

}  // namespace rq::catalog
