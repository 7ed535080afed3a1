#include "archive/storage.h"

#include <utility>

#include "archive/database_places.h"
#include "archive/directory_storage.h"
#include "archive/encrypted_storage.h"
#include "archive/object_storage.h"
#include "archive/watched_storage.h"

namespace rq::archive {
namespace {

constexpr auto kStallTimeout = std::chrono::seconds(60);

Result<std::unique_ptr<Storage>> open_unencrypted(const HistoryConfig& config, Use use) {
  if (config.target.type != "file") return open_object_storage(config.target, kStallTimeout);
  const std::string root = config.location();
  const std::shared_ptr<Volume> volume = config.target.volume ? config.target.volume : std::make_shared<Volume>(root);
  return open_watched_storage([volume, use] { return open_directory_storage(volume, use); }, root, kStallTimeout);
}

}  // namespace

Result<std::unique_ptr<Storage>> open_storage(const HistoryConfig& config, Use use) {
  if (!config.database.empty()) return open_database_storage(config, config.database);
  AgeKeys keys;
  if (!config.key_file.empty()) {
    RQ_TRY(keys, read_age_keys(config.key_file));
  }
  RQ_TRY(std::unique_ptr<Storage> storage, open_unencrypted(config, use));
  return with_encryption(std::move(storage), std::move(keys));
}

}  // namespace rq::archive
