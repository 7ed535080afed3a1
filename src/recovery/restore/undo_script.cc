#include "restore/undo_script.h"

#include <functional>
#include <memory>
#include <vector>

#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/mailbox.h"
#include "session/session.h"

namespace rq::restore {
namespace {

constexpr std::size_t kSkippedMax = 100;

// The script's query for them has the one column `skipped`.
Result<> note_skipped(const session::Outcome& outcome, std::string& skipped) {
  const command::Span span = outcome.result.encoded;
  if (span.size == 0) return {};
  RQ_TRY(const std::string result, outcome.bytes->read(span.begin, span.size));
  const JsonDocument document(result);
  if (document["columns"].front().text() != "skipped") return {};
  std::vector<std::string> rows;
  for (const JsonValue& row : document["values"].elements())
    if (rows.size() < kSkippedMax) rows.push_back(row.front().text());
  if (const std::size_t all = document["values"].size(); all > rows.size())
    rows.push_back(std::to_string(all - rows.size()) + " more rows");
  skipped = json_strings(rows);
  return {};
}

}  // namespace

Result<UndoScript> UndoScript::read(io::Disk& disk, const std::string& path) {
  RQ_TRY(const std::unique_ptr<io::File> file, disk.open(path, io::OpenMode::ReadOnly));
  RQ_TRY(const std::uint64_t size, file->size());
  const std::size_t cost = request_cost(size);
  if (cost > process_budget().largest())
    return fail(Errc::TooLarge, "the undo is one transaction with " + friendly_size(size) +
                                    " of SQL, which is too much for the leader's -memory-limit; raise that on all "
                                    "nodes, or undo a range in parts, beginning with the newest");
  UndoScript script;
  if (!script.memory_.try_resize(cost)) return fail(process_budget().refuse(cost));
  RQ_TRY(script.sql_, io::read_file(disk, path, size));
  return script;
}

Result<UndoScript::Applied> UndoScript::apply(database::Node& node, const pb::HistoryRequest& request) && {
  // The session's callbacks run on this thread. The node may keep them for a moment after the last one has run.
  using Callbacks = Mailbox<std::function<void()>>;
  struct Run {
    UndoScript script;
    std::vector<session::Statement> statements = {};
    std::optional<session::Session> session = {};
    bool finished = false;
  };
  const auto callbacks = std::make_shared<Callbacks>();
  const auto run = std::make_shared<Run>(std::move(*this));
  session::Nesting nesting;
  run->statements = session::split_merging_inserts(run->script.sql_, nesting);
  session::Client client;
  client.routing.redirect = true;  // a new leader would demand other permissions
  client.routing.credentials = {request.credentials().username(), request.credentials().password()};
  client.options.cancel_key = request.writes().cancel_key();
  client.on_net_thread = [callbacks](std::function<void()> work) { callbacks->post(std::move(work)); };
  session::Session& session = run->session.emplace(node, std::move(client), session::State());
  run->finished = session.run(run->statements, 0, session::OnError::Rollback, [run] { run->finished = true; }) ==
                  session::Session::Progress::Finished;
  for (std::vector<std::function<void()>> batch; !run->finished && callbacks->take(batch);)
    for (const std::function<void()>& work : batch) work();

  const session::Report report = session.take_report();
  Applied applied{.index = Index{report.raft_index}};
  for (const session::Outcome& outcome : report.outcomes) {
    if (outcome.failure) return fail(*outcome.failure);
    if (outcome.result.error) return fail(Error{Errc::Sql, outcome.result.error->message, outcome.effect()});
    if (const Result<> noted = note_skipped(outcome, applied.skipped); !noted)
      return fail(Error{noted.error().code, noted.error().text(), WriteEffect::Committed});
  }
  return applied;
}

}  // namespace rq::restore
