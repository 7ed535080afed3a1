#include "restore/undo_service.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <utility>

#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/log.h"
#include "base/log_event.h"
#include "restore/history_json.h"
#include "restore/history_service.h"
#include "restore/undo_script.h"

namespace rq::restore {
namespace {

using Goal = history::Archiver::Goal;

constexpr auto kUndoSyncTime = std::chrono::seconds(30), kUndoSyncStep = std::chrono::seconds(1);
constexpr std::uint64_t kUndoCopies = 4, kUndoSpareBytes = 64U << 20;  // of the database; for the WAL of the replay
constexpr std::int64_t kRoomLeftToWrites = 48 << 20;                   // the database may have been larger in the past
constexpr const char* kElsewhere = "; `rqlited history undo` can do this on another machine";

// The process shares its program with the node, and the kernel can reclaim the pages of files.
std::size_t private_bytes_of(int pid) {
  std::size_t size = 0, resident = 0, shared = 0;
  std::ifstream("/proc/" + std::to_string(pid) + "/statm") >> size >> resident >> shared;
  return (resident - std::min(shared, resident)) * static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
}

std::vector<std::string> command_for(const pb::HistoryRequest& request) {
  const pb::HistoryRequest::Writes& writes = request.writes();
  std::vector<std::string> words{"history", request.kind() == pb::HistoryRequest::UNDO ? "undo" : "log",
                                 "-limit=" + std::to_string(std::max(writes.limit(), 1U))};
  const auto add = [&words](const char* flag, const std::string& value) {
    if (!value.empty()) words.push_back(flag + value);
  };
  add("-user=", writes.user());
  add("-table=", writes.table());
  add("-text=", writes.text());
  add("-from=", writes.from());
  add("-to=", writes.to());
  add("-id=", writes.id());
  add("-skip-tables=", writes.skip_tables());
  if (writes.skip_conflicts()) words.emplace_back("-skip-conflicts");
  if (writes.trust_keys()) words.emplace_back("-trust-keys");
  if (request.unproven()) words.emplace_back("-unproven");
  return words;
}

pb::HistoryResponse response_with(int status, std::string_view report, const JsonTree& more) {
  JsonTree tree = more;
  const JsonDocument document(report);
  for (const JsonField& field : document.fields())
    if (field.name != "file" && more.find(field.name) == nullptr) tree[field.name].set_raw(field.value.json());
  return response_of(status, tree);
}

}  // namespace

// One request, while it is listed in /activity.
class UndoService::Job {
 public:
  Job(UndoService& service, const pb::HistoryRequest& given) : request(given), service_(service) {
    listed_.add_statements()->set_sql(request.kind() == pb::HistoryRequest::UNDO ? "HISTORY UNDO" : "HISTORY WRITES");
    const SteadyTime now = service.node_.clock().now();
    progress_.begin(0, {}, now);
    running_.emplace(service.store_.statements(), listed_, request.credentials().username(), now, true, &progress_);
  }

  [[nodiscard]] Result<> check_canceled() const {
    if (service_.stopping_) return fail(Errc::Canceled, "the node is stopping");
    if (progress_.canceled() || service_.store_.statements().is_interrupted(request.writes().cancel_key()))
      return fail(Errc::Canceled, "canceled on request");
    return {};
  }

  // Runs the command, and returns its report.
  Result<std::string> run(std::vector<std::string> command, history::TimelineId timeline,
                          const Restorer::Observer& progress) const {
    MemoryBudget::Reservation memory(process_budget(), MemoryBudget::Use::Work);
    const auto watch = [&](int pid) -> Result<> {
      RQ_CHECK(check_canceled());
      if (const std::size_t bytes = private_bytes_of(pid); !memory.try_resize(bytes))
        return fail(Errc::Busy, "this needs at least " + friendly_size(bytes) +
                                    " of memory, which the leader's -memory-limit does not leave" + kElsewhere);
      const store::DiskShare* const disk = service_.store_.disk_share();
      if (disk != nullptr && request.kind() == pb::HistoryRequest::UNDO &&
          disk->budget().measure().room < kRoomLeftToWrites)
        return fail(Errc::NoSpace, std::string("the leader's disk has too little space to plan this") + kElsewhere);
      return {};
    };
    return service_.restorer_.report(std::move(command), timeline, progress, watch);
  }

  void unlist() { running_.reset(); }

  const pb::HistoryRequest& request;

