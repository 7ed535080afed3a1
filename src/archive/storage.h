// Storage: a tree of files that are written once, under a prefix in an object store or in a directory that several
// machines share. It holds the history archive (history/). Unlike a Place it has no metadata and no index file, and
// any number of processes may write to it at the same time.
//
// Names are relative and use "/". A file appears complete or not at all, and is durable when the call has returned.
// A call that failed may have taken effect.
//
// Threads: all calls block; one at a time, except cancel(). No call waits for a store that makes no progress for more
// than about a minute.
// Errors: Errc::NotFound only if the storage was reached and has no such file; Canceled, Timeout, Unauthorized,
// NoSpace, Io. With encryption also Errc::Corrupt (the file is damaged) and Errc::Unauthorized (no configured key opens
// the file, it is encrypted although there is no key, or it is not although there is one). Details name the file.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "archive/config.h"
#include "backup/source.h"
#include "base/clock.h"
#include "base/result.h"

namespace rq::archive {

struct StoredFile {
  std::string name;
  std::uint64_t bytes = 0;  // as stored
  WallTime modified;        // by the clock of the store
};

class Storage {
 public:
  using Sink = std::function<Result<>(std::string_view chunk)>;

  virtual ~Storage() = default;
  // Atomically creates the file unless it exists. Errc::AlreadyExists may also mean that an earlier attempt of this
  // call succeeded, or that another writer is creating it. Errc::Unsupported: the store has no such operation.
  virtual Result<> create(const std::string& name, std::string_view bytes) = 0;
  // For a large file of at most about `bytes_max`, under a name that no other writer uses. Memory: O(1).
  virtual Result<> upload(const std::string& name, std::uint64_t bytes_max, backup::Source& source) = 0;
  // An error of `sink` ends the call and is returned. Memory: O(1).
  virtual Result<> read(const std::string& name, const Sink& sink) = 0;
  virtual Result<std::optional<StoredFile>> find(const std::string& name) = 0;
  // The files directly in `directory`, which has no final "/", sorted by name; their names begin with it. A directory
  // that does not exist is empty.
  virtual Result<std::vector<StoredFile>> list(const std::string& directory) = 0;
  virtual Result<> remove(const std::string& name) = 0;  // succeeds if there is no such file
  // Any thread. A running call ends within a second, and later ones fail immediately.
  virtual void cancel() = 0;
};

// Reads the key file, if there is one, but sends no request. Errc::BadRequest: the configuration cannot work.
Result<std::unique_ptr<Storage>> open_storage(const HistoryConfig& config, Use use);

}  // namespace rq::archive
