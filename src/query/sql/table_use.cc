#include "sql/table_use.h"

#include <engine.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <optional>
#include <span>
#include <utility>

#include "base/strings.h"
#include "sql/script_scope.h"
#include "sql/short_reads.h"
#include "sql/statement_facts.h"
#include "sql/tuning.h"

namespace rq::sql {
namespace {

constexpr std::size_t kTextsMax = 1024, kTextBytesMax = 4096;
constexpr std::string_view kSchemaTable = "sqlite_schema";
// Not compiled to be asked for its tables: some of it acts when it is.
constexpr std::uint32_t kAnything = kMoreThanRows | kPragmaDisallowed | kTooManyQueries;
// Look at nothing but their arguments.
constexpr std::array<std::string_view, 3> kPureFunctions = {"json_each", "json_tree", "generate_series"};
// Have all they know in tables that belong to them, or in the one that `content=` names.
constexpr std::array<std::string_view, 6> kOwnTables = {"fts3", "fts4", "fts5", "rtree", "rtree_i32", "geopoly"};
// PRAGMAs that depend on rows.
constexpr std::array<std::string_view, 5> kReadingPragmas = {"foreign_key_check", "freelist_count", "integrity_check",
                                                             "page_count", "quick_check"};

// The value of `content=...`, without quotes; nullopt: the argument is another one.
std::optional<std::string> content_table(std::string_view argument) {
  const std::size_t equals = argument.find('=');
  constexpr std::string_view kSpaces = " \t\n\r\f";
  const std::string_view name = trimmed(argument.substr(0, equals), kSpaces);  // FTS5 accepts any prefix
  if (equals == std::string_view::npos || !same_name(name, std::string_view("content").substr(0, name.size())))
    return std::nullopt;
  std::string_view value = trimmed(argument.substr(equals + 1), kSpaces);
  if (value.size() >= 2 && std::string_view("'\"`[").find(value.front()) != std::string_view::npos)
    value = value.substr(1, value.size() - 2);
  return std::string(value);
}

// Hears what a statement would do while SQLite compiles it.
class Listener final : public Authorizer {
 public:
  explicit Listener(Connection& connection) : connection_(connection) { connection_.set_observer(this); }
  ~Listener() override { connection_.set_observer(nullptr); }
  Listener(const Listener&) = delete;

  int authorize(Connection&, int action, const char* first, const char* second, const char*, const char*) override {
    const std::string_view name = first == nullptr ? "" : first;
    switch (action) {
      case SQLITE_READ:
        heard_.used.add(name);
        break;
      case SQLITE_INSERT:
      case SQLITE_UPDATE:
      case SQLITE_DELETE:
        heard_.used.add(name);
        heard_.written.add(name);
        break;
      case SQLITE_PRAGMA:
        if (is_among(name, kReadingPragmas))
          heard_.used.add_all();
        else
          heard_.used.add(kSchemaTable);
        break;
      case SQLITE_FUNCTION:
        if (second != nullptr && same_name(second, "rtreecheck")) heard_.used.add_all();  // it takes a table's name
        break;
      case SQLITE_SELECT:
      case SQLITE_RECURSIVE:
      case SQLITE_TRANSACTION:
      case SQLITE_SAVEPOINT:
        break;
      default:  // the schema, statistics, other files
        heard_ = TableUse::everything();
    }
    return SQLITE_OK;
  }
  const TableUse& heard() const { return heard_; }
  void forget() { heard_ = {}; }

 private:
  Connection& connection_;
  TableUse heard_;
};

// What stands behind names: tables that look at others, or that are others' insides.
class Names {
 public:
  explicit Names(sqlite3* db) : db_(db) {}

  TableSet resolve(const TableSet& heard) const {
    if (heard.is_all()) return heard;
    TableSet out;
    for (const std::string& name : heard.names()) resolve(name, out);
    return out;
  }

