#include "shell/local_load.h"

#include <engine.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "session/dump_filter.h"
#include "session/script.h"
#include "shell/interrupt.h"
#include "sql/additions.h"
#include "sql/connection.h"
#include "sql/tokens.h"
#include "sql/tuning.h"
#include "sql/violations.h"
#include "text/line_ends.h"

namespace rq::shell {
namespace {

constexpr std::size_t kDumpWindowBytes = 256U << 10U;
constexpr std::size_t kDumpStatementBytesMax = 512U << 20U;
constexpr std::int64_t kLocalCacheKib = 32768;
constexpr const char* kRolledBack =
    "ROLLBACK discards the changes; sqlite3 ends a dump with it if the database is corrupt, so try its .recover "
    "command";

// Runs the statements of a dump. Those in autocommit mode share transactions, because a commit for each row is slow.
class LocalLoad final : private sql::Authorizer, private sql::Cancellation {
 public:
  LocalLoad(std::unique_ptr<sql::Connection> connection, bool foreign_keys)
      : connection_(std::move(connection)), foreign_keys_(foreign_keys) {
    connection_->additions().offer(sql::Additions::Offer::All);
    connection_->set_authorizer(this);
  }

  Result<> run(const sql::StatementFacts& facts) {
    RQ_TRY(const session::DumpFilter::Step step, filter_.next(facts));
    sql::StatementScanner before(step.before);
    for (sql::StatementFacts added; before.next(added) && added.verb != sql::Verb::Empty;) RQ_CHECK(run_as_is(added));
    return step.skip ? Result<>() : run_as_is(facts);
  }

  Result<> finish() {
    RQ_CHECK(filter_.finish());
    RQ_CHECK(set_batching(false));
    if (connection_->in_transaction())
      return fail(Errc::Sql, "a transaction was left open, so the dump is probably truncated");
    return check_inserted_rows();
  }

 private:
  Result<> run_as_is(const sql::StatementFacts& facts) {
    using session::Kind;
    const Kind kind = session::classify(facts).kind;
    if (kind == Kind::Tuning) return {};
    const bool dump_has_transaction = connection_->in_transaction() && !batching_;
    if (kind == Kind::Setting && sql::same_name(facts.pragma_name, "foreign_keys")) {
      if (dump_has_transaction) return {};  // as in SQLite
      foreign_keys_ = sql::pragma_truth(facts.pragma_value);
      return foreign_keys_ ? Result<>() : check_inserted_rows();
    }
    if (!dump_has_transaction) {
      wrote_ = false;
      RQ_CHECK(set_batching(facts.verb != sql::Verb::Vacuum &&
                            (kind == Kind::Read || kind == Kind::Write || kind == Kind::Setting)));
    }
    if (kind == Kind::Rollback && wrote_) return fail(Errc::Sql, kRolledBack);
    wrote_ = wrote_ || kind == Kind::Write;
    RQ_CHECK(choose_enforcement(facts));
    return execute(std::string(facts.text));
  }

  // As on a node, a dump reaches neither other files nor the memory of the process.
  int authorize(sql::Connection& /*connection*/, int action, const char* first, const char* second,
                const char* /*schema*/, const char* /*trigger*/) override {
    changes_rows_ |= action == SQLITE_UPDATE || action == SQLITE_DELETE;
    if (action == SQLITE_DROP_TABLE) dropped_ = first;
    if (action == SQLITE_ATTACH) return first != nullptr && *first == '\0' ? SQLITE_OK : SQLITE_DENY;  // for VACUUM
    return action == SQLITE_FUNCTION && sql::same_name(second, sql::kTokenizerFunction) ? SQLITE_DENY : SQLITE_OK;
  }
  [[nodiscard]] bool canceled() const override { return interrupted(); }

  Result<> set_batching(bool on) {
    if (std::exchange(batching_, on) == on) return {};
    return connection_->run(on ? "BEGIN" : "COMMIT");
  }

  // A plain INSERT runs no actions of foreign keys, so its check can wait, unless it has to resolve a violation that
  // SQLite has counted.
  Result<> choose_enforcement(const sql::StatementFacts& facts) {
    sql::TokenCursor tokens(facts.text);
    const bool waits = foreign_keys_ && tokens.take("insert") && (!tokens.take("or") || tokens.take("ignore")) &&
                       tokens.take("into") && rq_foreign_keys_violated(connection_->handle()) == 0;
    if (waits && !earlier_violations_) {
      RQ_TRY(earlier_violations_, violations());
    }
    sqlite3_db_config(connection_->handle(), SQLITE_DBCONFIG_ENABLE_FKEY, foreign_keys_ && !waits ? 1 : 0, nullptr);
    return {};
  }

  Result<> check_inserted_rows() {
    const std::optional<std::int64_t> earlier = std::exchange(earlier_violations_, std::nullopt);
    if (!earlier) return {};
    RQ_TRY(const std::int64_t all, violations());
    return all > *earlier ? fail(Errc::Sql, "FOREIGN KEY constraint failed") : Result<>();
  }

