// .backfill: runs a write over a table in short transactions, so that other writers are not kept waiting.
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "base/strings.h"
#include "base/json_writer.h"
#include "shell/backfill.h"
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

  // Fixes the range, so that concurrent inserts cannot prolong the run. False: it has no rows.
  Result<bool> start() {
    RQ_CHECK(check_table());
    RQ_TRY(const std::optional<std::int64_t> first, find_rowid("LIMIT 1"));
    RQ_TRY(const std::optional<std::int64_t> last, find_rowid("DESC LIMIT 1"));
    if (!first || !last || *first > *last) return false;
    first_ = next_ = *first;
    end_ = *last;
    return true;
  }

  // False: it was the last one.
  Result<bool> run_batch() {
    const std::int64_t rows = arguments_.rows.value_or(size_.rows());
    RQ_TRY(const std::optional<std::int64_t> boundary, find_rowid("LIMIT 1 OFFSET " + std::to_string(rows - 1)));
    if (interrupted()) return fail_without_effect(Errc::Canceled, "interrupted");
    batch_end_ = boundary.value_or(end_);
    const std::string statement = "[" + json_string(arguments_.statement) + R"(,{"first":)" + std::to_string(next_) +
                                  R"(,"last":)" + std::to_string(batch_end_) + "}]";
    const auto started = std::chrono::steady_clock::now();
    RQ_TRY(const Connection::Reply reply, connection_.run_with_retries(statement, Connection::Access::Write));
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
    const auto distance = [this](std::int64_t rowid) {
      return static_cast<double>(rowid) - static_cast<double>(first_);
    };
    return "backfill: rowid " + std::to_string(next_) + " of " + std::to_string(end_) + ", " +
           std::to_string(static_cast<int>(100 * distance(next_) / (distance(end_) + 1))) + "%, " + summary();
  }

  // After run_batch() has failed with this effect.
  [[nodiscard]] std::string how_to_resume(WriteEffect effect) const {
    if (effect == WriteEffect::None) return "To resume: " + command_from(next_);
    return "The outcome of the batch with rowids " + std::to_string(next_) + " to " + std::to_string(batch_end_) +
           " is unknown, so check those rows.\nIf they are unchanged: " + command_from(next_) +
           "\nOtherwise: " + (batch_end_ == end_ ? "the backfill is complete" : command_from(batch_end_ + 1));
  }

 private:
  [[nodiscard]] std::string command_from(std::int64_t rowid) const {
    return ".backfill --from " + std::to_string(rowid) + " --to " + std::to_string(end_) +
           (arguments_.rows ? " --rows " + std::to_string(*arguments_.rows) : "") + " " +
           sql::quoted_name(arguments_.table) + " " + arguments_.statement;
  }

  Result<> check_table() {
    // A primary key without an index is the rowid itself.
    const std::string query =
        "SELECT 1 FROM pragma_table_list(?1) WHERE wr OR type = 'view' UNION ALL "
        "SELECT 1 FROM pragma_table_xinfo(?1) WHERE lower(name) = 'rowid' "
        "AND (pk = 0 OR EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk'))";
    RQ_TRY(const auto unsuitable, read_number("[" + json_string(query) + "," + json_string(arguments_.table) + "]"));
    if (!unsuitable) return {};
    return fail(Errc::BadRequest, "cannot backfill " + arguments_.table +
                                      ", because it is a view, is WITHOUT ROWID or has another column named rowid");
  }

  Result<std::optional<std::int64_t>> find_rowid(const std::string& limit) {
    return read_number(json_string("SELECT rowid FROM " + sql::quoted_name(arguments_.table) + " WHERE rowid BETWEEN " +
                                   std::to_string(next_) + " AND " + std::to_string(end_) + " ORDER BY rowid " +
                                   limit));
  }

  Result<std::optional<std::int64_t>> read_number(const std::string& statement) {
    RQ_TRY(const Connection::Reply reply, connection_.run_with_retries(statement, Connection::Access::Read));
    const std::vector<Json>& rows = reply.elements.front().result["values"].elements();
    if (rows.empty() || rows.front().elements().empty()) return std::nullopt;
    return to_number<std::int64_t>(rows.front().elements().front().text());
  }

  Connection& connection_;
  const BackfillArguments arguments_;
  BatchSize size_;
  std::int64_t next_, end_;  // the rowids that remain, inclusive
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
  Result<bool> more = backfill.start();
  if (!more) return error(more.error());
  while (more && *more) {
    if (::isatty(STDERR_FILENO) == 1) show_progress(backfill.progress());
    more = backfill.run_batch();
  }
  written_ = std::max(written_, backfill.raft_index());
  if (more) return print(backfill.summary() + "\n");
  const Error cause = more.error().effect == WriteEffect::None ? as_harmless(more.error()) : more.error();
  error(Error{cause.code, cause.text() + "\n" + backfill.summary() + ". " + backfill.how_to_resume(cause.effect)});
}

}  // namespace rq::shell
