// .backfill: runs a write over a table in short transactions, so that other writers are not kept waiting.
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "base/strings.h"
#include "base/json_writer.h"
#include "shell/backfill.h"
#include "shell/backfill_rules.h"
#include "shell/effect.h"
#include "shell/files.h"
#include "shell/session.h"
#include "sql/captured_tables.h"

namespace rq::shell {
namespace {

class Backfill {
 public:
  Backfill(Connection& connection, BackfillArguments arguments)
      : connection_(connection), arguments_(std::move(arguments)), next_(arguments_.from), end_(arguments_.to) {}

  // Finds the key of the range. Returns why the statement will run as one batch, or an empty text.
  Result<std::string> plan() {
    RQ_TRY(const std::vector<SchemaFact> facts, read_facts(arguments_.table));
    RQ_TRY(const std::vector<SchemaFact> target, read_facts(changed_table(arguments_.statement)));
    const BackfillPlan plan = plan_backfill(arguments_.table, arguments_.statement, facts, target);
    if (plan.key != kRowid) key_ = sql::quoted_name(plan.key);
    RQ_CHECK(check_table());
    whole_ = !plan.obstacle.empty() && !arguments_.unchecked;
    return whole_ ? plan.obstacle : std::string();
  }

  // Fixes the range, so that concurrent inserts cannot prolong the run. False: it has no rows.
  Result<bool> start() {
    first_ = next_;
    if (whole_) return next_ <= end_;
    RQ_TRY(const std::optional<std::int64_t> first, find_key("LIMIT 1"));
    RQ_TRY(const std::optional<std::int64_t> last, find_key("DESC LIMIT 1"));
    if (!first || !last || *first > *last) return false;
    first_ = next_ = *first;
    end_ = *last;
    return true;
  }

  // False: it was the last one.
  Result<bool> run_batch() {
    const std::int64_t rows = arguments_.rows.value_or(size_.rows());
    std::optional<std::int64_t> boundary;
    if (!whole_) {
      RQ_TRY(boundary, find_key("LIMIT 1 OFFSET " + std::to_string(rows - 1)));
    }
    if (interrupted()) return fail_without_effect(Errc::Canceled, "interrupted");
    batch_end_ = boundary.value_or(end_);
    const std::string statement = "[" + json_string(arguments_.statement) + R"(,{"first":)" + std::to_string(next_) +
                                  R"(,"last":)" + std::to_string(batch_end_) + "}]";
    const auto started = std::chrono::steady_clock::now();
    RQ_TRY(const Connection::Reply reply,
           whole_ ? run_as_migration(statement) : connection_.run_with_retries(statement, Connection::Access::Write));
    size_.adjust(std::chrono::steady_clock::now() - started);
    affected_ += to_number<std::int64_t>(reply.elements.front().result["rows_affected"].text()).value_or(0);
    ++batches_;
    raft_index_ = reply.raft_index;
    if (batch_end_ == end_) return false;
    next_ = batch_end_ + 1;
    return true;
  }

  [[nodiscard]] std::uint64_t raft_index() const { return raft_index_; }  // of the last batch

  [[nodiscard]] std::string summary() const {
    return std::to_string(affected_) + (affected_ == 1 ? " row" : " rows") + " affected in " +
           std::to_string(batches_) + (batches_ == 1 ? " batch" : " batches");
  }

  [[nodiscard]] std::string progress() const {
    if (whole_) return "backfill: one batch";
    const auto distance = [this](std::int64_t key) { return static_cast<double>(key) - static_cast<double>(first_); };
    return "backfill: " + key_ + " " + std::to_string(next_) + " of " + std::to_string(end_) + ", " +
           std::to_string(static_cast<int>(100 * distance(next_) / (distance(end_) + 1))) + "%, " + summary();
  }

  // After run_batch() has failed.
  [[nodiscard]] std::string how_to_resume(const Error& cause) const {
    if (whole_ && cause.text().find("-write-timeout") != std::string::npos)  // its code is also that of .cancel
      return "To resume with a longer limit, while other writers wait:\nPRAGMA migration_timeout=86400000;\n" +
             command_from(next_);
    if (cause.effect == WriteEffect::None) return "To resume: " + command_from(next_);
    return "The outcome of the batch with " + std::string(key_ == kRowid ? "rowids " : "keys ") +
           std::to_string(next_) + " to " + std::to_string(batch_end_) +
           " is unknown, so check those rows.\nIf they are unchanged: " + command_from(next_) +
           "\nOtherwise: " + (batch_end_ == end_ ? "the backfill is complete" : command_from(batch_end_ + 1));
  }

 private:
  [[nodiscard]] std::string command_from(std::int64_t key) const {
    return ".backfill --from " + std::to_string(key) + " --to " + std::to_string(end_) +
           (arguments_.rows ? " --rows " + std::to_string(*arguments_.rows) : "") +
           (arguments_.unchecked ? " --unchecked " : " ") + sql::quoted_name(arguments_.table) + " " +
           on_one_line(arguments_.statement);
  }