 private:
  UndoService& service_;
  pb::Request listed_;
  command::Progress progress_;
  std::optional<sql::Statements::Running> running_;
};

pb::HistoryResponse unconfirmed_undo(const Error& error) {
  const std::string state = error.effect == WriteEffect::Committed ? "the undo has taken effect"
                                                                   : "the undo may or may not have taken effect";
  return history_error(503, state + "; a new preview finds only conflicts if it has: " + error.text(), error.effect);
}

void UndoService::stop() {
  lists_.stop();
  undos_.stop();
}

void UndoService::status(JsonTree& tree) const {
  const Lock lock(mutex_);
  if (!progress_) return;
  tree["undo"]["phase"] = progress_->phase;
  tree["undo"]["done"] = progress_->done;
  tree["undo"]["total"] = progress_->total;
}

void UndoService::set_progress(std::optional<history::Progress> progress) {
  const Lock lock(mutex_);
  progress_ = std::move(progress);
}

void UndoService::serve(const pb::HistoryRequest& request, const std::function<void(pb::HistoryResponse)>& respond) {
  const bool lists = request.kind() == pb::HistoryRequest::WRITES;
  const bool posted = (lists ? lists_ : undos_).post([this, request, respond, lists] {
    Result<pb::HistoryResponse> response;
    {
      Job job(*this, request);
      response = lists ? list(job) : undo(job);
    }
    if (!lists) {
      restorer_.clean();
      set_progress(std::nullopt);
    }
    respond(response ? *std::move(response)
                     : history_refusal(history_status(response.error()), response.error().text()));
  });
  if (!posted) respond(history_refusal(503, "too many requests are waiting for the history archive; retry later"));
}

Result<history::TimelineId> UndoService::sync(Job& job, Goal goal) {
  const SteadyTime deadline = node_.clock().now() + kUndoSyncTime;
  for (;;) {
    RQ_CHECK(job.check_canceled());
    const Result<> synced = archiver_.sync(goal, node_.clock().now() + kUndoSyncStep);
    if (synced) break;
    if (synced.error().code != Errc::Timeout || node_.clock().now() >= deadline) return fail(synced.error());
  }
  const std::optional<history::Timeline> timeline = archiver_.status().timeline;
  return timeline ? timeline->id : history::TimelineId();
}

Result<pb::HistoryResponse> UndoService::list(Job& job) {
  RQ_TRY(const history::TimelineId timeline, sync(job, Goal::Archived));
  if (!timeline)
    return response_with(200, R"({"writes":[],"matches":0,"omitted_kinds":0,"searched":0,"notes":[]})", {});
  RQ_TRY(const std::string report, job.run(command_for(job.request), timeline, [](const history::Progress&) {}));
  return response_with(200, report, {});
}

Result<pb::HistoryResponse> UndoService::undo(Job& job) {
  const pb::HistoryRequest& request = job.request;
  set_progress({{"search", 0, 0}});
  RQ_TRY(const history::TimelineId timeline, sync(job, Goal::Restorable));
  if (!timeline) return fail(Errc::NotFound, "nothing has been written to this database since archiving began");
  const std::uint64_t needed = (kUndoCopies * store_.database_bytes()) + kUndoSpareBytes;
  RQ_TRY(const std::uint64_t free, store_.disk().free_bytes(store_.data_dir()));
  if (free < needed)
    return fail(Errc::NoSpace, "planning requires " + friendly_size(needed) + " of free space on the leader, and " +
                                   friendly_size(free) + " are available" + kElsewhere);
  RQ_TRY(const std::string directory, restorer_.make_directory());
  const std::string path = directory + "/undo.sql";
  std::vector<std::string> command = restorer_.with_extensions(command_for(request));
  command.push_back("-o=" + path);
  RQ_TRY(const std::string report,
         job.run(std::move(command), timeline, [this](const history::Progress& progress) { set_progress(progress); }));

  JsonTree more;
  const JsonDocument fields(report);
  Result<UndoScript> script = fields["problem"] ? fail(Errc::BadRequest, fields["problem"].text())
                                                : UndoScript::read(store_.disk(), path);
  if (!script) more["problem"] = script.error().text();
  if (request.dry_run()) return response_with(200, report, more);
  if (!script) {
    more["error"] = script.error().text();
    more["effect"] = effect_name(WriteEffect::None);
    return response_with(409, report, more);
  }

  RQ_CHECK(job.check_canceled());
  job.unlist();  // the write is listed instead
  set_progress({{"apply", 0, 0}});
  const Result<UndoScript::Applied> applied = std::move(*script).apply(node_, request);
  if (!applied && applied.error().effect != WriteEffect::None) return unconfirmed_undo(applied.error());
  if (!applied) return history_refusal(applied.error().code == Errc::Sql ? 409 : 503, applied.error().text());
  log::warn(log::Event::Restore, "history",
            "undid writes, id=" + fields["range"].text() + " index=" + std::to_string(applied->index.value) +
                (request.credentials().username().empty() ? "" : " user=" + request.credentials().username()));
  more["raft_index"] = applied->index.value;
  more["skipped"].set_raw(applied->skipped);
  return response_with(200, report, more);
}

}  // namespace rq::restore
