#include "sql/additions.h"

#include <engine.h>

#include <new>
#include <utility>

#include "base/letters.h"

namespace rq::sql {
namespace {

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
      random_([](void* out, std::size_t bytes) { sqlite3_randomness(static_cast<int>(bytes), out); }) {
  for (const Function& function : text_functions()) registrations_.push_back({&function, this});
}

Result<> Additions::load_extensions(const ExtensionSet& set) {
  if (set.files.empty()) return {};
  RQ_TRY(const auto before, registered_functions(connection_));
  Result<> loaded = sql::load_extensions(connection_.handle(), set);
  RQ_TRY(const auto after, registered_functions(connection_));
  for (const auto& variant : after)
    if (!before.contains(variant)) extension_functions_.insert(variant.first);
  return loaded;
}

void Additions::offer(bool on) {
  // SQLite resolves the functions of a schema while it reads it.
  constexpr const char* kForgetSchema = "PRAGMA writable_schema=RESET";
  offered_ = on;
  connection_.clear_cache();
  register_functions(on, on);
  (void)connection_.run(kForgetSchema);
  const Result<> read = on ? connection_.run("SELECT 1 FROM sqlite_schema WHERE 0") : Result<>();
  withholds_ = !read && read.error().code == Errc::Corrupt;  // other errors are met again by the next statement
  if (withholds_) register_functions(true, false);
}

// Each takes any number of arguments and counts them when it is called: SQLite cannot read a schema that calls a known
// function with another number, and a database from elsewhere may mean another function by the name.
void Additions::register_functions(bool deterministic, bool others) {
  for (Registration& registration : registrations_) {
    const Function& function = *registration.function;
    if (extension_functions_.contains(function.name)) continue;
    const int flags = SQLITE_UTF8 | SQLITE_INNOCUOUS | (function.deterministic ? SQLITE_DETERMINISTIC : 0);
    const bool on = function.deterministic ? deterministic : others;
    sqlite3_create_function_v2(connection_.handle(), function.name, -1, flags, &registration, on ? call : nullptr,
                               nullptr, nullptr, nullptr);
    rq_own_functions(connection_.handle(), &registration);
  }
}

void Additions::call(sqlite3_context* context, int count, sqlite3_value** values) {
  const auto& [function, additions] = *static_cast<const Registration*>(sqlite3_user_data(context));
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
