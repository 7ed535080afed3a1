#include "restore/history_plan.h"

#include <re2/re2.h>

#include <algorithm>

#include "archive/locations.h"
#include "history/rules.h"
#include "restore/history_source.h"

namespace rq::restore {
namespace {

constexpr std::string_view kHistorySource = "history:";  // then TIMELINE:INDEX
constexpr std::string_view kNoSource = "unrestorable:";  // then the reason
constexpr std::size_t kReasonBytesMax = 300;             // the catalog is replicated as a whole

class DatabasePlanner {
 public:
  DatabasePlanner(const archive::HistoryConfig& config, const archive::ListedDatabase& database)
      : database_(database), storage_(archive::open_database_storage(config, database.name)),
        reader_(*storage_, &clock_) {}

  // Empty: it had no restorable state yet.
  Result<std::string> source(const history::Point& point, std::vector<std::string>& warnings) {
    RQ_TRY(history::Catalog catalog, reader_.catalog());
    // Other clusters, and dropped databases of this name, have their timelines in the same place.
    std::erase_if(catalog.timelines, [this](const history::Timeline& one) { return one.cluster != database_.id; });
    if (!catalog.timelines.empty()) archived_until_ms_ = catalog.timelines.back().tail.end.time_ms;
    RQ_TRY(const bool had_none, had_no_base(catalog, point));
    if (had_none && database_.restored) return earlier_source(catalog, warnings);
    if (had_none) return std::string();
    RQ_TRY(const history::Timeline timeline, history::select_timeline(catalog, point));
    const bool last = timeline.id == catalog.timelines.back().id;
    RQ_TRY(const history::Mark mark,
           reader_.resolve(timeline, point, last ? std::optional(point.time_ms) : std::nullopt));
    for (const std::string& warning : warnings_about(timeline))
      warnings.push_back("database " + database_.name + ": " + warning);
    return std::string(kHistorySource) + id_text(timeline.id) + ":" + std::to_string(mark.index.value);
  }
  [[nodiscard]] std::int64_t archived_until_ms() const { return archived_until_ms_; }

 private:
  // The cluster was lost before the restore of this database was archived, so that restore is repeated.
  Result<std::string> earlier_source(const history::Catalog& catalog, std::vector<std::string>& warnings) {
    const std::string& source = database_.source;
    const bool unchanged = std::ranges::all_of(catalog.timelines, history::is_unchanged_since_restore);
    if (!unchanged || (!source.starts_with(kHistorySource) && !source.starts_with(kNoSource)))
      return fail(
          Errc::NotFound,
          "it was still being restored from an earlier timeline; choose a later point, or the earlier timeline");
    RQ_TRY(const history::RestoreSource earlier, parse_history_source(source));
    RQ_TRY(const history::Timeline timeline, reader_.timeline(earlier.timeline));
    RQ_TRY(const history::Mark mark, reader_.resolve(timeline, history::Point::at(earlier.index)));
    warnings.push_back("database " + database_.name + " has no base since it was last restored, so it is restored to " +
                       describe(mark) + " of timeline " + id_text(timeline.id) + " again");
    return source;
  }

  // False if retention has removed the bases that it had then.
  Result<bool> had_no_base(const history::Catalog& catalog, const history::Point& point) {
    if (!catalog.unreadable.empty()) return false;
    for (const history::Timeline& timeline : catalog.timelines) {
      if (timeline.bases.empty()) continue;
      if (point.kind == history::Point::Kind::Latest || timeline.bases.front().mark.time_ms <= point.time_ms)
        return false;
      const Result<history::Segment> first = reader_.segment(timeline.id, 0);
      if (!first && !history::is_unreadable(first.error())) return fail(first.error());
      if (!first) return false;
    }
    return true;
  }

