#include "restore/catalog_archiver.h"

#include <tuple>

#include "base/log.h"
#include "restore/first_load.h"
#include "store/store.h"

namespace rq::restore {
namespace {

// The first one is the precision of the time of a drop.
constexpr auto kCatalogPoll = std::chrono::milliseconds(50), kCatalogIdlePoll = std::chrono::milliseconds(250);
constexpr auto kLastChangeTime = std::chrono::milliseconds(300);
constexpr auto kCatalogRetry = std::chrono::seconds(2);
constexpr auto kCatalogRecheck = std::chrono::minutes(10);  // a lifecycle rule of the bucket may remove the file

std::vector<archive::ListedDatabase> listed_in(const catalog::Catalog& catalog) {
  std::vector<archive::ListedDatabase> out;
  for (const auto& [name, entry] : catalog.databases) {
    if (entry.state == catalog::State::Creating || entry.state == catalog::State::Dropping) continue;
    out.push_back({.name = name,
                   .id = entry.id.value,
                   .created_ms = entry.created_ms,
                   .restored = !entry.restore_from.empty(),
                   .foreign_keys = entry.foreign_keys,
                   .max_bytes = entry.max_bytes,
                   .replicas = entry.replicas,
                   .nodes = entry.pinned ? entry.voters : catalog::Nodes(),
                   .source = entry.restore_from});
  }
  return out;
}

}  // namespace

bool has_more_than_main(const catalog::Service& databases, const database::Node& node) {
  return has_own_databases(*databases.snapshot()->catalog) || node.record().access.version != 0;
}

CatalogArchiver::CatalogArchiver(Options options, std::unique_ptr<archive::CatalogFiles> files,
                                 archive::UsersFiles users, database::Node& node, store::Store& store,
                                 const catalog::Service& databases)
    : options_(std::move(options)), files_(std::move(files)), users_(std::move(users)), node_(node), store_(store),
      databases_(databases) {
  loop_.wake();
}

void CatalogArchiver::stop() {
  if (loop_.stopping()) return;
  (void)sync(node_.clock().now() + kLastChangeTime, Look::No);
  loop_.request_stop();
  changed_.notify_all();
  files_->cancel();
  users_.cancel();
  loop_.stop();
}

Result<> CatalogArchiver::sync(SteadyTime deadline, Look look) {
  const Versions wanted = present();
  std::unique_lock lock(mutex_);
  if (wanted == Versions()) return {};
  const std::uint64_t check = look == Look::Again ? ++checks_wanted_ : 0;
  loop_.wake();
  while (archived_.catalog < wanted.catalog || archived_.users < wanted.users || checks_done_ < check) {
    if (loop_.stopping()) return fail(Errc::Canceled);
    if (!store_.is_leader()) return fail(Errc::NotLeader);
    if (node_.clock().now() >= deadline)
      return fail(Errc::Timeout,
                  "the list of databases and users is not archived yet" + (error_.empty() ? "" : ": " + error_));
    changed_.wait_for(lock, kCatalogPoll);
  }
  return {};
}

bool CatalogArchiver::is_current() const {
  const Versions wanted = present();
  const std::lock_guard lock(mutex_);
  return archived_.catalog >= wanted.catalog && archived_.users >= wanted.users;
}

void CatalogArchiver::describe(pb::health::Job& job) const {
  const std::lock_guard lock(mutex_);
  job.set_catalog_error(error_);
}

void CatalogArchiver::status(JsonTree& tree) const {
  const Versions now = present();
  const std::lock_guard lock(mutex_);
  for (const auto& [key, version] : {std::pair("catalog", &Versions::catalog), std::pair("users", &Versions::users)}) {
    if (now.*version == 0) continue;
    tree[key]["version"] = now.*version;
    tree[key]["archived_version"] = archived_.*version;
    tree[key]["error"] = error_;
  }
}

CatalogArchiver::Versions CatalogArchiver::present() const {
  return {databases_.snapshot()->catalog->version, node_.record().access.version};
}

Pause CatalogArchiver::pass() {
  const Clock& clock = node_.clock();
  std::unique_lock lock(mutex_);
  const bool requested = std::exchange(seen_check_, checks_wanted_) != checks_wanted_;
  lock.unlock();
  const std::shared_ptr<const catalog::Catalog> catalog = databases_.snapshot()->catalog;
  const replica::MembershipRecord record = node_.record();
  const Versions before = std::exchange(seen_, {catalog->version, record.access.version});
  const bool changed = before != seen_;
  if (before.catalog != seen_.catalog) seen_ms_ = unix_ms(clock.wall());
  if (seen_ == Versions() || !store_.is_leader()) {
    due_ = {};
    stored_.reset();
    note({}, 0, {});
    return kCatalogIdlePoll;
  }
  if (changed || requested || clock.now() >= due_) {
    if (!changed || requested) stored_.reset();
    const Result<> outcome = store(*catalog, record);
    due_ = clock.now() + (outcome ? kCatalogRecheck : kCatalogRetry);
    note(seen_, seen_check_, outcome);
  }
  return kCatalogPoll;
}

// Like the backups themselves, their list is written even to the wrong storage.
Result<> CatalogArchiver::store(const catalog::Catalog& catalog, const replica::MembershipRecord& record) {
  Result<> confirmed = options_.guard ? options_.guard->confirm([this] { return loop_.stopping(); }) : Result<>();
  if (!confirmed && options_.backup_name.empty()) return confirmed;
  const Result<> users = store_users(record);
  if (catalog.version != 0) RQ_CHECK(store_catalog(catalog, seen_ms_));
  return users ? confirmed : users;
}

Result<> CatalogArchiver::store_users(const replica::MembershipRecord& record) {
  if (record.access.version == 0) return {};
  const archive::CatalogName name{options_.cluster(record), record.recoveries, record.access.version,
                                  unix_ms(node_.clock().wall())};
  const Result<> saved = users_.save({name, *record.access.value, options_.backup_name}, options_.keep);
  return saved ? saved : fail(saved.error().code, "the file of the users: " + saved.error().text());
}

void CatalogArchiver::note(Versions versions, std::uint64_t check, const Result<>& outcome) {
  const std::lock_guard lock(mutex_);
  if (!outcome && error_.empty() && !loop_.stopping())
    log::error(options_.module, "cannot archive the list of databases, retrying: " + outcome.error().text());
  error_ = outcome ? "" : outcome.error().text();
  if (!outcome) return;
  archived_ = versions;
  checks_done_ = std::max(checks_done_, check);
  changed_.notify_all();
}

Result<CatalogArchiver::Stored> CatalogArchiver::survey(std::uint64_t cluster) {
  Result<std::vector<archive::CatalogName>> names = files_->list();
  if (!names && names.error().code == Errc::Unauthorized) return Stored();
  if (!names) return fail(names.error());
  Stored stored{.names = archive::of_cluster(*std::move(names), cluster), .listed = true};
  if (stored.names.empty()) return stored;
  Result<archive::CatalogFile> newest = files_->read(stored.names.back());
  if (!newest && newest.error().code != Errc::Corrupt) return fail(newest.error());
  if (newest) stored.newest = *std::move(newest);
  return stored;
}

Result<> CatalogArchiver::store_catalog(const catalog::Catalog& catalog, std::int64_t seen_ms) {
  const replica::MembershipRecord record = node_.record();
  archive::CatalogName name{options_.cluster(record), record.recoveries, catalog.version, seen_ms};
  if (!stored_) {
    RQ_TRY(stored_, survey(name.cluster));
  }
  Stored stored = *std::exchange(stored_, std::nullopt);  // a write that fails may have taken effect
  const archive::CatalogFile file{.first = stored.listed && stored.names.empty(),
                                  .backup_name = options_.backup_name,
                                  .databases = listed_in(catalog)};
  bool needed = !file.first || !file.databases.empty();
  if (!stored.names.empty()) {
    const archive::CatalogName& last = stored.names.back();
    const bool stale = std::tie(name.recoveries, name.version) < std::tie(last.recoveries, last.version);
    needed = !stale && (!stored.newest || stored.newest->databases != file.databases ||
                        stored.newest->backup_name != file.backup_name);
  }
  name.time_ms = archive::catalog_time(seen_ms, stored.names.empty() ? 0 : stored.names.back().time_ms,
                                       !options_.backup_name.empty());
  if (needed) {
    RQ_CHECK(files_->write(name, file));
    stored.names.push_back(name);
    stored.newest = file;
    expire(stored, seen_ms);
  }
  stored_ = std::move(stored);
  return {};
}

// A database keeps one base or backup from before `keep`, so its states reach further back than that.
void CatalogArchiver::expire(Stored& stored, std::int64_t now_ms) {
  if (!options_.keep) return;
  const std::int64_t before = now_ms - 2 * std::chrono::ceil<std::chrono::milliseconds>(*options_.keep).count();
  for (std::size_t count = archive::expired_catalogs(stored.names, before); count > 0; --count) {
    if (const Result<> removed = files_->remove(stored.names.front()); !removed)
      return log::warn(options_.module, "cannot remove an old list of databases: " + removed.error().text());
    stored.names.erase(stored.names.begin());
  }
}

}  // namespace rq::restore
