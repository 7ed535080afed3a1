#include "sql/extensions.h"

#include <dlfcn.h>
#include <engine.h>

#include <algorithm>
#include <map>
#include <mutex>

#include "base/assert.h"
#include "sql/connection.h"

namespace rq::sql {
namespace {

struct Known {
  std::mutex mutex;  // guards all below
  std::map<std::uint32_t, Extensions> sets = {{0, std::make_shared<const ExtensionSet>()}};
  Extensions own = sets.at(0);
};

Known& known() {
  static Known known;
  return known;
}

// SQLite tries the name once more with .so behind it, and tells of that: what was wrong with the file itself is asked
// for here. Empty: it can be opened, the trouble is within.
std::string linker_error(const std::string& file) {
  if (void* library = ::dlopen(file.c_str(), RTLD_NOW | RTLD_LOCAL)) return ::dlclose(library), std::string();
  const char* text = ::dlerror();
  return text == nullptr ? "unknown error" : text;
}

// What a connection must be given before it loads them.
Result<std::vector<std::string>> tables_of(const ExtensionSet& set) {
  RQ_TRY(const auto trial, Connection::open(Purpose::Scratch, {.statements_cached = 0}));
  RQ_CHECK(load_extensions(trial->handle(), set));
  std::vector<std::string> out;
  RQ_TRY(Statement made, trial->prepare("SELECT substr(sql, 1, name_at), substr(sql, name_at + 1) FROM (SELECT sql, "
                                        "instr(sql, upper(type) || ' ') + length(type) AS name_at FROM sqlite_schema "
                                        "WHERE sql IS NOT NULL)"));
  const auto text = [&made](int column) {
    return std::string(reinterpret_cast<const char*>(sqlite3_column_text(made.handle(), column)));
  };
  while (made.step() == SQLITE_ROW) out.push_back(text(0) + "IF NOT EXISTS " + text(1));
  return out;
}

}  // namespace

void know_extensions(ExtensionSet set) {
  RQ_ASSERT((set.id == 0) == set.files.empty());
  const std::lock_guard lock(known().mutex);
  const std::uint32_t id = set.id;
  known().sets.emplace(id, std::make_shared<const ExtensionSet>(std::move(set)));
}

Result<Extensions> find_extensions(std::uint32_t id) {
  const std::lock_guard lock(known().mutex);
  const auto found = known().sets.find(id);
  if (found == known().sets.end())
    return fail(Errc::Unsupported,
                "the cluster uses SQLite extensions that this node doesn't have: start it with the same "
                "-extensions-path as the others");
  return found->second;
}

Result<> start_with_extensions(ExtensionSet set) {
  RQ_TRY(set.tables, tables_of(set));
  const std::uint32_t id = set.id;
  know_extensions(std::move(set));
  const std::lock_guard lock(known().mutex);
  known().own = known().sets.at(id);
  return {};
}

Extensions own_extensions() {
  const std::lock_guard lock(known().mutex);
  return known().own;
}

Result<> load_extensions(sqlite3* db, const ExtensionSet& set) {
  Result<> first;
  for (const ExtensionFile& one : set.files) {
    const std::string path = set.folder + "/" + one.name;
    char* error = nullptr;
    const int code = rq_load_extension(db, path.c_str(), &error);
    const std::string from_sqlite = error == nullptr ? sqlite3_errstr(code) : error;
    sqlite3_free(error);
    if (code == SQLITE_OK || !first) continue;
    const std::string from_linker = linker_error(path);
    const std::string why = from_linker.empty()
                                ? from_sqlite
                                : from_linker + " (and with .so added to its name: " + from_sqlite + ")";
    first = fail(Errc::BadRequest, "SQLite extension " + one.name + " can't be loaded: " + why);
  }
  return first;
}

std::string why_not_in_a_write(std::string_view function) {
  return std::string(function) +
         "() can't be used in a write: its SQLite extension doesn't say that it is deterministic, and each node would "
         "store a value of its own. SELECT it and write the result, or start all nodes with -extensions-trust";
}

std::string extension_difference(const ExtensionSet& wanted, const ExtensionSet& here) {
  std::string out;
  const auto add = [&out](const std::string& text) { out += (out.empty() ? "" : ", ") + text; };
  for (const ExtensionFile& file : wanted.files) {
    const auto same = std::ranges::find(here.files, file.name, &ExtensionFile::name);
    if (same == here.files.end())
      add(file.name + " is missing");
    else if (same->digest != file.digest)
      add(file.name + " is another version");
  }
  for (const ExtensionFile& file : here.files)
    if (std::ranges::find(wanted.files, file.name, &ExtensionFile::name) == wanted.files.end())
      add(file.name + " is new");
  if (out.empty() && wanted.trusted != here.trusted)
    add(here.trusted ? "-extensions-trust is new" : "-extensions-trust is missing");
  return out;
}

}  // namespace rq::sql