  const archive::ListedDatabase& database_;
  const std::unique_ptr<archive::Storage> storage_;
  const SystemClock clock_;
  history::Reader reader_;
  std::int64_t archived_until_ms_ = 0;
};

// The value: the latest time that the archive of any of them reaches.
Result<std::int64_t> plan_databases(const archive::HistoryConfig& config,
                                    const std::vector<archive::ListedDatabase>& databases, const history::Point& point,
                                    const std::atomic<bool>& stopping, HistoryPlan& plan) {
  std::int64_t until_ms = 0;
  for (const archive::ListedDatabase& database : databases) {
    if (stopping) return fail(Errc::Canceled);
    DatabasePlanner planner(config, database);
    Result<std::string> source = planner.source(point, plan.warnings);
    until_ms = std::max(until_ms, planner.archived_until_ms());
    if (!source) {
      const Error error = source.error();
      const bool permanent = history::is_unreadable(error) || error.code == Errc::BadRequest ||
                             (error.code == Errc::NotFound && point.kind == history::Point::Kind::Latest);
      if (!permanent) return fail(error.code, "database " + database.name + ": " + error.text());
      plan.warnings.push_back("database " + database.name + " cannot be restored: " + error.text());
      source = std::string(kNoSource) + error.text().substr(0, kReasonBytesMax);
    }
    plan.databases.push_back({database, *std::move(source)});
  }
  return until_ms;
}

Result<bool> is_last_of_cluster(history::Reader& reader, const history::Timeline& timeline) {
  RQ_TRY(const history::Catalog catalog, reader.catalog());
  return std::ranges::none_of(catalog.timelines, [&timeline](const history::Timeline& other) {
    return other.cluster == timeline.cluster && other.sequence > timeline.sequence;
  });
}

}  // namespace

Result<HistoryPlan> plan_history_restore(const archive::HistoryConfig& config, history::Reader& reader,
                                         const history::Timeline& timeline, const history::Point& point,
                                         const std::atomic<bool>& stopping) {
  using Kind = history::Point::Kind;
  const std::unique_ptr<archive::CatalogFiles> files = archive::open_catalog_files(config);
  RQ_TRY(const std::vector<archive::CatalogName> all, files->list());
  const std::vector<archive::CatalogName> names = archive::of_cluster(all, timeline.cluster);
  HistoryPlan plan{.timeline = timeline.id};
  if (point.kind != Kind::Time || names.empty()) {
    RQ_TRY(const Located located, locate(reader, timeline, point));
    plan.timeline = located.timeline.id;
    plan.main = located.mark;
  }
  if (names.empty()) {
    if (std::string warning = archive::unlisted_databases_warning(*files); !warning.empty())
      plan.warnings.push_back(std::move(warning));
    return plan;
  }
  RQ_TRY(const bool last, is_last_of_cluster(reader, timeline));
  history::Point others = point;
  if (point.kind == Kind::Index || (point.kind == Kind::Latest && !last)) {
    others = history::Point::at_time(plan.main.time_ms);
    plan.warnings.push_back("the point concerns only the database main; the others are restored to its time, " +
                            history::time_text(others.time_ms));
  }
  RQ_TRY(const std::vector<archive::ListedDatabase> databases,
         archive::databases_at(*files, names, others.kind == Kind::Latest ? archive::kLatest : others.time_ms));
  RQ_TRY(const std::int64_t until_ms, plan_databases(config, databases, others, stopping, plan));
  if (point.kind == Kind::Time) {
    const std::int64_t known_ms = std::max(until_ms, names.back().time_ms);
    RQ_TRY(plan.main, reader.resolve(timeline, point, last ? std::optional(known_ms) : std::nullopt));
  }
  return plan;
}

Result<history::RestoreSource> parse_history_source(std::string_view source) {
  if (source.starts_with(kNoSource)) return fail(Errc::Corrupt, std::string(source.substr(kNoSource.size())));
  std::string id;
  std::uint64_t index = 0;
  if (RE2::FullMatch(std::string(source), std::string(kHistorySource) + "(\\w+):(\\d+)", &id, &index))
    if (const std::optional<history::TimelineId> timeline = history::parse_id(id))
      return history::RestoreSource{*timeline, Index{index}};
  return fail(Errc::Unsupported, "this release cannot restore from " + std::string(source) + "; upgrade rqlited");
}

}  // namespace rq::restore
