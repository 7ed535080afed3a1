#include "archive/storage.h"

#include "archive/directory_storage.h"

namespace rq::archive {

Result<std::unique_ptr<Storage>> open_storage(const HistoryConfig& config, Use use) {
  if (config.target.type != "file" || !config.key_file.empty())
    return fail(Errc::BadRequest, "only unencrypted directories are supported");
  return open_directory_storage(config.location(), use);
}

}  // namespace rq::archive
