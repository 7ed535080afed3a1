// The schema of one state, without SQLite's own tables. Threads and errors: as for Workspace.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "undo/workspace.h"

namespace rq::undo {

struct Column {
  std::string name, type, affinity, collation = "BINARY", default_value;
  bool generated = false, required = false;  // the latter: NOT NULL
  bool unique = false;                       // a change of its value may collide with another row
};
using Columns = std::vector<Column>;
const Column* find_column(const Columns& columns, std::string_view name);
Columns except_columns(Columns columns, const Columns& omitted);
Columns common_columns(const Columns& columns, const Columns& others);  // as they are in the first list
std::string default_of(Workspace& workspace, const Column& column);     // as an expression

struct ForeignKey {
  std::string parent;
  Strings from, to;  // `to` is empty for the parent's primary key
};

enum class Storage : std::uint8_t {
  None,           // an index, view or trigger, or a virtual table that stores nothing
  Rows,           // a table, or a virtual table whose rows can be read and written like a table's
  ExternalIndex,  // a full-text index of another table
  Opaque,         // a contentless full-text index, or the virtual table of an extension
};

struct Object {
  std::string type, name, owner, sql;  // as in sqlite_schema
  Storage storage = Storage::None;
  Columns columns;           // without the generated ones that no foreign key can use
  Columns key;               // with the collations of the primary key; empty: there is none
  std::string rowid;         // a name for the rowid, if it exists and is not the key
  bool hides_rowid = false;  // it has such a rowid, but columns have all its names
  bool reuses_keys = false;  // SQLite assigns the key, and may assign that of a deleted row again
  std::vector<ForeignKey> foreign_keys;
  std::map<std::string, Columns> unique_keys;  // by index, with its collations; not partial or on expressions
  // Of a virtual table:
  std::string module;
  std::map<std::string, std::string> arguments;  // those of the form name=value
  std::vector<Object> shadows;

  std::string in(std::string_view state) const { return std::string(state) + "." + quoted_name(name); }
  std::string description() const { return type + " " + name; }
  std::string argument(const std::string& which) const { return arguments.contains(which) ? arguments.at(which) : ""; }
};

struct Schema {
  std::vector<Object> objects;  // in the order of their creation

  // Null if there is none. Triggers have a namespace of their own.
  const Object* find(std::string_view name, std::string_view type = "table") const;
  const Object* find(const Object& other) const { return find(other.name, other.type); }
  bool has_same(const Object& other) const { return find(other) != nullptr && find(other)->sql == other.sql; }
};
Result<Schema> read_schema(Workspace& workspace, const char* state);

}  // namespace rq::undo