  bool may_have_virtual_table(const TableSet& heard) const {
    int unused = 0;
    return heard.is_all() || std::ranges::any_of(heard.names(), [&](const std::string& name) {
             return name == "sqlite_master" || rq_virtual_table(db_, name.c_str(), &unused) != nullptr;
           });
  }

  // Without the further tables of those that look at all.
  TableSet resolve_known(const TableSet& heard) const {
    TableSet out;
    for (const std::string& name : heard.names()) {
      const TableSet behind = resolve(TableSet{name});
      behind.is_all() ? out.add(name) : out.add(behind);
    }
    return out;
  }

 private:
  void resolve(const std::string& name, TableSet& out) const {
    if (name == "sqlite_master") return out.add(kSchemaTable);
    if (name.starts_with("sqlite_")) return name == kSchemaTable ? out.add(name) : out.add_all();
    if (int count = 0; const char* const* declared = rq_virtual_table(db_, name.c_str(), &count)) {
      out.add(name);
      return resolve_virtual({declared, static_cast<std::size_t>(count)}, out);
    }
    if (is_table(name)) {
      out.add(name);
      // A virtual table keeps its rows in tables that are called like it: fts_data.
      for (std::size_t end = name.rfind('_'); end != std::string::npos && end > 0; end = name.rfind('_', end - 1)) {
        int unused = 0;
        if (rq_virtual_table(db_, name.substr(0, end).c_str(), &unused) != nullptr) out.add(name.substr(0, end));
      }
      return;
    }
    // A view (what it reads is heard, too), a name of the statement's own, or a table that nobody created.
    if (constexpr std::string_view kPragma = "pragma_"; name.starts_with(kPragma))
      return is_among(name.substr(kPragma.size()), kReadingPragmas) ? out.add_all() : out.add(kSchemaTable);
    if (rq_is_module(db_, name.c_str()) != 0 && !is_among(name, kPureFunctions)) out.add_all();
  }

  void resolve_virtual(std::span<const char* const> declared, TableSet& out) const {
    if (!is_among(declared.front(), kOwnTables)) return out.add_all();
    for (std::size_t i = 3; i < declared.size(); ++i) {
      const std::optional<std::string> content = content_table(declared[i]);
      if (!content || content->empty()) continue;
      int unused = 0;
      if (!is_table(*content) || rq_virtual_table(db_, content->c_str(), &unused) != nullptr) return out.add_all();
      out.add(*content);
    }
  }

  bool is_table(const std::string& name) const {  // not a view
    return sqlite3_table_column_metadata(db_, "main", name.c_str(), nullptr, nullptr, nullptr, nullptr, nullptr,
                                         nullptr) == SQLITE_OK;
  }

