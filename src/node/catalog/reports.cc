#include "catalog/reports.h"

namespace rq::catalog {

Status status_of(const Catalog& catalog, const Observed& observed) {
  Status status{.settled = observed.settled};
  for (const auto& [node, member] : observed.members) status.members.insert(node);
  for (const auto& [node, report] : observed.reports) status.live.insert(node);
  for (const auto& [name, entry] : catalog.databases) {
    Term newest;
    bool has_data = false;
    for (const auto& [node, report] : observed.reports) {
      const auto found = report.copies.find(entry.id);
      if (found == report.copies.end()) continue;
      const Copy& copy = found->second;
      if (copy.recovery != entry.recovery) continue;
      has_data |= copy.complete;
      if (copy.relocated) status.relocated[copy.relocated] = node;
      if (copy.leads <= newest) continue;
      newest = copy.leads;
      status.groups[entry.id] = {node, copy.voters, copy.learners, copy.bytes, copy.max_bytes};
    }
    if (has_data && !newest) status.stranded.insert(entry.id);
  }
  return status;
}

}  // namespace rq::catalog
