// Place: where backups are kept: a bucket of an object store, or a directory of this machine. Files there have names
// ("backups/db.sqlite3.gz"), appear whole or not at all, and carry a few texts of their own (metadata).
//
// All calls block, on networks and disks; one at a time, but cancel() from any thread: what runs ends within a second,
// what comes later at once. Errors: Errc::NotFound (only of a file), Canceled, Timeout, BadRequest (a name or an option
// that the place can't take), Unauthorized, Busy, NoSpace, Io: its detail is what the store said, or what was wrong on
// the way there. A call that failed may have taken effect.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "archive/file_lock.h"
#include "backup/source.h"
#include "base/clock.h"
#include "base/result.h"
#include "io/disk.h"

namespace rq::archive {

// Lowercase words as keys.
using Metadata = std::map<std::string, std::string>;
// Of a backup: the log index that it holds at least (as rqlite has it), uploader.h's chain, checksum.h, ms since 1970,
// which cluster made it, and that cluster's settings.
inline constexpr const char *kLabelId = "id", *kLabelChain = "chain", *kLabelSha256 = "sha256", *kLabelTime = "time",
                            *kLabelCluster = "cluster", *kLabelSettings = "settings";
// The ID of a database besides `main`. Unlike kLabelCluster it stays the same after recovery from quorum loss.
inline constexpr const char* kLabelDatabase = "database";

struct Stored {
  std::string name;
  std::uint64_t bytes = 0;
  Metadata metadata;                      // list() may leave it empty
  std::optional<WallTime> modified = {};  // by the clock of the store
};

class Place {
 public:
  virtual ~Place() = default;
  // Runs immediately before a file appears, and may call head(); its error aborts the write. A directory is locked
  // from then on. In an object store another writer can still get in during the one request that follows.
  using Check = std::function<Result<>()>;
  // Takes all that `source` gives, which is at most about `bytes_max`. Memory: O(1).
  virtual Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max,
                       backup::Source& source, const Check& before_commit) = 0;
  virtual Result<Stored> head(const std::string& name, std::chrono::nanoseconds timeout) = 0;
  // `found` first, then `sink` for each piece; an error of theirs ends it. `timeout` zero: none.
  using Found = std::function<Result<>(const Stored& file)>;
  using Sink = std::function<Result<>(std::string_view piece)>;
  virtual Result<> get(const std::string& name, std::chrono::nanoseconds timeout, const Found& found,
                       const Sink& sink) = 0;
  // Those that begin with `prefix` and have no "/" behind it.
  virtual Result<std::vector<Stored>> list(const std::string& prefix, std::chrono::nanoseconds timeout) = 0;
  // With its metadata.
  virtual Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) = 0;
  virtual Result<> remove(const std::string& name) = 0;  // fine if there is none
  virtual void cancel() = 0;
};

// head(), with nullopt for a file that does not exist.
Result<std::optional<Stored>> find_file(Place& place, const std::string& name,
                                        std::chrono::nanoseconds timeout = std::chrono::minutes(1));

// Keys of object stores: objects/src/options.rs. Errc::BadRequest: they don't fit together, or a file they name.
Result<std::unique_ptr<Place>> open_object_store(const std::map<std::string, std::string>& options);

enum class Use : unsigned char { Read, Write };
// Of `dir`. To write, it is made if it is missing, and tried. Metadata lie in its METADATA.json: those of the newest
// file at the top, as rqlite writes them (id, timestamp, name), and those of all under `files`.
Result<std::unique_ptr<Place>> open_directory(io::Disk& disk, const Clock& clock, const std::string& dir, Use use,
                                              TryLock try_lock = try_lock_file);

}  // namespace rq::archive
