#include "app/rqlited/history/database_list.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "base/go_text.h"
#include "restore/history_json.h"

namespace rq::app {

std::string ArchivedDatabase::text() const {
  return "database " + listed.name + ": " + (listed.restored ? "restored " : "created ") +
         history::time_text(listed.created_ms) + (dropped_ms ? ", dropped " + history::time_text(*dropped_ms) : "");
}

std::string ArchivedDatabase::json() const {
  JsonTree tree;
  tree["name"] = listed.name;
  tree["id"] = hex_text(listed.id);
  tree["created"] = history::time_text(listed.created_ms);
  tree["dropped"].set_raw(dropped_ms ? '"' + history::time_text(*dropped_ms) + '"' : "null");
  tree["restored"] = listed.restored;
  return restore::json_of(tree);
}

Result<std::vector<ArchivedDatabase>> archived_databases(archive::CatalogFiles& files) {
  RQ_TRY(const std::vector<archive::CatalogName> names, files.list());
  std::map<std::uint64_t, ArchivedDatabase> by_id;
  for (const archive::CatalogName& name : names) {
    const Result<archive::CatalogFile> file = files.read(name);
    if (!file && file.error().code == Errc::NotFound) continue;  // it has just expired
    if (!file) return fail(file.error());
    std::set<std::uint64_t> present;
    for (const archive::ListedDatabase& listed : file->databases) {
      by_id[listed.id] = {listed, std::nullopt, name.cluster};
      present.insert(listed.id);
    }
    for (auto& [id, database] : by_id)
      if (database.cluster == name.cluster && !database.dropped_ms && !present.contains(id))
        database.dropped_ms = name.time_ms;
  }
  std::vector<ArchivedDatabase> out;
  out.reserve(by_id.size());
  for (auto& [id, database] : by_id) out.push_back(std::move(database));
  std::ranges::sort(out, {},
                    [](const ArchivedDatabase& one) { return std::tie(one.listed.name, one.listed.created_ms); });
  return out;
}

}  // namespace rq::app
