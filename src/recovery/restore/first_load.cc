#include "restore/first_load.h"

#include <algorithm>

#include "base/await.h"
#include "database/attached_catalog.h"
#include "store/data_version.h"

namespace rq::restore {
namespace {

// A catalog that cannot be decoded must not pass for that of a new cluster, into which a backup would be restored.
bool may_have_own_databases(const replica::MembershipRecord& record) {
  const Result<catalog::Catalog> catalog = database::catalog_in(record);
  return !catalog || has_own_databases(*catalog);
}

}  // namespace

Result<Index> load_file(database::Node& node, store::Store& store, const std::string& path, const pb::LoadImage& image,
                        std::uint64_t if_version, const session::Credentials& author,
                        const std::atomic<bool>& stopping) {
  const std::string staged = store.staging_dir() + "/" + image.name();
  Result<> ready = store.disk().link(path, staged);
  if (!ready) ready = store.disk().rename(path, staged);
  if (ready) ready = store.disk().sync_dir(store.staging_dir());
  if (!ready) return fail(without_effect(ready.error()));
  session::Routing routing;
  routing.credentials = author;
  return await<Index>(stopping, [&](const auto& done) {
    node.load_image(image, if_version, routing,
                    [done](Result<Index> result, const std::string&) { done(std::move(result)); });
  });
}

bool has_own_databases(const catalog::Catalog& catalog) {
  return std::ranges::any_of(catalog.databases, [](const auto& one) { return !one.second.restore; });
}

bool is_in_new_cluster(store::Store& store) {
  return store.is_untouched() && !may_have_own_databases(store.stored_record());
}

bool FirstLoad::has_data() {
  const replica::MembershipRecord record = node_.record();
  if (std::exchange(catalog_version_, record.attachment.version) != record.attachment.version)
    has_databases_ = may_have_own_databases(record);
  return has_databases_ || !store_.is_untouched();
}

FirstLoad::Turn FirstLoad::await_turn() {
  cluster::View& view = node_.view();
  while (!stopping_ && !view.stopping()) {
    bool leads = false;  // and has applied all that was ever committed
    (void)view.wait_until(node_.clock().now() + std::chrono::seconds(1), [&] {
      leads = store_.may_serve_weak();
      return leads || stopping_ || has_data();
    });
    if (has_data()) return Turn::HasData;
    if (leads) return Turn::Leader;
  }
  return Turn::Stopping;
}

std::optional<Result<Index>> FirstLoad::load(const std::string& path, const pb::LoadImage& image,
                                             const std::vector<std::string>& pragmas) {
  Result<Index> result;
  for (const std::string& pragma : pragmas)
    if (result) result = await<Index>(stopping_, [&](const auto& done) { store_.propose_setting(pragma, done); });
  // The leader may be another node by now, which has no hold and accepts writes.
  if (result) result = load_file(node_, store_, path, image, store::kUntouchedVersion, {}, stopping_);
  const Errc code = result ? Errc::Internal : result.error().code;
  if (code == Errc::NotLeader || code == Errc::LeaderNotFound || code == Errc::LeadershipLost ||
      code == Errc::Canceled || code == Errc::TransactionConflict || code == Errc::Unsupported)
    return std::nullopt;
  return result;
}

}  // namespace rq::restore