  Result<std::int64_t> violations() {
    return sql::count_violations(*connection_, [](int /*code*/, const Error& error) { return error; });
  }

  // A node tells a harmless drop from a rebuild that loses rows (executor/rebuild.h). Here both are refused.
  Result<> check_drop(const std::string& table) {
    const std::string sql =
        "SELECT t.name FROM sqlite_schema t, pragma_foreign_key_list(t.name) k WHERE t.type = 'table' AND "
        "k.\"table\" = ?1 COLLATE NOCASE AND t.name <> ?1 AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')";
    RQ_TRY(sql::Statement children, connection_->prepare(sql, sql::Connection::Reuse::Fresh));
    sqlite3_bind_text(children.handle(), 1, table.c_str(), -1, nullptr);
    const int code = children.step();
    if (code != SQLITE_ROW) return code == SQLITE_DONE ? Result<>() : fail(connection_->error(code));
    return fail(Errc::Sql, "dropping " + table + " would delete or change the rows of " +
                               std::string(children.text(0)) +
                               "; drop that first, or begin the dump with PRAGMA foreign_keys=OFF");
  }

  Result<> execute(const std::string& text) {
    changes_rows_ = false;
    dropped_.clear();
    RQ_TRY(sql::Statement statement, connection_->prepare(text, sql::Connection::Reuse::Fresh));
    if (statement.empty()) return {};
    if (foreign_keys_ && !dropped_.empty()) RQ_CHECK(check_drop(dropped_));
    // An upsert or a trigger needs the actions after all. SQLite then compiles the statement again.
    if (foreign_keys_ && changes_rows_)
      sqlite3_db_config(connection_->handle(), SQLITE_DBCONFIG_ENABLE_FKEY, 1, nullptr);
    connection_->arm({.cancellation = this});
    int code = statement.step();
    while (code == SQLITE_ROW) code = statement.step();
    connection_->disarm();
    return code == SQLITE_DONE ? Result<>() : fail(connection_->error(code));
  }

  const std::unique_ptr<sql::Connection> connection_;
  session::DumpFilter filter_;
  bool foreign_keys_;
  bool changes_rows_ = false;  // these two: of the statement that was compiled last
  std::string dropped_;
  bool batching_ = false;                           // the open transaction is not the dump's
  bool wrote_ = false;                              // in the dump's open transaction
  std::optional<std::int64_t> earlier_violations_;  // set while inserted rows are unchecked
};

Result<> run_dump_statements(TextInput& dump, LocalLoad& load, Progress& progress) {
  std::int64_t line = 1;
  bool at_beginning = true;
  for (std::size_t size = kDumpWindowBytes; size <= kDumpStatementBytesMax;) {
    if (interrupted()) return fail(Errc::Canceled, "interrupted");
    std::string window(dump.peek(size));
    if (const std::optional<Error>& problem = dump.problem()) return fail(*problem);
    if (!dump.is_plain()) text::end_comments(window);
    if (at_beginning) session::replace_shell_command(window);
    const bool last = window.size() < size;
    const auto line_at = [&](std::size_t offset) {
      return line + std::ranges::count(std::string_view(window).substr(0, offset), '\n');
    };
    std::size_t used = 0;
    sql::StatementScanner scanner(window);
    for (sql::StatementFacts facts; scanner.next(facts) && facts.verb != sql::Verb::Empty;) {
      const auto begin = static_cast<std::size_t>(facts.text.data() - window.data());
      if (!last && begin + facts.text.size() == window.size()) break;  // it continues in the next window
      const Result<> done = session::ends_failed_dump(window, facts) ? fail(Errc::Sql, kRolledBack) : load.run(facts);
      if (!done) return fail(done.error().code, "line " + std::to_string(line_at(begin)) + ": " + done.error().text());
      used = begin + facts.text.size();
    }
    if (last) return {};
    line = line_at(used);
    dump.pass(used);
    at_beginning = at_beginning && used == 0;
    progress.show(dump.bytes(), dump.file_size());
    size = used == 0 ? 2 * size : kDumpWindowBytes;
  }
  return fail(Errc::TooLarge, "the statement after line " + std::to_string(line) +
                                  " is longer than 512 MiB; check for a missing quote");
}

}  // namespace

Result<> load_locally(TextInput& dump, const std::string& database, bool foreign_keys, Progress& progress) {
  const SystemClock clock;
  RQ_TRY(std::unique_ptr<sql::Connection> connection,
         sql::Connection::open(sql::Purpose::Writer, {.path = database, .clock = &clock, .cache_kib = kLocalCacheKib}));
  RQ_CHECK(connection->run("PRAGMA locking_mode=EXCLUSIVE; PRAGMA synchronous=OFF; PRAGMA journal_mode=DELETE"));
  LocalLoad load(std::move(connection), foreign_keys);
  RQ_CHECK(run_dump_statements(dump, load, progress));
  return load.finish();
}

}  // namespace rq::shell
