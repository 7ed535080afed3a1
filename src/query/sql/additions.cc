#include "sql/additions.h"

#include <engine.h>

#include <new>
#include <utility>

#include "base/letters.h"
#include "sql/tokens.h"
#include "sql/vector_index.h"

namespace rq::sql {
namespace {

// For a statement that SQLite rejected at this offset.
std::string_view advice_for(std::string_view sql, int error_offset) {
  TokenCursor tokens(sql);
  if (!tokens.take("create")) return {};
  while (!tokens.at_end() && std::cmp_less(tokens.begin(), error_offset)) {
    if (!tokens.take("random"))
      tokens.advance();
    else if (std::cmp_equal(tokens.begin(), error_offset) && tokens.take("rowid"))
      return "libSQL's RANDOM ROWID is not supported; for random IDs, declare a column as "
             "id INT PRIMARY KEY DEFAULT (abs(random()))";
  }
  return {};
}

// One element for each variant of a function that is not built in: its name and what distinguishes it.
Result<std::set<std::pair<std::string, std::string>>> registered_functions(Connection& connection) {
  RQ_TRY(Statement list, connection.prepare("PRAGMA function_list", Connection::Reuse::Fresh));
  enum Column : std::uint8_t { Name, BuiltIn, Type, Encoding, Arguments };
  std::set<std::pair<std::string, std::string>> out;
  int code = SQLITE_OK;
  while ((code = list.step()) == SQLITE_ROW) {
    if (sqlite3_column_int(list.handle(), BuiltIn) == 0)
      out.emplace(lower_case(list.text(Name)), std::string(list.text(Encoding)).append(list.text(Arguments)));
  }
  if (code != SQLITE_DONE) return fail(connection.error(code));
  return out;
}

}  // namespace

Additions::Additions(Connection& connection)
    : connection_(connection),
      random_([](void* out, std::size_t bytes) { sqlite3_randomness(static_cast<int>(bytes), out); }),
      alter_([&connection](const AlterColumn& alter) { return alter_column(connection, alter); }),
      function_sql_(connection) {
  for (const std::span<const Function> functions : {text_functions(), vector_functions()})
    for (const Function& function : functions)
      registrations_.push_back({&function, this, Offer::WithoutHashesAndStatistics});
  for (const Function& function : hash_functions())
    registrations_.push_back({&function, this, Offer::WithoutDialectFunctions});
  for (const Function& function : dialect_functions()) registrations_.push_back({&function, this, Offer::All});
}

Result<> Additions::load_extensions(const ExtensionSet& set) {
  if (set.files.empty()) return {};
  RQ_TRY(const auto before, registered_functions(connection_));
  Result<> loaded = sql::load_extensions(connection_.handle(), set);
  RQ_TRY(const auto after, registered_functions(connection_));
  for (const auto& variant : after)
    if (!before.contains(variant)) extension_functions_.insert(variant.first);
  extension_top_k_ = rq_is_module(connection_.handle(), kTopKModule) != 0;
  return loaded;
}

void Additions::offer(Offer offer) {
  // SQLite resolves the functions of a schema while it reads it.
  constexpr const char* kForgetSchema = "PRAGMA writable_schema=RESET";
  const bool on = offer != Offer::Nothing;
  offered_ = offer;
  withholds_ = false;
  connection_.clear_cache();
  register_functions();
  if (!extension_top_k_) offer_top_k(connection_, on);
  (void)connection_.run(kForgetSchema);
  const Result<> read = on ? connection_.run("SELECT 1 FROM sqlite_schema WHERE 0") : Result<>();
  withholds_ = !read && read.error().code == Errc::Corrupt;  // other errors are met again by the next statement
  if (withholds_) register_functions();
}

Result<std::optional<Additions::Replacement>> Additions::replacement(std::string_view sql, bool accepted) {
  advice_ = accepted ? std::string_view() : advice_for(sql, sqlite3_error_offset(connection_.handle()));
  if (offered_ == Offer::Nothing) return std::nullopt;
  if (!accepted) {
    const std::optional<AlterColumn> alter = parse_alter_column(sql);
    if (!alter) return std::nullopt;
    Replacement out{alter->stand_in, alter->bytes};
    // On a read-only connection the stand-in fails as every write does.
    if (sqlite3_db_readonly(connection_.handle(), "main") == 0) out.step = [this, alter] { return step_alter(*alter); };
    return out;
  }
  if (extension_functions_.contains(kVectorIndexFunction)) return std::nullopt;
  RQ_TRY(const std::optional<VectorIndex> index, parse_vector_index(sql));
  if (!index) return std::nullopt;
  RQ_TRY(std::string stored, stored_index_sql(connection_, sql, *index));
  return Replacement{std::move(stored), index->bytes};
}

int Additions::step_alter(const AlterColumn& alter) {
  const AlterOutcome outcome = alter_(alter);
  if (outcome.code == SQLITE_OK) return SQLITE_DONE;
  sqlite3_set_errmsg(connection_.handle(), outcome.code, outcome.message.c_str());
  return outcome.code;
}

// Of SQLite's own functions only FTS4's optimize() writes.
bool Additions::may_run_sql(std::string_view function) const {
  return offered_ != Offer::Nothing && (function == "optimize" || extension_functions_.contains(function));
}

// Each takes any number of arguments and counts them when it is called: SQLite cannot read a schema that calls a known
// function with another number, and a database from elsewhere may mean another function by the name.
void Additions::register_functions() {
  for (Registration& registration : registrations_) {
    const Function& function = *registration.function;
    if (extension_functions_.contains(function.name)) continue;
    const int flags = SQLITE_UTF8 | SQLITE_INNOCUOUS | (function.deterministic ? SQLITE_DETERMINISTIC : 0);
    const bool on = offered_ >= registration.needs && (function.deterministic || !withholds_);
    sqlite3_create_function_v2(connection_.handle(), function.name, -1, flags, &registration, on ? call : nullptr,
                               nullptr, nullptr, nullptr);
    rq_own_functions(connection_.handle(), &registration);
  }
  for (const Aggregate& aggregate : statistics_functions()) {
    if (extension_functions_.contains(aggregate.name)) continue;
    const Aggregate callbacks = offered_ >= Offer::WithoutDialectFunctions ? aggregate : Aggregate();
    sqlite3_create_window_function(connection_.handle(), aggregate.name, 1,
                                   SQLITE_UTF8 | SQLITE_INNOCUOUS | SQLITE_DETERMINISTIC, &offered_, callbacks.add,
                                   callbacks.result, callbacks.result, callbacks.remove, nullptr);
  }
  rq_own_functions(connection_.handle(), &offered_);
}

void Additions::call(sqlite3_context* context, int count, sqlite3_value** values) {
  const auto& [function, additions, needs] = *static_cast<const Registration*>(sqlite3_user_data(context));
  const FunctionCall call{context, {values, static_cast<std::size_t>(count)}, additions->random_};
  if (call.arguments.size() < function->arguments_min || call.arguments.size() > function->arguments_max)
    return call.return_error(std::string("wrong number of arguments to function ") + function->name + "()");
  try {
    function->call(call);
  } catch (const std::bad_alloc&) {
    // Logged as SQLite logs its own failed allocations, which makes it this node's error and not the statement's.
    sqlite3_log(SQLITE_NOMEM, "failed to allocate memory in %s()", function->name);
    sqlite3_result_error_nomem(context);
  }
}

}  // namespace rq::sql