  sqlite3* const db_;
};

// The authorizer misses a table whose columns are used only by USING or NATURAL JOIN.
TableSet opened_by(const Statement& statement) {
  TableSet tables;
  const auto add = [](void* set, const char* table) { static_cast<TableSet*>(set)->add(table); };
  if (!statement.empty()) rq_each_read_table(statement.handle(), add, &tables);
  return tables;
}

TableUse find(Connection& connection, std::string_view sql, TableUses::Place place) {
  if ((examine(sql) & kAnything) != 0) return TableUse::everything();
  const Names names(connection.handle());
  TableUse use;
  TableSet named;
  while (!sql.empty()) {
    Listener listener(connection);
    Result<Statement> statement = connection.prepare(sql, Connection::Reuse::Fresh);
    // The first use of a virtual table on a connection also compiles the statements of its module.
    if (statement && names.may_have_virtual_table(listener.heard().used)) {
      listener.forget();
      statement = connection.prepare(sql, Connection::Reuse::Fresh);
    }
    if (!statement) return TableUse::everything();
    if ((statement->marks() & kMarkRunsSql) != 0 && (place == TableUses::Place::Log || !statement->read_only()))
      return TableUse::everything();
    for (const TableSet& tables : {listener.heard().used, opened_by(*statement)}) {
      use.used.add(names.resolve(tables));
      if (!listener.heard().used.is_all()) named.add(tables);
    }
    const TableSet written = statement->empty() || statement->read_only() ? TableSet() : listener.heard().written;
    use.written.add(names.resolve(written));
    if (use.written.empty()) {  // a view whose trigger changes no table
      use.written.add(written);
      use.used.add(use.written);
    }
    if (!statement->empty() && rq_returns_new_key(statement->handle()) != 0) use.returns_new_key = true;
    if (!statement->empty() && rq_generates_rowid(statement->handle()) != 0) use.generates_rowid = true;
    sql = statement->tail();
  }
  if (!use.used.is_all() || use.written.is_all()) return use;
  use.scope = {.used = names.resolve_known(named), .written = use.written};
  use.scope->used.add(use.written);
  return use;
}

TableUse everything_within_scope(Connection& connection, const pb::Request& request) {
  TableUse use = TableUse::everything();
  std::optional<TableLocks> scope = request.load() ? std::nullopt : scope_of_script(connection, request);
  if (!scope) return use;
  TableSet written;  // no row change depends on the sequences or the statistics
  for (const std::string& name : scope->written.names())
    if (name != "sqlite_sequence" && !name.starts_with("sqlite_stat")) written.add(name);
  written = Names(connection.handle()).resolve(written);
  scope->add({written, written});
  if (!written.meets({kSchemaTable})) use.scope = std::move(scope);
  return use;
}

unsigned with_setting(unsigned cascade_settings, const pb::Statement::Setting& setting) {
  const unsigned bit = setting.name() == "foreign_keys"         ? unsigned{RQ_FOREIGN_KEYS}
                       : setting.name() == "recursive_triggers" ? unsigned{RQ_RECURSIVE_TRIGGERS}
                                                                : 0U;
  return pragma_truth(setting.value()) ? cascade_settings | bit : cascade_settings & ~bit;
}

}  // namespace

// Touching the database lets SQLite notice that another connection has changed the schema.
Result<> TableUses::follow_schema() {
  // Within a transaction that has done so, only this connection can change it.
  if (known_.empty() || sqlite3_txn_state(connection_.handle(), "main") == SQLITE_TXN_NONE ||
      rq_schema_stamp(connection_.handle()) != schema_) {
    RQ_TRY(Statement touch, connection_.prepare("SELECT 1 FROM sqlite_schema WHERE 0"));
    if (const int code = touch.step(); code != SQLITE_DONE) return fail(connection_.error(code));
  }
  const std::uint64_t now = rq_schema_stamp(connection_.handle());
  if (std::exchange(schema_, now) != now) known_.clear();
  return {};
}

TableUse TableUses::of(std::string_view sql) {
  if (!follow_schema()) return TableUse::everything();
  if (sql.size() > kTextBytesMax) return find(connection_, sql, place_);
  std::string key(sql);
  key += static_cast<char>(rq_cascade_settings(connection_.handle()));
  if (const auto known = known_.find(key); known != known_.end()) return known->second;
  TableUse use = find(connection_, sql, place_);
  if (ShortCompiles::exceeded()) return use;  // says nothing about the text
  if (known_.size() >= kTextsMax) known_.clear();
  known_.emplace(std::move(key), use);
  return use;
}

TableUse TableUses::of(const pb::Request& request) {
  TableUse use = of_statements(request);
  return use.written.is_all() && follow_schema() ? everything_within_scope(connection_, request) : use;
}

TableUse TableUses::of_statements(const pb::Request& request) {
  if (request.statements_size() == 1) return of(request.statements(0).sql());
  sqlite3* const db = connection_.handle();
  const unsigned own = rq_cascade_settings(db);
  TableUse use;
  for (const pb::Statement& statement : request.statements()) {
    if (statement.has_setting())
      rq_set_cascade_settings(db, with_setting(rq_cascade_settings(db), statement.setting()));
    else
      use.add(of(statement.sql()));
    if (use.written.is_all()) break;
  }
  rq_set_cascade_settings(db, own);
  return use.written.is_all() ? TableUse::everything() : use;
}

}  // namespace rq::sql
