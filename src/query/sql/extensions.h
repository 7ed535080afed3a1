// Extensions: shared libraries with functions, collations and virtual tables, which SQLite loads into each connection.
//
// They come in sets. A database says by which set its entries are applied (ledger::Registers::extensions), and that may
// change while the process runs; so it can know several, and names them by their id. The sets are the process's, like
// the libraries in it: once loaded, these stay.
//
// Threads: any. Errors: Errc::Unsupported: no set of this id is known; BadRequest: a file can't be loaded, `detail`
// says why, as the dynamic linker and SQLite say it.
#pragma once

#include <sqlite3.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace rq::sql {

struct ExtensionFile {
  std::string name;          // within the set's folder
  std::uint64_t digest = 0;  // of its content
  bool operator==(const ExtensionFile&) const = default;
};

struct ExtensionSet {
  std::uint32_t id = 0;              // of all below but the folder; 0: no files
  bool trusted = false;              // writes may use functions that don't say they are deterministic
  std::vector<ExtensionFile> files;  // by name, loaded in this order
  std::string folder;                // absolute
  // Of own_extensions(): tables that some want to find, and make if they don't: statements to be run before they are
  // used. No connection of ours writes on its own: the one that writes loads them and rolls back, those that read go on
  // without what needs the table.
  std::vector<std::string> tables = {};
};
using Extensions = std::shared_ptr<const ExtensionSet>;  // never null

// The sets that a process knows, and its own, which it was started with. Each database has its own set in use
// (store::Store::extensions()), because they switch at different times.
void know_extensions(ExtensionSet set);
Result<Extensions> find_extensions(std::uint32_t id);
// Tries them in a connection, and makes them own_extensions().
Result<> start_with_extensions(ExtensionSet set);
Extensions own_extensions();

// Connection::open() does it. All that can be loaded is; the error tells of the first that can't.
Result<> load_extensions(sqlite3* db, const ExtensionSet& set);

// The error of a write that calls a function which its extension does not declare deterministic.
std::string why_not_in_a_write(std::string_view function);

// How `here` differs from `wanted`: "vec0.so is another version, text.so is missing". Empty: it doesn't.
std::string extension_difference(const ExtensionSet& wanted, const ExtensionSet& here);

}  // namespace rq::sql
