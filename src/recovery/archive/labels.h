// The keys in the Metadata of a backup (docs/reference/backups.md).
#pragma once

namespace rq::archive {

inline constexpr const char* kLabelId = "id";              // the log index that it holds at least, as in rqlite
inline constexpr const char* kLabelChain = "chain";        // see uploader.h
inline constexpr const char* kLabelSha256 = "sha256";      // see checksum.h
inline constexpr const char* kLabelTime = "time";          // milliseconds since 1970
inline constexpr const char* kLabelCluster = "cluster";    // which cluster made it
inline constexpr const char* kLabelSettings = "settings";  // of that cluster
// The ID of a database besides `main`. Unlike kLabelCluster it stays the same after recovery from quorum loss.
inline constexpr const char* kLabelDatabase = "database";

}  // namespace rq::archive