  // One batch can exceed -write-timeout where short ones would not. Only a session can extend that limit.
  Result<Connection::Reply> run_as_migration(const std::string& statement) {
    RQ_TRY(const auto limit, read_number(R"("PRAGMA migration_timeout")"));
    if (limit == 0) RQ_CHECK(read_rows(R"("PRAGMA migration_timeout=600000")"));
    Result<Connection::Reply> reply = connection_.run_atomically(
        statement, {.parameters = "&raft_index", .patience = Client::Patience::Endless});
    if (limit == 0) static_cast<void>(read_rows(R"("PRAGMA migration_timeout=0")"));
    if (!reply) return reply;
    for (const Connection::Element& element : reply->elements)
      if (element.result.has("error")) return fail_without_effect(Errc::Sql, element.result["error"].text());
    std::erase_if(reply->elements, [](const auto& element) { return element.text == Connection::kNoText; });
    if (reply->elements.size() != 1) return fail(Errc::Sql, "unexpected results length");
    return reply;
  }

  Result<std::vector<SchemaFact>> read_facts(const std::string& table) {
    RQ_TRY(const std::vector<Json> rows, read_rows(with_table(backfill_schema_query(), table)));
    std::vector<SchemaFact> facts;
    for (const Json& row : rows)
      if (const std::vector<Json>& values = row.elements(); values.size() == 3)
        facts.push_back({.kind = values[0].text(), .name = values[1].text(), .text = values[2].text()});
    return facts;
  }

  Result<> check_table() {
    // A primary key without an index is the rowid itself.
    const std::string query = "SELECT 1 FROM pragma_table_list(?1) WHERE type = 'view' " +
                              std::string(key_ == kRowid ? "OR wr " : "") +
                              "UNION ALL SELECT 1 FROM pragma_table_xinfo(?1) WHERE lower(name) = 'rowid' "
                              "AND (pk = 0 OR EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk'))";
    RQ_TRY(const auto unsuitable, read_number(with_table(query, arguments_.table)));
    if (unsuitable)
      return fail(Errc::BadRequest, "cannot backfill " + arguments_.table +
                                        " by rowid, because it is a view, is WITHOUT ROWID or has another column named "
                                        "rowid");
    // This also fails if the table is missing.
    const std::string condition = key_ == kRowid ? "0" : "typeof(" + key_ + ") NOT IN ('integer', 'null')";
    RQ_TRY(const auto other, read_number(json_string("SELECT 1 FROM " + sql::quoted_name(arguments_.table) + " WHERE " +
                                                     condition + " LIMIT 1")));
    if (!other) return {};
    return fail(Errc::BadRequest, "cannot backfill by ranges of " + key_ +
                                      ", because it has values that are not integers; write rowid BETWEEN :first AND "
                                      ":last");
  }

  Result<std::optional<std::int64_t>> find_key(const std::string& limit) {
    return read_number(json_string("SELECT CAST(" + key_ + " AS INTEGER) FROM " + sql::quoted_name(arguments_.table) +
                                   " WHERE " + key_ + " BETWEEN " + std::to_string(next_) + " AND " +
                                   std::to_string(end_) + " ORDER BY " + key_ + " " + limit));
  }

  static std::string with_table(std::string_view query, std::string_view table) {
    return "[" + json_string(query) + "," + json_string(table) + "]";
  }

  Result<std::vector<Json>> read_rows(const std::string& statement) {
    RQ_TRY(Connection::Reply reply, connection_.run_with_retries(statement, Connection::Access::Read));
    return reply.elements.front().result.take("values");
  }

  Result<std::optional<std::int64_t>> read_number(const std::string& statement) {
    RQ_TRY(const std::vector<Json> rows, read_rows(statement));
    if (rows.empty() || rows.front().elements().empty()) return std::nullopt;
    return to_number<std::int64_t>(rows.front().elements().front().text());
  }

  Connection& connection_;
  const BackfillArguments arguments_;
  BatchSize size_;
  std::string key_{kRowid};  // as SQL
  bool whole_ = false;       // the statement runs as one batch
  std::int64_t next_, end_;  // the keys that remain, inclusive
  std::int64_t first_ = 0, batch_end_ = 0;
  std::int64_t affected_ = 0, batches_ = 0;
  std::uint64_t raft_index_ = 0;
};

}  // namespace

void Session::run_backfill(const std::string& argument) {
  if (refused_in_transaction(".backfill")) return;
  Result<BackfillArguments> arguments = parse_backfill(argument);
  if (!arguments) return error(arguments.error());
  std::optional<InterruptScope> between_requests;
  if (!ignores_interrupts()) between_requests.emplace();
  Backfill backfill(connection_, *std::move(arguments));
  const Result<std::string> obstacle = backfill.plan();
  if (!obstacle) return error(obstacle.error());
  if (!obstacle->empty())
    note("the statement runs as one batch, because " + *obstacle + "; --unchecked splits it anyway");
  Result<bool> more = backfill.start();
  if (!more) return error(more.error());
  while (more && *more) {
    if (::isatty(STDERR_FILENO) == 1) show_progress(backfill.progress());
    more = backfill.run_batch();
  }
  written_ = std::max(written_, backfill.raft_index());
  if (more) return print(backfill.summary() + "\n");
  const Error cause = more.error().effect == WriteEffect::None ? as_harmless(more.error()) : more.error();
  error(Error{cause.code, cause.text() + "\n" + backfill.summary() + ". " + backfill.how_to_resume(cause)});
}

}  // namespace rq::shell
