// The users of a restored cluster. They are the newest that were archived, whatever the point of the data, so that a
// restore readmits nobody. If the cluster of that point had successors, they are those of the last one.
//
// The calls block. Errors: those of archive::UsersFiles and history::Reader. An older version is never a substitute.
#pragma once

#include <atomic>
#include <optional>

#include "archive/users_files.h"
#include "database/node.h"
#include "history/reader.h"

namespace rq::restore {

using ArchivedUsers = std::optional<archive::UsersFile>;  // nothing: the cluster kept no users

Result<ArchivedUsers> users_of_timeline(const archive::HistoryConfig& config, history::Reader& reader,
                                        const history::Timeline& timeline);
// If `latest` is ambiguous, they are the most recently saved ones of any lineage.
Result<ArchivedUsers> users_of_latest(const archive::HistoryConfig& config, archive::Storage& storage);
// `main`: the backup of `main` that is restored, from `place`.
Result<ArchivedUsers> users_of_backup(const archive::Target& target, archive::Storage& place,
                                      const archive::StoredFile& main);

// On the leader of `main`. Idempotent. Errors: Errc::NotLeader; otherwise Errc::Io, and a retry may succeed.
Result<> restore_users(const archive::UsersFile& users, database::Node& node, store::Store& store,
                       const std::atomic<bool>& stopping);

}  // namespace rq::restore
